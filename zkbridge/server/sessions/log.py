"""Logs session events: opened, reattached, disconnected, expired, closed.

Each event gets a line, so that an operator can look up a session id from an application's log. To keep thousands of
short sessions cheap, only the first LINES_MAX events of a kind are logged each second, and one more line has the
totals.

    session_opened session_id=0x1000… peer=10.0.0.7:41212 timeout_ms=30000
    session_disconnected session_id=0x1000… peer=10.0.0.7:41212
    session_expired session_id=0x1000… peer=10.0.0.7:41212 timeout_ms=30000 ephemerals=2
    sessions_summed_up opened=4012 closed=3998 lines_max=10

`peer` is the address of the session's last connection, or "" if the session has had no connection to this process.

Invariants:
1. Each kind of event has at most LINES_MAX lines between two calls of `tick`, which writes at most one line itself.
2. Clients' data and passwords are never logged.
"""

from __future__ import annotations

import asyncio
from typing import Final, final

import structlog

from zkbridge.types import hex_of

_log = structlog.get_logger()

LINES_MAX: Final = 10
"""The most lines that are logged in one second for each kind of session event."""

TICK_S: Final = 1.0


@final
class SessionLog:
    """Counts session events, and logs the first `LINES_MAX` of each kind in each second."""

    __slots__ = ("_closed", "_disconnected", "_expired", "_opened", "_reattached", "_refused")

    def __init__(self) -> None:
        self._opened = 0
        self._reattached = 0
        self._refused = 0
        self._disconnected = 0
        self._expired = 0
        self._closed = 0

    def opened(self, session_id: int, peer: str, timeout_ms: int) -> None:
        self._opened += 1
        if self._opened <= LINES_MAX:
            _log.info("session_opened", session_id=hex_of(session_id), peer=peer, timeout_ms=timeout_ms)

    def only_counts_opened(self) -> bool:
        """If this second's log limit for opened sessions is reached, counts one more such session and returns True.

        On False, the caller must call `opened`. This lets the caller skip formatting values that would not be logged.
        """
        if self._opened < LINES_MAX:
            return False
        self._opened += 1
        return True

    def only_counts_closed(self) -> bool:
        """If this second's log limit for closed sessions is reached, counts one more such session and returns True.

        On False, the caller must call `closed`. This lets the caller skip formatting values that would not be logged.
        """
        if self._closed < LINES_MAX:
            return False
        self._closed += 1
        return True

    def reattached(self, session_id: int, peer: str, timeout_ms: int) -> None:
        """Logs that a client has reconnected to its session."""
        self._reattached += 1
        if self._reattached <= LINES_MAX:
            _log.info("session_reattached", session_id=hex_of(session_id), peer=peer, timeout_ms=timeout_ms)

    def reattach_refused(self, session_id: int, peer: str) -> None:
        """Logs that a client tried to reconnect to a session that has ended, or with the wrong password."""
        self._refused += 1
        if self._refused <= LINES_MAX:
            _log.info("session_reattach_refused", session_id=hex_of(session_id), peer=peer)

    def disconnected(self, session_id: int, peer: str) -> None:
        """Logs that a session has lost its connection. The session stays open until it expires."""
        self._disconnected += 1
        if self._disconnected <= LINES_MAX:
            _log.info("session_disconnected", session_id=hex_of(session_id), peer=peer)

    def expired(self, session_id: int, peer: str, timeout_ms: int, ephemeral_count: int) -> None:
        self._expired += 1
        if self._expired <= LINES_MAX:
            _log.info(
                "session_expired",
                session_id=hex_of(session_id),
                peer=peer,
                timeout_ms=timeout_ms,
                ephemerals=ephemeral_count,
            )

    def closed(self, session_id: int, peer: str, ephemeral_count: int) -> None:
        """Logs that a session was closed by its client, or by an etcd client's write."""
        self._closed += 1
        if self._closed <= LINES_MAX:
            _log.info("session_closed", session_id=hex_of(session_id), peer=peer, ephemerals=ephemeral_count)

    def tick(self) -> None:
        """Logs a total for each kind of event that exceeded `LINES_MAX` in the last second. Resets the counts."""
        many: dict[str, int] = {}
        for kind, count in (
            ("opened", self._opened),
            ("reattached", self._reattached),
            ("reattach_refused", self._refused),
            ("disconnected", self._disconnected),
            ("expired", self._expired),
            ("closed", self._closed),
        ):
            if count > LINES_MAX:
                many[kind] = count
        self._opened = self._reattached = self._refused = 0
        self._disconnected = self._expired = self._closed = 0
        if many:
            _log.info("sessions_summed_up", lines_max=LINES_MAX, **many)

    async def serve(self) -> None:
        """Calls `tick` once a second, and once more at shutdown."""
        try:
            while True:
                await asyncio.sleep(TICK_S)
                self.tick()
        finally:
            self.tick()
