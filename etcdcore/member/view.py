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
        """The data directory. Services create their unnamed temporary files there."""
        return self._parts.data_dir.path

    @property
    def reserve_bytes(self) -> int:
        """The free disk space that temporary files must leave for the log."""
        return self._parts.space.reserve_bytes

    @property
    def cluster_id(self) -> int:
        return self._parts.identity.cluster_id

    @property
    def is_leader(self) -> bool:
        return self._raft.is_leader

    @property
    def is_alone(self) -> bool:
        """Whether the cluster has no other member, not even a learner. The bridge checks this for each write."""
        conf_state = self._driver.membership.conf_state
        return len(conf_state.voters) == 1 and not conf_state.learners and not conf_state.voters_outgoing

    @property
    def is_writer(self) -> bool:
        """Whether this member leads and has applied all entries of earlier terms."""
        return self._driver.write_state.is_writer

    @property
    def has_leader(self) -> bool:
        return self._raft.leader_id != NO_MEMBER

    def expiry_delay_ms(self) -> int:
        """Returns how far the clock by which leases expire lags behind.

        It is above 0 only in the grace period after a long apply step. A program that expires its own sessions
        subtracts it from its clock.
        """
        return self._driver.grace.expiry_delay_ms(self._driver.now_ms())

    def cut_off_ms(self) -> int:
        """Returns the time since the last contact with a leader or a majority, counted in whole ticks."""
        return self._contact.silent_ticks() * self._config.tick_ms

    def is_stranded(self) -> bool:
        """Returns whether waiting for requests is futile: all committed entries are applied and no quorum is left.

        The quorum is gone when too few voters are connected, or no majority was reached for an election timeout.
        """
        if self._state.applied_index < self._raft.commit_index:
            return False
        return not self._contact.is_majority_connected() or self._contact.silent_ticks() > self._config.election_ticks

    def relies_on_survivors(self) -> bool:
        """Returns whether some voter is disconnected while the connected ones still form a majority."""
        return self._contact.relies_on_survivors()

    @property
    def term(self) -> Term:
        return self._raft.term

    @property
    def config(self) -> MemberConfig:
        return self._config

    @property
    def admin_state(self) -> AdminState:
        """The auth data, alarms and members as applied here. Do not keep the object: it may be replaced."""
        return self._state.applier.admin

    @property
    def permissions(self) -> Permissions:
        """The users' permissions as applied here. Do not keep the object: it may be replaced."""
        return self._state.applier.permissions

    @property
    def commit_index(self) -> LogIndex:
        return self._raft.commit_index

    @property
    def known_commit_index(self) -> LogIndex:
        """The highest index known to be committed. Unlike `commit_index`, it may be past the end of the local log."""
        return self._raft.known_commit_index

    def store_bytes(self) -> tuple[int, int]:
        """Returns the size of the engine's file and the bytes in use, as of the engine's last commit."""
        return self._state.size()

    @property
    def applied_index(self) -> LogIndex:
        return self._state.applied_index

    @property
    def leader_id(self) -> MemberId:
        """The leader's id, or NO_MEMBER if no leader is known."""
        return self._raft.leader_id

    def raft_status(self) -> Status:
        """Returns a copy of Raft's state, for status pages and metrics."""
        return self._raft.status()

    @property
    def pending_count(self) -> int:
        """The number of commands that were proposed here and are not applied yet."""
        return self._submissions.in_flight.count

    @property
    def counts(self) -> MemberCounts:
        return self._state.counts

    @property
    def log_writer(self) -> WalWriter:
        """The log's writer, for its statistics. It exists only after `serve` has started."""
        return self._wal.writer

    @property
    def store_counts(self) -> StoreCounts:
        return self._state.store.counts

    @property
    def store(self) -> Store:
        """The MVCC store. Do not keep the object: a snapshot or a failed commit replaces it."""
        return self._state.store

    @property
    def lessor(self) -> Lessor:
        """The lease table. Do not keep the object: a snapshot or a failed commit replaces it."""
        return self._state.lessor

    @property
    def watch_hub(self) -> WatchHub:
        """The hub of watchers. A service that opens streams on it must feed it the revisions and run its catch-up."""
        return self._state.watch_hub

    def revision(self) -> int:
        """Returns the last revision applied here."""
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
        """Queues a command. Commands are applied in submission order, across leader changes. See `Driver.submit`."""
        self._submissions.submit(command, proposal, leader_only)

    def set_reluctant(self, is_reluctant: bool) -> None:
        """Sets whether this member prefers that another one leads. See `RawNode.set_reluctant`."""
        self._raft.set_reluctant(is_reluctant)

    def send_peer_data(self, member_id: MemberId, data: bytes) -> bool:
        """Sends data to another member's listeners. Returns False if it is disconnected or its queue is full."""
        return self._peers.send_data(member_id, data)

    def is_connected(self, member_id: MemberId) -> bool:
        """Returns whether `member_id` is this member or a connected peer."""
        return member_id == self.member_id or self._peers.is_connected(member_id)

    def overdue(self, age_s: float) -> list[Proposal | None]:
        """Returns the proposals that have waited longer than `age_s`. See `Submissions.overdue`."""
        return self._submissions.overdue(age_s)

    def read_index(self, proposal: Proposal) -> None:
        """Starts a read barrier. `proposal` receives the revision once everything committed by now is applied here."""
        self._driver.read_index(proposal)

    def is_current(self) -> bool:
        """Returns whether a linearizable read may be served at once, without `read_index`."""
        return self._driver.is_current()

    def range(self, request: Range) -> RangeResult | CoreError:
        """Reads a range from the state applied here, without contacting the leader (etcd's serializable read)."""
        return read_range(self._state.store, request)

    def when_compacted(self, proposal: Proposal) -> None:
        """Answers `proposal` with the current revision once the running compaction has finished."""
        self._periodic.when_compacted(proposal)

    def read_page(self, key: bytes, range_end: bytes, revision: int, limit: int) -> list[KeyValue] | CoreError:
        """Returns the first `limit` pairs of a key range at a revision. Unlike `range`, it does not count the rest."""
        store = self._state.store
        error = store.check_revision(revision)
        return store.page(key, range_end, revision, limit) if error is None else error

    def open_view(self) -> StateView | CoreError:
        """Commits the engine and opens a read-only view of the applied state, for a copy. Close it promptly."""
        if not self._lifecycle.is_running:
            return ServerStopped()
        if not self._state.commit():
            return NoSpace()
        index = self._state.committed_index
        conf_state = self._driver.membership.conf_state
        return StateView(self._state.engine.open_view(), index, self._log.term(index), conf_state)

    def renew_leases(self, lease_ids: Sequence[int]) -> None:
        """Resets these leases to their full TTL. Missing and expired leases are skipped."""
        lessor = self._state.lessor
        now_ms = self._driver.now_ms()
        for lease_id in lease_ids:
            lessor.renew(lease_id, now_ms)

    def renew_lease(self, lease_id: int) -> int:
        """Resets a lease to its full TTL and returns that TTL in seconds, or 0 if the lease is missing or expired."""
        return self._state.lessor.renew(lease_id, self._driver.now_ms())

    def is_lease_due(self, lease_id: int) -> bool:
        """Returns whether the lease has expired and is about to be revoked."""
        return self._state.lessor.is_due(lease_id, self._driver.now_ms())

    def lease_time_to_live(self, lease_id: int) -> tuple[int, int]:
        """Returns a lease's remaining and granted whole seconds, or (-1, 0) if it is missing."""
        return self._state.lessor.time_to_live(lease_id, self._driver.now_ms())

    def subscribe(self, listener: RevisionListener) -> int:
        """Adds a listener for all later revisions, and returns the current revision."""
        self._driver.listeners.append(adapt_listener(listener))
        return self.revision()

    def unsubscribe(self, listener: RevisionListener) -> None:
        listeners = self._driver.listeners
        subscribed = [one.listener if isinstance(one, ListenerAdapter) else one for one in listeners]
        del listeners[subscribed.index(listener)]

    def subscribe_order(self, listener: OrderListener) -> None:
        """Adds a listener for the commands that this member orders as the leader."""
        self._submissions.subscribe(listener)

    def written_intervals(self, command: Command) -> list[tuple[bytes, bytes]]:
        """Returns the key ranges that the command may change, as pairs of key and range end."""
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
