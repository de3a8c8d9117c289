"""File operations that fail on demand, and functions that write a WAL without an event loop or a thread."""

import errno
import os
import struct
import threading
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import ClassVar, Final

from etcdcore.raft.messages import Entry, HardState
from etcdcore.storage.file_ops import FileOps, OsFileOps
from etcdcore.storage.gil_free_writes import GilFreeWrites, WriteLibrary
from etcdcore.storage.wal import Wal, WalGroup
from etcdcore.types import LogIndex, MemberId, Term

WAIT_TIMEOUT_S: Final = 120.0
"""The timeout when one thread of a test waits for another. It is long because a busy machine can starve a thread."""


class FaultyFileOps(FileOps):
    """Real file operations that can simulate a full disk, fail by operation name, or block until released."""

    is_gil_free: ClassVar[bool] = False
    """If True, the WAL is written without the GIL, as in the compiled build on Linux."""

    def __init__(self) -> None:
        self._real: Final = OsFileOps()
        self.is_full = False
        self.is_write_full = False
        self.errors: Final[dict[str, int]] = {}
        self.error_gate: Final = threading.Event()
        self.error_gate.set()
        self.calls: Final[list[str]] = []
        self.writes: Final[list[int]] = []
        self.gate: Final = threading.Event()
        self.gate.set()
        self.write_started: Final = threading.Event()
        self.allocation_gate: Final = threading.Event()
        self.allocation_gate.set()
        self.allocation_started: Final = threading.Event()
        self.removal_gate: Final = threading.Event()
        self.removal_gate.set()
        self.removal_started: Final = threading.Event()

    def exists(self, path: Path) -> bool:
        return self._real.exists(path)

    def make_directory(self, path: Path) -> None:
        self._call("make_directory")
        self._real.make_directory(path)

    def create(self, path: Path) -> int:
        self._call("create")
        return self._real.create(path)

    def open(self, path: Path) -> int:
        self._call("open")
        return self._real.open(path)

    def close(self, descriptor: int) -> None:
        self._call("close")
        self._real.close(descriptor)

    def read(self, path: Path) -> bytes:
        self._call("read")
        return self._real.read(path)

    def read_at(self, descriptor: int, length: int, offset: int) -> bytes:
        self._call("read_at")
        return self._real.read_at(descriptor, length, offset)

    def allocate(self, descriptor: int, offset: int, length: int) -> None:
        self._call("allocate")
        self.allocation_started.set()
        assert self.allocation_gate.wait(WAIT_TIMEOUT_S)
        if self.is_full:
            raise OSError(errno.ENOSPC, "No space left on device")
        self._real.allocate(descriptor, offset, length)

    def write(self, descriptor: int, data: bytes, offset: int) -> None:
        self._call("write")
        self._real.write(descriptor, data, offset)

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        self.write_started.set()
        assert self.gate.wait(WAIT_TIMEOUT_S)
        if self.is_write_full:
            self._real.write_synced(descriptor, data[: len(data) // 2], offset)
            raise OSError(errno.ENOSPC, "No space left on device")
        self._call("write_synced")
        self.writes.append(len(data))
        self._real.write_synced(descriptor, data, offset)

    def gil_free_writes(self) -> GilFreeWrites | None:
        return GilFreeWrites(_fake_library(self)) if self.is_gil_free else None

    def clear(self, path: Path) -> None:
        self._call("clear")
        self._real.clear(path)

    def sync(self, descriptor: int) -> None:
        self._call("sync")
        self._real.sync(descriptor)

    def drop_cache(self, descriptor: int) -> None:
        self._real.drop_cache(descriptor)

    def truncate(self, descriptor: int, length: int) -> None:
        self._call("truncate")
        self._real.truncate(descriptor, length)

    def rename(self, source: Path, target: Path) -> None:
        self._call("rename")
        self._wait_to_remove(source)
        self._real.rename(source, target)

    def unlink(self, path: Path) -> None:
        self._call("unlink")
        self._wait_to_remove(path)
        self._real.unlink(path)

    def size(self, path: Path) -> int:
        return self._real.size(path)

    def list_names(self, directory: Path) -> list[str]:
        return self._real.list_names(directory)

    def sync_directory(self, path: Path) -> None:
        self._call("sync_directory")
        self._real.sync_directory(path)

    def free_bytes(self, path: Path) -> int:
        return 0 if self.is_full else self._real.free_bytes(path)

    def _wait_to_remove(self, path: Path) -> None:
        if path.suffix == ".wal":
            self.removal_started.set()
            assert self.removal_gate.wait(WAIT_TIMEOUT_S)

    def _call(self, name: str) -> None:
        self.calls.append(name)
        if name in self.errors:
            assert self.error_gate.wait(WAIT_TIMEOUT_S)
            raise OSError(self.errors[name], f"{os.strerror(self.errors[name])}, injected")


def _fake_library(ops: FaultyFileOps) -> WriteLibrary:
    """Returns a Python version of gil_free_writes.c. It writes through `ops`, so the faults of `ops` apply to it."""
    requests: SimpleQueue[tuple[int, bytes, int]] = SimpleQueue()

    def send_request(_: int, descriptor: int, data: bytes, size: int, offset: int) -> int:
        assert len(data) == size
        requests.put((descriptor, data, offset))
        return 0

    def serve(_: int, results: int, timeout_ms: int) -> int:
        while True:
            try:
                descriptor, data, offset = requests.get(timeout=None if timeout_ms < 0 else timeout_ms / 1000)
            except Empty:
                return 0
            if not data:
                return 0
            try:
                ops.write_synced(descriptor, data, offset)
            except OSError as error:
                assert error.errno is not None
                return error.errno
            os.write(results, struct.pack("d", 0.001))

    return WriteLibrary(send_request, serve)


def entry(index: int, term: int = 1, data: bytes = b"") -> Entry:
    return Entry(LogIndex(index), Term(term), 0, data or b"value of %d" % index)


def hard_state(term: int, vote: int, commit: int) -> HardState:
    return HardState(Term(term), MemberId(vote), LogIndex(commit))


def persist(wal: Wal, group: WalGroup) -> None:
    """Writes a batch of WAL records synchronously, as the WAL's writer thread does."""
    for write in group.writes:
        wal.files.write(write, b"".join(write.parts))
    if group.obsolete_segments:
        wal.files.drop(group.obsolete_segments)


def append(wal: Wal, *entries: Entry, state: HardState | None = None) -> None:
    """Appends the entries and the HardState to the WAL in one write."""
    group = WalGroup()
    wal.encode_entries(group, entries)
    if state is not None:
        wal.encode_hard_state(group, state)
    persist(wal, group)


class CrashingFileOps(OsFileOps):
    """Real file operations that simulate a process crash, and a power failure that undoes unsynced renames."""

    def __init__(self) -> None:
        super().__init__()
        self._steps_left: int | None = None
        self._unsynced: Final[list[tuple[Path, Path]]] = []
        """Unsynced renames as (source, target). An unlink is simulated by a rename, so that it can be undone too."""
        self._aside_count = 0

    def crash_after(self, steps: int) -> None:
        """Allows `steps` more renames, unlinks or directory syncs. Every later one fails."""
        self._steps_left = steps

    def restart(self, power_failed: bool) -> None:
        """Simulates a restart. After a power failure, file names revert to the last sync of their directory."""
        self._steps_left = None
        for source, target in reversed(self._unsynced if power_failed else []):
            target.rename(source)
        self._unsynced.clear()

    def rename(self, source: Path, target: Path) -> None:
        self._step()
        if target.exists():
            self._put_aside(target)
        super().rename(source, target)
        self._unsynced.append((source, target))

    def unlink(self, path: Path) -> None:
        self._step()
        self._put_aside(path)

    def _put_aside(self, path: Path) -> None:
        self._aside_count += 1
        aside = path.with_name(f"{path.name}.aside{self._aside_count}")
        super().rename(path, aside)
        self._unsynced.append((path, aside))

    def list_names(self, directory: Path) -> list[str]:
        return [name for name in super().list_names(directory) if ".aside" not in name]

    def sync_directory(self, path: Path) -> None:
        self._step()
        super().sync_directory(path)
        self._unsynced[:] = [names for names in self._unsynced if names[1].parent != path]

    def _step(self) -> None:
        if self._steps_left is not None:
            if self._steps_left == 0:
                raise OSError(errno.EIO, "this process is dead")
            self._steps_left -= 1
