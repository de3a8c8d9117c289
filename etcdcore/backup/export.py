"""Exports the store as a bbolt file, etcd's snapshot format, on a background thread.

Invariants:
1. The file shows the state at one log index. All records, and the index in the meta bucket, come from one read-only
   snapshot of the storage engine.
2. The thread sleeps after each batch of records, so that the event loop gets the GIL.
3. The export fails rather than leave less than `reserve_bytes` of disk space, which the WAL needs.
"""

import os
import time
from collections.abc import Iterator
from typing import BinaryIO, Final, final

from etcdcore.backup.schema import (
    CLUSTER_VERSION_NAME,
    KEPT_META,
    STORAGE_VERSION,
    TABLES_BY_NAME,
    meta_records,
)
from etcdcore.bbolt.writer import DatabaseWriter
from etcdcore.mvcc.engine import CLUSTER, META, SCAN_BYTES_MAX, EngineView
from etcdcore.raft.messages import ConfState
from etcdcore.storage.space import RESERVE_BYTES_MAX

PAGE_RECORDS: Final = 128
PAUSE_S_MIN: Final = 0.0005
"""The shortest time for which the export thread sleeps after each batch of records, to release the GIL."""
_SPACE_CHECK_PAGES: Final = 64


class ExportFailed(Exception):
    """The snapshot file could not be written. The store is unaffected."""


class ExportCancelled(ExportFailed):
    """The export was stopped by `Export.cancel`."""


@final
class Export:
    """One export of the store into a snapshot file.

    Call `run` on a background thread. A call of `cancel` stops the export before the next batch of records.
    """

    __slots__ = ("_conf_state", "_index", "_is_cancelled", "_output", "_reserve_bytes", "_term", "_view")

    def __init__(
        self,
        view: EngineView,
        index: int,
        term: int,
        conf_state: ConfState,
        output: BinaryIO,
        reserve_bytes: int = RESERVE_BYTES_MAX,
    ) -> None:
        """Prepares the export of `view`, a read-only snapshot of the storage engine, into the new, empty file `output`.

        `index` and `term` identify the last Raft entry applied to `view`. The export fails if the free disk space drops
        below `reserve_bytes`.
        """
        self._view: Final = view
        self._index: Final = index
        self._term: Final = term
        self._conf_state: Final = conf_state
        self._output: Final = output
        self._reserve_bytes: Final = reserve_bytes
        self._is_cancelled = False

    def cancel(self) -> None:
        self._is_cancelled = True

    def run(self) -> int:
        """Writes the snapshot file and returns its size.

        Raises ExportFailed, or EngineError if the read transaction on the store is closed during the export.
        """
        try:
            writer = DatabaseWriter(self._output)
            for name, table in TABLES_BY_NAME:
                writer.write_bucket(name, self._records(table))
            size = writer.finish()
            self._output.flush()
        except OSError as error:
            raise ExportFailed(f"the copy could not be written: {error}") from error
        return size

    def _records(self, table: int) -> Iterator[tuple[bytes, bytes]]:
        if table == META:
            kept = {key: value for key, value in self._stored(META) if key in KEPT_META}
            yield from meta_records(self._index, self._term, self._conf_state, kept)
        elif table == CLUSTER:
            records = dict(self._stored(CLUSTER))
            records.setdefault(CLUSTER_VERSION_NAME, STORAGE_VERSION)
            yield from sorted(records.items())
        else:
            yield from self._stored(table)

    def _stored(self, table: int) -> Iterator[tuple[bytes, bytes]]:
        start = b""
        pages = 0
        while True:
            if self._is_cancelled:
                raise ExportCancelled("the export was cancelled")
            if pages % _SPACE_CHECK_PAGES == 0:
                self._check_space()
            began = time.perf_counter()
            page = self._view.page(table, start, PAGE_RECORDS, SCAN_BYTES_MAX)
            if not page:
                return
            yield from page
            start = page[-1][0] + b"\0"
            pages += 1
            # Sleeping for as long as the batch took leaves the GIL to the event loop at least half of the time.
            # The event loop never waits for more than one batch.
            time.sleep(max(PAUSE_S_MIN, time.perf_counter() - began))

    def _check_space(self) -> None:
        stats = os.fstatvfs(self._output.fileno())
        if stats.f_bavail * stats.f_frsize < self._reserve_bytes:
            raise ExportFailed(f"the disk has less than {self._reserve_bytes} bytes left, which the log may need")
