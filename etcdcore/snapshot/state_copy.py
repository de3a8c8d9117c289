"""The stream of one view of the state, in a file from which several receivers read, each at its own pace.

view -> pages, read on the loop as `pace` has them due -> blocks -> the end of the file, by a thread -> readers

No thread reads the view. LMDB's binding gives up the interpreter's lock for each record, so a thread would have to win
it back from a busy loop each time.

The file stands between the store and the receivers: so a slow one keeps no view open (the engine's file would grow by
all that is written meanwhile), and a broken transfer goes on where it was.

Invariants:
1. The view is closed as soon as the file is complete or has failed.
2. The file is closed only when no thread works on it.
3. The disk keeps `reserve_bytes` free, which the log may need: rather than take them the copy fails.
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
"""After so long the copy lets others have the loop, though more is due."""
PAUSE_S: Final = 0.004
"""Before the next slice, when all that was due is copied."""
WRITE_BYTES_MIN: Final = 256 * 1024
"""To write and send each page by itself cost both members more than to copy it."""
WRITE_BYTES_BEHIND: Final = 4 << 20
"""The same for a copy that is behind its pace: each write takes some turns of the loop, in which nothing is copied."""

Result = TypeVar("Result")


@final
class StateCopy:
    """One owner calls `make` in a task, and `remove` when nobody reads any more. `name` is this very copy's."""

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
        """`path` is a new file's; one that a crash has left there is written over."""
        self.name: Final = name
        self.meta: Final = SnapshotMeta(view.index, view.term, view.conf_state)
        self.pace: Final = pace
        self._view: Final = view
        self._table = 0
        self._next_key = b""
        self._copied_bytes = 0
        self._blocks: Final[list[bytes]] = []
        """Copied, and not in the file yet."""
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
        """Whether it can still be read to its end, as far as is known."""
        return not self._failure

    async def make(self) -> None:
        """Writes the file. What goes wrong is for the readers to hear."""
        loop = asyncio.get_running_loop()
        is_behind = False
        try:
            while self._table < len(TABLE_NAMES):
                await asyncio.sleep(0.0 if is_behind else PAUSE_S)
                if self._failure:
                    return
                due_bytes = self.pace.due_bytes()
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
            self._failure = "the member stops"
            raise
        finally:
            self._view.engine.close()  # I1
            self._wake_readers()

    async def read(self, offset: int, bytes_max: int) -> bytes:
        """What the file has from there on; nothing at the end. Raises SnapshotBroken."""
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
        """Gives the disk its room back."""
        if not self._failure:
            self._failure = "it was removed"
        while self._work:  # I2
            await asyncio.wait(self._work)
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            self._ops.close(descriptor)
            # Freeing the room of a large file takes long.
            await asyncio.get_running_loop().run_in_executor(None, self._ops.unlink, self._path)

    def _wake_readers(self) -> None:
        """Readers that wait look again."""
        self._grown.set()
        self._grown.clear()

    async def _wait(self, work: "asyncio.Future[Result]") -> Result:
        """For a thread, whose work outlives the caller if he is cancelled."""
        self._work.add(work)
        work.add_done_callback(self._worked)
        return await asyncio.shield(work)

    def _worked(self, work: "asyncio.Future[Result]") -> None:
        self._work.discard(work)
        work.exception()  # whoever waits for it hears of it; nobody does after a cancellation

    def _copy_slice(self, due_bytes: int) -> None:
        """What is due, as far as the time of one slice goes."""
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
        """In a thread, while nothing is copied."""
        if self._descriptor < 0:
            self._descriptor = self._ops.create(self._path)
        if self._ops.free_bytes(self._path.parent) < self._reserve_bytes:  # I3
            raise OSError(
                f"the disk needs room for a copy of the store, and {self._reserve_bytes} bytes for the log; "
                "free some space or use a larger volume"
            )
        data = b"".join(self._blocks)
        self._blocks.clear()
        self._ops.write(self._descriptor, data, self._size)
        self._size += len(data)
