"""A simulated disk with a page cache, and the storage engine on that disk.

A killed process leaves the page cache as it is, and any prefix of the write in flight may have reached it. A power
failure keeps the synced data, a random subset of the sectors written since, and the names in synced directories.

A failed sync behaves as on Linux. Its sectors stay readable and count as clean, so no later sync writes them unless
they are written again. They vanish when the power fails or they are evicted.

Worked example, a file of 8 synced bytes with `write_synced(b"xyz", 8)` in flight:
    killed          8 bytes, and 0 to 3 more
    power failure   8 bytes, and each unsynced sector with a probability of one half
    completed       11 bytes whatever fault
    failed          11 bytes, also after another sync; 8 bytes after a power failure or an eviction
"""

from __future__ import annotations

import errno
from contextlib import suppress
from pathlib import Path
from typing import Final

from etcdcore.errors import EngineError, EngineFull
from etcdcore.mvcc.engine import Engine, EngineView, IncomingEngine
from etcdcore.storage.file_ops import FileOps
from etcdcore.storage.memory_engine import MemoryEngine
from tests.simulation.harness.threads import current_threads
from tests.simulation.harness.world import World

SECTOR_BYTES: Final = 512
FREE_BYTES: Final = 1 << 40
LATENCY_S: Final = (0.0001, 0.002)
"""The latency of one operation on a healthy disk: minimum and maximum."""


class _File:
    """One file: `data` is its content in the page cache, and `synced` is its content on the disk."""

    def __init__(self) -> None:
        self.data = bytearray()
        self.synced = b""
        self.in_flight: tuple[bytes, int] | None = None
        self.lost: Final[set[int]] = set()
        """The offsets of the sectors that a failed sync has marked clean in the page cache without writing them."""

    def write(self, data: bytes, offset: int) -> None:
        _put(self.data, data, offset)
        self.lost.difference_update(range(offset - offset % SECTOR_BYTES, offset + len(data), SECTOR_BYTES))

    def sync(self) -> None:
        self.synced = bytes(self.without_lost(self.data))

    def fail_sync(self) -> None:
        for start in range(0, len(self.data), SECTOR_BYTES):
            sector = self.data[start : start + SECTOR_BYTES]
            if sector != self._synced_sector(start, len(sector)):
                self.lost.add(start)

    def evict(self) -> None:
        self.data = self.without_lost(self.data)
        self.lost.clear()

    def without_lost(self, data: bytearray) -> bytearray:
        result = bytearray(data)
        for start in self.lost:
            length = len(result[start : start + SECTOR_BYTES])
            result[start : start + length] = self._synced_sector(start, length)
        return result

    def _synced_sector(self, start: int, length: int) -> bytes:
        return self.synced[start : start + length].ljust(length, b"\0")


class SimDisk:
    """One machine's disk, which outlives the machine's processes. A scenario injects faults by setting attributes."""

    def __init__(self, world: World) -> None:
        self.world: Final = world
        self.files: Final[dict[Path, _File]] = {}
        self.synced_names: Final[dict[Path, _File]] = {}
        self.directories: Final[set[Path]] = set()
        self.engine = MemoryEngine()
        self.latency_s = LATENCY_S
        self.stalled_until_s = 0.0
        self.is_full = False
        self.is_failing = False
        self.has_lost_engine_pages = False
        """True if the kernel failed to write the storage engine's pages, and the engine still relies on those pages."""
        self.is_engine_corrupt = False
        """True if the storage engine has recorded commits as synced although their pages never reached the disk."""
        self.refused_count = 0
        self.delayed_count = 0

    def delay(self) -> None:
        """Delays the calling thread by the latency of one disk operation.

        A call from the event loop is not delayed, because a serving event loop does no disk I/O.
        """
        threads = current_threads()
        if threads is not None:
            stall_s = max(self.stalled_until_s - self.world.now_s, 0.0)
            if stall_s or self.latency_s != LATENCY_S:
                self.delayed_count += 1
            threads.sleep(stall_s + self.world.rng.uniform(*self.latency_s))

    def kill(self) -> None:
        """Simulates the death of the process: the page cache stays, with a random prefix of each write in flight."""
        for file in self.files.values():
            if file.in_flight is not None:
                data, offset = file.in_flight
                file.write(data[: self.world.rng.randint(0, len(data))], offset)
                file.in_flight = None
        self.engine.rollback()
        if self.is_failing:
            self.fail_write_back()

    def fail_write_back(self) -> None:
        """Makes the kernel's background flush fail for all dirty pages. No process gets an error."""
        for file in self.files.values():
            file.fail_sync()
        self.has_lost_engine_pages = True

    def open_engine(self) -> None:
        """Rolls the storage engine back to its last synced state, as `LmdbEngine` does when a new process opens it."""
        self.engine.crash()
        self.has_lost_engine_pages = False

    def lose_power(self) -> None:
        """Simulates a power failure.

        Each file loses a random subset of its unsynced sectors. The engine loses all unsynced commits, as LMDB does
        once its last synced meta page is restored.
        """
        assert not self.is_engine_corrupt, "the engine's synced state has pages that were never written"
        self.has_lost_engine_pages = False
        for file in self.files.values():
            file.evict()
            after = bytearray(file.data)
            if file.in_flight is not None:
                _put(after, *file.in_flight)
                file.in_flight = None
            self._lose_sectors(file, after)
        for path in list(self.files):
            if path not in self.synced_names:
                del self.files[path]
        for path, file in self.synced_names.items():
            self.files.setdefault(path, file)
        self.engine.crash()

    def _lose_sectors(self, file: _File, after: bytearray) -> None:
        kept = bytearray(file.synced)
        for start in range(0, len(after), SECTOR_BYTES):
            sector = bytes(after[start : start + SECTOR_BYTES])
            before = bytes(file.synced[start : start + SECTOR_BYTES])
            if sector != before and self.world.rng.random() < 0.5:
                _put(kept, sector, start)
        file.data = kept
        file.synced = bytes(kept)

    def flip_bit(self, path: Path, offset: int, bit: int) -> None:
        """Flips one bit of a file on the disk. A second call undoes the first."""
        file = self.files[path]
        file.data[offset] ^= 1 << bit
        file.synced = bytes(file.data)


