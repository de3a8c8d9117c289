"""The production storage `Engine`, built on LMDB. Uncommitted writes are held in LMDB's single write transaction.

LMDB runs without its own syncs, so a machine or disk failure can leave any mixture of old and new pages. Opening the
engine therefore always reverts the file to the last synced commit, and the member replays the rest from the WAL. Two
mechanisms preserve that commit:

- A read transaction (the pin) stays open on the commit, so LMDB never reuses the commit's pages.
- The commit's meta page is saved in a separate file after the sync (see `synced_state`).

Invariants:
1. All writes, and the reads of the thread that writes, use the write transaction. A failed write rolls back to the last
   commit.
2. The data file always contains every page of the last synced commit.
3. The saved meta page refers only to pages that are on the disk.
4. Buffered appends are flushed into the transaction before any other operation on the transaction.
5. After a failed sync of the data file, every later sync fails too, since the kernel reports lost pages only once.

If address space is limited, the memory map is only somewhat larger than the file (see `lmdb_map`). The engine then
enlarges the map as the file grows.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from shutil import rmtree
from threading import Lock, RLock
from typing import Final, cast, final

import lmdb

from etcdcore.errors import EngineCommitFailed, EngineError, EngineFull, EngineSwapFailed
from etcdcore.mvcc.engine import KEY, TABLE_NAMES, Engine, EngineView, IncomingEngine
from etcdcore.storage.file_ops import DIRECTORY_MODE, FILE_MODE, FileOps, OsFileOps
from etcdcore.storage.lmdb_map import MAP_BYTES_DEFAULT, map_full, open_environment
from etcdcore.storage.lmdb_successor import SUCCESSOR_NAME, LmdbIncoming, discard, install_successor
from etcdcore.storage.permissions import make_private_directory
from etcdcore.storage.segments import is_out_of_space
from etcdcore.storage.synced_state import (
    DATA_FILE_NAME,
    read_meta_page,
    remove_synced_state,
    restore_synced_state,
    save_synced_state,
)
from etcdcore.storage.write_back import write_back

REWRITTEN_NAME: Final = "rewritten"
"""The directory in which a new data file, empty or defragmented, is built and synced before it is renamed."""

_APPENDED_BYTES_MAX: Final = 1 << 16
"""The size of the buffer for appended records. Passing them to LMDB in one call costs half as much as one by one."""

_PIN_ATTEMPTS_MAX: Final = 1000
"""The limit on attempts to read the meta page of LMDB's latest commit, which newer commits may overwrite meanwhile.

