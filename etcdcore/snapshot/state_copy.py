"""Copies a point-in-time view of the store into a snapshot file, from which the snapshot is sent to other members.

Sending from a file lets a broken transfer resume, and lets the view close without waiting for slow receivers. That
matters because the database file grows with every write while a view is open.

Invariants:
1. The view is closed as soon as the snapshot file is complete or has failed.
2. The snapshot file is closed only when no thread uses it.
3. Copying fails if the free disk space falls below `reserve_bytes`, which is kept for the Raft log.
"""

import asyncio
from pathlib import Path
from typing import Any, Final, TypeVar, final

from etcdcore.errors import EngineError
from etcdcore.mvcc.engine import TABLE_NAMES
from etcdcore.raft.messages import SnapshotMeta
from etcdcore.snapshot.blocks import BlockWriter
from etcdcore.snapshot.pace import CopyPace
from etcdcore.snapshot.ports import SnapshotBroken
from etcdcore.snapshot.state_view import StateView
from etcdcore.storage.file_ops import FileOps

PAGE_RECORDS: Final = 128
PAGE_BYTES_MAX: Final = 256 * 1024
SLICE_S_MAX: Final = 0.01
"""The longest time for which the snapshot task copies records before it yields to the event loop.

The task does not share the time budget of long client requests (`etcdcore.slicing`). Waiting behind those requests
could delay the snapshot until the Raft log has outgrown its limit.
"""
PAUSE_S: Final = 0.004
"""The pause between two steps of copying records, while the snapshot is on schedule."""
WRITE_BYTES_MIN: Final = 256 * 1024
"""Copied records are buffered until there are this many bytes, and are then written to the snapshot file together.

With smaller writes, writing and sending would cost more than copying the records.
"""
WRITE_BYTES_BEHIND: Final = 4 << 20
"""The smallest write to the snapshot file while the copy is behind schedule.

It is large because no records are copied while a write is in progress.
"""

Result = TypeVar("Result")