def _put(target: bytearray, data: bytes, offset: int) -> None:
    if len(target) < offset:
        target.extend(bytes(offset - len(target)))
    target[offset : offset + len(data)] = data


class SimFileOps(FileOps):
    """The file operations of one process on a `SimDisk`. Every operation fails once `is_dead` is set."""

    def __init__(self, disk: SimDisk) -> None:
        self._disk: Final = disk
        self._open: Final[dict[int, Path]] = {}
        self._next = 3
        self.is_dead = False

    def _check(self, needs_space: bool = False) -> None:
        self._disk.delay()
        if self.is_dead:
            raise OSError(errno.EIO, "this process is dead")
        if needs_space and self._disk.is_full:
            self._disk.refused_count += 1
            raise OSError(errno.ENOSPC, "No space left on device")

    def _file(self, descriptor: int) -> _File:
        return self._disk.files[self._open[descriptor]]

    def exists(self, path: Path) -> bool:
        return path in self._disk.files or path in self._disk.directories

    def make_directory(self, path: Path) -> None:
        self._check()
        self._disk.directories.add(path)

    def create(self, path: Path) -> int:
        self._check(True)
        self._disk.files[path] = _File()
        return self._descriptor(path)

    def open(self, path: Path) -> int:
        self._check()
        if path not in self._disk.files:
            raise FileNotFoundError(errno.ENOENT, "No such file", str(path))
        return self._descriptor(path)

    def _descriptor(self, path: Path) -> int:
        self._next += 1
        self._open[self._next] = path
        return self._next

    def close(self, descriptor: int) -> None:
        self._open.pop(descriptor, None)

    def read(self, path: Path) -> bytes:
        if path not in self._disk.files:
            raise FileNotFoundError(errno.ENOENT, "No such file", str(path))
        return bytes(self._disk.files[path].data)

    def read_at(self, descriptor: int, length: int, offset: int) -> bytes:
        self._check()
        return bytes(self._file(descriptor).data[offset : offset + length])

    def allocate(self, descriptor: int, offset: int, length: int) -> None:
        self._check(True)
        file = self._file(descriptor)
        if len(file.data) < offset + length:
            file.data.extend(bytes(offset + length - len(file.data)))

    def write(self, descriptor: int, data: bytes, offset: int) -> None:
        self._check(offset + len(data) > len(self._file(descriptor).data))
        self._file(descriptor).write(data, offset)

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        file = self._file(descriptor)
        file.in_flight = (data, offset)
        self._check(True)
        file.in_flight = None
        file.write(data, offset)
        self._sync(file)

    def _sync(self, file: _File) -> None:
        if self._disk.is_failing:
            self._disk.refused_count += 1
            file.fail_sync()
            raise OSError(errno.EIO, "Input/output error")
        file.sync()

    def clear(self, path: Path) -> None:
        self._check()
        file = self._disk.files[path]
        file.write(bytes(len(file.data)), 0)
        self._sync(file)

    def sync(self, descriptor: int) -> None:
        self._check()
        self._sync(self._file(descriptor))

    def drop_cache(self, descriptor: int) -> None:
        self._check()
        file = self._file(descriptor)
        with suppress(OSError):
            self._sync(file)
        file.evict()

    def truncate(self, descriptor: int, length: int) -> None:
        self._check()
        file = self._file(descriptor)
        del file.data[length:]
        file.lost.difference_update([start for start in file.lost if start >= length])

    def rename(self, source: Path, target: Path) -> None:
        self._check()
        if source not in self._disk.files:
            raise FileNotFoundError(errno.ENOENT, "No such file", str(source))
        self._disk.files[target] = self._disk.files.pop(source)
        for descriptor, path in self._open.items():
            if path == source:
                self._open[descriptor] = target

    def unlink(self, path: Path) -> None:
        self._check()
        if self._disk.files.pop(path, None) is None:
            raise FileNotFoundError(errno.ENOENT, "No such file", str(path))

    def size(self, path: Path) -> int:
        if path not in self._disk.files:
            raise FileNotFoundError(errno.ENOENT, "No such file", str(path))
        return len(self._disk.files[path].data)

    def list_names(self, directory: Path) -> list[str]:
        return sorted({path.relative_to(directory).parts[0] for path in self._paths() if directory in path.parents})

    def _paths(self) -> list[Path]:
        return [*self._disk.files, *self._disk.directories]

    def sync_directory(self, path: Path) -> None:
        self._check()
        names = self._disk.synced_names
        for known in [known for known in names if known.parent == path]:
            if known not in self._disk.files:
                del names[known]
        for known, file in self._disk.files.items():
            if known.parent == path:
                names[known] = file

    def free_bytes(self, path: Path) -> int:
        return 0 if self._disk.is_full else FREE_BYTES


