"""A TCP relay between two members, with which a test can break their connections."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Thread

from integration.peers.process import free_port
from tests.waiting import until


class Relay:
    """Forwards connections from `url` to the target's port. It listens inside `async with`."""

    def __init__(self, target_url: str) -> None:
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self._target_port = int(target_url.rpartition(":")[2])
        self._writers: set[asyncio.StreamWriter] = set()
        self.disconnects_after_bytes = -1
        """If not negative, the relay drops all connections once, after this many more bytes in either direction."""

    async def __aenter__(self) -> Relay:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", self.port)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()
        self.disconnect()
        await self._server.wait_closed()
        await until(lambda: not self._writers)

    def disconnect(self) -> None:
        """Aborts every connection and discards the data in flight."""
        for writer in self._writers:
            writer.transport.abort()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            onward_reader, onward = await asyncio.open_connection("127.0.0.1", self._target_port)
            self._writers |= {writer, onward}
            async with asyncio.TaskGroup() as group:
                group.create_task(self._forward(reader, onward))
                group.create_task(self._forward(onward_reader, writer))
            self._writers -= {writer, onward}
        writer.transport.abort()  # For example, the target is not listening.

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
                if self.disconnects_after_bytes >= 0:
                    self.disconnects_after_bytes -= len(data)
                    if self.disconnects_after_bytes < 0:
                        self.disconnect()
        writer.transport.abort()


@contextmanager
def relayed(target_url: str) -> Iterator[Relay]:
    """Runs a relay in its own thread, for tests that have no event loop."""
    loop = asyncio.new_event_loop()
    thread = Thread(target=loop.run_forever, name="relay")
    thread.start()
    relay = Relay(target_url)
    try:
        asyncio.run_coroutine_threadsafe(relay.__aenter__(), loop).result()
        try:
            yield relay
        finally:
            asyncio.run_coroutine_threadsafe(relay.__aexit__(), loop).result()
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
