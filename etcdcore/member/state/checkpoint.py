"""Checkpoints: syncs the storage engine to disk, so that the Raft log can be truncated.

A marker records the index, term and configuration at which the engine was synced.

    commit -> sync in a thread -> durable marker file -> marker in the log -> older segments and entries are dropped

Invariants:
1. At most one sync is in progress, and none when the engine is closed.
2. The log is truncated only below an applied index that is durable in the engine and recorded in a marker.
3. A failed sync of the engine's pages is never retried, even if the cause was a full disk.
"""

import asyncio
from time import perf_counter
from typing import Final, final

from etcdcore.config.settings import MemberConfig
from etcdcore.errors import EngineFull, NoSpace, ServerStopped
from etcdcore.member.clock import Interval
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.member.state.log_growth import LogGrowth
from etcdcore.member.state.recovery import OpenedParts
from etcdcore.raft.messages import ConfState, SnapshotMeta
from etcdcore.storage.segments import is_out_of_space
from etcdcore.types import LogIndex


@final
class Checkpoints:
    """Syncs the storage engine to disk so that the log can be truncated (a checkpoint), and defragments the engine.

    An in-memory store takes no checkpoints.
    """

    __slots__ = ("_config", "_growth", "_interval", "_log_bytes_max", "_parts", "_state", "_syncing", "synced_index")

    def __init__(self, config: MemberConfig, parts: OpenedParts, state: AppliedState, growth: LogGrowth) -> None:
        self._config: Final = config
        self._parts: Final = parts
        self._state: Final = state
        self._interval: Interval | None = None
        """The checkpoint timer. The first `is_due` creates it, because no event loop exists when a member is opened."""
        self._growth: Final = growth
        self._log_bytes_max: Final = parts.space.fit(config.checkpoint_bytes)
        self._syncing: asyncio.Future[bool] | None = None
        self.synced_index: LogIndex = LogIndex(parts.log.first_index() - 1)

    @property
    def credit_bytes(self) -> int:
        """The write limit that keeps the Raft log from filling a small disk, or 0 if the disk needs no limit.

        This many bytes of commands may be written each time that the member polls `is_due`.
        """
        return self._log_bytes_max if self._log_bytes_max < self._config.checkpoint_bytes else 0

    def is_due(self, now_s: float) -> bool:
        if self._interval is None:
            self._interval = Interval(self._config.checkpoint_interval_s, now_s)
        is_time = self._interval.is_due(now_s)
        if self._config.in_memory or self._syncing is not None or self._state.is_full or self._state.is_paused:
            return False
        config = self._config
        growth = self._growth
        is_full = growth.bytes >= self._log_bytes_max or growth.entries >= config.checkpoint_entries
        return (is_time or is_full) and self._state.applied_index > self.synced_index

    async def sync(self, conf_state: ConfState) -> SnapshotMeta | None:
        """Commits the storage engine, syncs it to disk, and records the synced log position in a file.

        Returns that position. Returns None if there is nothing to sync, the disk is full or the engine is being
        defragmented.
        """
        state = self._state
        if (
            self._config.in_memory
            or state.is_paused
            or not state.commit()
            or state.committed_index <= self.synced_index
        ):
            return None
        self._growth.reset()
        revision = state.store.current_revision
        meta = SnapshotMeta(state.committed_index, self._parts.log.term(state.committed_index), conf_state)
        self._syncing = asyncio.get_running_loop().run_in_executor(None, self._sync_engine, meta)
        try:
            # Shielded, because the engine may be closed only after the thread has finished.
            is_marked = await asyncio.shield(self._syncing)
        except asyncio.CancelledError:
            raise
        except BaseException:
            self._syncing = None
            raise
        self._syncing = None
        if not is_marked:
            return None
        self.synced_index = meta.index
        state.counts.checkpoint_revision = revision
        state.counts.checkpointed_at_s = asyncio.get_running_loop().time()
        return meta

    async def rewrite(self) -> None:
        """Defragments the storage engine's file. No log entries are applied meanwhile.

        Raises NoSpace, ServerStopped or EngineError.
        """
        state = self._state
        await self.wait_free()
        if not state.commit():
            raise NoSpace
        state.is_paused = True
        work = self._syncing = asyncio.get_running_loop().run_in_executor(None, self._rewrite_engine)
        try:
            has_space = await asyncio.shield(work)
            while state.engine.has_open_view and self._syncing is not None:  # noqa: ASYNC110  # This wait is rare.
                await asyncio.sleep(REWRITE_PAUSE_S)
            if self._syncing is None:
                raise ServerStopped
            if has_space:
                state.engine.swap()
        except asyncio.CancelledError:
            work.add_done_callback(self._resume)
            raise
        except BaseException:
            self._resume(work)
            raise
        self._resume(work)
        if not has_space:
            raise NoSpace

    async def wait_free(self) -> None:
        """Waits until the storage engine is neither being synced nor being defragmented.

        The caller may then replace the engine, provided that it does not await anything first.
        """
        while self._syncing is not None or self._state.is_paused:  # noqa: ASYNC110  # This wait is rare.
            await asyncio.sleep(REWRITE_PAUSE_S)

    def _resume(self, done: asyncio.Future[bool]) -> None:
        """Resumes applying log entries after a defragmentation has ended, successfully or not."""
        if not done.cancelled():
            # If `rewrite` was cancelled, its error is dropped here. That is safe: the old storage file is intact.
            done.exception()
        self._syncing = None
        self._state.forget_size()
        self._state.is_paused = False

    def _rewrite_engine(self) -> bool:
        """Writes the defragmented storage file. Runs in a thread. Returns False if the disk is too full."""
        try:
            self._state.engine.rewrite()
        except EngineFull:
            return False
        return True

    def truncate_memory(self, meta: SnapshotMeta, retained: LogIndex | None) -> None:
        """Drops old entries from the log in memory, after the store was synced up to `meta.index`.

        The latest entries are kept for slow followers. If a snapshot is being sent, `retained` is its index, and all
        entries after that index are kept too.
        """
        log = self._parts.log
        conf_state = meta.conf_state
        kept = 0 if len(conf_state.voters) + len(conf_state.learners) == 1 else self._config.kept_entries
        log.create_snapshot(meta.index, conf_state)
        index = log.compaction_index(meta.index, kept, KEPT_BYTES_MAX)
        log.compact(LogIndex(index if retained is None else min(index, retained)))

    async def wait_idle(self) -> None:
        """Waits until the storage engine's running sync or defragmentation ends. Raises the error of a failed sync."""
        work, is_rewrite = self._syncing, self._state.is_paused
        if work is not None:
            await asyncio.wait([work])
            self._syncing = None
            if not is_rewrite:  # A failed rewrite leaves the old file intact.
                # The sync's caller may have been cancelled, but the error must not be lost. The kernel reports a failed
                # write only once, so the next sync would succeed although data is missing.
                work.result()

    def has_space(self) -> bool:
        """Returns whether the disk has enough free space to retry a failed commit of the storage engine."""
        return self._parts.data_dir.free_bytes() >= FREE_BYTES_MIN

    def _sync_engine(self, meta: SnapshotMeta) -> bool:
        """Syncs the storage engine and records the synced log position in a file. Runs in a thread.

        Returns False if a full disk prevented a write of metadata. The next checkpoint tries again.
        """
        started = perf_counter()
        try:
            self._state.engine.sync()
            marking = perf_counter()
            self._parts.snapshots.save(meta)
            self._state.counts.marker_s.observe(perf_counter() - marking)
        except OSError as error:
            if is_out_of_space(error):
                return False
            raise
        except EngineFull:
            return False
        self._state.counts.checkpoint_s.observe(perf_counter() - started)
        return True


KEPT_BYTES_MAX: Final = 128 << 20
"""The limit on the applied log entries kept in memory for slow followers. A count limit alone would allow gigabytes."""
REWRITE_PAUSE_S: Final = 0.01
"""The polling interval while a defragmentation or a snapshot installation waits for the storage engine to be free."""
FREE_BYTES_MIN: Final = 1 << 20
"""The free disk space below which a failed commit of the storage engine is not retried."""
