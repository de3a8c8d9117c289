"""Builds and installs a successor: a new LMDB file, filled from a leader's snapshot, that replaces the current file.

    db/data.mdb             the file in use
    db/incoming/data.mdb    a successor that is being filled
    db/successor/data.mdb   a successor that is complete and synced
    db/former.mdb           the replaced file, until it is removed

`install_successor` takes three steps, and syncs each step before the next:
1. Rename data.mdb to former.mdb.
2. Remove synced.meta, the saved copy of the old file's meta page.
3. Rename successor/data.mdb to data.mdb.

A crash between the steps leaves the successor intact, but no data.mdb. Opening the engine then creates an empty one.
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
"""While a snapshot is being received, its file is flushed to the disk in pieces of this size.

Flushing the whole file at the end would delay other disk writes.
"""


@final
class LmdbIncoming(IncomingEngine):
    """A new LMDB database that is being filled from a leader's snapshot, in the directory `incoming`.

    The methods raise EngineError.
    """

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
            raise EngineError(f"cannot create an engine in {self._path}: {error}") from error

    def _open(self) -> None:
        self._environment = open_environment(self._path, self._map_bytes_max)
        self._tables = [self._environment.open_db(name) for name in TABLE_NAMES]

    def append(self, table: int, pairs: list[tuple[bytes, bytes]]) -> None:
        try:
            try:
                self._put(table, pairs)
            except lmdb.MapFullError:
                # Sync before reopening: the new descriptor would not report earlier write-back errors.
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
            raise EngineFull(f"no space left in {self._path}: {error}") from error
        except (lmdb.Error, OSError) as error:
            raise EngineError(f"cannot write to {self._path}: {error}") from error

    def _put(self, table: int, pairs: list[tuple[bytes, bytes]]) -> None:
        # LMDB's write lock requires that the same thread begins and ends the transaction.
        with self._environment.begin(write=True) as txn:
            txn.cursor(self._tables[table]).putmulti(pairs, append=True)

    def finish(self) -> None:
        try:
            write_back(self._path / DATA_FILE_NAME)  # Flush gradually, so that WAL writes do not queue behind it.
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
    """Replaces the data file of the closed engine with the file built from a leader's snapshot. Raises OSError."""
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
    # The open successor keeps using its lock file. Unlink it so that the next successor does not share it.
    ops.unlink(successor / _LOCK_FILE_NAME)


def discard(directory: Path, ops: FileOps) -> None:
    """Removes what receiving a snapshot leaves behind: the replaced data file, and any new one that was not installed.

    Raises EngineError.
    """
    try:
        for name in (INCOMING_NAME, SUCCESSOR_NAME):
            if ops.exists(directory / name):
                for text in ops.list_names(directory / name):
                    ops.unlink(directory / name / text)
        if ops.exists(directory / FORMER_FILE_NAME):
            ops.unlink(directory / FORMER_FILE_NAME)
    except OSError as error:
        raise EngineError(f"cannot remove leftover files in {directory}: {error}") from error