@final
class StateCopy:
    """A snapshot file that holds the store at one log index.

    `name` identifies the file to a receiver that resumes a transfer. The owner runs `make` in a task, and calls
    `remove` when no reader is left.
    """

    __slots__ = (
        "_blocks",
        "_copied_bytes",
        "_descriptor",
        "_failure",
        "_grown",
        "_is_complete",
        "_next_key",
        "_ops",
        "_path",
        "_reserve_bytes",
        "_size",
        "_table",
        "_view",
        "_work",
        "_writer",
        "last_used_s",
        "meta",
        "name",
        "pace",
        "reader_count",
    )

    def __init__(
        self, view: StateView, name: bytes, path: Path, file_ops: FileOps, pace: CopyPace, reserve_bytes: int
    ) -> None:
        """An existing file at `path`, left by a crash, is overwritten."""
        self.name: Final = name
        self.meta: Final = SnapshotMeta(view.index, view.term, view.conf_state)
        self.pace: Final = pace
        self._view: Final = view
        self._table = 0
        self._next_key = b""
        self._copied_bytes = 0
        self._blocks: Final[list[bytes]] = []
        """Encoded blocks that are not yet written to the file."""
        self._path: Final = path
        self._ops: Final = file_ops
        self._reserve_bytes: Final = reserve_bytes
        self._writer: Final = BlockWriter()
        self._descriptor = -1
        self._size = 0
        self._is_complete = False
        self._failure = ""
        self._grown: Final = asyncio.Event()
        self._work: Final[set[asyncio.Future[Any]]] = set()
        self.reader_count = 0
        self.last_used_s = 0.0

    @property
    def is_usable(self) -> bool:
        """Whether the snapshot file can be sent: no error has occurred, and the file was not removed."""
        return not self._failure

    async def make(self) -> None:
        """Writes the snapshot file. Storage errors are not raised here; `read` reports them as SnapshotBroken."""
        loop = asyncio.get_running_loop()
        is_behind = False
        try:
            while self._table < len(TABLE_NAMES):
                await asyncio.sleep(0.0 if is_behind else PAUSE_S)
                if self._failure:
                    return
                due_bytes = self.pace.due_bytes()
                # Records are read on the event loop. LMDB's binding releases the GIL for each record, so a thread
                # would have to regain the GIL from a busy event loop each time.
                self._copy_slice(due_bytes)
                is_behind = self._copied_bytes < due_bytes
                write_bytes = WRITE_BYTES_BEHIND if is_behind else WRITE_BYTES_MIN
                if self._copied_bytes - self._size >= write_bytes or self._table == len(TABLE_NAMES):
                    await self._wait(loop.run_in_executor(None, self._write_blocks))
                    self._wake_readers()
            self._is_complete = not self._failure
        except (EngineError, OSError) as error:
            self._failure = str(error)
        except asyncio.CancelledError:
            self._failure = "the member is stopping"
            raise
        finally:
            self._view.engine.close()  # invariant 1
            self._wake_readers()

    async def read(self, offset: int, bytes_max: int) -> bytes:
        """Returns up to `bytes_max` bytes of the file from `offset` on, or empty bytes at the end.

        Waits if those bytes are not written yet. Raises SnapshotBroken.
        """
        while offset >= self._size:
            if self._failure:
                raise SnapshotBroken(f"the state could not be copied: {self._failure}")
            if self._is_complete:
                return b""
            await self._grown.wait()
        length = min(bytes_max, self._size - offset)
        loop = asyncio.get_running_loop()
        try:
            return await self._wait(loop.run_in_executor(None, self._ops.read_at, self._descriptor, length, offset))
        except OSError as error:
            self._failure = str(error)
            raise SnapshotBroken(f"the copy of the state cannot be read: {error}") from error

    async def remove(self) -> None:
        """Closes and deletes the snapshot file, once no thread reads or writes it."""
        if not self._failure:
            self._failure = "the copy was removed"
        while self._work:  # invariant 2
            await asyncio.wait(self._work)
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            self._ops.close(descriptor)
            # Deleting a large file is slow.
            await asyncio.get_running_loop().run_in_executor(None, self._ops.unlink, self._path)

    def _wake_readers(self) -> None:
        """Wakes the readers that wait for the file to grow."""
        self._grown.set()
        self._grown.clear()

    async def _wait(self, work: "asyncio.Future[Result]") -> Result:
        """Awaits work that runs in a thread. The work continues even if the caller is cancelled."""
        self._work.add(work)
        work.add_done_callback(self._worked)
        return await asyncio.shield(work)

    def _worked(self, work: "asyncio.Future[Result]") -> None:
        self._work.discard(work)
        work.exception()  # Mark the exception as retrieved, since the waiter may have been cancelled.

    def _copy_slice(self, due_bytes: int) -> None:
        """Encodes the store's next records, until `due_bytes` are copied in total or SLICE_S_MAX has passed."""
        pace = self.pace
        end_s = pace.now_s() + SLICE_S_MAX
        while self._table < len(TABLE_NAMES) and self._copied_bytes < due_bytes:
            page = self._view.engine.page(self._table, self._next_key, PAGE_RECORDS, PAGE_BYTES_MAX)
            if page:
                self._blocks.append(self._writer.encode(self._table, page))
                self._copied_bytes += len(self._blocks[-1])
                self._next_key = page[-1][0] + b"\0"
            else:
                self._table += 1
                self._next_key = b""
            if pace.now_s() >= end_s:
                break
        if self._table == len(TABLE_NAMES):
            self._blocks.append(self._writer.encode_end())

    def _write_blocks(self) -> None:
        """Appends the encoded blocks to the snapshot file. Runs in a thread; no blocks are added meanwhile."""
        if self._descriptor < 0:
            self._descriptor = self._ops.create(self._path)
        if self._ops.free_bytes(self._path.parent) < self._reserve_bytes:  # invariant 3
            raise OSError(
                f"the disk needs space for a copy of the store, and {self._reserve_bytes} bytes for the log; "
                "free some space or use a larger volume"
            )
        data = b"".join(self._blocks)
        self._blocks.clear()
        self._ops.write(self._descriptor, data, self._size)
        self._size += len(data)