Two attempts should always be enough: an attempt takes microseconds, and commits happen every 100 ms.
"""

_Pairs = Iterator[tuple[bytes, bytes]]


@final
class LmdbEngine(Engine):
    """A storage engine that keeps its LMDB database in the directory `path`, which is created if missing.

    The constructor reverts the database to its last synced commit. The attribute `restored` is True if later commits
    were discarded. Raises EngineError or EngineCorrupt.

    `map_bytes` limits the size of the database. `file_ops` lets tests inject failures while a leader's snapshot is
    installed.
    """

    def __init__(self, path: str, map_bytes: int = MAP_BYTES_DEFAULT, file_ops: FileOps | None = None) -> None:
        self._path = Path(path)
        self._ops: Final[FileOps] = OsFileOps() if file_ops is None else file_ops
        self._map_bytes: Final = map_bytes
        self._in_use: Final = RLock()
        """The lock that a thread holds while it syncs or copies the database. Enlarging the memory map needs it too."""
        self._sync_failure = ""
        try:
            make_private_directory(self._path)
            if (self._path / REWRITTEN_NAME).exists():
                rmtree(self._path / REWRITTEN_NAME)
            if not (self._path / DATA_FILE_NAME).exists():
                self._create()
            self.restored: Final = restore_synced_state(self._path)
            self._pinned: lmdb.Transaction | None = None
            self._views: Final[list[LmdbView]] = []
            self._appended: Final[list[tuple[bytes, bytes]]] = []
            self._appended_bytes = 0
            self._appended_table = KEY
            self._is_batch_lost = False
            """Set if flushing appends failed during a read, which rolled the batch back. The next commit reports it."""
            self._open()
        except (lmdb.Error, OSError) as error:
            raise EngineError(f"cannot open the engine in {path}: {error}") from error
        try:
            self.sync()
        except EngineError:
            self.close()
            raise

    def _create(self) -> None:
        target = self._path / REWRITTEN_NAME
        target.mkdir(mode=DIRECTORY_MODE)
        with open_environment(target, self._map_bytes) as environment:
            for name in TABLE_NAMES:
                environment.open_db(name)
            environment.sync(True)
        self._install_new_file()

    def _install_new_file(self) -> None:
        """Replaces LMDB's data file with the file that was built in the directory `rewritten`.

        After a crash, either the old or the new file is in place. synced.meta, the saved copy of LMDB's meta page, is
        deleted first because it describes the old file.
        """
        target = self._path / REWRITTEN_NAME
        remove_synced_state(self._path)
        (target / DATA_FILE_NAME).rename(self._path / DATA_FILE_NAME)
        _sync_path(self._path)
        rmtree(target)

    def _open(self) -> None:
        self._environment = open_environment(self._path, self._map_bytes)
        self._tables = [self._environment.open_db(name) for name in TABLE_NAMES]
        self._page_bytes: int = self._environment.stat()["psize"]
        self._mapped_bytes: int = self._environment.info()["map_size"]
        self._headroom_bytes = self._mapped_bytes - self._committed_bytes()
        self._txn: lmdb.Transaction = self._environment.begin(write=True)

    def _committed_bytes(self) -> int:
        return (int(self._environment.info()["last_pgno"]) + 1) * self._page_bytes

    def get(self, table: int, key: bytes) -> bytes | None:
        self._flush_for_read()
        # The binding returns a memoryview only with buffers=True, which is never set here.
        return cast("bytes | None", self._txn.get(key, None, self._tables[table]))

    def put(self, table: int, key: bytes, value: bytes) -> None:
        self._flush_appended()
        try:
            self._txn.put(key, value, True, True, False, self._tables[table])
        except lmdb.Error as error:
            self._fail(error)

    def append(self, table: int, key: bytes, value: bytes) -> None:
        if table != self._appended_table or self._appended_bytes >= _APPENDED_BYTES_MAX:
            self._flush_appended()
            self._appended_table = table
        self._appended.append((key, value))
        self._appended_bytes += len(value)

    def _flush_appended(self) -> None:
        """Writes the buffered appends into the transaction. Raises EngineFull."""
        if not self._appended:
            return
        try:
            self._txn.cursor(self._tables[self._appended_table]).putmulti(self._appended, True, True, True)
        except lmdb.Error as error:
            self._fail(error)
        self._clear_appended()

    def _flush_for_read(self) -> None:
        """Writes the buffered appends into the LMDB transaction, so that a read sees them.

        If that fails, all uncommitted writes are rolled back and EngineError is raised. The next commit then fails too,
        so the loss is reported even if the reader has ignored the error.
        """
        try:
            self._flush_appended()
        except EngineError:
            self._is_batch_lost = True
            raise

    def _clear_appended(self) -> None:
        self._appended.clear()
        self._appended_bytes = 0

    def delete(self, table: int, key: bytes) -> bool:
        self._flush_appended()
        try:
            return bool(self._txn.delete(key, b"", self._tables[table]))
        except lmdb.Error as error:
            self._fail(error)
            return False

    def _fail(self, error: lmdb.Error) -> None:
        """Rolls back the transaction, which a failed write has made unusable, and raises the matching EngineError."""
        self.rollback()
        if isinstance(error, lmdb.MapFullError):
            raise map_full(self._path, self._mapped_bytes) from error
        if isinstance(error, lmdb.DiskError):
            raise EngineFull(f"no space left for the engine: {error}") from error
        raise EngineError(f"write failed: {error}") from error

    def scan(
        self, table: int, start: bytes, end: bytes, limit: int = 0, reverse: bool = False, bytes_max: int = 0
    ) -> list[tuple[bytes, bytes]]:
        self._flush_for_read()
        cursor = self._txn.cursor(self._tables[table])
        if reverse:
            # Move to the greatest key below `end`.
            found = cursor.set_range(end) if end else False
            found = cursor.prev() if found else cursor.last()
            following = cursor.iterprev(keys=True, values=True)
        else:
            found = cursor.set_range(start) if start else cursor.first()
            following = cursor.iternext(keys=True, values=True)
        return _take(cast(_Pairs, following), start, end, limit, bytes_max) if found else []

    def commit(self) -> None:
        if self._is_batch_lost:
            self.rollback()
            raise EngineCommitFailed("no space left for the batch, rolled back to the last commit")
        self._flush_appended()
        try:
            self._txn.commit()
        except lmdb.Error as error:
            self._txn = self._environment.begin(write=True)
            if isinstance(error, lmdb.MapFullError):
                raise map_full(self._path, self._mapped_bytes) from error
            raise EngineCommitFailed(f"commit failed and was rolled back: {error}") from error
        self._txn = self._environment.begin(write=True)
        if self._mapped_bytes < self._map_bytes:
            self._grow_if_due()

    def _grow_if_due(self) -> None:
        """Enlarges LMDB's memory map once the data file has grown into half of the map's spare space.

        Enlarging closes all transactions. It is therefore postponed while a read-only snapshot is open, or while
        another thread syncs or copies the database. Once three quarters of the spare space are used, this method closes
        the snapshots and waits for the other thread.
        """
        left_bytes = self._mapped_bytes - self._committed_bytes()
        if left_bytes > self._headroom_bytes // 2:
            return
        is_urgent = left_bytes <= self._headroom_bytes // 4
        if (self.has_open_view and not is_urgent) or not self._in_use.acquire(is_urgent):
            return
        try:
            self._grow()
        finally:
            self._in_use.release()

    def _grow(self) -> None:
        # Closing the environment releases the pin, which can only be retaken at the last commit. So sync that first.
        try:
            self.sync()
        except EngineFull:
            return  # The next commit tries again.
        self.close()
        try:
            self._open()
            self._pinned = self._environment.begin()
        except (lmdb.Error, OSError) as error:
            raise EngineSwapFailed(f"cannot open the engine in {self._path} with a larger map: {error}") from error

    def rollback(self) -> None:
        self._clear_appended()
        self._is_batch_lost = False
        self._txn.abort()
        self._txn = self._environment.begin(write=True)

    def sync(self) -> None:
        # The order matters. Pin the commit so that its pages are not reused, and read its meta page before later
        # commits overwrite it. Then sync all pages, save the meta page, and only then release the previous pin.
        with self._in_use:
            pin, meta = self._pin()
            try:
                self._sync_pages()
                self._save_synced(meta)
            except EngineError:
                pin.abort()
                raise
            former = self._pinned
            self._pinned = pin
            if former is not None:
                former.abort()

    def _sync_pages(self) -> None:
        if not self._sync_failure:  # Invariant 5.
            try:
                write_back(self._path / DATA_FILE_NAME)
                self._environment.sync(True)
            except (lmdb.Error, OSError) as error:
                self._sync_failure = str(error)
        if self._sync_failure:
            raise EngineError(f"sync of the store in {self._path} failed: {self._sync_failure}")

    def _save_synced(self, meta: bytes) -> None:
        try:
            save_synced_state(self._path, meta)
        except OSError as error:
            problem = f"cannot record the synced state of the store in {self._path}: {error}"
            raise (EngineFull(problem) if is_out_of_space(error) else EngineError(problem)) from error

    def _pin(self) -> tuple[lmdb.Transaction, bytes]:
        """Opens a read transaction at the last commit, and returns it with that commit's meta page."""
        for _ in range(_PIN_ATTEMPTS_MAX):
            try:
                pin = self._environment.begin()
                meta = read_meta_page(self._path, pin.id(), self._page_bytes)
            except (lmdb.Error, OSError) as error:
                raise EngineError(f"cannot read the last commit of the store in {self._path}: {error}") from error
            if meta is not None:
                return pin, meta
            # Two more commits have overwritten the meta page meanwhile. Try the newer commit.
            pin.abort()
        raise EngineError(f"could not pin a commit for a sync in {_PIN_ATTEMPTS_MAX} attempts")

    def _copy_to(self, directory: Path) -> None:
        """Writes a synced, defragmented copy into a new directory, which is removed again on failure."""
        directory.mkdir(mode=DIRECTORY_MODE)
        try:
            # With our own descriptor we control the file mode. It stays open during all writes, so its sync reports
            # their errors.
            descriptor = os.open(directory / DATA_FILE_NAME, os.O_WRONLY | os.O_CREAT | os.O_EXCL, FILE_MODE)
            try:
                with self._in_use:
                    self._environment.copyfd(descriptor, compact=True)
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
        except (lmdb.Error, OSError):
            rmtree(directory, ignore_errors=True)
            raise

    def open_view(self) -> EngineView:
        # Closed views are pruned here, because only the owner's thread may change the list.
        self._views[:] = [view for view in self._views if not view.is_closed]
        try:
            view = LmdbView(self._environment.begin(), self._tables)
        except lmdb.Error as error:
            raise EngineError(f"cannot open a view: {error}") from error
        self._views.append(view)
        return view

    @property
    def has_open_view(self) -> bool:
        return not all(view.is_closed for view in self._views)

    def rewrite(self) -> None:
        target = self._path / REWRITTEN_NAME
        try:
            if target.exists():
                rmtree(target)
            self._copy_to(target)
        except (lmdb.Error, OSError) as error:
            if isinstance(error, lmdb.DiskError) or (isinstance(error, OSError) and is_out_of_space(error)):
                raise EngineFull(f"no space left to rewrite into {target}: {error}") from error
            raise EngineError(f"rewriting into {target} failed: {error}") from error

    def swap(self) -> None:
        try:
            self._sync_pages()  # The old file is briefly without a saved meta page, so all of it must be durable.
            self.close()
            self._install_new_file()
            self._open()
            self.sync()
        except (lmdb.Error, OSError, EngineError) as error:
            raise EngineSwapFailed(f"swapping {self._path / REWRITTEN_NAME} in failed: {error}") from error

    def open_incoming(self) -> IncomingEngine:
        return LmdbIncoming(self._path, self._map_bytes, self._ops)

    def open_successor(self) -> Engine | None:
        path = self._path / SUCCESSOR_NAME
        if not self._ops.exists(path / DATA_FILE_NAME):
            return None
        return LmdbEngine(str(path), self._map_bytes, self._ops)

    def replace_with(self, successor: Engine) -> None:
        assert isinstance(successor, LmdbEngine)
        self.close()
        try:
            install_successor(self._path, self._ops)
        except OSError as error:
            raise EngineSwapFailed(f"the successor of {self._path} could not be installed: {error}") from error
        successor.move(self._path)

    def move(self, path: Path) -> None:
        """Updates the engine's directory to `path` after the data file was moved there, and syncs the engine."""
        self._path = path
        try:
            self.sync()
        except EngineError as error:
            raise EngineSwapFailed(f"the successor in {path} could not be synced: {error}") from error

    def remove_leftovers(self) -> None:
        discard(self._path, self._ops)

    def size(self) -> tuple[int, int]:
        """Returns the size of the file and the bytes of the pages in use, including uncommitted writes."""
        allocated = (self._path / DATA_FILE_NAME).stat().st_size
        self._flush_for_read()
        pages = 2
        for table in self._tables:
            stat = self._txn.stat(table)
            pages += stat["branch_pages"] + stat["leaf_pages"] + stat["overflow_pages"]
        return allocated, pages * self._page_bytes

    def open_read_count(self) -> int:
        return int(self._environment.info()["num_readers"])

    def close(self) -> None:
        for view in self._views:
            view.close()
        self._clear_appended()
        self._txn.abort()
        if self._pinned is not None:
            self._pinned.abort()
            self._pinned = None
        self._environment.close()


