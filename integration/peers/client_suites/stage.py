"""Lends one running ensemble, the stage, to one test of a client suite at a time, with an empty tree each time.

Suites start a ZooKeeper for every test, with `zkServer.sh start-foreground CONFIG` or similar. Starting three processes
for each of hundreds of tests takes too long, so the replacement script `zk_server.py` connects to the stage:

    {"port": 12345, "folder": "data 42"}   the request: the test's client port, and its data directory with inode
    ready                                  the reply: the port forwards to the ensemble, and the tree is empty

The port is served while the requesting connection stays open. A request with the same folder counts as a restart and
keeps the tree. Each request starts at the next member, so sessions move when their server is restarted.
"""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import Sequence
from concurrent.futures import Future
from types import TracebackType
from typing import Final, Self

from kazoo.client import KazooClient
from kazoo.security import OPEN_ACL_UNSAFE

from etcdcore.proxy.discovery import FoundEndpoint
from etcdcore.proxy.gateway import TcpGateway
from integration.peers.servers import ZooKeeperServer

SUPER_DIGEST: Final = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
"""The digest of the password `test`. The members must be configured with it."""
START_TIMEOUT_S: Final = 60
RETRY_DELAY_S: Final = 1.0
WAIT_TIMEOUT_S: Final = 5
"""How long a test's request for a server waits until the shared ensemble is free.

If the ensemble is still in use after that time, the test is assumed to need a second server.
"""
DELETES_AT_ONCE: Final = 500
"""The most deletes in one multi while the tree is emptied. Some tests leave tens of thousands of znodes."""
KEPT: Final = {"zookeeper"}


class Stage:
    """Lets tests share one running ensemble, by forwarding the client port of one test at a time to that ensemble.

    With `is_spread`, a test's connections go to all members in turn. Otherwise each test uses one member, because most
    suites assume that a client sees another client's write at once, which no ensemble promises across members.
    """

    def __init__(self, members: Sequence[ZooKeeperServer], is_spread: bool = False) -> None:
        self.members: Final = list(members)
        self.is_spread: Final = is_spread
        self.opened = 0
        self.port = 0
        """The port to which `zk_server.py` sends its requests."""
        self._folder = ""
        self._in_use: Final = asyncio.Lock()
        self._loop: Final = asyncio.new_event_loop()
        self._ended: asyncio.Future[None] = self._loop.create_future()
        self._thread: Final = threading.Thread(target=self._run, name="stage")
        self._ready: Final[Future[int]] = Future()
        self._clients: Final = [KazooClient(member.address, timeout=30) for member in members]

    def __enter__(self) -> Self:
        for client in self._clients:
            client.start(timeout=START_TIMEOUT_S)
            client.add_auth("digest", "super:test")
        self._thread.start()
        self.port = self._ready.result(START_TIMEOUT_S)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._loop.call_soon_threadsafe(self._ended.set_result, None)
        self._thread.join()
        for client in self._clients:
            client.stop()
            client.close()

    def _run(self) -> None:
        self._loop.run_until_complete(self._serve())
        self._loop.close()

    async def _serve(self) -> None:
        asked: set[asyncio.Task[None]] = set()
        async with asyncio.TaskGroup() as group:

            def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                task = group.create_task(self._serve_one(reader, writer))
                asked.add(task)
                task.add_done_callback(asked.discard)

            async with await asyncio.start_server(connected, "127.0.0.1", 0) as server:
                self._ready.set_result(server.sockets[0].getsockname()[1])
                await self._ended
                for task in list(asked):
                    task.cancel()

    async def _serve_one(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            wanted = json.loads(await reader.readline())
            try:
                async with asyncio.timeout(WAIT_TIMEOUT_S):
                    await self._in_use.acquire()
            except TimeoutError:
                writer.write(b"taken\n")
                return
            try:
                await self._forward(wanted["port"], wanted["folder"], reader, writer)
            finally:
                self._in_use.release()
        except (OSError, ValueError) as error:
            writer.write(f"{error}\n".encode())
        finally:
            writer.close()

    async def _forward(
        self, port: int, folder: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        if folder != self._folder:
            await asyncio.to_thread(self.clear)
            self._folder = folder
        members = self.members
        first = self.opened % len(members)
        self.opened += 1
        chosen = [*members[first:], *members[:first]] if self.is_spread else [members[first]]
        endpoints = [FoundEndpoint("127.0.0.1", member.port, 0, 0, False) for member in chosen]
        ready: asyncio.Future[int] = self._loop.create_future()
        gateway = self._loop.create_task(TcpGateway(endpoints, RETRY_DELAY_S).serve("", port, ready))
        gateway.add_done_callback(lambda _: ready.cancel())
        try:
            await asyncio.wait([ready])
            if gateway.done():
                gateway.result()
            writer.write(b"ready\n")
            await reader.read()
        finally:
            gateway.cancel()
            await asyncio.wait([gateway])

    def clear(self) -> None:
        """Deletes all znodes and resets the root znode. Returns after every member has applied these changes."""
        first = self._clients[0]
        first.sync("/")
        while below := [*_below(first, "/"), *_below(first, "/zookeeper/quota")]:
            below.reverse()
            waiting = []
            for start in range(0, len(below), DELETES_AT_ONCE):
                transaction = first.transaction()
                for path in below[start : start + DELETES_AT_ONCE]:
                    transaction.delete(path)
                waiting.append(transaction.commit_async())
            for one in waiting:
                one.wait()  # A batch fails if an ephemeral znode has vanished. The next round retries.
        first.set_acls("/", OPEN_ACL_UNSAFE)
        first.set("/", b"")
        for client in self._clients:
            client.sync("/")


def _below(client: KazooClient, root: str) -> list[str]:
    """Lists all znodes below `root`, parents first. Requests each level in parallel."""
    found: list[str] = []
    level = [root]
    while level:
        answers = [(path, client.get_children_async(path)) for path in level]
        level = []
        for path, answer in answers:
            answer.wait()
            if answer.successful():
                names = [name for name in answer.get() if path != "/" or name not in KEPT]
                level += [f"{path.rstrip('/')}/{name}" for name in names]
        found += level
    return found
