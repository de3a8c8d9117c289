"""Clients for benches that look at what an event does to those who are connected: `storm` and `absence`.

Steady ones have one request outstanding and pause between two: they measure the servers, and not a queue of theirs.
"""

from __future__ import annotations

import asyncio
import struct
import time
from collections.abc import Sequence
from typing import Final, cast

from zkbridge import opcodes
from zkbridge.jute.records import (
    ACL,
    ConnectRequest,
    ConnectResponse,
    CreateRequest,
    GetDataRequest,
    Id,
    SetDataRequest,
)

TIMEOUT_MS: Final = 40_000
PASSWORD_BYTES: Final = 16
RETRY_S: Final = 0.05
PAUSE_S: Final = 0.01
DATA: Final = b"x" * 100
OPEN: Final = [ACL(31, Id("world", "anyone"))]
EPHEMERAL: Final = 1
PING: Final = struct.pack(">ii", -2, opcodes.PING)
Address = tuple[str, int]


def percentile(values: list[float], part: float) -> float:
    """The values need no order; 0 without any."""
    return sorted(values)[int(part * (len(values) - 1))] if values else 0.0


class _Wire(asyncio.Protocol):
    """One connection of a client, which is told of whole frames and of the end."""

    def __init__(self, client: SessionClient) -> None:
        loop = asyncio.get_running_loop()
        self.accepted: Final[asyncio.Future[ConnectResponse]] = loop.create_future()
        self._client: Final = client
        self._buffer: Final = bytearray()
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self.send(self._client.hello())

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        if self.accepted.done():
            self._client.lost_count += 1
        else:
            self.accepted.set_exception(ConnectionResetError("the server has closed the connection"))

    def send(self, body: bytes) -> None:
        """One frame, if there still is a connection."""
        if self._transport is not None:
            self._transport.write(struct.pack(">i", len(body)) + body)

    def data_received(self, data: bytes) -> None:
        buffer = self._buffer
        buffer += data
        while len(buffer) >= 4 and len(buffer) >= (end := 4 + int.from_bytes(buffer[:4], "big")):
            frame = bytes(buffer[4:end])
            del buffer[:end]
            if self.accepted.done():
                self._client.answered(frame)
            else:
                self.accepted.set_result(ConnectResponse.decode(frame))


class SessionClient:
    """One session, which goes with it from server to server. `lost_count`: connections that ended unasked."""

    def __init__(self) -> None:
        self.lost_count = 0
        self._session_id = 0
        self._password = bytes(PASSWORD_BYTES)
        self._wire: _Wire | None = None

    def hello(self) -> bytes:
        """What a connection begins with."""
        return ConnectRequest(0, 0, TIMEOUT_MS, self._session_id, self._password, False).encode()

    async def attach(self, address: Address) -> None:
        """Until a server has the session; one that refuses is asked again. Raises ExpiredError."""
        while True:
            try:
                _, wire = await asyncio.get_running_loop().create_connection(lambda: _Wire(self), *address)
                response = await wire.accepted
            except OSError:
                await asyncio.sleep(RETRY_S)
                continue
            if not response.session_id:
                raise ExpiredError(f"session {self._session_id:#x} is over")
            self._wire, self._session_id, self._password = wire, response.session_id, response.passwd or b""
            return

    def send(self, body: bytes) -> None:
        """A request, or a ping."""
        if self._wire is not None:
            self._wire.send(body)

    def answered(self, frame: bytes) -> None:
        """The reply to a request, or to a ping."""


class ExpiredError(Exception):
    """A server says that the session is no more."""


class SteadyClient(SessionClient):
    """Reads and writes a node of its own by turns; `times_ms` has how long each answer took."""

    def __init__(self, path: str) -> None:
        super().__init__()
        self.times_ms: list[float] = []
        self._path: Final = path
        self._xid = 0
        self._sent_s = 0.0

    def ask(self) -> None:
        """The next request; each answer leads to another one."""
        self._xid += 1
        self._sent_s = time.monotonic()  # uvloop's own clock counts whole milliseconds.
        if self._xid == 1:
            opcode, record = opcodes.CREATE, CreateRequest(self._path, DATA, OPEN, EPHEMERAL).encode()
        elif self._xid % 2:
            opcode, record = opcodes.SET_DATA, SetDataRequest(self._path, DATA, -1).encode()
        else:
            opcode, record = opcodes.GET_DATA, GetDataRequest(self._path, False).encode()
        self.send(struct.pack(">ii", self._xid, opcode) + record)

    def answered(self, frame: bytes) -> None:
        xid, _, code = struct.unpack_from(">iqi", frame)
        assert (xid, code) == (self._xid, 0), f"expected the answer to {self._xid}, got {xid} with error {code}"
        self.times_ms.append((time.monotonic() - self._sent_s) * 1000)
        asyncio.get_running_loop().call_later(PAUSE_S, self.ask)


class SteadyCrowd:
    """Steady clients on several servers, and what they saw: `row` tells of the time since the last one."""

    def __init__(self, count: int) -> None:
        self.clients: Final = [SteadyClient(f"/steady-{number}") for number in range(count)]

    async def begin(self, addresses: Sequence[Address]) -> None:
        """All connect and begin to ask."""
        for number, client in enumerate(self.clients):
            await client.attach(addresses[number % len(addresses)])
            client.ask()

    def take_times_ms(self) -> list[float]:
        """How long each answer took since the last call."""
        times = [time_ms for client in self.clients for time_ms in client.times_ms]
        for client in self.clients:
            client.times_ms.clear()
        return times

    def row(self, name: str) -> str:
        """The same as a row under HEAD."""
        times = self.take_times_ms()
        p50, p99 = percentile(times, 0.5), percentile(times, 0.99)
        return f"| {name} | {len(times):,} | {p50:.1f} | {p99:.1f} | {max(times, default=0.0):.0f} |"

    @property
    def lost_count(self) -> int:
        """Connections that ended."""
        return sum([client.lost_count for client in self.clients])


HEAD: Final = "| connected clients | requests | p50 ms | p99 ms | longest ms |\n|---|---|---|---|---|"
