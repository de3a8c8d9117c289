"""An interface for the file operations that durability depends on, so that tests can make each of them fail.

Invariants:
1. I/O errors reach the caller, which decides what an errno means. Only `drop_cache` ignores them.
2. A created or renamed file keeps its name after a crash only once `sync_directory` has returned.
3. A successful sync does not cover data whose write-back failed earlier. That data must be written again.
"""

import contextlib
import errno
import os
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Final, final

from etcdcore.storage.gil_free_writes import GilFreeWrites, load_library
from etcdcore.storage.write_back import write_back

DIRECTORY_MODE = 0o700
FILE_MODE = 0o600
CLEAR_BYTES = 4 << 20
"""The size of one write when a file is filled with zeros."""
_WRITE_LIBRARY: Final = load_library()


class FileOps(ABC):
    """File system calls. Each method is one step that can fail on its own."""

    @abstractmethod
    def exists(self, path: Path) -> bool:
        """Returns True if a file or directory exists at the path."""

    @abstractmethod
    def make_directory(self, path: Path) -> None:
        """Creates the directory with mode 0700 unless it exists. Its parent must exist."""

    @abstractmethod
    def create(self, path: Path) -> int:
        """Creates or truncates a file, opens it for reading and writing, and returns the descriptor."""

    @abstractmethod
    def open(self, path: Path) -> int: ...

    @abstractmethod
    def close(self, descriptor: int) -> None: ...

    @abstractmethod
    def read(self, path: Path) -> bytes: ...

    @abstractmethod
    def read_at(self, descriptor: int, length: int, offset: int) -> bytes:
        """Reads `length` bytes at the offset, or fewer if the file ends first."""

    @abstractmethod
    def allocate(self, descriptor: int, offset: int, length: int) -> None:
        """Preallocates disk blocks that read as zeros, so that ENOSPC is raised here and not by a later write."""

    @abstractmethod
    def write(self, descriptor: int, data: bytes, offset: int) -> None:
        """Writes all of `data`. After an error, an unknown part of the data has been written."""

    @abstractmethod
    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        """Writes all of `data` and returns once it is durable."""

    def gil_free_writes(self) -> GilFreeWrites | None:
        """Returns an object that writes and syncs from C code, without the GIL. The caller must close the object.

        Returns None if this build lacks the C library.
        """
        return None

    @abstractmethod
    def clear(self, path: Path) -> None:
        """Overwrites the whole file with zeros and syncs it."""

    @abstractmethod
    def sync(self, descriptor: int) -> None: ...

    @abstractmethod
    def drop_cache(self, descriptor: int) -> None:
        """Flushes the file and evicts it from the page cache, so that later reads come from the disk.

        A page that the kernel earlier failed to write may then be unreadable until the whole page is overwritten.
        """

    @abstractmethod
    def truncate(self, descriptor: int, length: int) -> None: ...

    @abstractmethod
    def rename(self, source: Path, target: Path) -> None: ...

    @abstractmethod
    def unlink(self, path: Path) -> None: ...

    @abstractmethod
    def size(self, path: Path) -> int:
        """Returns the length of the file in bytes."""

    @abstractmethod
    def list_names(self, directory: Path) -> list[str]:
        """Returns the sorted names in the directory."""

    @abstractmethod
    def sync_directory(self, path: Path) -> None: ...

    @abstractmethod
    def free_bytes(self, path: Path) -> int:
        """Returns the space available to this user on the file system of `path`."""


def replace_file(ops: FileOps, path: Path, data: bytes, temporary_name: str = "") -> None:
    """Writes a small file atomically and durably, through a temporary file and a rename. Raises OSError."""
    temporary = path.with_name(temporary_name or path.name + ".tmp")
    descriptor = ops.create(temporary)
    try:
        ops.write(descriptor, data, 0)
        ops.sync(descriptor)
    finally:
        ops.close(descriptor)
    ops.rename(temporary, path)
    ops.sync_directory(path.parent)


