"""Reports active sessions to the leader, which expires all sessions of an ensemble.

Each server sends a report twice a tick. The leader restarts the timeouts of the reported sessions, and acknowledges the
report. Reports can be lost, so a server keeps reporting a session until the leader acknowledges it.

If a server gets no acknowledgement for a whole session timeout, it disconnects that session's client. This happens
before the leader expires the session, because the server's timer starts when a report is sent, and the leader's timer
only when that report arrives.
"""

from __future__ import annotations

from typing import Final, final

from zkbridge.backend.ensemble_interface import Ensemble
from zkbridge.backend.interface import Backend
from zkbridge.commit.bridge_messages import SessionTouches, TouchesAcknowledged, encode_message
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.embedded.touches import EmbeddedTouchReporter
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.writer.role import WritePermit
from zkbridge.sessions.table import SessionTable


@final
class EnsembleTouchReporter(EmbeddedTouchReporter):
    """On a follower, reports the active sessions to the leader. On the leader, receives the followers' reports."""

    def __init__(
        self, backend: Backend, table: SessionTable, ensemble: Ensemble, link: WriterLink, permit: WritePermit
    ) -> None:
        super().__init__(backend, table)
        self._ensemble: Final = ensemble
        self._link: Final = link
        self._permit: Final = permit
        self._unacknowledged: dict[int, int] = {}
        """The sessions that the leader has not acknowledged yet, each with the time at which it was last found active.
        """
        self._acknowledged_ms = monotonic_ms()

    def begin(self) -> None:
        self._acknowledged_ms = monotonic_ms()

    def forget(self, session_id: int) -> None:
        super().forget(session_id)
        self._unacknowledged.pop(session_id, None)

    def report(self) -> None:
        touched = self._take_touched()
        now_ms = monotonic_ms()
        unacknowledged = self._unacknowledged
        if self._permit.may_write:
            self._acknowledged_ms = now_ms
            unacknowledged.clear()
            self._renew(touched)
            return
        for session_id in touched:
            unacknowledged[session_id] = now_ms
        if self._link.writer_id:
            self._ensemble.send(self._link.writer_id, encode_message(SessionTouches(now_ms, list(unacknowledged))))

    def silence_ms(self) -> int:
        return 0 if self._permit.may_write else monotonic_ms() - self._acknowledged_ms

    def acknowledged(self, answer: TouchesAcknowledged) -> None:
        """Records that the leader has acknowledged a report, and stops repeating that report's sessions."""
        stamp = answer.stamp
        self._acknowledged_ms = max(self._acknowledged_ms, stamp)
        self._unacknowledged = {
            session_id: since_ms for session_id, since_ms in self._unacknowledged.items() if since_ms > stamp
        }

    def receive(self, member_id: int, report: SessionTouches) -> None:
        """On the leader, restarts the timeouts of the sessions in a follower's report, and acknowledges the report."""
        if not self._is_writer:
            return
        now_ms = monotonic_ms()
        for session_id in report.session_ids:
            self._table.touch_by_id(session_id, now_ms)
        self._backend.renew_leases(report.session_ids)
        self._ensemble.send(member_id, encode_message(TouchesAcknowledged(report.stamp)))
