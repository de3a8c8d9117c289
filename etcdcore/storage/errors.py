"""The errors of the storage package, most of them translated from `OSError`.

Only `DiskFull` is recoverable. Any other failed write or sync stops the member, because the content of the disk is
unknown after a failed fsync.
"""

from pathlib import Path


class StorageError(Exception):
    """Base class of the errors that concern files in the data directory."""


class DataDirLocked(StorageError):
    """Another process holds the lock on the data directory."""

    def __init__(self, path: Path, owner_pid: int | None) -> None:
        owner = f"process {owner_pid}" if owner_pid is not None else "another process"
        super().__init__(f"data directory {path} is in use by {owner}")
        self.path = path
        self.owner_pid = owner_pid


class DataDirUnusable(StorageError):
    """The data directory cannot be used, for example because another program or an unknown version wrote it."""


class WalCorrupted(StorageError):
    """The WAL is damaged in a part that was already durable. The log is neither repaired nor truncated."""

    def __init__(self, path: Path, offset: int, reason: str) -> None:
        super().__init__(f"write-ahead log corrupted in {path} at offset {offset}: {reason}")
        self.path = path
        self.offset = offset
        self.reason = reason


class WalWriteFailed(StorageError):
    """A write, sync or directory operation on the WAL failed. The member must stop."""

    def __init__(self, path: Path, cause: str) -> None:
        super().__init__(f"write-ahead log {path} cannot be written: {cause}")
        self.path = path


class WalClosed(StorageError):
    """The caller appended to a WAL whose writer is closed."""


class DiskFull(StorageError):
    """The disk has no space for the WAL. Appended records stay queued in order, and the WAL writer retries them.

    - `blocked` is True: queued records are waiting for space.
    - `blocked` is False: only the preallocation of the next segment failed. The writes in flight still fit into the
      current segment, but the member should refuse new writes.
    """

    def __init__(self, path: Path, needed_bytes: int, blocked: bool) -> None:
        state = "the log is waiting for space" if blocked else "the next log segment cannot be reserved"
        super().__init__(f"no space left for {path}: {needed_bytes} bytes needed, {state}")
        self.path = path
        self.needed_bytes = needed_bytes
        self.blocked = blocked


class SnapshotUnreadable(StorageError):
    """A snapshot marker (the file with a snapshot's index, term and membership) is damaged.

    An older marker may still be usable.
    """

    def __init__(self, path: Path, reason: str) -> None:
        super().__init__(f"snapshot marker {path} is unreadable: {reason}")
        self.path = path
        self.reason = reason