class OsFileOps(FileOps):
    """The file operations of the operating system."""

    __slots__ = ("_has_synced_writes",)

    def __init__(self) -> None:
        self._has_synced_writes = hasattr(os, "RWF_DSYNC")

    def exists(self, path: Path) -> bool:
        return path.exists()

    def make_directory(self, path: Path) -> None:
        with contextlib.suppress(FileExistsError):
            os.mkdir(path, DIRECTORY_MODE)

    def create(self, path: Path) -> int:
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC, FILE_MODE)

    def open(self, path: Path) -> int:
        return os.open(path, os.O_RDWR)

    def close(self, descriptor: int) -> None:
        os.close(descriptor)

    def read(self, path: Path) -> bytes:
        with open(path, "rb") as file:
            return file.read()

    def read_at(self, descriptor: int, length: int, offset: int) -> bytes:
        return os.pread(descriptor, length, offset)

    def allocate(self, descriptor: int, offset: int, length: int) -> None:
        if hasattr(os, "posix_fallocate"):
            os.posix_fallocate(descriptor, offset, length)
        else:
            # Platforms without it (macOS) get the length only; there ENOSPC shows when writing, which is handled too.
            os.truncate(descriptor, max(os.fstat(descriptor).st_size, offset + length))

    def write(self, descriptor: int, data: bytes, offset: int) -> None:
        written = os.pwrite(descriptor, data, offset)
        while written < len(data):
            written += os.pwrite(descriptor, data[written:], offset + written)

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        # Linux can write and sync in one system call. That matters because a thread releases the GIL for each call, and
        # waits long to regain it while the event loop is busy.
        if self._has_synced_writes:
            try:
                written = os.pwritev(descriptor, [data], offset, os.RWF_DSYNC)
                while written < len(data):
                    written += os.pwritev(descriptor, [data[written:]], offset + written, os.RWF_DSYNC)
                return
            except OSError as error:
                if error.errno not in (errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL):
                    raise
                self._has_synced_writes = False  # The file system or sandbox lacks the flag.
        self.write(descriptor, data, offset)
        self.sync(descriptor)

    def gil_free_writes(self) -> GilFreeWrites | None:
        return None if _WRITE_LIBRARY is None else GilFreeWrites(_WRITE_LIBRARY)

    def clear(self, path: Path) -> None:
        descriptor = self.open(path)
        try:
            length = os.fstat(descriptor).st_size
            zeros = bytes(min(length, CLEAR_BYTES))
            for offset in range(0, length, CLEAR_BYTES):
                self.write(descriptor, zeros[: length - offset], offset)
            self._flush(path, descriptor)
        finally:
            self.close(descriptor)

    def _flush(self, path: Path, descriptor: int) -> None:
        write_back(path)  # Flush gradually, so that WAL writes do not queue behind the whole file.
        self.sync(descriptor)

    def sync(self, descriptor: int) -> None:
        if hasattr(os, "fdatasync"):
            os.fdatasync(descriptor)
        else:
            os.fsync(descriptor)

    def drop_cache(self, descriptor: int) -> None:
        # An error here concerns earlier writes, which the caller discards or repeats. If the disk still fails, the
        # caller's own sync reports that.
        with contextlib.suppress(OSError):
            self.sync(descriptor)
        if hasattr(os, "posix_fadvise"):
            os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)

    def truncate(self, descriptor: int, length: int) -> None:
        os.ftruncate(descriptor, length)

    def rename(self, source: Path, target: Path) -> None:
        os.rename(source, target)

    def unlink(self, path: Path) -> None:
        os.unlink(path)

    def size(self, path: Path) -> int:
        return os.stat(path).st_size

    def list_names(self, directory: Path) -> list[str]:
        return sorted(os.listdir(directory))

    def sync_directory(self, path: Path) -> None:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def free_bytes(self, path: Path) -> int:
        stats = os.statvfs(path)
        return stats.f_bavail * stats.f_frsize


@final
class UnsyncedFileOps(OsFileOps):
    """File operations that skip every sync, for `--unsafe-no-fsync`. A power failure can lose any recent write."""

    __slots__ = ()

    def write_synced(self, descriptor: int, data: bytes, offset: int) -> None:
        self.write(descriptor, data, offset)

    def gil_free_writes(self) -> GilFreeWrites | None:
        return None

    def _flush(self, path: Path, descriptor: int) -> None:
        """Skips the sync."""

    def sync(self, descriptor: int) -> None:
        """Skips the sync."""

    def sync_directory(self, path: Path) -> None:
        """Skips the sync."""
