"""Connect requests are taken in turn, so that a storm of them does not hold up the clients who are connected.

When a server dies, all its clients come to the others at once, and each of them costs the writer a write.

    40 come in one turn of the loop       all are taken at once
    5,000 come                            `BURST_MAX` are taken at once, then `SLICE_MAX` after each `PAUSE_S`

Invariants:
1. Requests are taken in the order in which they came.
2. An open connection has one request here at most, and a closed one has none.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from typing import Final, final

from zkbridge.errors import ProtocolError
from zkbridge.server.connection.connection import Connection
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.frontend.dispatcher import Dispatcher
from zkbridge.server.sessions.tracker import SessionTracker

BURST_MAX: Final = 64
SLICE_MAX: Final = 16
PAUSE_S: Final = 0.002
"""A slice takes about half as long. So 10,000 clients are back within the shortest session timeout, 4 s."""


@final
class Handshakes:
    """Owner of the connect requests that wait."""

    def __init__(self, keeper: SessionTracker, dispatcher: Dispatcher, connections: OpenConnections) -> None:
        self._keeper: Final = keeper
        self._dispatcher: Final = dispatcher
        self._connections: Final = connections
        self._waiting: Final[OrderedDict[Connection, bytes]] = OrderedDict()
        self._taken_count = 0
        """Counts the requests taken since the last pause ended. A pause runs unless this is 0."""

    def receive(self, client: Connection, frame: bytes) -> None:
        """The first frame of a connection. Raises ProtocolError if it is taken at once and refused."""
        if self._waiting or self._taken_count >= BURST_MAX:
            self._waiting[client] = frame
        else:
            self._take(client, frame)

    def forget(self, client: Connection) -> None:
        """The connection is gone."""
        self._waiting.pop(client, None)

    def _take(self, client: Connection, frame: bytes) -> None:
        if not self._taken_count:
            asyncio.get_running_loop().call_later(PAUSE_S, self._take_slice)
        self._taken_count += 1
        if not client.is_closing:
            self._keeper.connect(client, frame, self._dispatcher.refusal_reason is None)

    def _take_slice(self) -> None:
        self._taken_count = 0
        while self._waiting and self._taken_count < SLICE_MAX:
            client, frame = self._waiting.popitem(last=False)
            try:
                self._take(client, frame)
            except ProtocolError as error:
                client.end_violated(error)
        self._connections.flush_dirty()
