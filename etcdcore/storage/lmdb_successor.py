"""The files beside an LMDB engine's own: a successor that is being filled, one that is complete, and what it replaces.

db/data.mdb             the engine in use
db/incoming/data.mdb    a successor that is being filled
db/successor/data.mdb   a successor: it has this name only when it is complete and on the disk
db/former.mdb           an engine that has given way, until it is removed

The steps of `install_successor`, each on the disk before the next, and what a crash behind it leaves in the directory:
1. data.mdb becomes former.mdb             the successor, and no engine: opening makes an empty one
2. the name of the synced state goes       the same; it says which pages of the old file count, not of the new one
3. successor/data.mdb becomes data.mdb     the successor as the engine
"""

from pathlib import Path
from typing import Final, final

import lmdb

from etcdcore.errors import EngineError, EngineFull
from etcdcore.mvcc.engine import TABLE_NAMES, IncomingEngine
from etcdcore.storage.file_ops import FileOps
from etcdcore.storage.lmdb_map import map_full, open_environment
from etcdcore.storage.synced_state import DATA_FILE_NAME, SYNCED_FILE_NAME
from etcdcore.storage.write_back import start_write_back, write_back

INCOMING_NAME: Final = "incoming"
SUCCESSOR_NAME: Final = "successor"
FORMER_FILE_NAME: Final = "former.mdb"
_LOCK_FILE_NAME: Final = "lock.mdb"
_UNWRITTEN_BYTES_MAX: Final = 256 * 1024
"""A successor goes to the disk while it comes. All of it at the end would keep others' writes waiting."""


@final
class LmdbIncoming(IncomingEngine):
    """In `incoming`, until it is finished. Raises EngineError."""

    def __init__(self, directory: Path, map_bytes: int, file_ops: FileOps) -> None:
        self._directory: Final = directory
        self._ops: Final = file_ops
        self._path: Final = directory / INCOMING_NAME
        self._map_bytes_max: Final = map_bytes
        self._unwritten_bytes = 0
        discard(directory, file_ops)
        try:
            for name in (INCOMING_NAME, SUCCESSOR_NAME):
                file_ops.make_directory(directory / name)
            self._open()
        except (lmdb.Error, OSError) as error:
            raise EngineError(f"cannot begin an engine in {self._path}: {error}") from error

    def _open(self) -> None:
        self._environment = open_environment(self._path, self._map_bytes_max)
        self._tables = [self._environment.open_db(name) for name in TABLE_NAMES]

    def append(self, table: int, pairs: list[tuple[bytes, bytes]]) -> None:
        try:
            try:
                self._put(table, pairs)
            except lmdb.MapFullError:
                # The new descriptor would not report a write-back that has failed so far.
                self._environment.sync(True)
                self._environment.close()
                self._open()
                self._put(table, pairs)
            for key, value in pairs:
                self._unwritten_bytes += len(key) + len(value)
            if self._unwritten_bytes >= _UNWRITTEN_BYTES_MAX:
                self._unwritten_bytes = 0
                start_write_back(self._path / DATA_FILE_NAME)
        except lmdb.MapFullError as error:
            raise map_full(self._path, self._environment.info()["map_size"]) from error
        except lmdb.DiskError as error:
            raise EngineFull(f"no room in {self._path}: {error}") from error
        except (lmdb.Error, OSError) as error:
            raise EngineError(f"cannot write to {self._path}: {error}") from error

    def _put(self, table: int, pairs: list[tuple[bytes, bytes]]) -> None:
        # One thread begins and ends the transaction, as LMDB's lock wants it.
        with self._environment.begin(write=True) as txn:
            txn.cursor(self._tables[table]).putmulti(pairs, append=True)

    def finish(self) -> None:
        try:
            write_back(self._path / DATA_FILE_NAME)  # the log's own writes do not wait for all of it
            self._environment.sync(True)
            self._environment.close()
            target = self._directory / SUCCESSOR_NAME
            self._ops.rename(self._path / DATA_FILE_NAME, target / DATA_FILE_NAME)
            self._ops.sync_directory(target)
            self._ops.sync_directory(self._directory)
        except (lmdb.Error, OSError) as error:
            raise EngineError(f"the engine in {self._path} cannot be finished: {error}") from error

    def close(self) -> None:
        self._environment.close()


def install_successor(directory: Path, ops: FileOps) -> None:
    """Puts the successor where the engine was, which is closed by now. Raises OSError."""
    data = directory / DATA_FILE_NAME
    if ops.exists(data):
        ops.rename(data, directory / FORMER_FILE_NAME)
        ops.sync_directory(directory)
    if ops.exists(directory / SYNCED_FILE_NAME):
        ops.unlink(directory / SYNCED_FILE_NAME)
        ops.sync_directory(directory)
    successor = directory / SUCCESSOR_NAME
    ops.rename(successor / DATA_FILE_NAME, data)
    ops.sync_directory(directory)
    ops.sync_directory(successor)
    # It is open, and goes on with the lock that it has; the next successor must not get to share it.
    ops.unlink(successor / _LOCK_FILE_NAME)


def discard(directory: Path, ops: FileOps) -> None:
    """Removes everything but the engine in use. Raises EngineError."""
    try:
        for name in (INCOMING_NAME, SUCCESSOR_NAME):
            if ops.exists(directory / name):
                for text in ops.list_names(directory / name):
                    ops.unlink(directory / name / text)
        if ops.exists(directory / FORMER_FILE_NAME):
            ops.unlink(directory / FORMER_FILE_NAME)
    except OSError as error:
        raise EngineError(f"cannot remove what is left in {directory}: {error}") from error
