"""Runs the simulation tests' ZooKeeper client (`SimClient`) on a real clock and real sockets.

The client sends the same requests and records the same histories as in a simulation, so the same checks apply.

Invariants:
1. A reply proves that the server saw activity on the session no earlier than the time at which the request was sent. A
   session that ends less than its timeout after that time has expired early. Unanswered requests prove nothing.
2. An exception in a callback ends the run. No exception is merely printed.
"""

from __future__ import annotations

import asyncio
import struct
from collections import deque
from collections.abc import Callable, Sequence
from random import Random
from typing import Any, Final

from tests.simulation.harness.zookeeper.client import PING_XID, SimClient, Wire
from tests.simulation.harness.zookeeper.history import History

TIMEOUT_MS: Final = 6000
CONNECT_S_MAX: Final = 1.0
"""The timeout for connecting. The client then tries another server, because the first may be partitioned."""
NOTES_MAX: Final = 300
Address = tuple[str, int]


class RealTime:
    """Gives a `SimClient` a real clock, a random generator and a trace log, in place of the simulated ones."""

    def __init__(self, loop: asyncio.AbstractEventLoop, rng: Random) -> None:
        self._loop: Final = loop
        self.rng: Final = rng
        self.notes: Final[deque[str]] = deque(maxlen=NOTES_MAX)

    @property
    def now_s(self) -> float:
        return self._loop.time()

    def after(self, delay_s: float, act: Callable[[], None]) -> None:
        self._loop.call_later(delay_s, act)

    def trace(self, line: str) -> None:
        self.notes.append(f"{self.now_s:.4f} {line}")


class Connector:
    """Gives a `SimClient` real TCP connections in place of simulated ones. Each connection goes to a random server."""

    def __init__(self, group: asyncio.TaskGroup, addresses: Sequence[Address], rng: Random) -> None:
        self._group: Final = group
        self._addresses: Final = addresses
        self._rng: Final = rng
        self._transports: Final[dict[str, asyncio.Transport]] = {}

    def connect(self, name: str, port: int, client: asyncio.Protocol) -> None:
        """Starts to connect to a random server. `port` is ignored."""
        self._group.create_task(self._connect(name, client), name=f"{name} connects")

    async def _connect(self, name: str, client: asyncio.Protocol) -> None:
        try:
            async with asyncio.timeout(CONNECT_S_MAX):
                made = await asyncio.get_running_loop().create_connection(
                    lambda: client, *self._rng.choice(self._addresses)
                )
        except OSError as error:
            client.connection_lost(error)
            return
        self._transports[name] = made[0]

    def partition(self, name: str) -> None:
        """Simulates the death of the client's host: the connection stops reading and is not closed."""
        if name in self._transports:
            self._transports[name].pause_reading()

    def close(self) -> None:
        """Aborts all connections, including those that dead clients left open."""
        for transport in self._transports.values():
            transport.abort()

    def server_of(self, name: str) -> str | None:
        """Returns the IP address of the client's server, or None if the client is not connected."""
        transport = self._transports.get(name)
        if transport is None or transport.is_closing():
            return None
        peer = transport.get_extra_info("peername")
        return str(peer[0]) if peer else None

    def is_delivering(self, transport: asyncio.BaseTransport | None) -> bool:
        """Always returns False, because a client on a real network cannot know that its bytes will reach the server."""
        return False


class RealClient(SimClient):
    """A ZooKeeper client on real sockets that detects early session expiry.

    The client assumes that a request has kept its session alive only if the server has answered that request.
    """

    def __init__(self, time: RealTime, connector: Connector, history: History, name: str) -> None:
        self._pinged_s: Final[deque[float]] = deque()
        self._connector: Final = connector
        super().__init__(time, connector, history, name, 0, TIMEOUT_MS)

    @property
    def server(self) -> str | None:
        """The IP address of the server that the client is connected to."""
        return self._connector.server_of(self.name) if self.is_connected else None

    def connected(self, wire: Wire) -> None:
        self._pinged_s.clear()
        super().connected(wire)

    def _send_frame(self, body: bytes) -> None:
        if body.startswith(struct.pack(">i", PING_XID)):
            self._pinged_s.append(self._world.now_s)
        super()._send_frame(body)

    def received(self, wire: Any, frame: bytes) -> None:
        if wire is self._wire and self.session is not None and self.is_connected:
            (xid,) = struct.unpack_from(">i", frame)
            if xid == PING_XID:
                self.session.last_sent_s = max(self.session.last_sent_s, self._pinged_s.popleft())
            elif self._pending and self._pending[0][0] == xid and (operation := self._pending[0][1]) is not None:
                self.session.last_sent_s = max(self.session.last_sent_s, operation.called_s)
        super().received(wire, frame)
