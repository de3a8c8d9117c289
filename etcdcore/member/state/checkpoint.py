"""When the engine is synced, and up to where the log may be cut then.

commit -> sync in a thread -> snapshot marker, durable -> marker in the log -> segments and entries below go

Invariants:
1. At most one sync is under way, and none when the engine is closed.
2. The log is cut only below an applied index that the engine has durably, and that a marker names.
3. A sync of the engine's pages that has failed is never tried again, even if the cause was a full disk.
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
    """Used on the loop; only the sync itself is in a thread. In memory nothing is ever synced, and so nothing cut."""

    __slots__ = ("_config", "_growth", "_interval", "_log_bytes_max", "_parts", "_state", "_syncing", "synced_index")

    def __init__(self, config: MemberConfig, parts: OpenedParts, state: AppliedState, growth: LogGrowth) -> None:
        self._config: Final = config
        self._parts: Final = parts
        self._state: Final = state
        self._interval: Interval | None = None
        """It begins at the first look: a member is opened before there is a loop to tell the time."""
        self._growth: Final = growth
        self._log_bytes_max: Final = parts.space.fit(config.checkpoint_bytes)
        self._syncing: asyncio.Future[bool] | None = None
        self.synced_index: LogIndex = LogIndex(parts.log.first_index() - 1)

    @property
    def credit_bytes(self) -> int:
        """On a small volume: how much may be written until the next checkpoint is considered. 0: any amount."""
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
        """Commits, syncs and marks. The log may be cut below the position that comes back; None: not this time."""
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
            # Shielded: who cancels us still has to wait for the thread before the engine is closed.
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
        """The engine's file without its holes; nothing is applied meanwhile. Refuses NoSpace. Raises EngineError."""
        state = self._state
        await self.wait_free()
        if not state.commit():
            raise NoSpace
        state.is_paused = True
        work = self._syncing = asyncio.get_running_loop().run_in_executor(None, self._rewrite_engine)
        try:
            has_space = await asyncio.shield(work)
            while state.engine.has_open_view and self._syncing is not None:  # noqa: ASYNC110  # one opened meanwhile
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
        """Until the engine may be replaced in this turn: no thread is at it."""
        while self._syncing is not None or self._state.is_paused:  # noqa: ASYNC110  # rare, and a thread sets nothing
            await asyncio.sleep(REWRITE_PAUSE_S)

    def _resume(self, done: asyncio.Future[bool]) -> None:
        """What a thread met for a caller who has gone is nobody's: the old file is as it was."""
        if not done.cancelled():
            done.exception()
        self._syncing = None
        self._state.forget_size()
        self._state.is_paused = False

    def _rewrite_engine(self) -> bool:
        """In a thread. False when the disk had no room for it."""
        try:
            self._state.engine.rewrite()
        except EngineFull:
            return False
        return True

    def truncate_memory(self, meta: SnapshotMeta, retained: LogIndex | None) -> None:
        """Forgets the entries in memory, but for those behind `retained`, the index of a snapshot that is being sent,
        and those that a member close behind may still want."""
        log = self._parts.log
        conf_state = meta.conf_state
        kept = 0 if len(conf_state.voters) + len(conf_state.learners) == 1 else self._config.kept_entries
        log.create_snapshot(meta.index, conf_state)
        index = log.compaction_index(meta.index, kept, KEPT_BYTES_MAX)
        log.compact(LogIndex(index if retained is None else min(index, retained)))

    async def wait_idle(self) -> None:
        """Until no thread is at the engine. Raises what made a sync fail whose caller has gone: the system tells of
        lost pages once, so the next sync would succeed without them."""
        work, is_rewrite = self._syncing, self._state.is_paused
        if work is not None:
            await asyncio.wait([work])
            self._syncing = None
            if not is_rewrite:  # whose failure leaves the old file as it was
                work.result()

    def has_space(self) -> bool:
        """Whether it is worth trying to commit again after the disk was full."""
        return self._parts.data_dir.free_bytes() >= FREE_BYTES_MIN

    def _sync_engine(self, meta: SnapshotMeta) -> bool:
        """In a thread. False when there was no room for one of the small files, which a later call writes again."""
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
"""Of the entries that are kept for members close behind. Their number alone would allow gigabytes."""
REWRITE_PAUSE_S: Final = 0.01
"""How often a rewrite that waits for a sync looks again."""
FREE_BYTES_MIN: Final = 1 << 20
"""With less room than this a commit is not tried again."""
