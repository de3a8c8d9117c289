"""Session activity on the embedded store, where the one writer expires all sessions."""

from __future__ import annotations

from typing import Final

from zkbridge.backend.interface import Backend
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.sessions.touches import TouchReporter
from zkbridge.server.writer.role import WriterTask
from zkbridge.sessions.table import SessionTable


class EmbeddedTouchReporter(TouchReporter, WriterTask):
    """Reports a session again as soon as its client is active again, and restarts all timeouts for a new writer."""

    def __init__(self, backend: Backend, table: SessionTable) -> None:
        super().__init__(backend)
        self._table: Final = table
        self._is_writer = False

    def _take_touched(self) -> dict[int, None]:
        touched = super()._take_touched()
        self._table.reset_touch_filter(touched)
        return touched

    def writer_began(self) -> None:
        """Gives every session its full timeout, since the previous writer's touches are unknown here."""
        self._is_writer = True
        self._table.restart(monotonic_ms())

    def writer_ended(self) -> None:
        self._is_writer = False
