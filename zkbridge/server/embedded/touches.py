"""Keeps active sessions alive on a server with an embedded store, where the Raft leader expires all sessions."""

from __future__ import annotations

from typing import Final

from zkbridge.backend.interface import Backend
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.sessions.touches import TouchReporter
from zkbridge.server.writer.role import WriterTask
from zkbridge.sessions.table import SessionTable


class EmbeddedTouchReporter(TouchReporter, WriterTask):
    """Renews the leases of active sessions, and restarts all session timeouts when this server becomes the leader."""

    def __init__(self, backend: Backend, table: SessionTable) -> None:
        super().__init__(backend)
        self._table: Final = table
        self._is_writer = False

    def _take_touched(self) -> dict[int, None]:
        touched = super()._take_touched()
        self._table.reset_touch_filter(touched)
        return touched

    def writer_began(self) -> None:
        """Restarts every session's timeout, since a new leader does not know when each client was last active."""
        self._is_writer = True
        self._table.restart(monotonic_ms())

    def writer_ended(self) -> None:
        self._is_writer = False
