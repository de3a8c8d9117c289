"""What a member's services see of it: facts, and requests. Its life is `member`'s matter.

A view is valid for as long as it is held. What it hands out may be replaced, when the engine had to be rolled back or a
snapshot came; so `store`, `lessor` and the like are asked for each time and never kept.
"""

from collections.abc import Sequence
from pathlib import Path

from etcdcore.apply.admin import AdminState
from etcdcore.apply.commands import Command, Range
from etcdcore.apply.permissions import Permissions
from etcdcore.apply.reads import read_range
from etcdcore.apply.results import RangeResult
from etcdcore.apply.written_keys import written_intervals
from etcdcore.config.settings import MemberConfig
from etcdcore.deprecation import warn_deprecated
from etcdcore.errors import CoreError, NoSpace, ServerStopped
from etcdcore.lease.lessor import Lessor
from etcdcore.member.driver.driver import Driver
from etcdcore.member.driver.quorum_contact import MajorityContact
from etcdcore.member.driver.submissions import Submissions
from etcdcore.member.lifecycle import Lifecycle
from etcdcore.member.listener_adapter import ListenerAdapter, adapt_listener
from etcdcore.member.periodic import PeriodicTasks
from etcdcore.member.ports import PeersPort
from etcdcore.member.proposals import OrderListener, Proposal, RevisionListener
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.member.state.recovery import OpenedParts, RecoveryReport
from etcdcore.member.state.wal_port import WalLog
from etcdcore.mvcc.store import Store
from etcdcore.mvcc.watchers import WatchHub
from etcdcore.raft.messages import NO_MEMBER, ConfChangeV2
from etcdcore.raft.raw_node import RawNode, Status
from etcdcore.raft.storage import MemoryStorage
from etcdcore.snapshot.state_view import StateView
from etcdcore.statistics import MemberCounts, StoreCounts
from etcdcore.storage.wal_writer import WalWriter
from etcdcore.types import KeyValue, LogIndex, MemberId, Term


