"""Tests the outcomes of writes that are queued for sending to etcd."""

from tests.unit.zkbridge.backend.external.test_arrivals import Listener
from zkbridge.backend.external.arrivals import Arrivals
from zkbridge.backend.external.batches import Limits
from zkbridge.backend.external.interface import GuardedWrite
from zkbridge.backend.external.outbox import Outbox
from zkbridge.backend.interface import WriteToken

OPERATIONS_MAX = 16


def test_any_number_of_oversized_writes_can_be_dropped_at_once() -> None:
    """Clients may pipeline multis that are too long for etcd."""
    reloads: list[str] = []
    outbox = Outbox(Listener(), Arrivals(Listener(), 6), Limits(OPERATIONS_MAX, 1 << 20, True), reloads.append)
    guards = [(b"%d" % number, 0) for number in range(OPERATIONS_MAX + 1)]
    for _ in range(2000):
        outbox.submit(GuardedWrite(guards, [(b"k", b"", 0)], [], 1, WriteToken()))
    assert outbox.take() == []
    assert len(outbox.problems) == 2000
