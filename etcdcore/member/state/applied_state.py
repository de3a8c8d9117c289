"""Raft's state machine: the key-value store, leases, auth data, alarms and members.

`applied_index` is the last entry applied in memory. `committed_index` is the last entry whose effects the storage
engine has committed; it is not Raft's commit index.

Example: entries up to 90 are applied, and the engine has committed up to 80. If the next commit fails on a full disk,
the store and the lessor are reloaded at 80. Entries 81 to 90 are applied again, without notifying the listeners a
second time. Reads continue, and the commit is retried once there is space.

Invariants:
1. The engine commits the applied index in the same transaction as the effects of the entries up to that index.
2. The log in memory holds every entry after `committed_index`.
"""

from collections.abc import Sequence
from struct import Struct
from time import perf_counter
from typing import Final, final

from etcdcore.apply.admin import AdminState, decode_change
from etcdcore.apply.applier import Applier
from etcdcore.apply.commands import Compaction, Txn
from etcdcore.apply.decoding import decode_batch
from etcdcore.apply.members import ClusterMember
from etcdcore.apply.results import Outcome, TxnResult
from etcdcore.auth.tokens import SimpleTokens
from etcdcore.errors import CoreError, EngineCommitFailed, EngineFull, EngineMapFull
from etcdcore.lease.lessor import Lessor
from etcdcore.member.batches import Batch
from etcdcore.member.proposals import Proposal, RevisionListener
from etcdcore.member.state.conf_state import decode_conf_state, encode_conf_state
from etcdcore.mvcc.engine import META, Engine
from etcdcore.mvcc.hashing import CompactionHashes
from etcdcore.mvcc.store import Store
from etcdcore.mvcc.watchers import WatchHub
from etcdcore.raft.encoding import decode_conf_change
from etcdcore.raft.messages import ENTRY_CONF_CHANGE, ENTRY_NORMAL, ConfChangeV2, ConfState
from etcdcore.raft.storage import NO_LIMIT, MemoryStorage
from etcdcore.statistics import MemberCounts, StoreCounts
from etcdcore.types import KeyEvent, LogIndex

APPLIED_INDEX: Final = b"consistent_index"
CONF_STATE: Final = b"confState"
_INDEX: Final = Struct(">Q")
_DONE: Final = Compaction(0)
"""A placeholder that replaces each applied command in its batch, so that the command's memory is freed early."""


def read_applied_index(engine: Engine) -> LogIndex:
    """Returns the index of the last log entry whose effects the storage engine holds."""
    data = engine.get(META, APPLIED_INDEX)
    return LogIndex(0 if data is None else _INDEX.unpack(data)[0])


@final
class LoadedState:
    """The key-value store, leases and admin data, loaded into memory from a storage engine.

    Another thread may construct this object if nothing else uses the engine.
    """

    __slots__ = ("applied_index", "applier", "engine", "lessor", "store")

    def __init__(self, engine: Engine, tokens: SimpleTokens, initial_members: Sequence[ClusterMember]) -> None:
        self.engine: Final = engine
        self.applied_index: Final = read_applied_index(engine)
        self.store: Final = Store(engine)
        self.lessor: Final = Lessor(engine)
        self.applier: Final = Applier(self.store, self.lessor, AdminState(engine, tokens, initial_members))


