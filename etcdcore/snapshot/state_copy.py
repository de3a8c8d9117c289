"""The stream of one view of the state, in a file from which several receivers read, each at its own pace.

view -> pages, read in a thread that rests twice as long as it works -> blocks at the end of the file -> readers

The file stands between the store and the receivers: so a slow one keeps no view open (the engine's file would grow by
all that is written meanwhile), and a broken transfer goes on where it was.

Invariants:
1. The view is closed as soon as the file is complete or has failed.
2. The file is closed only when no thread works on it.
3. The disk keeps ROOM_BYTES_MIN, which the log may need: rather than take them the copy fails.
"""

import asyncio
from pathlib import Path
from typing import Final, final

from etcdcore.errors import EngineError
from etcdcore.mvcc.engine import TABLE_NAMES
from etcdcore.raft.messages import SnapshotMeta
from etcdcore.snapshot.blocks import BlockWriter
from etcdcore.snapshot.ports import SnapshotBroken
from etcdcore.snapshot.state_view import StateView
from etcdcore.storage.file_ops import FileOps

PAGE_RECORDS: Final = 128
PAGE_BYTES_MAX: Final = 256 * 1024
PAUSE_S_MIN: Final = 0.0005
"""Between two pages, each of which takes half a millisecond or more. See `backup.export`."""
REST_FACTOR: Final = 2
"""The copy takes a third of the interpreter. With half of it, a busy leader's clients would wait twice as long."""
ROOM_BYTES_MIN: Final = 64 << 20
"""A segment of the log."""


@final
class StateCopy:
    """One owner calls `make` in a task, and `remove` when nobody reads any more. `name` is this very copy's."""

    __slots__ = (
        "_descriptor",
        "_failure",
        "_grown",
        "_is_complete",
        "_ops",
        "_path",
        "_size",
        "_view",
        "_work",
        "_writer",
        "last_used_s",
        "meta",
        "name",
        "reader_count",
    )

    def __init__(self, view: StateView, name: bytes, path: Path, file_ops: FileOps) -> None:
        """`path` is a new file's; one that a crash has left there is written over."""
        self.name: Final = name
        self.meta: Final = SnapshotMeta(view.index, view.term, view.conf_state)
        self._view: Final = view
        self._path: Final = path
        self._ops: Final = file_ops
        self._writer: Final = BlockWriter()
        self._descriptor = -1
        self._size = 0
        self._is_complete = False
        self._failure = ""
        self._grown: Final = asyncio.Event()
        self._work: Final[set[asyncio.Future[bytes]]] = set()
        self.reader_count = 0
        self.last_used_s = 0.0

    @property
    def is_usable(self) -> bool:
        """Whether it can still be read to its end, as far as is known."""
        return not self._failure

    async def make(self) -> None:
        """Writes the file. What goes wrong is for the readers to hear."""
        loop = asyncio.get_running_loop()
        try:
            for table in range(len(TABLE_NAMES)):
                last = b"?"
                start = b""
                while last and not self._failure:
                    began_s = loop.time()
                    last = await self._wait(loop.run_in_executor(None, self._write_page, table, start))
                    self._tell()
                    start = last + b"\0"
                    await asyncio.sleep(max(PAUSE_S_MIN, REST_FACTOR * (loop.time() - began_s)))
            self._is_complete = not self._failure
        except (EngineError, OSError) as error:
            self._failure = str(error)
        except asyncio.CancelledError:
            self._failure = "the member stops"
            raise
        finally:
            self._view.engine.close()  # I1
            self._tell()

    async def read(self, offset: int, bytes_max: int) -> bytes:
        """From there on; nothing at the end. Raises SnapshotBroken.

        Only the last piece is short: to send each page by itself cost both members more than to copy it.
        """
        while offset + bytes_max > self._size:
            if self._failure:
                raise SnapshotBroken(f"the state could not be copied: {self._failure}")
            if self._is_complete:
                break
            await self._grown.wait()
        if offset >= self._size:
            return b""
        length = min(bytes_max, self._size - offset)
        loop = asyncio.get_running_loop()
        try:
            return await self._wait(
                loop.run_in_executor(None, self._ops.read_at, self._descriptor, length, offset)
            )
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

    def _tell(self) -> None:
        """Readers that wait look again."""
        self._grown.set()
        self._grown.clear()

    async def _wait(self, work: "asyncio.Future[bytes]") -> bytes:
        """For a thread, whose work outlives the caller if he is cancelled."""
        self._work.add(work)
        work.add_done_callback(self._worked)
        return await asyncio.shield(work)

    def _worked(self, work: "asyncio.Future[bytes]") -> None:
        self._work.discard(work)
        work.exception()  # whoever waits for it hears of it; nobody does after a cancellation

    def _write_page(self, table: int, start: bytes) -> bytes:
        """In a thread. Returns the last key of the page, or nothing where the table ends."""
        if self._descriptor < 0:
            self._descriptor = self._ops.create(self._path)
        if self._ops.free_bytes(self._path.parent) < ROOM_BYTES_MIN:  # I3
            raise OSError(f"the disk has less than {ROOM_BYTES_MIN} bytes left, which the log may need")
        page = self._view.engine.page(table, start, PAGE_RECORDS, PAGE_BYTES_MAX)
        if page:
            data = self._writer.encode(table, page)
        elif table == len(TABLE_NAMES) - 1:
            data = self._writer.encode_end()
        else:
            return b""
        self._ops.write(self._descriptor, data, self._size)
        self._size += len(data)
        return page[-1][0] if page else b""
