"""The public interface of the Raft package: `RawNode` takes the inputs, and each `Ready` lists the resulting work.

For each Ready the caller does the following, in this order:
1. Install `snapshot` durably, and reset the storage to start after the snapshot. Then call `persisted` and `applied`
   with the snapshot's position, before doing anything else for this Ready or the next.
2. Add `entries` and `hard_state` to the storage in memory, before any other call.
3. Send `messages_before_persist`, in parallel with the disk write.
4. Write the entries and the hard state to disk, with a sync if `must_sync`. Then call `persisted` with the last entry's
   index and term. The writes of several Readys may overlap, but must complete and be reported in order.
5. Send `messages_after_persist` once this and every earlier Ready is durable.
6. Apply `committed_entries`, then call `applied` with the last index. For each valid membership change call
   `apply_conf_change`; all members must agree on which changes are valid. Serve each read state once its index is
   applied.

The invariants are those of `machine` and `log`. A Ready never repeats the contents of an earlier one.
"""

from collections.abc import Sequence
from random import Random
from typing import Final, final

from etcdcore.raft.machine import Machine
from etcdcore.raft.messages import (
    NO_INDEX,
    NO_MEMBER,
    ConfChangeV2,
    ConfState,
    Entry,
    HardState,
    Message,
    Snapshot,
)
from etcdcore.raft.progress import STATE_NAMES
from etcdcore.raft.read_index import ReadState
from etcdcore.raft.replicator import ROLE_CANDIDATE, ROLE_LEADER, ROLE_NAMES, RaftConfig
from etcdcore.raft.storage import Storage
from etcdcore.types import LogIndex, MemberId, Term


@final
class SoftState:
    """The known leader and this member's role (`replicator.ROLE_*`). It is never written to disk."""

    __slots__ = ("leader_id", "role")

    def __init__(self, leader_id: MemberId, role: int) -> None:
        self.leader_id: Final = leader_id
        self.role: Final = role

    def __eq__(self, other: object) -> bool:
        return isinstance(other, SoftState) and self.leader_id == other.leader_id and self.role == other.role

    def __hash__(self) -> int:
        return hash((self.leader_id, self.role))

    def __repr__(self) -> str:
        return f"SoftState({self.leader_id:#x}, {ROLE_NAMES[self.role]})"


@final
class Ready:
    """The work that Raft hands to its caller: what to persist, send and apply. Any field may be empty.

    The module's docstring gives the order of the steps.
    """

    __slots__ = (
        "committed_entries",
        "entries",
        "hard_state",
        "messages_after_persist",
        "messages_before_persist",
        "must_sync",
        "read_states",
        "snapshot",
        "soft_state",
    )

    def __init__(
        self,
        entries: list[Entry],
        hard_state: HardState | None,
        must_sync: bool,
        snapshot: Snapshot | None,
        messages_before_persist: list[Message],
        messages_after_persist: list[Message],
        committed_entries: list[Entry],
        read_states: list[ReadState],
        soft_state: SoftState | None,
    ) -> None:
        self.entries: Final = entries
        self.hard_state: Final = hard_state
        self.must_sync: Final = must_sync
        self.snapshot: Final = snapshot
        self.messages_before_persist: Final = messages_before_persist
        self.messages_after_persist: Final = messages_after_persist
        self.committed_entries: Final = committed_entries
        self.read_states: Final = read_states
        self.soft_state: Final = soft_state


@final
class ProgressStatus:
    """A copy of the leader's replication state for one member, as part of `Status`."""

    __slots__ = ("inflight_count", "is_learner", "is_recently_active", "match", "next", "state")

    def __init__(
        self,
        match: LogIndex,
        next_index: LogIndex,
        state: str,
        is_learner: bool,
        is_recently_active: bool,
        inflight_count: int,
    ) -> None:
        self.match: Final = match
        self.next: Final = next_index
        self.state: Final = state
        self.is_learner: Final = is_learner
        self.is_recently_active: Final = is_recently_active
        self.inflight_count: Final = inflight_count