class MemberStatus:
    """What is so here now."""

    _config: MemberConfig
    _contact: MajorityContact
    _driver: Driver
    _parts: OpenedParts
    _raft: RawNode
    _state: AppliedState
    _submissions: Submissions
    _wal: WalLog

    @property
    def recovery_report(self) -> RecoveryReport:
        return self._parts.report

    @property
    def member_id(self) -> MemberId:
        return self._parts.identity.member_id

    @property
    def data_path(self) -> Path:
        """The data directory, for files without a name."""
        return self._parts.data_dir.path

    @property
    def reserve_bytes(self) -> int:
        """The free space that files without a name must leave to the log."""
        return self._parts.space.reserve_bytes

    @property
    def cluster_id(self) -> int:
        return self._parts.identity.cluster_id

    @property
    def is_leader(self) -> bool:
        return self._raft.is_leader

    @property
    def is_alone(self) -> bool:
        """Whether there is no other member, not even a learner. Asked for each write of the bridge."""
        conf_state = self._driver.membership.conf_state
        return len(conf_state.voters) == 1 and not conf_state.learners and not conf_state.voters_outgoing

    @property
    def is_writer(self) -> bool:
        """Whether this member leads, and has applied all that came before its term."""
        return self._driver.write_state.is_writer

    @property
    def has_leader(self) -> bool:
        return self._raft.leader_id != NO_MEMBER

    def expiry_delay_ms(self) -> int:
        """How far the clock by which leases expire is behind. It is above 0 only in the grace period that follows a
        long apply step. A program that expires sessions of its own subtracts it from its clock."""
        return self._driver.grace.expiry_delay_ms(self._driver.now_ms())

    def cut_off_ms(self) -> int:
        """For how long this member has run without hearing a leader or a majority, in whole ticks."""
        return self._contact.silent_ticks() * self._config.tick_ms

    def is_stranded(self) -> bool:
        """Whether waiting for requests in flight is futile: all that is committed is applied, and no quorum is left.

        The quorum is gone when too few voters are connected, or none was heard for an election timeout.
        """
        if self._state.applied_index < self._raft.commit_index:
            return False
        return not self._contact.is_majority_connected() or self._contact.silent_ticks() > self._config.election_ticks

    def relies_on_survivors(self) -> bool:
        """Whether a voter's connection has ended, and those that stand still make a majority."""
        return self._contact.relies_on_survivors()

    @property
    def term(self) -> Term:
        return self._raft.term

    @property
    def config(self) -> MemberConfig:
        return self._config

    @property
    def admin_state(self) -> AdminState:
        """Auth, alarms and members as applied here; not to be kept, since a failed commit makes a new one."""
        return self._state.applier.admin

    @property
    def permissions(self) -> Permissions:
        """Who may do what, as applied here; not to be kept either."""
        return self._state.applier.permissions

    @property
    def commit_index(self) -> LogIndex:
        return self._raft.commit_index

    @property
    def known_commit_index(self) -> LogIndex:
        """As `commit_index`, but also what the leader says that this member's log does not have yet."""
        return self._raft.known_commit_index

    def store_bytes(self) -> tuple[int, int]:
        """The sizes of the engine's file and of what is in use, as of its last commit."""
        return self._state.size()

    @property
    def applied_index(self) -> LogIndex:
        return self._state.applied_index

    @property
    def leader_id(self) -> MemberId:
        """NO_MEMBER when none is known."""
        return self._raft.leader_id

    def raft_status(self) -> Status:
        """A copy, for people and metrics."""
        return self._raft.status()

    @property
    def pending_count(self) -> int:
        """Commands proposed here and not applied yet."""
        return self._submissions.in_flight.count

    @property
    def counts(self) -> MemberCounts:
        return self._state.counts

    @property
    def log_writer(self) -> WalWriter:
        """For its counts; there is one while the member serves."""
        return self._wal.writer

    @property
    def store_counts(self) -> StoreCounts:
        return self._state.store.counts

    @property
    def store(self) -> Store:
        """As it is now: another one after the engine had to be rolled back, so nobody keeps it."""
        return self._state.store

    @property
    def lessor(self) -> Lessor:
        """As it is now: see `store`."""
        return self._state.lessor

    @property
    def watch_hub(self) -> WatchHub:
        """Whoever opens streams on it also tells it of the revisions, as a listener, and lets it catch up."""
        return self._state.watch_hub

    def revision(self) -> int:
        """The last revision applied here."""
        return self._state.store.current_revision

    def compacted_revision(self) -> int:
        return self._state.store.compacted_revision


