"""Creates, locks and checks the data directory of a member.

    <data-dir>/lock, <data-dir>/member/{format,wal,snap,db}

Invariants:
1. Every file except the lock file is written only while this process holds the lock.
2. A directory that another program created is never modified.
"""

import fcntl
import os
from pathlib import Path
from time import sleep
from typing import Final, final

from etcdcore.storage.errors import DataDirLocked, DataDirUnusable
from etcdcore.storage.file_ops import FILE_MODE, FileOps, OsFileOps, replace_file
from etcdcore.storage.permissions import make_private_directory, restrict_to_owner
from etcdcore.storage.segments import is_out_of_space
from etcdcore.storage.space import SpacePlan

FORMAT: Final = b"etcdcore data directory, format 1\n"
RESTORING_NAME: Final = "restoring"
"""The name of the temporary subdirectory in which a snapshot restore builds the new `member` directory.

If the subdirectory exists at startup, a restore was interrupted. The server then refuses to start, rather than start
with an empty store.
"""
_LOCK_NAME: Final = "lock"
_NAMES_SHOWN_MAX: Final = 5
# The owner writes its process id just after taking the lock. A process that finds no id yet polls for it this long.
_OWNER_TRIES: Final = 20
_OWNER_WAIT_S: Final = 0.01


@final
class DataDir:
    """An open, locked data directory. `close` releases the lock."""

    __slots__ = ("_lock", "db_path", "file_ops", "member_path", "path", "snapshot_path", "wal_path")

    def __init__(self, path: Path, lock: int, file_ops: FileOps) -> None:
        self._lock: int | None = lock
        self.file_ops: Final = file_ops
        self.path: Final = path
        self.member_path: Final = path / "member"
        self.wal_path: Final = self.member_path / "wal"
        self.snapshot_path: Final = self.member_path / "snap"
        self.db_path: Final = self.member_path / "db"

    @classmethod
    def open(cls, path: Path, file_ops: FileOps | None = None) -> "DataDir":
        """Creates the directory if necessary, locks it and checks its format.

        Raises DataDirLocked, DataDirUnusable or OSError.
        """
        ops = OsFileOps() if file_ops is None else file_ops
        _has_format(
            path / "member", ops
        )  # Checked before locking, since creating the lock file is a write too (invariant 2).
        make_private_directory(path, ops)
        data_dir = cls(path, _lock(path), ops)
        try:
            data_dir._check_format()
            restrict_to_owner(data_dir.member_path)
        except BaseException:
            data_dir.close()
            raise
        return data_dir

    def free_bytes(self) -> int:
        """Returns the disk space available to this user."""
        return self.file_ops.free_bytes(self.path)

    def plan_space(self) -> SpacePlan:
        """Measures the free disk space and returns the WAL size limits that fit into that space. Raises OSError."""
        ops = self.file_ops
        log_bytes = sum(ops.size(self.wal_path / name) for name in ops.list_names(self.wal_path))
        return SpacePlan(self.free_bytes() + log_bytes)

    def close(self) -> None:
        if self._lock is not None:
            # Erase our process id first. Otherwise an error message could name this process as the holder of the lock
            # until the next holder has written its id.
            os.ftruncate(self._lock, 0)
            os.close(self._lock)
            self._lock = None

    def _check_format(self) -> None:
        ops = self.file_ops
        format_path = self.member_path / "format"
        if ops.exists(self.path / RESTORING_NAME) and not ops.exists(format_path):
            raise DataDirUnusable(f"a restore to {self.path} has not finished: remove the directory and restore again")
        ops.make_directory(self.member_path)
        if _has_format(self.member_path, ops):
            self._make_directories()
            return
        ops.sync_directory(self.path)
        ops.sync_directory(self.path.parent)
        # The format file comes first, because a directory without one is treated as another program's (invariant 2).
        replace_file(ops, format_path, FORMAT)
        self._make_directories()

    def _make_directories(self) -> None:
        """Creates the WAL and snapshot directories. The storage engine creates the `db` directory itself."""
        self.file_ops.make_directory(self.wal_path)
        self.file_ops.make_directory(self.snapshot_path)
        # Sync at every start: the previous process, or a restore, may have died before it synced these entries.
        self.file_ops.sync_directory(self.member_path)
        self.file_ops.sync_directory(self.path)


