"""What a bridge tells the writer of its clients."""

from tests.simulation.bridge.memory_backend import MemoryBackend
from tests.unit.etcdcore.member.fakes import on_loop
from tests.unit.zkbridge.server.ensemble.test_link import WRITER, Way
from zkbridge.commit.bridge_messages import SessionTouches, TouchesAcknowledged, decode_messages
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.ensemble.touches import EnsembleTouchReporter
from zkbridge.server.writer.role import WritePermit
from zkbridge.sessions.table import SessionTable


class Reports(Way):
    """Takes reports; whether they arrive is the test's to say."""

    def __init__(self) -> None:
        super().__init__()
        self.reports: list[SessionTouches] = []

    def send(self, member_id: int, data: bytes) -> bool:
        self.reports += [message for message in decode_messages(data) if isinstance(message, SessionTouches)]
        return True


@on_loop
async def test_a_client_that_was_heard_is_reported_until_the_writer_has_noted_it() -> None:
    """A connection that breaks takes along what was on its way: the writer would count on from the report before."""
    way = Reports()
    link = WriterLink(way, 1)
    link.fence_seen(b"fence", WRITER)
    heard = EnsembleTouchReporter(MemoryBackend(), SessionTable(1000, 2000, 20_000, 0), way, link, WritePermit())
    heard.hear(7)
    heard.report()
    heard.hear(8)
    heard.report()
    heard.noted(TouchesAcknowledged(way.reports[-1].stamp))
    heard.report()
    assert [list(report.session_ids) for report in way.reports] == [[7], [7, 8], []]