@final
class Status:
    """A copy of Raft's state, for status pages and metrics. `progress` is filled only on the leader."""

    __slots__ = (
        "applied",
        "commit",
        "conf_state",
        "last_index",
        "leader_id",
        "member_id",
        "progress",
        "role",
        "term",
        "transfer_target",
        "vote",
    )

    def __init__(self, machine: Machine) -> None:
        self.member_id: Final = machine.member_id
        self.leader_id: Final = machine.leader_id
        self.term: Final = machine.term
        self.vote: Final = machine.vote
        self.role: Final = ROLE_NAMES[machine.role]
        self.commit: Final = machine.log.committed
        self.applied: Final = machine.log.applied
        self.last_index: Final = machine.log.last_index()
        self.conf_state: Final = machine.tracker.config.conf_state()
        self.transfer_target: Final = machine.transfer_target
        progress: dict[MemberId, ProgressStatus] = {}
        if machine.role == ROLE_LEADER:
            for member_id, known in machine.tracker.progress.items():
                progress[member_id] = ProgressStatus(
                    known.match,
                    known.next,
                    STATE_NAMES[known.state],
                    known.is_learner,
                    known.is_recently_active or member_id == machine.member_id,
                    known.inflight_count(),
                )
        self.progress: Final = progress


@final
class RawNode:
    """One member's Raft, without clock, disk or network. Most methods delegate to `Machine`."""

    __slots__ = ("_hard_state", "_machine", "_soft_state")

    def __init__(self, config: RaftConfig, storage: Storage, rng: Random) -> None:
        machine = Machine(config, storage, rng)
        self._machine: Final = machine
        # Start from the stored hard state. If the applied index has overtaken its commit index, the first Ready
        # rewrites it.
        self._hard_state = storage.initial_state()[0]
        self._soft_state = SoftState(machine.leader_id, machine.role)

    # --- inputs ---

    def tick(self) -> None:
        """Advances the election and heartbeat timers by one tick."""
        self._machine.tick()

    def step(self, message: Message) -> None:
        """Processes a peer's message, which may be out of order, late or repeated.

        A message that is addressed to another member is ignored.
        """
        if message.target == self._machine.member_id:
            self._machine.step(message)

    def propose(self, data: bytes, payload: object | None = None) -> LogIndex:
        """Appends a command to the leader's log and returns its index. Raises ProposalDropped.

        The command may still be lost if the leader changes. To detect that, remember the current term and compare it
        with the term of the entry that is committed at the returned index.

        `payload` is the decoded command, which this member caches in the entry to avoid decoding `data` again. The
        cache is lost if another leader overwrites the entry, even if the entry is later restored.
        """
        return self._machine.propose(data, payload)

    def propose_conf_change(self, change: ConfChangeV2) -> LogIndex:
        """Appends a membership change to the leader's log and returns its index.

        Raises ProposalDropped, or ConfChangeRefused if the change is invalid or another change is pending.
        """
        return self._machine.propose_conf_change(change)

    def apply_conf_change(self, change: ConfChangeV2) -> ConfState:
        """Applies a committed membership change. Call this before reporting the change's entry through `applied`."""
        return self._machine.apply_conf_change(change)

    def read_index(self, context: bytes) -> None:
        """Starts a ReadIndex request. A later Ready returns the result as a ReadState with the same `context`.

        No result arrives if a message is lost or the leader changes.
        """
        self._machine.read_index(context)

    def lone_read_index(self) -> LogIndex:
        """Returns the index for a linearizable read if this member is the leader and the only voter, otherwise 0.

        A single voter needs no ReadIndex round trip to confirm its leadership.
        """
        return self._machine.lone_read_index()

    def transfer_leadership(self, target: MemberId) -> None:
        """Starts a leadership transfer. Proposals are dropped meanwhile, for one election timeout at most."""
        self._machine.transfer_leadership(target)

    @property
    def is_candidate(self) -> bool:
        """True if this member is a candidate in an election. A pre-candidate does not count."""
        return self._machine.role == ROLE_CANDIDATE

    def set_reluctant(self, is_reluctant: bool) -> None:
        """Sets whether this member avoids becoming the leader.

        Such a member still votes, but it starts an election later than the other members. A leader that chooses a
        target for a leadership transfer also prefers other voters.
        """
        self._machine.is_reluctant = is_reluctant

    def successor(self, excluded: Sequence[MemberId] = ()) -> MemberId:
        """Returns the voter that is the best target for a leadership transfer.

        Recently active voters come first. Among those, voters that are willing to lead come first, and then the longest
        log wins. Returns NO_MEMBER if this member is not the leader, or if all other voters are in `excluded`.
        """
        machine = self._machine
        best = NO_MEMBER
        if machine.role != ROLE_LEADER:
            return best
        best_rank = (False, False, NO_INDEX)
        for voter in machine.tracker.config.voters:
            progress = machine.tracker.progress[voter]
            rank = (progress.is_recently_active, not progress.is_reluctant, progress.match)
            if voter != machine.member_id and voter not in excluded and (best == NO_MEMBER or rank > best_rank):
                best, best_rank = voter, rank
        return best

    def campaign(self) -> None:
        """Starts an election now, as if the election timer had expired."""
        self._machine.campaign()

    def excuse_silence(self, member_id: MemberId) -> None:
        """Treats another member as recently active, because it is known to be busy rather than dead.

        That member's silence so far then causes no election, and does not make a leader step down.
        """
        self._machine.excuse_silence(member_id)

    def report_unreachable(self, member_id: MemberId) -> None:
        """Reports that a message to the member was not delivered."""
        self._machine.report_unreachable(member_id)

    def report_snapshot(self, member_id: MemberId, ok: bool) -> None:
        """Reports whether a snapshot reached the member. Call it once for every snapshot message."""
        self._machine.report_snapshot(member_id, ok)

    # --- outputs ---

    def has_ready(self) -> bool:
        """Returns whether there is anything to persist, send or apply, so that the caller should call `ready`."""
        machine = self._machine
        log = machine.log
        return (
            machine.is_append_due
            or log.unstable.has_new()
            or len(machine.before_persist) > 0
            or len(machine.after_persist) > 0
            or log.has_next_committed()
            or len(machine.read_states) > 0
            or self._is_hard_state_new()
            or machine.role != self._soft_state.role
            or machine.leader_id != self._soft_state.leader_id
        )

    def ready(self) -> Ready:
        """Returns everything that is waiting to be persisted, sent or applied. The caller must do all of that work."""
        machine = self._machine
        log = machine.log
        machine.flush_appends()
        snapshot = log.unstable.take_snapshot()
        entries = log.unstable.take_entries()
        must_sync = len(entries) > 0 or snapshot is not None
        hard_state: HardState | None = None
        if self._is_hard_state_new():
            hard_state = machine.hard_state()
            if hard_state.term != self._hard_state.term or hard_state.vote != self._hard_state.vote:
                must_sync = True
            self._hard_state = hard_state
        soft_state: SoftState | None = None
        if machine.role != self._soft_state.role or machine.leader_id != self._soft_state.leader_id:
            soft_state = SoftState(machine.leader_id, machine.role)
            self._soft_state = soft_state
        before = machine.before_persist
        machine.before_persist = []
        after = machine.after_persist
        machine.after_persist = []
        read_states = machine.read_states
        machine.read_states = []
        return Ready(
            entries, hard_state, must_sync, snapshot, before, after, log.take_committed(), read_states, soft_state
        )

    def persisted(self, index: LogIndex, term: Term) -> None:
        """Reports that the write that ends at (index, term) is durable, as is every earlier write."""
        self._machine.persisted(index, term)

    def applied(self, index: LogIndex) -> None:
        """Reports that all entries up to `index` are applied."""
        self._machine.applied(index)

    def take_snapshot_request(self) -> bool:
        """Returns whether some follower needs a newer snapshot than the storage has, and clears that request.

        On True, the caller creates a snapshot at the applied index. Until that snapshot exists, each heartbeat response
        from the follower renews the request.
        """
        is_wanted = self._machine.is_snapshot_wanted
        self._machine.is_snapshot_wanted = False
        return is_wanted

    # --- state ---

    @property
    def member_id(self) -> MemberId:
        return self._machine.member_id

    @property
    def leader_id(self) -> MemberId:
        return self._machine.leader_id

    @property
    def term(self) -> Term:
        return self._machine.term

    @property
    def role(self) -> int:
        return self._machine.role

    @property
    def is_leader(self) -> bool:
        return self._machine.role == ROLE_LEADER

    @property
    def commit_index(self) -> LogIndex:
        return self._machine.log.committed

    @property
    def known_commit_index(self) -> LogIndex:
        """The highest index known to be committed in the cluster. This member's own log may be much shorter."""
        machine = self._machine
        return max(machine.leader_commit, machine.log.committed)

    @property
    def is_installing(self) -> bool:
        """True if this member has accepted a snapshot from the leader and has not finished installing it."""
        return self._machine.log.unstable.snapshot is not None

    @property
    def applied_index(self) -> LogIndex:
        return self._machine.log.applied

    @property
    def last_index(self) -> LogIndex:
        return self._machine.log.last_index()

    def status(self) -> Status:
        """Returns a copy of the state, for status pages and metrics."""
        return Status(self._machine)

    def check_invariants(self) -> None:
        """Asserts the invariants that hold after every call. It is expensive, so only tests call it."""
        self._machine.check_invariants()

    def _is_hard_state_new(self) -> bool:
        machine = self._machine
        old = self._hard_state
        return machine.log.committed != old.commit or machine.term != old.term or machine.vote != old.vote
