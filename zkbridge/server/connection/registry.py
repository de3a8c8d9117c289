"""The open connections: who they are, how many come from where, and whose output waits for the next flush.

Invariants:
1. A connection is in `clients` from its first byte's chance to come until its socket is gone.
2. Whoever has output queued outside of its own `data_received` stands in `dirty`, once for each time it was empty.
"""

from __future__ import annotations

from typing import Final, final

from zkbridge.server.connection.connection import Connection
from zkbridge.server.statistics import ServerStatistics


@final
class OpenConnections:
    """Owner of the connections; the listener adds and removes. `port`: where plain ones come in, -1 for nowhere."""

    __slots__ = ("_host_counts", "_statistics", "clients", "dirty", "port")

    def __init__(self, statistics: ServerStatistics) -> None:
        self._statistics: Final = statistics
        self._host_counts: Final[dict[str, int]] = {}
        self.clients: Final[dict[Connection, None]] = {}
        self.dirty: Final[list[Connection]] = []
        self.port = -1

    def opened_at(self, port: int) -> None:
        """Clients come in at this port from now on."""
        self.port = port

    def add(self, client: Connection) -> int:
        """Returns how many others are open from the same address."""
        host = client.peer_host
        host_count = self._host_counts.get(host, 0)
        self._host_counts[host] = host_count + 1
        self.clients[client] = None
        return host_count

    def remove(self, client: Connection) -> bool:
        """False if it was not there. What it has sent and received stays in the sums."""
        if client not in self.clients:
            return False
        del self.clients[client]
        host = client.peer_host
        count = self._host_counts[host] - 1
        if count:
            self._host_counts[host] = count
        else:
            del self._host_counts[host]
        self._statistics.sent_count += client.counts.sent_count
        self._statistics.received_bytes += client.counts.received_bytes
        return True

    def flush_dirty(self) -> None:
        """Queued answers and events go out, one write a connection."""
        dirty = self.dirty
        if not dirty:
            return
        clients = dirty.copy()
        dirty.clear()
        for client in clients:
            client.flush()
            client.resume_if_drained()

    def close(self) -> None:
        """Sends each what is queued for it and ends it."""
        for client in list(self.clients):
            client.close()

    def cut(self) -> None:
        """Ends each at once."""
        for client in list(self.clients):
            client.abort()

    @property
    def received_bytes(self) -> int:
        """Since the start, from open connections too."""
        return self._statistics.received_bytes + sum([client.counts.received_bytes for client in self.clients])

    @property
    def sent_count(self) -> int:
        """Packets sent so far, by open connections too."""
        return self._statistics.sent_count + sum([client.counts.sent_count for client in self.clients])
