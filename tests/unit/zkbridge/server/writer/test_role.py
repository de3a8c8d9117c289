"""The writer's role in an ensemble, on a store that decides take-overs when the test says so."""

from tests.simulation.bridge.memory_backend import MemoryBackend
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.server.writer.role import FencedRole, WritePermit, WriterTask
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica


class Duty(WriterTask):
    """Writes down what it is told."""

    def __init__(self) -> None:
        self.told: list[str] = []

    def writer_began(self) -> None:
        self.told.append("began")

    def writer_ended(self) -> None:
        self.told.append("ended")


class Role:
    """One that may not write yet."""

    def __init__(self) -> None:
        self.duty = Duty()
        backend = MemoryBackend(is_automatic=False)
        self.committer = OrderedCommitter(backend, Overlay(Replica()), b"/zk/w")
        self.role = FencedRole(backend, self.committer, WritePermit(), [self.duty], 1)

    def apply(self) -> None:
        self.role.fence_applied(self.committer.take_over_token, 5)


def test_who_waits_for_a_take_over_hears_that_another_bridge_writes() -> None:
    """Clients' writes wait from the moment that this bridge's member leads."""
    one = Role()
    one.role.may_begin()
    one.role.must_end()
    assert one.duty.told == ["ended"]
    one.apply()
    assert one.duty.told == ["ended"] and not one.committer.can_submit


def test_the_first_take_over_is_tried_again_too_when_the_store_has_room() -> None:
    one = Role()
    one.role.store_writable()
    assert [one.committer.fence_value] == [b""], "it does not lead"
    one.role.may_begin()
    first = one.committer.fence_value
    one.role.fence_dropped()
    one.role.store_writable()
    assert one.committer.fence_value != first
    one.apply()
    assert one.duty.told == ["began"] and one.committer.can_submit
