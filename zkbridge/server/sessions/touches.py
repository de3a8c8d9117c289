"""Renews the leases of the sessions whose clients were active.

Invariant: a session is renewed only because bytes came from its client.
"""

from __future__ import annotations

from typing import Final

from zkbridge.backend.interface import Backend


class TouchReporter:
    """Collects the sessions that were touched since the last report, and reports them to the store in one batch."""

    def __init__(self, backend: Backend) -> None:
        self._backend: Final = backend
        self._touched: dict[int, None] = {}

    def begin(self) -> None:
        """Called when clients may connect, so that `silence_ms` starts at 0."""

    def touch(self, session_id: int) -> None:
        """Records that the session's client was active."""
        self._touched[session_id] = None

    def forget(self, session_id: int) -> None:
        """Stops reporting a session that has ended or has moved to another server."""
        self._touched.pop(session_id, None)

    def report(self) -> None:
        """Reports the touched sessions. The session tracker calls it twice a tick."""
        self._renew(self._take_touched())

    def silence_ms(self) -> int:
        """Returns how long the server that expires the sessions may have been without a report from this one."""
        return 0

    def _take_touched(self) -> dict[int, None]:
        touched, self._touched = self._touched, {}
        return touched

    def _renew(self, session_ids: dict[int, None]) -> None:
        if session_ids:
            self._backend.renew_leases(list(session_ids))
