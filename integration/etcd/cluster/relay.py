"""A way between two members that can be cut: a port that passes on what comes until it is told otherwise."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Thread

from integration.peers.process import free_port
from tests.waiting import until


class Relay:
    """`async with relay:` listens; connections to `url` end at the target's port."""

    def __init__(self, target_url: str) -> None:
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self._target_port = int(target_url.rpartition(":")[2])
        self._writers: set[asyncio.StreamWriter] = set()
        self.cuts_after = -1
        """So many bytes to either side from now on, and all connections are cut, once."""

    async def __aenter__(self) -> Relay:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", self.port)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()
        self.cut()
        await self._server.wait_closed()
        await until(lambda: not self._writers)

    def cut(self) -> None:
        """Every connection ends, with what is on its way."""
        for writer in self._writers:
            writer.transport.abort()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            onward_reader, onward = await asyncio.open_connection("127.0.0.1", self._target_port)
            self._writers |= {writer, onward}
            async with asyncio.TaskGroup() as group:
                group.create_task(self._pass(reader, onward))
                group.create_task(self._pass(onward_reader, writer))
            self._writers -= {writer, onward}
        writer.transport.abort()  # nobody listens there, say

    async def _pass(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while data := await reader.read(65536):
                writer.write(data)
                await writer.drain()
                if self.cuts_after >= 0:
                    self.cuts_after -= len(data)
                    if self.cuts_after < 0:
                        self.cut()
        writer.transport.abort()


@contextmanager
def relayed(target_url: str) -> Iterator[Relay]:
    """A relay on a thread of its own, for tests that have no loop."""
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