class _SimIncoming(IncomingEngine):
    """A storage engine that is being filled from a received snapshot. Each operation has the disk's latency."""

    def __init__(self, disk: SimDisk, engine: SimEngine) -> None:
        self._disk: Final = disk
        self._predecessor: Final = engine
        self._incoming: Final = disk.engine.open_incoming()

    def _delay(self) -> None:
        self._disk.delay()
        self._predecessor.check_alive()

    def append(self, table: int, pairs: list[tuple[bytes, bytes]]) -> None:
        self._delay()
        if self._disk.is_full:
            self._disk.refused_count += 1
            raise EngineFull("No space left on device")
        self._incoming.append(table, pairs)

    def finish(self) -> None:
        self._delay()
        self._incoming.finish()

    def close(self) -> None:
        self._incoming.close()


class SimEngine(Engine):
    """One process's handle on the machine's storage engine. A sync has the disk's latency."""

    def __init__(self, disk: SimDisk, predecessor: SimEngine | None = None) -> None:
        """Opens the disk's storage engine. With `predecessor`, opens the new engine that will replace `predecessor`."""
        self._disk: Final = disk
        self._predecessor: Final = predecessor
        if predecessor is None:
            disk.open_engine()
        successor = None if predecessor is None else disk.engine.successor
        self._engine: Final = disk.engine if successor is None else successor
        self._is_dead = False

    @property
    def is_dead(self) -> bool:
        """True once the process has died. After that, no operation of this engine reaches the disk."""
        return self._is_dead if self._predecessor is None else self._predecessor.is_dead

    @is_dead.setter
    def is_dead(self, is_dead: bool) -> None:
        self._is_dead = is_dead

    def check_alive(self) -> None:
        """Raises EngineError if the process has died."""
        self._alive()

    def _alive(self) -> MemoryEngine:
        if self.is_dead:
            raise EngineError("this process is dead")
        return self._engine

    def get(self, table: int, key: bytes) -> bytes | None:
        return self._alive().get(table, key)

    def put(self, table: int, key: bytes, value: bytes) -> None:
        self._alive().put(table, key, value)

    def append(self, table: int, key: bytes, value: bytes) -> None:
        self._alive().append(table, key, value)

    def delete(self, table: int, key: bytes) -> bool:
        return self._alive().delete(table, key)

    def scan(
        self, table: int, start: bytes, end: bytes, limit: int = 0, reverse: bool = False, bytes_max: int = 0
    ) -> list[tuple[bytes, bytes]]:
        return self._alive().scan(table, start, end, limit, reverse, bytes_max)

    def commit(self) -> None:
        engine = self._alive()
        if self._disk.is_full:
            self._disk.refused_count += 1
            engine.fail_next_commit = True
        engine.commit()

    def rollback(self) -> None:
        self._alive().rollback()

    def sync(self) -> None:
        self._alive()
        self._disk.delay()
        engine = self._alive()
        if self._disk.is_failing:
            self._disk.refused_count += 1
            self._disk.has_lost_engine_pages = True
            raise EngineError("sync failed: Input/output error")
        self._disk.is_engine_corrupt |= self._disk.has_lost_engine_pages
        engine.sync()

    def open_view(self) -> EngineView:
        return self._alive().open_view()

    @property
    def has_open_view(self) -> bool:
        return self._alive().has_open_view

    def rewrite(self) -> None:
        self._disk.delay()

    def swap(self) -> None:
        self._alive()

    def open_incoming(self) -> IncomingEngine:
        self._alive()
        self._disk.delay()
        return _SimIncoming(self._disk, self)

    def open_successor(self) -> Engine | None:
        return None if self._alive().successor is None else SimEngine(self._disk, self)

    def replace_with(self, successor: Engine) -> None:
        assert isinstance(successor, SimEngine)
        self._alive().replace_with(successor._engine)
        self._disk.engine = successor._engine

    def remove_leftovers(self) -> None:
        self._alive().remove_leftovers()

    def size(self) -> tuple[int, int]:
        return self._alive().size()

    def close(self) -> None:
        if not self.is_dead:
            self._engine.close()
