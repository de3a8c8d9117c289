"""Renews the etcd leases of the sessions whose clients were active.

Invariant: a session's lease is renewed only because the session's client has sent data.
"""

from __future__ import annotations

from typing import Final

from zkbridge.backend.interface import Backend


class TouchReporter:
    """Collects the sessions whose clients were active since the last report, and renews their leases in one batch."""

    def __init__(self, backend: Backend) -> None:
        self._backend: Final = backend
        self._touched: dict[int, None] = {}

    def begin(self) -> None:
        """Called when the server starts to accept clients. A subclass measures `silence_ms` from this moment."""

    def touch(self, session_id: int) -> None:
        """Records that the session's client was active."""
        self._touched[session_id] = None

    def forget(self, session_id: int) -> None:
        """Stops reporting a session that has ended or has moved to another server."""
        self._touched.pop(session_id, None)

    def report(self) -> None:
        """Renews the leases of the sessions that were active since the last call. Called twice a tick."""
        self._renew(self._take_touched())

    def silence_ms(self) -> int:
        """Returns for how long the leader may have had no report of this follower's active sessions.

        Any session whose timeout is shorter than the result may have expired on the leader. Returns 0 if this server
        expires sessions itself.
        """
        return 0

    def _take_touched(self) -> dict[int, None]:
        touched, self._touched = self._touched, {}
        return touched

    def _renew(self, session_ids: dict[int, None]) -> None:
        if session_ids:
            self._backend.renew_leases(list(session_ids))