@final
class AppliedState:
    """Raft's state machine, to which committed entries are applied.

    `is_full` is True if the storage engine's last commit failed for lack of disk space. The latest changes then exist
    only in memory.

    `is_paused` is True while the engine is being defragmented. Nothing is applied or committed meanwhile, but reads
    continue.
    """

    __slots__ = (
        "_initial_members",
        "_is_conf_state_new",
        "_log",
        "_size",
        "applied_index",
        "applier",
        "committed_index",
        "conf_state",
        "counts",
        "engine",
        "hashes",
        "is_full",
        "is_paused",
        "lessor",
        "store",
        "tokens",
        "uncommitted_count",
        "watch_hub",
    )

    def __init__(
        self,
        engine: Engine,
        log: MemoryStorage,
        tokens: SimpleTokens | None = None,
        initial_members: Sequence[ClusterMember] = (),
    ) -> None:
        self._log: Final = log
        self._initial_members: Final = initial_members
        self.engine = engine
        self.tokens: Final = SimpleTokens() if tokens is None else tokens
        self.is_full = False
        self.is_paused = False
        stored = engine.get(META, CONF_STATE)
        self.conf_state = None if stored is None else decode_conf_state(stored)
        """Raft's configuration at the applied index, or None if no change has been applied yet."""
        self._is_conf_state_new = False
        self._size: tuple[int, int] | None = None
        self.hashes: Final = CompactionHashes()
        self.counts: Final = MemberCounts()
        self._take(self.load(engine), StoreCounts())
        self.watch_hub: Final = WatchHub(self.store)

    def load(self, engine: Engine) -> LoadedState:
        """Loads a storage engine's state into memory. It may run in another thread if nothing else uses that engine."""
        return LoadedState(engine, self.tokens, self._initial_members)

    def _take(self, loaded: LoadedState, counts: StoreCounts) -> None:
        self.applied_index = self.committed_index = loaded.applied_index
        self.uncommitted_count = 0
        self.store = loaded.store
        self.lessor = loaded.lessor
        self.store.counts = self.lessor.counts = counts
        self.applier = loaded.applier

    def replace(self, loaded: LoadedState, conf_state: ConfState) -> None:
        """Replaces the storage engine and the in-memory state with a received snapshot. Raises EngineSwapFailed."""
        self.engine.replace_with(loaded.engine)
        self.engine = loaded.engine
        self._take(loaded, self.store.counts)
        self.is_full = False
        self._size = None
        self.set_conf_state(conf_state)
        self.watch_hub.restore(self.store)

    def apply_batch(self, batch: Batch, listeners: list[RevisionListener]) -> None:
        """Applies the commands of one log entry, notifies the listeners and passes each result to its submitter.

        This is the hot loop. Each command and callback is freed as soon as it is done, while it is still in the CPU
        cache.
        """
        applier = self.applier
        commands = batch.commands
        proposals = batch.proposals
        is_local = len(proposals) > 0
        wants_all = False
        for listener in listeners:
            if listener.wants_known_changes():
                wants_all = True
        self.uncommitted_count += len(commands)
        self.applier.admin.entry_index = self.applied_index + 1
        position = 0
        try:
            for command in commands:
                commands[position] = _DONE
                proposal = proposals[position] if is_local else None
                is_known = proposal is not None and proposal.knows_changes()
                if not (is_known or wants_all) and proposal is not None and proposal.is_brief():  # deprecated
                    revision = applier.apply_plain(command, None) if isinstance(command, Txn) else 0
                    if revision:
                        proposals[position] = None
                        position += 1
                        proposal.written(revision)
                        continue
                events: list[KeyEvent] | None = None if is_known and not wants_all else []
                plain_revision = 0
                if isinstance(command, Txn) and (is_known or proposal is None):
                    plain_revision = applier.apply_plain(command, events)
                result: Outcome | int = plain_revision or applier.apply(
                    command, events, proposal is not None and proposal.wants_pairs()
                )
                if events is not None:
                    has_succeeded = plain_revision != 0 or (isinstance(result, TxnResult) and result.succeeded)
                    note = command.note if has_succeeded and isinstance(command, Txn) else b""
                    self._notify(listeners, events, proposal, note)
                if is_local:
                    proposals[position] = None
                position += 1
                if proposal is not None:
                    proposal.applied(result)
        except BaseException:
            batch.proposals = proposals[position:]  # These proposals are dropped when the member fails.
            raise

    def _notify(
        self, listeners: list[RevisionListener], events: list[KeyEvent], proposal: Proposal | None, note: bytes
    ) -> None:
        revision = self.store.current_revision
        if events:
            for listener in listeners:
                listener.revision_applied(revision, events, proposal, note)
        elif note:
            for listener in listeners:
                listener.note_applied(revision, note, proposal)

    def apply_change(self, change: ConfChangeV2) -> CoreError | None:
        """Applies a membership change to the stored members.

        If an error is returned, the caller must not apply the change to Raft's configuration either.
        """
        self.uncommitted_count += 1
        if not change.context:
            return None
        admin = self.applier.admin
        wanted = decode_change(change.context)
        error = admin.check_change(wanted)
        if error is None:
            admin.apply_change(wanted)
        return error

    def set_conf_state(self, conf_state: ConfState) -> None:
        """Records Raft's new configuration. The storage engine's next commit stores it."""
        self.conf_state = conf_state
        self._is_conf_state_new = True

    def commit(self) -> bool:
        """Commits the storage engine's open transaction, if it has changes. Returns False if the disk is full."""
        if self.is_paused or (self.uncommitted_count == 0 and self.committed_index == self.applied_index):
            return True
        try:
            self.engine.put(META, APPLIED_INDEX, _INDEX.pack(self.applied_index))
            if self._is_conf_state_new and self.conf_state is not None:
                self.engine.put(META, CONF_STATE, encode_conf_state(self.conf_state))
            self.lessor.write()
            started = perf_counter()
            self.engine.commit()
            self.counts.commit_s.observe(perf_counter() - started)
        except EngineMapFull:
            raise
        except (EngineFull, EngineCommitFailed):
            self.is_full = True
            self._rebuild()
            return False
        self.is_full = False
        self._is_conf_state_new = False
        self.committed_index = self.applied_index
        self.uncommitted_count = 0
        self._size = None
        return True

    def size(self) -> tuple[int, int]:
        """Returns the size of the storage engine's file and the bytes in use.

        The result is cached until the next commit, because every quota check needs it.
        """
        size = self._size
        if size is None:
            size = self._size = self.engine.size()
        return size

    def forget_size(self) -> None:
        """Clears the cached result of `size` after the storage engine's file was defragmented."""
        self._size = None

    def step_compaction(self, budget: int) -> None:
        """Advances the running compaction by `budget` records. The storage engine's next commit stores the removals."""
        if not self.is_paused:
            self.store.step_compaction(budget)
            self.uncommitted_count += 1

    def _rebuild(self) -> None:
        """Reloads the state from the storage engine's last commit, and replays the log up to the applied index."""
        reached = self.applied_index
        revision = self.store.current_revision
        was_primary = self.lessor.is_primary
        now_ms = self.lessor.now_ms
        counts = self.store.counts
        self._take(self.load(self.engine), StoreCounts())  # The replayed commands are already counted.
        self._is_conf_state_new = self.conf_state is not None
        for entry in self._log.entries(
            LogIndex(self.applied_index + 1), LogIndex(reached + 1), NO_LIMIT
        ):  # invariant 2
            self.applier.admin.entry_index = entry.index
            if entry.kind == ENTRY_CONF_CHANGE:
                self.apply_change(decode_conf_change(entry.data))
            elif entry.kind == ENTRY_NORMAL and entry.data:
                for command in decode_batch(entry.data):
                    self.applier.apply(command, None, False)
                    self.uncommitted_count += 1
            self.applied_index = entry.index
        assert self.store.current_revision == revision, "replaying the log has reached a different revision"
        self.store.counts = self.lessor.counts = counts
        self.watch_hub.restore(self.store)
        if was_primary:
            # Renewals are not in the log, so every lease gets its full TTL again.
            self.lessor.promote(now_ms, 0)
