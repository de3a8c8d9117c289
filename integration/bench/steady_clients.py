"""Lightweight ZooKeeper clients for the benchmarks that measure how a failure affects connected clients.

A steady client has one request in flight and pauses after each reply, so its latency includes no queueing of its own.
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


def percentile(values: list[float], fraction: float) -> float:
    """Returns a percentile of unsorted values, or 0 if there are none. `fraction` is 0.99 for the p99."""
    return sorted(values)[int(fraction * (len(values) - 1))] if values else 0.0


class _Connection(asyncio.Protocol):
    """A client's connection. It performs the handshake, then passes each complete frame to the client."""

    def __init__(self, client: SessionClient) -> None:
        loop = asyncio.get_running_loop()
        self.accepted: Final[asyncio.Future[ConnectResponse]] = loop.create_future()
        self._client: Final = client
        self._buffer: Final = bytearray()
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self.send(self._client.encode_handshake())

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        if self.accepted.done():
            self._client.lost_count += 1
        else:
            self.accepted.set_exception(ConnectionResetError("the server has closed the connection"))

    def send(self, body: bytes) -> None:
        """Sends one frame, or nothing if the connection has closed."""
        if self._transport is not None:
            self._transport.write(struct.pack(">i", len(body)) + body)

    def data_received(self, data: bytes) -> None:
        buffer = self._buffer
        buffer += data
        while len(buffer) >= 4 and len(buffer) >= (end := 4 + int.from_bytes(buffer[:4], "big")):
            frame = bytes(buffer[4:end])
            del buffer[:end]
            if self.accepted.done():
                self._client.reply_received(frame)
            else:
                self.accepted.set_result(ConnectResponse.decode(frame))


class SessionClient:
    """A client that keeps one session across connections. `lost_count` counts its connections that have closed."""

    def __init__(self) -> None:
        self.lost_count = 0
        self._session_id = 0
        self._password = bytes(PASSWORD_BYTES)
        self._connection: _Connection | None = None

    def encode_handshake(self) -> bytes:
        """Encodes the ConnectRequest that opens or resumes the session."""
        return ConnectRequest(0, 0, TIMEOUT_MS, self._session_id, self._password, False).encode()

    async def attach(self, address: Address) -> None:
        """Opens or resumes the session on a server, retrying until the server accepts it. Raises ExpiredError."""
        while True:
            try:
                _, connection = await asyncio.get_running_loop().create_connection(lambda: _Connection(self), *address)
                response = await connection.accepted
            except OSError:
                await asyncio.sleep(RETRY_S)
                continue
            if not response.session_id:
                raise ExpiredError(f"session {self._session_id:#x} has expired")
            self._connection, self._session_id, self._password = connection, response.session_id, response.passwd or b""
            return

    def send(self, body: bytes) -> None:
        """Sends a request or a ping on the current connection."""
        if self._connection is not None:
            self._connection.send(body)

    def reply_received(self, frame: bytes) -> None:
        """Handles the reply to a request or a ping. The base class ignores it."""


class ExpiredError(Exception):
    """The server reported that the session has expired."""


class SteadyClient(SessionClient):
    """A client that alternately reads and writes its own znode, and records each request's latency in `times_ms`."""

    def __init__(self, path: str) -> None:
        super().__init__()
        self.times_ms: list[float] = []
        self._path: Final = path
        self._xid = 0
        self._sent_s = 0.0

    def send_next(self) -> None:
        """Sends the next request. The first one creates the znode."""
        self._xid += 1
        self._sent_s = time.monotonic()  # uvloop's own clock counts whole milliseconds.
        if self._xid == 1:
            opcode, record = opcodes.CREATE, CreateRequest(self._path, DATA, OPEN, EPHEMERAL).encode()
        elif self._xid % 2:
            opcode, record = opcodes.SET_DATA, SetDataRequest(self._path, DATA, -1).encode()
        else:
            opcode, record = opcodes.GET_DATA, GetDataRequest(self._path, False).encode()
        self.send(struct.pack(">ii", self._xid, opcode) + record)

    def reply_received(self, frame: bytes) -> None:
        xid, _, code = struct.unpack_from(">iqi", frame)
        assert (xid, code) == (self._xid, 0), f"expected the reply to {self._xid}, got {xid} with error {code}"
        self.times_ms.append((time.monotonic() - self._sent_s) * 1000)
        asyncio.get_running_loop().call_later(PAUSE_S, self.send_next)


class SteadyClients:
    """A group of `SteadyClient` instances, spread over several servers."""

    def __init__(self, count: int) -> None:
        self.clients: Final = [SteadyClient(f"/steady-{number}") for number in range(count)]

    async def start(self, addresses: Sequence[Address]) -> None:
        """Connects the clients to the servers, round-robin, and starts their requests."""
        for number, client in enumerate(self.clients):
            await client.attach(addresses[number % len(addresses)])
            client.send_next()

    def take_times_ms(self) -> list[float]:
        """Returns and clears the latencies that all clients have recorded."""
        times = [time_ms for client in self.clients for time_ms in client.times_ms]
        for client in self.clients:
            client.times_ms.clear()
        return times

    def row(self, name: str) -> str:
        """Formats the recorded latencies as a row of the table that `HEAD` begins, and clears them."""
        times = self.take_times_ms()
        p50, p99 = percentile(times, 0.5), percentile(times, 0.99)
        return f"| {name} | {len(times):,} | {p50:.1f} | {p99:.1f} | {max(times, default=0.0):.0f} |"

    @property
    def lost_count(self) -> int:
        """The number of connections that the clients have lost."""
        return sum([client.lost_count for client in self.clients])


HEAD: Final = "| connected clients | requests | p50 ms | p99 ms | longest ms |\n|---|---|---|---|---|"
