"""Writes the WAL on a dedicated thread, with group commit.

A group is the records that are written and synced together. All records that the event loop appends while one write is
in flight form the next group. The event loop encodes the records. The writer thread makes a single write-and-sync call
for each group, since every system call makes the thread wait for the GIL.

Each append carries a token, an increasing number that the caller chooses. When a group is durable, the callback
`on_durable` receives the group's highest token. In this example the tokens are 1 to 4:

    loop    append 1 | append 2, append 3 ......... | on_durable(1) | append 4 ... | on_durable(3)
    thread           | write 1 --------------------> write 2+3 --------------------> write 4 ...

The compiled build has a C library that writes without the GIL (`gil_free_writes`). If a group fits into the current
segment file, the event loop hands the group directly to that library, which runs on the writer thread. The thread's
Python code handles everything else: new segments, full disks and shutdown.

Invariants:
1. Tokens are reported in order, each only after everything appended up to that token is durable. Records appended
   without `must_sync` are exempt.
2. A group is written only when the previous group is durable. Recovery relies on this (`wal_records`, invariant 1).
3. A full disk loses and reorders nothing. The current group is retried until there is space.
4. After any other write failure nothing is reported as durable again, since the content of the disk is unknown. A
   failed removal of a segment stops the member too.
5. Obsolete segments are removed in order, after all records appended before the removal request are durable. A separate
   thread removes them, because freeing a segment's pages takes tens of milliseconds and would delay the next group.
6. The thread's Python code starts no write while the C library is writing a group.
"""

import asyncio
import os
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from queue import Empty, SimpleQueue
from time import perf_counter
from typing import Final, final

from etcdcore.raft.messages import Entry, HardState, SnapshotMeta
from etcdcore.statistics import DISK_BOUNDS_S, Histogram
from etcdcore.storage.errors import DiskFull, WalClosed, WalWriteFailed
from etcdcore.storage.segments import SegmentName, is_out_of_space
from etcdcore.storage.wal import Wal, WalGroup
from etcdcore.types import LogIndex

RETRY_S: Final = 1.0
# Records that need no sync (commit indexes) stay buffered until another record needs a sync, or until the buffer
# exceeds this many bytes.
UNSYNCED_BYTES_MAX: Final = 1 << 16


@final
class DiskRecovered:
    """Reports that the disk has space again: all queued records are durable and the next segment is preallocated."""

    __slots__ = ()


WalEvent = DiskFull | DiskRecovered | WalWriteFailed


class _Stopped(Exception):
    """Raised in the writer thread if `WalWriter.close` is called while records are waiting for disk space."""


