"""Disconnects the clients while the store is unreachable, as a ZooKeeper server without a quorum does."""

from __future__ import annotations

from typing import Final, final

import structlog

from zkbridge.server.availability import Availability
from zkbridge.server.connection.registry import OpenConnections

_log = structlog.get_logger()


@final
class StoreOutage:
    """Begins and ends an outage. The quorum monitor calls it in an ensemble, and `EtcdListener` in external mode."""

    __slots__ = ("_availability", "_connections")

    def __init__(self, availability: Availability, connections: OpenConnections) -> None:
        self._availability: Final = availability
        self._connections: Final = connections

    def begin(self, reason: str) -> None:
        """Disconnects all clients. Until `end`, only read-only clients may connect, if they are allowed."""
        self._availability.change(reason)
        _log.error(
            "store_out_of_reach",
            reason=reason,
            is_read_only=self._availability.is_read_only,
            cure="clients can use other servers; check the store's members and the network between them",
        )
        self._connections.disconnect_all()

    def end(self) -> None:
        """Accepts clients again. Read-only clients are disconnected: they can write now, or have expired."""
        was_read_only = self._availability.is_read_only
        self._availability.change("")
        _log.warning("store_back_in_reach")
        if was_read_only:
            self._connections.disconnect_all()
