"""Tests how a follower reports its active sessions to the leader."""

from tests.simulation.bridge.memory_backend import MemoryBackend
from tests.unit.etcdcore.member.fakes import on_loop
from tests.unit.zkbridge.server.ensemble.test_link import WRITER, FakeEnsemble
from zkbridge.commit.bridge_messages import SessionTouches, TouchesAcknowledged, decode_messages
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.ensemble.touches import EnsembleTouchReporter
from zkbridge.server.writer.role import WritePermit
from zkbridge.sessions.table import SessionTable


class Reports(FakeEnsemble):
    """A fake ensemble that records a follower's reports of active sessions. The test acknowledges the reports."""

    def __init__(self) -> None:
        super().__init__()
        self.reports: list[SessionTouches] = []

    def send(self, member_id: int, data: bytes) -> bool:
        self.reports += [message for message in decode_messages(data) if isinstance(message, SessionTouches)]
        return True


@on_loop
async def test_a_touched_session_is_reported_until_the_writer_acknowledges_it() -> None:
    """A report can be lost when a connection breaks. The leader would then count the timeout from an older report."""
    ensemble = Reports()
    link = WriterLink(ensemble, 1)
    link.fence_seen(b"fence", WRITER)
    touches = EnsembleTouchReporter(MemoryBackend(), SessionTable(1000, 2000, 20_000, 0), ensemble, link, WritePermit())
    touches.touch(7)
    touches.report()
    touches.touch(8)
    touches.report()
    touches.acknowledged(TouchesAcknowledged(ensemble.reports[-1].stamp))
    touches.report()
    assert [list(report.session_ids) for report in ensemble.reports] == [[7], [7, 8], []]
