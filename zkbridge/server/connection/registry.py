"""Tracks the open connections, their number per client address, and which connections have output to send.

Invariants:
1. A connection is registered before its first byte is read, and stays registered until its socket is closed.
2. When `Connection.send` queues a connection's first frame since the last flush, it adds the connection to
   `OpenConnections.dirty`, the list of connections to flush.
"""

from __future__ import annotations

from typing import Final, final

from zkbridge.server.connection.connection import Connection
from zkbridge.server.statistics import ServerStatistics


@final
class OpenConnections:
    """The set of open client connections. `port` is the number of the plaintext client port, or -1."""

    __slots__ = ("_host_counts", "_statistics", "clients", "dirty", "port")

    def __init__(self, statistics: ServerStatistics) -> None:
        self._statistics: Final = statistics
        self._host_counts: Final[dict[str, int]] = {}
        self.clients: Final[dict[Connection, None]] = {}
        self.dirty: Final[list[Connection]] = []
        self.port = -1

    def opened_at(self, port: int) -> None:
        """Records the number of the plaintext client port."""
        self.port = port

    def add(self, client: Connection) -> int:
        """Registers a connection, and returns how many other connections are open from the same address."""
        host = client.peer_host
        host_count = self._host_counts.get(host, 0)
        self._host_counts[host] = host_count + 1
        self.clients[client] = None
        return host_count

    def remove(self, client: Connection) -> bool:
        """Removes a connection, and adds its traffic to the server's totals. Returns False if it was not registered."""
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
        """Sends the queued replies and watch events, with one write for each connection."""
        dirty = self.dirty
        if not dirty:
            return
        clients = dirty.copy()
        dirty.clear()
        for client in clients:
            client.flush()
            client.resume_if_drained()

    def close(self) -> None:
        """Closes every connection after sending its queued output."""
        for client in list(self.clients):
            client.close()

    def disconnect_all(self) -> None:
        """Aborts every connection, and discards its queued output."""
        for client in list(self.clients):
            client.abort()

    @property
    def received_bytes(self) -> int:
        """The bytes received since the start, on open and closed connections."""
        return self._statistics.received_bytes + sum([client.counts.received_bytes for client in self.clients])

    @property
    def sent_count(self) -> int:
        """The packets sent since the last `srst`, on open and closed connections."""
        return self._statistics.sent_count + sum([client.counts.sent_count for client in self.clients])