@final
class WalWriter:
    """Accepts WAL records on the event loop, writes them on a thread, and calls back on the event loop.

    The caller tags each append with a token, an increasing number. `on_durable` receives a token once the records of
    that append and of all earlier appends are durable. `on_failure` receives:
    - `DiskFull` when disk space runs out. If at first only the preallocation of the next segment failed, a second
      `DiskFull`, with `blocked` set, follows when records cannot be written either.
    - `DiskRecovered` when there is space again.
    - `WalWriteFailed` at most once, after which the member must stop.
    """

    def __init__(
        self,
        wal: Wal,
        loop: asyncio.AbstractEventLoop,
        on_durable: Callable[[int], None],
        on_failure: Callable[[WalEvent], None],
        retry_s: float = RETRY_S,
    ) -> None:
        self._wal: Final = wal
        self._loop: Final = loop
        self._on_durable: Final = on_durable
        self._on_failure: Final = on_failure
        self._retry_s: Final = retry_s
        self._lock: Final = threading.Lock()
        self._wake_up: Final[SimpleQueue[None]] = SimpleQueue()
        # The lock guards the fields from here to `_flush_group_count`.
        self._pending = WalGroup()
        self._is_idle = False
        self._is_closing = False
        self._failure: WalWriteFailed | None = None
        self._handed_over: WalGroup | None = None
        self._flush_group_count = 0
        self._gil_free: Final = wal.files.gil_free_writes()
        if self._gil_free is not None:
            loop.add_reader(self._gil_free.results, self._handed_over_durable)
        self._remover: Final = ThreadPoolExecutor(1, "wal_remover")
        # The disk-full state and the statistics may be read without the lock.
        self._full: DiskFull | None = None
        self.group_count = 0
        self.byte_count = 0
        self.write_bytes = (-1, -1, -1)
        """The sizes of the last, the smallest and the largest WAL write. Each is -1 until the first write."""
        self.write_s_last = 0.0
        self.write_s: Final = Histogram(DISK_BOUNDS_S)
        """The duration of each write, including its sync."""
        self._finished: Final[asyncio.Future[None]] = loop.create_future()
        self._log_thread: Final = threading.Thread(target=self._run, name="wal_writer", daemon=True)
        self._log_thread.start()

    # Methods that run on the event loop.

    @property
    def pending_bytes(self) -> int:
        """The size of the records that are queued and are not being written yet."""
        return self._pending.byte_count

    @property
    def is_disk_full(self) -> bool:
        return self._full is not None

    def append(self, entries: Sequence[Entry], hard_state: HardState | None, must_sync: bool, token: int) -> None:
        """Queues Raft entries and a hard state for writing to the WAL.

        `token` is an increasing number that identifies this call. Once the records are durable, the `on_durable`
        callback receives this token or a higher one.

        If `must_sync` is False, the records stay buffered until the next synced write, and the token is reported
        without waiting for that write. Raises WalWriteFailed after a failure, and WalClosed after `close`.
        """
        with self._lock:
            self._check_open()
            group = self._pending
            # Entries come first, as in etcd, so that a stored commit index never exceeds the stored log.
            self._wal.encode_entries(group, entries)
            if hard_state is not None:
                self._wal.encode_hard_state(group, hard_state)
            self._submit(group, must_sync or group.byte_count > UNSYNCED_BYTES_MAX, token)

    def append_snapshot(self, meta: SnapshotMeta, is_installed: bool, token: int) -> None:
        """Queues a WAL record with a snapshot's index, term and membership. The snapshot must already be durable.

        `is_installed` means that the snapshot came from the leader and replaces the log. `token` and the errors are as
        in `append`.
        """
        with self._lock:
            self._check_open()
            self._wal.encode_snapshot_marker(self._pending, meta, is_installed)
            self._submit(self._pending, True, token)

    def release_before(self, index: LogIndex) -> None:
        """Removes the segments that hold only entries before `index`, once everything appended so far is durable."""
        with self._lock:
            self._check_open()
            self._wal.release_before(self._pending, index)
            if self._pending.obsolete_segments:
                self._submit(self._pending, True, None)

    def flush_if_idle(self) -> None:
        """Writes and syncs the records that were appended without `must_sync`, if the WAL is idle.

        Call this periodically. The WAL is idle if nothing was written since the previous call.
        """
        with self._lock:
            is_idle = self._is_idle and self.group_count == self._flush_group_count
            self._flush_group_count = self.group_count
            if is_idle and self._pending.writes and self._failure is None and not self._is_closing:
                self._submit(self._pending, True, None)

    def retry(self) -> None:
        """Makes the writer thread retry at once after a full disk, without waiting for the retry interval."""
        self._wake()

    async def close(self) -> None:
        """Writes the queued records and stops the writer thread.

        If the disk is full, the remaining records are discarded and are never reported as durable.
        """
        with self._lock:
            self._is_closing = True
        self._wake()
        await asyncio.shield(self._finished)
        self._log_thread.join()
        if self._gil_free is not None:
            self._loop.remove_reader(self._gil_free.results)
            self._gil_free.close()

    def _check_open(self) -> None:
        if self._failure is not None:
            raise self._failure
        if self._is_closing:
            raise WalClosed("the log was closed")

    def _submit(self, group: WalGroup, must_sync: bool, token: int | None) -> None:
        if token is not None:
            assert group.token is None or group.token <= token, (group.token, token)
            group.token = token
        if must_sync:
            group.must_sync = True
        if not self._is_idle:
            return  # The thread checks for pending records when it finishes its group.
        if group.must_sync:
            self._is_idle = False
            if not self._hand_over():
                self._wake()
        elif group.token is not None:
            self._loop.call_soon(self._on_durable, group.token)
            group.token = None

    def _hand_over(self) -> bool:
        """Passes the queued records to the C library that writes without the GIL, and returns True.

        Returns False if Python code has to write the records: the library is missing, the disk is full, the writer is
        closing, or a segment must be started, extended or removed. The caller holds the lock, and no other write is in
        flight.
        """
        gil_free, group = self._gil_free, self._pending
        if (
            gil_free is None
            or len(group.writes) != 1
            or group.obsolete_segments
            or self._full is not None
            or self._is_closing
        ):
            return False
        write = group.writes[0]
        data = b"".join(write.parts)
        descriptor = self._wal.files.descriptor_for(write, len(data))
        if descriptor < 0:
            return False
        self._handed_over = group
        self._pending = WalGroup()
        gil_free.begin(descriptor, data, write.offset)
        return True

    def _handed_over_durable(self) -> None:
        """Completes a write that the C library has made durable, and starts the next write. Runs on the event loop."""
        gil_free = self._gil_free
        assert gil_free is not None
        took_s = gil_free.take_result()
        with self._lock:
            group = self._handed_over
            assert group is not None
            self._handed_over = None
            token = self._token_with_unsynced(group.token)
            if not self._pending.must_sync and not self._is_closing:
                self._is_idle = True
            elif not self._hand_over():
                self._wake()
        self._record_write(took_s, group.byte_count)
        self.group_count += 1
        if token is not None:
            self._loop.call_soon(self._on_durable, token)  # Queued after the thread's earlier reports (invariant 1).

    def _wake(self) -> None:
        """Wakes the writer thread, which then checks for queued records."""
        if self._gil_free is None:
            self._wake_up.put(None)
        else:
            self._gil_free.interrupt()

    # Methods that run on the writer thread.

    def _run(self) -> None:
        self._guard(self._serve)
        self._remover.shutdown()
        self._guard(self._wal.files.close)
        self._loop.call_soon_threadsafe(self._finished.set_result, None)

    def _guard(self, work: Callable[[], None]) -> None:
        """Runs `work` and reports any exception as a WAL failure, so that a bug cannot hang the member."""
        try:
            work()
        except WalWriteFailed as failure:
            self._fail(failure)
        except _Stopped:
            pass
        except Exception as error:
            self._fail(WalWriteFailed(self._wal.files.path, repr(error)))

    def _fail(self, failure: WalWriteFailed) -> None:
        with self._lock:
            if self._failure is not None:
                return
            self._failure = failure
        self._loop.call_soon_threadsafe(self._on_failure, failure)

    def _serve(self) -> None:
        self._reserve()
        while True:
            group = self._take()
            if group is None:
                return
            self._persist(group)
            if group.obsolete_segments:
                self._remover.submit(self._remove, group.obsolete_segments)
            with self._lock:
                token = self._token_with_unsynced(group.token)
            if token is not None:
                self._loop.call_soon_threadsafe(self._on_durable, token)
            if self._full is not None or not self._wal.files.has_spare:
                self._reserve()

    def _remove(self, names: Sequence[SegmentName]) -> None:
        """Removes obsolete segments. Runs on the remover thread."""
        self._guard(lambda: self._wal.files.drop(names))
        if self._full is not None:
            self.retry()  # The removal has freed space.

    def _take(self) -> WalGroup | None:
        """Waits for the next batch of records to write and returns it. Returns None once the writer is closing."""
        while True:
            with self._lock:
                group = self._pending
                if self._handed_over is not None or (group.must_sync and self._hand_over()):
                    pass  # Invariant 6.
                elif group.must_sync or (self._is_closing and group.writes):
                    self._pending = WalGroup()
                    return group
                elif self._is_closing:
                    return None
                else:
                    if group.token is not None:
                        # This token belongs to an append that needs no sync, and arrived while the thread was busy but
                        # not writing.
                        self._loop.call_soon_threadsafe(self._on_durable, group.token)
                        group.token = None
                    self._is_idle = True
            error_number = self._wait()
            if error_number:
                return self._recover_failed_handover(error_number)
            if self._full is not None:
                self._reserve()

    def _wait(self) -> int:
        """Blocks the writer thread until `_wake` is called or, on a full disk, until the next retry is due.

        In the compiled build the thread spends this time in our C code (`gil_free_writes`), which performs simple log
        writes for the event loop. Returns the errno if such a write fails, otherwise 0.
        """
        timeout_s = None if self._full is None else self._retry_s
        if self._gil_free is not None:
            return self._gil_free.serve(timeout_s)
        try:
            self._wake_up.get(timeout=timeout_s)
        except Empty:
            return 0
        return 0

    def _recover_failed_handover(self, error_number: int) -> WalGroup:
        """Returns the records that the C library could not write for lack of disk space, so that they can be retried.

        Raises WalWriteFailed for any other errno.
        """
        error = OSError(error_number, os.strerror(error_number))
        if not is_out_of_space(error):
            raise WalWriteFailed(self._wal.files.path, str(error)) from error
        with self._lock:
            group = self._handed_over
            self._handed_over = None
        assert group is not None
        self._wal.files.discard_failed_write(group.writes[0].offset)
        return group

    def _persist(self, group: WalGroup) -> None:
        for write in group.writes:
            data = b"".join(write.parts)
            while True:
                started = perf_counter()
                try:
                    self._wal.files.write(write, data)
                except DiskFull as full:
                    self._report_full(full)
                    if self._is_closing:
                        raise _Stopped from full
                    self._wait()
                    continue
                self._record_write(perf_counter() - started, len(data))
                break
        self.group_count += 1

    def _record_write(self, took_s: float, size: int) -> None:
        self.write_s_last = took_s
        self.write_s.observe(took_s)
        self.byte_count += size
        _, lowest, highest = self.write_bytes
        self.write_bytes = (size, size if lowest < 0 or size < lowest else lowest, max(size, highest))

    def _reserve(self) -> None:
        """Preallocates the next segment file if necessary. On success, the disk no longer counts as full."""
        if not self._wal.files.has_spare:
            try:
                self._wal.files.reserve_spare()
            except DiskFull as full:
                self._report_full(full)
                self._full = full
                return
        if self._full is not None:
            self._full = None
            self._loop.call_soon_threadsafe(self._on_failure, DiskRecovered())

    def _report_full(self, full: DiskFull) -> None:
        if self._full is None or (full.blocked and not self._full.blocked):
            # Set this first, because the listener reads `is_disk_full` at once.
            self._full = full
            self._loop.call_soon_threadsafe(self._on_failure, full)

    def _token_with_unsynced(self, token: int | None) -> int | None:
        """Returns the sequence number of the last append that counts as complete now that a WAL write has finished.

        `token` is the number of the last append in that write. The appends that were queued during the write count as
        complete too, provided that none of them needs a sync. The caller holds the lock.
        """
        pending = self._pending
        if pending.token is not None and not pending.must_sync:
            token = pending.token
            pending.token = None
        return token
