"""Which sessions' clients were heard: what keeps sessions and their leases alive, wherever the writer is.

Each bridge reports a few times a tick. The writer counts a session's silence from when it takes a report, the bridge
from when it sent the last one that the writer has noted; so a bridge that can't report gives up its clients first.
A report may be lost with its connection: the next ones repeat it until the writer has noted one of them.

Invariant: a session is renewed only because bytes came from its client.
"""

from __future__ import annotations

from typing import Final, final

from zkbridge.backend.interface import Backend, Ensemble
from zkbridge.commit.bridge_messages import SessionTouches, TouchesAcknowledged, encode_message
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.writer.role import WritePermit, WriterTask
from zkbridge.sessions.table import SessionTable


@final
class TouchReporter(WriterTask):
    """Owner of this bridge's reports, and of the writer's book of all."""

    __slots__ = (
        "_backend",
        "_ensemble",
        "_heard",
        "_is_writer",
        "_link",
        "_noted_ms",
        "_permit",
        "_table",
        "_unnoted",
    )

    def __init__(
        self,
        backend: Backend,
        table: SessionTable,
        ensemble: Ensemble | None = None,
        link: WriterLink | None = None,
        permit: WritePermit | None = None,
    ) -> None:
        self._backend: Final = backend
        self._table: Final = table
        self._ensemble: Final = ensemble
        self._link: Final = link
        self._permit: Final = permit
        self._is_writer = False
        self._heard: dict[int, None] = {}
        self._unnoted: dict[int, int] = {}
        """What the writer may not know yet, and since when it is reported."""
        self._noted_ms = monotonic_ms()

    def begin(self) -> None:
        """Clients may come: none of them has been silent yet."""
        self._noted_ms = monotonic_ms()

    def hear(self, session_id: int) -> None:
        """Its client has spoken."""
        self._heard[session_id] = None

    def forget(self, session_id: int) -> None:
        """It is over."""
        self._heard.pop(session_id, None)
        self._unnoted.pop(session_id, None)

    def report(self) -> None:
        """To be called a few times a tick."""
        heard, self._heard = self._heard, {}
        now_ms = monotonic_ms()
        ensemble, link, permit = self._ensemble, self._link, self._permit
        if ensemble is not None:
            self._table.listen_anew(heard)
        if ensemble is None or link is None or permit is None or permit.may_write:
            self._noted_ms = now_ms
            self._unnoted.clear()
            if heard:
                self._backend.renew_leases(list(heard))
            return
        unnoted = self._unnoted
        for session_id in heard:
            unnoted[session_id] = now_ms
        if link.writer_id:
            ensemble.send(link.writer_id, encode_message(SessionTouches(now_ms, list(unnoted))))

    def silence_ms(self) -> int:
        """For how long the writer may not have heard of this bridge's clients."""
        is_writer = self._permit is None or self._permit.may_write
        return 0 if is_writer else monotonic_ms() - self._noted_ms

    def noted(self, answer: TouchesAcknowledged) -> None:
        """The writer has taken a report."""
        stamp = answer.stamp
        self._noted_ms = max(self._noted_ms, stamp)
        self._unnoted = {session_id: since_ms for session_id, since_ms in self._unnoted.items() if since_ms > stamp}

    # At the writer

    def writer_began(self) -> None:
        """Nobody knows what the last writer had heard: every session has its whole timeout again."""
        self._is_writer = True
        self._table.restart(monotonic_ms())

    def writer_ended(self) -> None:
        self._is_writer = False

    def take(self, member_id: int, report: SessionTouches) -> None:
        """Another bridge's report."""
        if not self._is_writer or self._ensemble is None:
            return
        now_ms = monotonic_ms()
        for session_id in report.session_ids:
            self._table.heard_elsewhere(session_id, now_ms)
        self._backend.renew_leases(report.session_ids)
        self._ensemble.send(member_id, encode_message(TouchesAcknowledged(report.stamp)))
