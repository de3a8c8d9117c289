"""A member's periodic work: Raft ticks, storage commits, lease expiry, compaction and checkpoints.

A checkpoint syncs the storage engine to disk and then truncates the log.

Invariants:
1. All this work runs on the member's event loop, in steps of a few milliseconds. Disk syncs are awaited.
2. An exception ends its task and stops the member.
"""

import asyncio
from abc import ABC, abstractmethod
from time import perf_counter, thread_time
from typing import Final, final

from etcdcore.apply.commands import Compaction, LeaseRevoke
from etcdcore.config.settings import MemberConfig
from etcdcore.errors import CoreError
from etcdcore.logs.fields import duration, store_sizes
from etcdcore.logs.logger import get_logger
from etcdcore.member.clock import Interval
from etcdcore.member.driver.driver import Driver
from etcdcore.member.proposals import Proposal
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.member.state.checkpoint import Checkpoints
from etcdcore.member.state.compaction_pace import CompactionPace
from etcdcore.member.state.retention import RevisionRetention
from etcdcore.mvcc.compaction import CompactionRun
from etcdcore.mvcc.hashing import HashRun
from etcdcore.slicing import SLICE_S
from etcdcore.storage.datadir import DataDir
from etcdcore.storage.space import is_store_low_on_space

EXPIRED_LEASES_MAX: Final = 500
"""The limit on the leases that expire in one tick, as in etcd."""
CHECKPOINT_PAUSE_S: Final = 0.1
"""The interval at which the member checks whether to sync the store and truncate the log (a checkpoint)."""
HASH_PAUSE_MAX_S: Final = 0.1
"""The longest pause between two steps of computing a compaction's hash, which members compare to detect corruption."""
STEP_PIECE: Final = 100
"""The number of records that a compaction processes between two checks of the clock."""
HASH_PIECE: Final = 1000
"""The number of records that a compaction hashes between two checks of the clock. Hashing is cheaper than removing."""
MAINTENANCE_INTERVAL_S: Final = 1.0
"""The interval at which the member checks whether an automatic compaction is due.

A commit of the storage engine that failed on a full disk is retried at the same interval.
"""
LOW_SPACE_WARNING_S: Final = 600.0
"""The shortest interval between two warnings that history is compacted early because disk space is low."""
LOW_SPACE_WAIT_S: Final = 1.0
"""The longest time for which the member, when low on disk space, waits for a compaction to free some."""
LOW_SPACE_POLL_S: Final = 0.005
"""The interval at which the member checks whether a compaction that was started for low disk space has finished."""

_log = get_logger()


class TaskOwner(ABC):
    """The operations of a member that its background tasks call."""

    @abstractmethod
    def tick(self) -> None:
        """Advances Raft's clock by one tick."""

    @abstractmethod
    def process_ready(self) -> None:
        """Processes Raft's pending output and applies committed entries."""

    @abstractmethod
    def commit(self) -> None:
        """Commits the storage engine's open transaction."""

    @abstractmethod
    async def cut_log(self) -> None:
        """Takes a checkpoint: syncs the storage engine to disk and truncates the log below the synced index."""

    @abstractmethod
    def fail(self, error: BaseException) -> None:
        """Stops the member because a task has failed."""


