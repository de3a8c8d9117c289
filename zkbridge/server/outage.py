"""Disconnects the clients while the store is unreachable, as a ZooKeeper server without a quorum does."""

from __future__ import annotations

from typing import Final, final

import structlog

from zkbridge.server.availability import Availability
from zkbridge.server.connection.registry import OpenConnections

_log = structlog.get_logger()


@final
class StoreOutage:
    """Disconnects all clients when the store becomes unreachable, and accepts clients again when it is back."""

    __slots__ = ("_availability", "_connections")

    def __init__(self, availability: Availability, connections: OpenConnections) -> None:
        self._availability: Final = availability
        self._connections: Final = connections

    def begin(self, reason: str) -> None:
        """Disconnects all clients. Until `end` is called, only read-only clients may connect, if so configured."""
        self._availability.change(reason)
        _log.error(
            "store_out_of_reach",
            reason=reason,
            is_read_only=self._availability.is_read_only,
            cure="clients can use other servers; check the store's members and the network between them",
        )
        self._connections.disconnect_all()

    def end(self) -> None:
        """Accepts clients again. Disconnects read-only clients, so that they reconnect in read-write mode."""
        was_read_only = self._availability.is_read_only
        self._availability.change("")
        _log.warning("store_back_in_reach")
        if was_read_only:
            # Reconnecting also shows a client whether its session has expired during the outage.
            self._connections.disconnect_all()
