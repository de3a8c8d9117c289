"""The simulator's ZooKeeper client on real time and real sockets: the same traffic, histories and checkers.

Invariants:
1. What a client's session can count on is only what the server has answered: a request that was answered was heard
   after it was sent. So a session that ends less than its timeout after such a moment has ended early.
2. An exception in a callback ends the run; none is only printed.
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
"""Then the next server is tried: this one may be cut off."""
NOTES_MAX: Final = 300
Address = tuple[str, int]


class RealTime:
    """What the simulated world is to a client: time and chance, and a place for notes."""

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


class Doors:
    """The way to the servers: each connection goes to one of them, by chance."""

    def __init__(self, group: asyncio.TaskGroup, doors: Sequence[Address], rng: Random) -> None:
        self._group: Final = group
        self._doors: Final = doors
        self._rng: Final = rng
        self._transports: Final[dict[str, asyncio.Transport]] = {}

    def connect(self, name: str, port: int, client: asyncio.Protocol) -> None:
        """The port is that of whichever server it becomes."""
        self._group.create_task(self._connect(name, client), name=f"{name} connects")

    async def _connect(self, name: str, client: asyncio.Protocol) -> None:
        try:
            async with asyncio.timeout(CONNECT_S_MAX):
                made = await asyncio.get_running_loop().create_connection(
                    lambda: client, *self._rng.choice(self._doors)
                )
        except OSError as error:
            client.connection_lost(error)
            return
        self._transports[name] = made[0]

    def partition(self, name: str) -> None:
        """The client's host is gone: it sends nothing any more, and nobody closes its connection either."""
        if name in self._transports:
            self._transports[name].pause_reading()

    def close(self) -> None:
        """Ends what dead hosts have left open."""
        for transport in self._transports.values():
            transport.abort()

    def server_of(self, name: str) -> str | None:
        """The address that the client is connected to."""
        transport = self._transports.get(name)
        if transport is None or transport.is_closing():
            return None
        peer = transport.get_extra_info("peername")
        return str(peer[0]) if peer else None

    def is_delivering(self, transport: asyncio.BaseTransport | None) -> bool:
        """Nobody knows before there is an answer."""
        return False


class RealClient(SimClient):
    """Counts what the server has heard from it by what was answered (invariant 1)."""

    def __init__(self, time: RealTime, doors: Doors, history: History, name: str) -> None:
        self._pinged_s: Final[deque[float]] = deque()
        self._doors: Final = doors
        super().__init__(time, doors, history, name, 0, TIMEOUT_MS)

    @property
    def server(self) -> str | None:
        """The address of the server that answers it."""
        return self._doors.server_of(self.name) if self.is_connected else None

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