@final
class PeriodicTasks:
    """The member's three background tasks: short timed jobs, syncing the store to truncate the log, and compaction."""

    def __init__(
        self,
        work: TaskOwner,
        config: MemberConfig,
        data_dir: DataDir,
        state: AppliedState,
        checkpoints: Checkpoints,
        driver: Driver,
    ) -> None:
        self._work: Final = work
        self._config: Final = config
        self._data_dir: Final = data_dir
        self._warning_due_s = 0.0
        self._state: Final = state
        self._checkpoints: Final = checkpoints
        self._driver: Final = driver
        self._retention: Final = RevisionRetention(
            config.compaction_retention_s * 1000, config.compaction_revisions_max
        )
        self._is_compaction_urgent: Final = asyncio.Event()
        self._waiting: list[Proposal] = []
        """The callbacks that wait for the running compaction to finish."""
        self._pace: Final = CompactionPace(config.compaction_pause_s)
        self._slice_began_s = 0.0

    async def serve_clock(self) -> None:
        """Runs the short timed jobs: Raft ticks, lease expiry, storage commits and proposing automatic compactions."""
        loop = asyncio.get_running_loop()
        tick_s, commit_s = self._config.tick_ms / 1000, self._config.commit_interval_ms / 1000
        ticks = Interval(tick_s, loop.time())
        commits = Interval(commit_s, loop.time())
        maintenance = Interval(MAINTENANCE_INTERVAL_S, loop.time())
        pause_s = min(tick_s, commit_s)
        while True:
            await asyncio.sleep(pause_s)
            now_s = loop.time()
            try:
                if ticks.is_due(now_s):
                    self._work.tick()
                    self._expire_leases(int(now_s * 1000))
                    self._work.process_ready()
                if commits.is_due(now_s) and not self._state.is_full:
                    self._work.commit()
                if maintenance.is_due(now_s):
                    self._retain(int(now_s * 1000))
            except Exception as error:  # invariant 2
                self._work.fail(error)
                return

    async def serve_checkpoints(self) -> None:
        """Syncs the store and truncates the log (a checkpoint) whenever that is due.

        If the disk is small, this task also throttles writes, so that the log cannot fill the disk between checkpoints.
        """
        loop = asyncio.get_running_loop()
        pause_s = min(CHECKPOINT_PAUSE_S, self._config.checkpoint_interval_s)
        while True:
            if self._checkpoints.credit_bytes:
                self._driver.submissions.set_credit(self._checkpoints.credit_bytes)
            await asyncio.sleep(pause_s)
            if not self._checkpoints.is_due(loop.time()):
                continue
            try:
                if self._config.compact_when_cramped:
                    await self._compact_if_space_is_low()
                await self._work.cut_log()
            except Exception as error:  # invariant 2
                self._work.fail(error)
                return

    async def serve_compaction(self) -> None:
        """Runs compactions in short steps with pauses between them, so that client requests are not delayed."""
        loop = asyncio.get_running_loop()
        while True:
            await self._pause_compaction()
            counts = self._state.counts
            began_s = loop.time()
            self._pace.begin(perf_counter())
            while (run := self._state.store.compaction) is not None and not self._state.is_full:
                if self._config.hash_compactions and run.unhashed:
                    oldest = min(run.unhashed)
                    await self._hash_before(oldest, run.unhashed[oldest])
                    continue
                removed = run.removed_count
                try:
                    pause_s = await self._step_compaction(run)
                except Exception as error:  # invariant 2
                    self._work.fail(error)
                    return
                counts.compacted_keys += run.removed_count - removed
                if run.done:
                    counts.compaction_ms.observe((loop.time() - began_s) * 1000)
                    counts.compacted_at_s = loop.time()
                    self._log_compaction(run, loop.time() - began_s)
                else:
                    await asyncio.sleep(pause_s)
            if self._state.store.compaction is None:
                waiting, self._waiting = self._waiting, []
                for proposal in waiting:
                    proposal.applied(self._state.store.current_revision)

    async def _step_compaction(self, run: CompactionRun) -> float:
        """Runs one compaction step, bounded by records and by time. Returns the pause until the next step."""
        state = self._state
        started = self._slice_began_s = perf_counter()
        self._pace.step_begins(started, thread_time(), bool(self._waiting))
        left = self._config.compaction_step
        while True:
            piece = min(left, STEP_PIECE)
            state.step_compaction(piece)
            left -= piece
            now = perf_counter()
            if run.done or not left or self._pace.is_step_over(now):
                break
            if await self._yield_after_slice() and not self._can_remove(run):
                break
        state.counts.compaction_step_ms.observe((now - started) * 1000)
        return self._pace.step_ends(now, thread_time())

    def _can_remove(self, run: CompactionRun) -> bool:
        state = self._state
        is_held = state.is_full or state.is_paused or state.store.is_pinned_below(run.revision)
        return state.store.compaction is run and not is_held

    async def _yield_after_slice(self) -> bool:
        """Yields to the event loop if the compaction has run for SLICE_S without a break. Returns whether it yielded.

        Other tasks may have changed the store by then.
        """
        if perf_counter() - self._slice_began_s < SLICE_S:
            return False
        await asyncio.sleep(0)
        self._slice_began_s = perf_counter()
        return True

    async def _hash_before(self, revision: int, compacted_before: int) -> None:
        """Computes etcd's hash of the key history that the compaction at `revision` is about to process.

        Members compare these hashes to detect corruption, so every requested compaction gets one. The exception is a
        compaction that resumes after a restart, because it may already have removed records.
        """
        store = self._state.store
        hashing = HashRun(store, revision, compacted_before)
        left = 0
        while self._state.store is store and (run := store.compaction) is not None and revision in run.unhashed:
            if not left:
                left = self._config.compaction_step
                self._slice_began_s = perf_counter()
                self._pace.step_begins(self._slice_began_s, thread_time(), bool(self._waiting))
            piece = min(left, HASH_PIECE)
            hashing.step(piece)
            left -= piece
            if hashing.done:
                self._state.hashes.keep(hashing.result())
                del run.unhashed[revision]
                return
            if left:
                await self._yield_after_slice()
            else:
                # etcd hashes and removes records in one pass, whereas this store makes two passes. The limit keeps a
                # long `--compaction-sleep-interval` from doubling the duration of a compaction.
                await asyncio.sleep(min(self._pace.step_ends(perf_counter(), thread_time()), HASH_PAUSE_MAX_S))

    def _log_compaction(self, run: CompactionRun, took_s: float) -> None:
        """Writes etcd's log line "finished scheduled compaction". Its `hash` is 0 if no HashKV was computed."""
        if not self._config.log_maintenance:
            return
        for revision in run.revisions:
            made = self._state.hashes.find(revision)
            fields = {"compact-revision": revision, "took": duration(took_s), "hash": 0 if made is None else made.hash}
            _log.info("finished scheduled compaction", **fields, **store_sizes(*self._state.size()))

    async def _pause_compaction(self) -> None:
        self._is_compaction_urgent.clear()
        try:
            async with asyncio.timeout(MAINTENANCE_INTERVAL_S):
                await self._is_compaction_urgent.wait()
        except TimeoutError:
            return

    def when_compacted(self, proposal: Proposal) -> None:
        """Calls `proposal.applied` with the current revision once no compaction is running.

        Until then, the compaction takes only its minimum pauses, even if clients keep the member busy.
        """
        self._waiting.append(proposal)
        self._is_compaction_urgent.set()

    def drop_waiting(self, error: CoreError) -> None:
        waiting, self._waiting = self._waiting, []
        for proposal in waiting:
            proposal.dropped(error, True)

    def _expire_leases(self, now_ms: int) -> None:
        lessor = self._state.lessor
        lessor.advance(now_ms)
        if not lessor.is_primary or not self._driver.write_state.is_writer:
            return
        expired = lessor.expired(now_ms, EXPIRED_LEASES_MAX)
        if not expired:
            return
        self._state.counts.lease_expired_count += len(expired)
        handled: set[int] = set()
        for listener in self._driver.listeners:
            handled.update(listener.leases_expired(expired))
        for lease_id in expired:
            if lease_id not in handled:
                # A new leader resets every lease to its full TTL, so this revocation must not be sent to a new leader.
                self._driver.submit(LeaseRevoke(lease_id), None, leader_only=True)

    async def _compact_if_space_is_low(self) -> None:
        """Frees disk space by compacting the older half of the key history, if the store is about to fill the disk.

        Only the leader proposes the compaction. Leader and followers then wait up to LOW_SPACE_WAIT_S for a running
        compaction to finish. Call this before syncing the store, because freed pages become reusable only after a sync.
        """
        state, loop = self._state, asyncio.get_running_loop()
        self._work.commit()
        file_bytes, used_bytes = state.size()
        free_bytes = self._data_dir.free_bytes()
        if not is_store_low_on_space(free_bytes, file_bytes, used_bytes):
            return
        target = (state.store.compacted_revision + state.store.current_revision) // 2
        is_due = self._driver.write_state.is_writer and target > state.store.compacted_revision
        if not (is_due and self._driver.submissions.propose_ahead(Compaction(target))):
            target = 0
        elif loop.time() >= self._warning_due_s:
            self._warning_due_s = loop.time() + LOW_SPACE_WARNING_S
            _log.warning("little disk space, history is compacted early", free_bytes=free_bytes, store_bytes=used_bytes)
        deadline_s = loop.time() + LOW_SPACE_WAIT_S
        while (
            state.store.compacted_revision < target or state.store.compaction is not None
        ) and loop.time() < deadline_s:
            self._is_compaction_urgent.set()
            await asyncio.sleep(LOW_SPACE_POLL_S)
        await self._checkpoints.wait_free()  # A defragmentation may have begun meanwhile.

    def _retain(self, now_ms: int) -> None:
        if self._state.is_full and self._checkpoints.has_space():
            self._work.commit()
        if not self._driver.write_state.is_writer:
            return
        store = self._state.store
        target = self._retention.target(now_ms, store.current_revision, store.compacted_revision)
        if target:
            self._driver.submit(Compaction(target), None, leader_only=True)
