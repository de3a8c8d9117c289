"""Receives one snapshot and builds a new storage engine from it, beside the engine in use.

    pieces of the stream -> verified blocks -> the new engine, written in a thread -> finish: complete and durable

Invariants:
1. At most one thread works on a snapshot, and the pieces are processed in order.
2. A piece counts as received once `write` has handed it to the thread, even if the caller is then cancelled.
3. After a failure nothing more is accepted, and the next attempt starts from the beginning.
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
    """Writes one incoming snapshot into a new storage engine. Fails if free disk space falls below `reserve_bytes`."""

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
        """Prepares to receive `snapshot`.

        If this member was already receiving another snapshot, pass that one as `previous`. It is abandoned before the
        first write, because only one new storage engine can be built at a time.
        """
        self.snapshot: Final = snapshot
        self.offset = 0
        """The number of bytes received so far."""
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
        """True unless receiving the snapshot has failed."""
        return not self._failure

    async def write(self, data: bytes) -> None:
        """Verifies and stores the next piece of the stream. Raises SnapshotBroken."""
        if self._previous is not None:
            previous, self._previous = self._previous, None
            await previous.abandon()
        await self._wait_idle()
        self.offset += len(data)  # invariant 2
        await self._run(self._take, data)

    async def finish(self) -> None:
        """Checks that the whole snapshot has arrived, and syncs the new storage engine. Raises SnapshotBroken."""
        await self._wait_idle()
        await self._run(self._finish, b"")

    async def abandon(self) -> None:
        """Stops receiving the snapshot, waits for the worker thread and closes the partly built storage engine."""
        self.fail("the transfer was abandoned")
        await self._wait_idle()
        if self._incoming is not None:
            self._incoming.close()

    def fail(self, reason: str) -> None:
        """Marks the reception as failed. Only the first reason is kept."""
        self._failure = self._failure or reason

    def check(self) -> None:
        """Raises SnapshotBroken if the reception has failed."""
        if self._failure:
            raise SnapshotBroken(f"the snapshot at {self.snapshot.meta.index} cannot be taken: {self._failure}")

    async def _wait_idle(self) -> None:
        """Waits until the worker thread has finished its current piece."""
        if self._work is not None:
            await asyncio.wait([self._work])  # invariant 1

    async def _run(self, work: Callable[[bytes], None], data: bytes) -> None:
        self.check()
        self._work = asyncio.get_running_loop().run_in_executor(None, self._guard, work, data)
        await asyncio.shield(self._work)
        self.check()

    def _guard(self, work: Callable[[bytes], None], data: bytes) -> None:
        """Calls `work(data)` in the worker thread. A storage or stream error marks the reception as failed."""
        try:
            work(data)
        except (EngineError, OSError, StreamDamaged) as error:
            self.fail(str(error))

    def _take(self, data: bytes) -> None:
        if self._free_bytes() < self._reserve_bytes:
            raise OSError(
                f"the disk needs space for a second store, and {self._reserve_bytes} bytes for the log; "
                "free some space or use a larger volume"
            )
        if self._incoming is None:
            self._incoming = self._engine.open_incoming()
        for table, pairs in self._reader.feed(data):
            self._incoming.append(table, pairs)

    def _finish(self, _: bytes) -> None:
        if self._incoming is None or not self._reader.is_complete:
            raise StreamDamaged(f"the stream ends after {self.offset} bytes, before its last block")
        self._incoming.finish()