class MemberView(MemberStatus):
    """What may be asked of it."""

    _lifecycle: Lifecycle
    _log: MemoryStorage
    _peers: PeersPort
    _periodic: PeriodicTasks

    def submit(self, command: Command, proposal: Proposal | None, leader_only: bool = False) -> None:
        """Commands are decided in the order in which they come here: see `Driver.submit`."""
        self._submissions.submit(command, proposal, leader_only)

    def set_reluctant(self, is_reluctant: bool) -> None:
        """Says whether this member would rather leave the lead to another one."""
        self._raft.set_reluctant(is_reluctant)

    def send_peer_data(self, member_id: MemberId, data: bytes) -> bool:
        """To the listeners over there. False: there is no connection or too much waits, and nothing was sent."""
        return self._peers.send_data(member_id, data)

    def is_connected(self, member_id: MemberId) -> bool:
        """Whether this member has a connection to that one now, or is that one."""
        return member_id == self.member_id or self._peers.is_connected(member_id)

    def overdue(self, age_s: float) -> list[Proposal | None]:
        """Those who have waited longer than that for what they proposed: see `Submissions.overdue`."""
        return self._submissions.overdue(age_s)

    def read_index(self, proposal: Proposal) -> None:
        """A linearizable barrier: the proposal is applied with the revision, once all that is committed now is."""
        self._driver.read_index(proposal)

    def is_current(self) -> bool:
        """Whether a linearizable read may be served at once; otherwise `read_index` finds out when."""
        return self._driver.is_current()

    def range(self, request: Range) -> RangeResult | CoreError:
        """From the state applied here, without asking anybody (etcd's serializable read)."""
        return read_range(self._state.store, request)

    def when_compacted(self, proposal: Proposal) -> None:
        """The proposal is applied with the revision once the compaction in progress has removed all it removes."""
        self._periodic.when_compacted(proposal)

    def read_page(self, key: bytes, range_end: bytes, revision: int, limit: int) -> list[KeyValue] | CoreError:
        """The first so many pairs of an interval at a revision. Unlike `range` it does not count those behind them."""
        store = self._state.store
        error = store.check_revision(revision)
        return store.page(key, range_end, revision, limit) if error is None else error

    def open_view(self) -> StateView | CoreError:
        """All that is applied now, for a copy that another thread makes. The caller closes it, soon."""
        if not self._lifecycle.is_running:
            return ServerStopped()
        if not self._state.commit():
            return NoSpace()
        index = self._state.committed_index
        conf_state = self._driver.membership.conf_state
        return StateView(self._state.engine.open_view(), index, self._log.term(index), conf_state)

    def renew_leases(self, lease_ids: Sequence[int]) -> None:
        """From now on each has its full time again. Missing ones, and those that have run out, are passed over."""
        lessor = self._state.lessor
        now_ms = self._driver.now_ms()
        for lease_id in lease_ids:
            lessor.renew(lease_id, now_ms)

    def renew_lease(self, lease_id: int) -> int:
        """Full time again from now: the granted seconds, or 0 for a lease that is missing or has run out."""
        return self._state.lessor.renew(lease_id, self._driver.now_ms())

    def is_lease_due(self, lease_id: int) -> bool:
        """Whether it has run out, and is revoked in a moment."""
        return self._state.lessor.is_due(lease_id, self._driver.now_ms())

    def lease_time_to_live(self, lease_id: int) -> tuple[int, int]:
        """Whole seconds left, and seconds granted; (-1, 0) for a missing lease."""
        return self._state.lessor.time_to_live(lease_id, self._driver.now_ms())

    def subscribe(self, listener: RevisionListener) -> int:
        """From now on the listener hears of every revision; returns the last one that it won't hear of."""
        self._driver.listeners.append(adapt_listener(listener))
        return self.revision()

    def unsubscribe(self, listener: RevisionListener) -> None:
        listeners = self._driver.listeners
        subscribed = [one.listener if isinstance(one, ListenerAdapter) else one for one in listeners]
        del listeners[subscribed.index(listener)]

    def subscribe_order(self, listener: OrderListener) -> None:
        """From now on the listener hears of commands that get their place in the log here."""
        self._submissions.subscribe(listener)

    def written_intervals(self, command: Command) -> list[tuple[bytes, bytes]]:
        """What the command may change, as pairs of a key and a range end."""
        return written_intervals(command, self.permissions)

    def propose_conf_change(self, change: ConfChangeV2, proposal: Proposal) -> None:
        """Deprecated. Proposes a membership change on the leader, without the checks that `admin` makes.

        Raises ProposalDropped or ConfChangeRefused; the proposal is not called then.
        """
        warn_deprecated("Member.propose_conf_change is deprecated; use Member.admin.add_member or remove_member")
        self._driver.propose_conf_change(change, proposal)

    def transfer_leadership(self, target: MemberId) -> None:
        """Deprecated. Starts a leadership transfer, which is abandoned after one election timeout."""
        warn_deprecated("Member.transfer_leadership is deprecated; use Member.admin.move_leader")
        self._driver.transfer_leadership(target)
