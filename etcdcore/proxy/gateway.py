"""The TCP gateway: a fixed address that forwards each connection to one of the cluster's servers, byte for byte.

The gateway uses weighted round-robin among the reachable servers with the lowest DNS SRV priority. An unreachable
server is skipped, and is probed every `retry_delay_s` until it accepts a connection again.

Invariants:
1. Bytes are forwarded in order, and a half-close is passed on in each direction.
2. The buffers of each direction are limited by BUFFER_BYTES, so a slow reader slows the sender.
"""

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Final, final

from etcdcore.logs.logger import get_logger
from etcdcore.proxy.discovery import FoundEndpoint

_log = get_logger()

BUFFER_BYTES: Final = 64 << 10
DIAL_TIMEOUT_S: Final = 5.0
CONNECTIONS_MAX: Final = 16_384


@final
class Server:
    """One server behind the gateway."""

    __slots__ = ("endpoint", "is_active", "share")

    def __init__(self, endpoint: FoundEndpoint) -> None:
        self.endpoint: Final = endpoint
        self.is_active = True
        self.share = 0
        """The server's score in smooth weighted round-robin. The highest score gets the next connection."""


@final
class Servers:
    """Chooses the server for each new connection. Does no I/O."""

    def __init__(self, endpoints: Sequence[FoundEndpoint]) -> None:
        assert endpoints, "there is at least one server"
        self.all: Final = [Server(endpoint) for endpoint in endpoints]

    def pick(self) -> Server | None:
        """Returns the server for the next connection, or None if no server is reachable.

        Uses weighted round-robin among the reachable servers with the lowest SRV priority. A weight of 0 counts as 1.
        """
        active = [server for server in self.all if server.is_active]
        if not active:
            return None
        priority = min(server.endpoint.priority for server in active)
        candidates = [server for server in active if server.endpoint.priority == priority]
        total = 0
        for server in candidates:
            weight = server.endpoint.weight or 1
            server.share += weight
            total += weight
        best = max(candidates, key=lambda server: server.share)
        best.share -= total
        return best

    @property
    def inactive(self) -> list[Server]:
        return [server for server in self.all if not server.is_active]


@final
class TcpGateway:
    def __init__(self, endpoints: Sequence[FoundEndpoint], retry_delay_s: float) -> None:
        self._servers: Final = Servers(endpoints)
        self._retry_delay_s: Final = retry_delay_s
        self._connections: Final[set[asyncio.Task[None]]] = set()

    async def serve(self, host: str, port: int, ready: asyncio.Future[int] | None = None) -> None:
        """Listens and forwards until cancelled. `ready` receives the bound port. Raises OSError if it cannot listen."""
        is_ending = False
        async with asyncio.TaskGroup() as group:

            def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                # A connection accepted just before shutdown is reported when the group no longer accepts tasks.
                if is_ending or len(self._connections) >= CONNECTIONS_MAX:
                    writer.close()
                    return
                task = group.create_task(self._serve_connection(reader, writer), name="gateway_connection")
                self._connections.add(task)
                task.add_done_callback(self._connections.discard)

            server = await asyncio.start_server(connected, host, port, limit=BUFFER_BYTES)
            async with server:
                endpoints = [one.endpoint.address for one in self._servers.all]
                _log.info("ready to proxy client requests", endpoints=endpoints)
                if ready is not None:
                    ready.set_result(server.sockets[0].getsockname()[1])
                try:
                    while True:
                        await asyncio.sleep(self._retry_delay_s)
                        await self._retry()
                finally:
                    is_ending = True

    async def _retry(self) -> None:
        for server in self._servers.inactive:
            with contextlib.suppress(OSError, TimeoutError):
                async with asyncio.timeout(DIAL_TIMEOUT_S):
                    _, writer = await asyncio.open_connection(server.endpoint.host, server.endpoint.port)
                writer.close()
                server.is_active = True
                _log.info("server_active", endpoint=server.endpoint.address)

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forwards one client connection. A network error ends only this connection."""
        try:
            upstream = await self._dial()
            if upstream is None:
                _log.warning("no_server_active")
                return
            upstream_reader, upstream_writer = upstream
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(_forward(reader, upstream_writer), name="gateway_up")
                    group.create_task(_forward(upstream_reader, writer), name="gateway_down")
            finally:
                upstream_writer.close()
        except* OSError as errors:
            _log.debug("connection_ended", error=str(errors.exceptions[0]))
        finally:
            writer.close()

    async def _dial(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        while (server := self._servers.pick()) is not None:
            try:
                async with asyncio.timeout(DIAL_TIMEOUT_S):
                    return await asyncio.open_connection(server.endpoint.host, server.endpoint.port, limit=BUFFER_BYTES)
            except (OSError, TimeoutError) as error:
                server.is_active = False
                _log.warning("server_inactive", endpoint=server.endpoint.address, error=str(error) or "timed out")
        return None


async def _forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.transport.set_write_buffer_limits(high=BUFFER_BYTES)
    while data := await reader.read(BUFFER_BYTES):
        writer.write(data)
        await writer.drain()
    if writer.can_write_eof():
        writer.write_eof()