def check_data_dir(path: Path) -> None:
    """Raises DataDirUnusable unless the path is a writable etcdcore data directory that holds a WAL. Writes nothing.

    Commands that only read the data call this function first, because `DataDir.open` would create an empty store.
    """
    ops = OsFileOps()
    try:
        if not path.exists():
            raise DataDirUnusable(f"{path} does not exist")
        if not path.is_dir():
            raise DataDirUnusable(f"{path} is a file, not a data directory")
        if not _has_format(path / "member", ops):
            raise DataDirUnusable(
                f"{path} is not an etcdcore data directory: {_describe(sorted(ops.list_names(path)))}"
            )
        if not any((path / "member" / "wal").glob("*")):
            raise DataDirUnusable(f"{path} holds no log in member/wal")
    except OSError as error:
        raise DataDirUnusable(f"{path} cannot be read: {error}") from error
    if not (os.access(path, os.W_OK) and os.access(path / "member", os.W_OK)):
        raise DataDirUnusable(f"{path} is read-only, and opening its store replays the log: use a writable copy of it")


def _describe(names: list[str]) -> str:
    if not names:
        return "it is empty"
    if "version-2" in names or any(name.startswith(("snapshot.", "log.")) for name in names):
        return "it holds ZooKeeper's own snapshots or transaction logs, which cannot be read"
    more = ", ..." if len(names) > _NAMES_SHOWN_MAX else ""
    return f"it holds {', '.join(names[:_NAMES_SHOWN_MAX])}{more}, but no member/format"


def _has_format(member_path: Path, ops: FileOps) -> bool:
    """Returns True if the directory has a valid `format` file, and False if the directory is empty or missing.

    Raises DataDirUnusable for any other directory. Nothing is written.
    """
    names = ops.list_names(member_path) if ops.exists(member_path) else []
    if "format" in names:
        found = ops.read(member_path / "format")
        if found != FORMAT:
            raise DataDirUnusable(f"{member_path / 'format'}: expected {FORMAT!r}, found {found[:80]!r}")
        return True
    unknown_names = [name for name in names if name != "format.tmp"]
    if unknown_names:
        raise DataDirUnusable(_describe_foreign(member_path, unknown_names))
    return False


def _describe_foreign(member_path: Path, unknown_names: list[str]) -> str:
    found = f"{member_path} holds {', '.join(unknown_names)} but no format file, so etcdcore did not create it"
    if not {"snap", "wal"} <= set(unknown_names):
        return found
    database = member_path / "snap" / "db"
    return (
        f"{found}; it comes from a real etcd or from etcdutl snapshot restore. Restore a snapshot, or convert "
        f"its store: etcdcore snapshot restore --skip-hash-check {database} --data-dir DIRECTORY"
    )


def _lock(path: Path) -> int:
    lock_path = path / _LOCK_NAME
    descriptor = os.open(lock_path, os.O_RDWR | os.O_CREAT, FILE_MODE)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as error:
        try:
            raise DataDirLocked(path, _owner(descriptor)) from error
        finally:
            os.close(descriptor)
    os.ftruncate(descriptor, 0)
    try:
        os.pwrite(descriptor, f"{os.getpid()}\n".encode(), 0)
    except OSError as error:
        # The lock works without the process id, and a start on a full disk frees space later by shrinking the WAL.
        if not is_out_of_space(error):
            os.close(descriptor)
            raise
    return descriptor


def _owner(descriptor: int) -> int | None:
    for _ in range(_OWNER_TRIES):
        text = os.pread(descriptor, 32, 0).strip()
        if text.isdigit() and _is_alive(int(text)):
            return int(text)
        sleep(_OWNER_WAIT_S)
    return None


def _is_alive(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True