@final
class LmdbView(EngineView):
    """A read-only snapshot of all tables, backed by an LMDB read transaction.

    Any thread may use the snapshot, one thread at a time, because py-lmdb opens environments with MDB_NOTLS.
    """

    def __init__(self, txn: lmdb.Transaction, tables: "list[lmdb._Database]") -> None:
        self._txn: Final = txn
        self._tables: Final = tables
        self._lock: Final = Lock()
        self.is_closed = False

    def page(self, table: int, start: bytes, limit: int, bytes_max: int) -> list[tuple[bytes, bytes]]:
        with self._lock:
            if self.is_closed:
                raise EngineError("the view is closed")
            try:
                cursor = self._txn.cursor(self._tables[table])
                if not (cursor.set_range(start) if start else cursor.first()):
                    return []
                return _take(cast(_Pairs, cursor.iternext(keys=True, values=True)), start, b"", limit, bytes_max)
            except lmdb.Error as error:
                raise EngineError(f"cannot read the view: {error}") from error

    def close(self) -> None:
        with self._lock:
            if not self.is_closed:
                self.is_closed = True
                self._txn.abort()


def _take(following: _Pairs, start: bytes, end: bytes, limit: int, bytes_max: int) -> list[tuple[bytes, bytes]]:
    """Collects pairs from a cursor until one is outside the interval, or `limit` or `bytes_max` is reached."""
    pairs: list[tuple[bytes, bytes]] = []
    size = 0
    for pair in following:
        if pair[0] < start or (end and pair[0] >= end):
            break
        pairs.append(pair)
        size += len(pair[0]) + len(pair[1])
        if len(pairs) == limit or 0 < bytes_max <= size:
            break
    return pairs


def _sync_path(path: Path) -> None:
    """Syncs a file, or the entries of a directory."""
    number = os.open(path, os.O_RDONLY)
    try:
        os.fsync(number)
    finally:
        os.close(number)
