"""The data directory of one member: its layout, who holds it, what wrote it, and the room that is left.

<data-dir>/lock, <data-dir>/member/{format,wal,snap,db}

Invariants:
1. One process at a time: everything but the lock file is written only while the lock is held.
2. A directory that something else wrote is never written to.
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
"""Where a restore builds what it renames to `member` in the end. Beside it nothing starts: it would start empty."""
_LOCK_NAME: Final = "lock"
_NAMES_SHOWN_MAX: Final = 5
# The owner writes its process id right after it got the lock; who comes in between waits this long for it.
_OWNER_TRIES: Final = 20
_OWNER_WAIT_S: Final = 0.01


@final
class DataDir:
    """An open, locked data directory. Closing it lets others in."""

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
        """Makes the directory if need be, locks it and checks its format.

        Raises DataDirLocked, which names the owner's process id, DataDirUnusable, and OSError as it comes.
        """
        ops = OsFileOps() if file_ops is None else file_ops
        _has_format(path / "member", ops)  # I2: the lock file is a write too.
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
        """What is left on the file system for this user."""
        return self.file_ops.free_bytes(self.path)

    def plan_space(self) -> SpacePlan:
        """How much the log may take of the volume. Raises OSError."""
        ops = self.file_ops
        log_bytes = sum(ops.size(self.wal_path / name) for name in ops.list_names(self.wal_path))
        return SpacePlan(self.free_bytes() + log_bytes)

    def close(self) -> None:
        if self._lock is not None:
            # Emptied first: a process id left behind would be named as the owner to whoever finds the next one's lock
            # before it wrote its own.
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
        # Before anything else is made here: what has no format file is taken for somebody else's (I2).
        replace_file(ops, format_path, FORMAT)
        self._make_directories()

    def _make_directories(self) -> None:
        """The engine makes its own, and a log's directory with a log in it comes from `Wal.create`."""
        self.file_ops.make_directory(self.wal_path)
        self.file_ops.make_directory(self.snapshot_path)
        # At every start: the last process, or a restore, may have died before it had synced these names.
        self.file_ops.sync_directory(self.member_path)
        self.file_ops.sync_directory(self.path)


def check_data_dir(path: Path) -> None:
    """Raises DataDirUnusable, which says what is there, unless the path holds a store of ours that can be opened.

    It writes nothing, so a command that only wants the data calls it first: opening would create an empty store.
    """
    ops = OsFileOps()
    try:
        if not path.exists():
            raise DataDirUnusable(f"{path} does not exist")
        if not path.is_dir():
            raise DataDirUnusable(f"{path} is a file, not a data directory")
        if not _has_format(path / "member", ops):
            raise DataDirUnusable(f"{path} is not a data directory of ours: {_describe(sorted(ops.list_names(path)))}")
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
    """False if nothing is stored there yet. Raises DataDirUnusable if something else is. Only reads."""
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
    found = f"{member_path} holds {', '.join(unknown_names)} but no format file: not ours"
    if not {"snap", "wal"} <= set(unknown_names):
        return found
    database = member_path / "snap" / "db"
    return (
        f"{found} but that of a real etcd, or of etcdutl snapshot restore; make one of ours from a snapshot, or "
        f"from its store: etcdcore snapshot restore --skip-hash-check {database} --data-dir DIRECTORY"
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
        # The lock holds without the process id, and a start on a full disk makes room by shortening the log.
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
