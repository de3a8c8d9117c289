"""Limits the rate of connect requests, so that a reconnect storm does not delay the connected clients.

When a server dies, all its clients reconnect to the other servers at once, and each reconnect needs a write to the
store. Up to `BURST_MAX` requests are processed immediately. The rest wait, and a batch of `SLICE_MAX` requests is
processed after each `PAUSE_S`.

Invariants:
1. Requests are processed in the order in which they arrived.
2. An open connection has at most one waiting request, and a closed connection has none.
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
"""The pause between two batches of connect requests, about twice the time that a batch takes.

At this rate 10,000 clients reconnect within the shortest session timeout, 4 s.
"""


@final
class Handshakes:
    """Queues connect requests and passes them to the session tracker at a limited rate."""

    def __init__(self, tracker: SessionTracker, dispatcher: Dispatcher, connections: OpenConnections) -> None:
        self._tracker: Final = tracker
        self._dispatcher: Final = dispatcher
        self._connections: Final = connections
        self._waiting: Final[OrderedDict[Connection, bytes]] = OrderedDict()
        self._taken_count = 0
        """The number of connect requests processed in the current period of `PAUSE_S` seconds."""

    def receive(self, client: Connection, frame: bytes) -> None:
        """Processes or queues a connect request. Raises ProtocolError if the request is refused immediately."""
        if self._waiting or self._taken_count >= BURST_MAX:
            self._waiting[client] = frame
        else:
            self._take(client, frame)

    def forget(self, client: Connection) -> None:
        """Drops the queued connect request of a connection that has closed."""
        self._waiting.pop(client, None)

    def _take(self, client: Connection, frame: bytes) -> None:
        # A timer that resets the count is pending whenever the count is above 0.
        if not self._taken_count:
            asyncio.get_running_loop().call_later(PAUSE_S, self._take_slice)
        self._taken_count += 1
        if not client.is_closing:
            self._tracker.connect(client, frame, self._dispatcher.refusal_reason is None)

    def _take_slice(self) -> None:
        self._taken_count = 0
        while self._waiting and self._taken_count < SLICE_MAX:
            client, frame = self._waiting.popitem(last=False)
            try:
                self._take(client, frame)
            except ProtocolError as error:
                client.close_for_error(error)
        self._connections.flush_dirty()
