"""One snapshot on its way in: pieces of the stream become the successor of the engine in use.

pieces -> blocks, checked -> the successor, in a thread -> finish: complete, on the disk

Invariants:
1. At most one thread works here, and pieces are taken in order.
2. A piece counts as here once it was handed over: if its caller is cancelled, the thread still takes it.
3. After a failure nothing more is taken: the next attempt begins anew.
"""

import asyncio
from collections.abc import Callable
from typing import Final, final

from etcdcore.errors import EngineError
from etcdcore.mvcc.engine import Engine, IncomingEngine
from etcdcore.raft.messages import Snapshot
from etcdcore.snapshot.blocks import BlockReader, StreamDamaged
from etcdcore.snapshot.ports import SnapshotBroken


@final
class Reception:
    """`snapshot` names the state that comes. `free_bytes` asks the disk for its room; `reserve_bytes` stay free."""

    __slots__ = (
        "_engine",
        "_failure",
        "_free_bytes",
        "_incoming",
        "_previous",
        "_reader",
        "_reserve_bytes",
        "_work",
        "last_used_s",
        "offset",
        "snapshot",
    )

    def __init__(
        self,
        snapshot: Snapshot,
        engine: Engine,
        free_bytes: Callable[[], int],
        reserve_bytes: int,
        previous: "Reception | None" = None,
    ) -> None:
        """`former` is given up first: an engine has one successor at a time."""
        self.snapshot: Final = snapshot
        self.offset = 0
        """So many bytes are here."""
        self.last_used_s = 0.0
        self._previous = previous
        self._engine: Final = engine
        self._free_bytes: Final = free_bytes
        self._reserve_bytes: Final = reserve_bytes
        self._incoming: IncomingEngine | None = None
        self._reader: Final = BlockReader()
        self._work: asyncio.Future[None] | None = None
        self._failure = ""

    @property
    def is_usable(self) -> bool:
        """Whether more can come, as far as is known."""
        return not self._failure

    async def write(self, data: bytes) -> None:
        """The next piece. Raises SnapshotBroken."""
        if self._previous is not None:
            previous, self._previous = self._previous, None
            await previous.abandon()
        await self._wait_idle()
        self.offset += len(data)  # I2
        await self._run(self._take, data)

    async def finish(self) -> None:
        """All has come, and is the successor from now on. Raises SnapshotBroken."""
        await self._wait_idle()
        await self._run(self._finish, b"")

    async def abandon(self) -> None:
        """What came is lost."""
        self.fail("it was given up")
        await self._wait_idle()
        if self._incoming is not None:
            self._incoming.close()

    def fail(self, reason: str) -> None:
        """Nothing more is taken. The first reason counts."""
        self._failure = self._failure or reason

    def check(self) -> None:
        """Raises SnapshotBroken if it has failed."""
        if self._failure:
            raise SnapshotBroken(f"the snapshot at {self.snapshot.meta.index} cannot be taken: {self._failure}")

    async def _wait_idle(self) -> None:
        """Until no thread is at it."""
        if self._work is not None:
            await asyncio.wait([self._work])  # I1

    async def _run(self, work: Callable[[bytes], None], data: bytes) -> None:
        self.check()
        self._work = asyncio.get_running_loop().run_in_executor(None, self._guard, work, data)
        await asyncio.shield(self._work)
        self.check()

    def _guard(self, work: Callable[[bytes], None], data: bytes) -> None:
        """In a thread. What goes wrong is kept for whoever comes next."""
        try:
            work(data)
        except (EngineError, OSError, StreamDamaged) as error:
            self.fail(str(error))

    def _take(self, data: bytes) -> None:
        if self._free_bytes() < self._reserve_bytes:
            raise OSError(
                f"the disk needs room for a second store, and {self._reserve_bytes} bytes for the log; "
                "free some space or use a larger volume"
            )
        if self._incoming is None:
            self._incoming = self._engine.open_incoming()
        for table, pairs in self._reader.feed(data):
            self._incoming.append(table, pairs)

    def _finish(self, _: bytes) -> None:
        if self._incoming is None or not self._reader.is_complete:
            raise StreamDamaged(f"it ends after {self.offset} bytes, and more is missing")
        self._incoming.finish()
