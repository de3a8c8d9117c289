"""`Member`: runs one Raft member on an asyncio event loop, and is the API through which services use that member.

Invariants:
1. Only the event loop touches Raft, the store and the lessor. Other threads write the log and sync the storage engine.
2. After a failure nothing more is written. The member stops, `serve` raises, and a restart recovers from the log.
3. The log is truncated only below the index up to which the storage engine is synced to disk.
"""

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import Final, final

from etcdcore.apply.admin import AdminState
from etcdcore.apply.commands import Command, Range
from etcdcore.apply.permissions import Permissions
from etcdcore.apply.reads import read_range
from etcdcore.apply.results import RangeResult
from etcdcore.apply.written_keys import written_intervals
from etcdcore.auth.tokens import SimpleTokens
from etcdcore.config.settings import MemberConfig
from etcdcore.deprecation import warn_deprecated
from etcdcore.errors import CoreError, EngineError, EngineSwapFailed, NoSpace, RequestTimedOut, ServerStopped
from etcdcore.lease.lessor import Lessor
from etcdcore.logs.logger import get_logger
from etcdcore.member.admin.administration import Administration
from etcdcore.member.admin.authentication import Authentication
from etcdcore.member.admin.membership_changes import MembershipChanges
from etcdcore.member.clock import MonotonicClock
from etcdcore.member.driver.driver import Driver
from etcdcore.member.driver.quorum_contact import MajorityContact
from etcdcore.member.inbox import PeerInbox
from etcdcore.member.leader_calls import LeaderCalls
from etcdcore.member.lifecycle import Lifecycle, LifecycleState
from etcdcore.member.listener_adapter import ListenerAdapter, adapt_listener
from etcdcore.member.periodic import PeriodicTasks, TaskOwner
from etcdcore.member.ports import Clock, Host, PeersPort
from etcdcore.member.proposals import OrderListener, Proposal, RevisionListener
from etcdcore.member.shutdown import Shutdown
from etcdcore.member.snapshots import Snapshots
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.member.state.checkpoint import Checkpoints
from etcdcore.member.state.force_new_cluster import force_single_member, was_always_alone
from etcdcore.member.state.recovery import OpenedParts, RecoveryReport, check_applied, open_parts
from etcdcore.member.state.wal_port import WalLog
from etcdcore.mvcc.engine import Engine
from etcdcore.mvcc.store import Store
from etcdcore.mvcc.watchers import WatchHub
from etcdcore.raft.messages import NO_MEMBER, ConfChangeV2, Message, Snapshot
from etcdcore.raft.raw_node import RawNode, Status
from etcdcore.raft.replicator import RaftConfig
from etcdcore.snapshot.state_view import StateView
from etcdcore.statistics import MemberCounts, StoreCounts
from etcdcore.storage.errors import DiskFull, StorageError
from etcdcore.storage.file_ops import FileOps
from etcdcore.storage.wal_writer import DiskRecovered, WalEvent, WalWriter
from etcdcore.types import KeyValue, LogIndex, MemberId, Term

_log = get_logger()


@final
class NoPeers(PeersPort):
    """The stand-in transport of a member that has no network. It reports every peer as unreachable."""

    def __init__(self, member: "Member") -> None:
        self._member: Final = member

    def send(self, messages: Sequence[Message]) -> None:
        inbox = self._member.inbox
        for message in messages:
            if message.snapshot is not None:
                inbox.snapshot_sent(message.target, False)
            inbox.peer_unreachable(message.target)

    def send_data(self, member_id: MemberId, data: bytes) -> bool:
        return False

    def takes_peers(self) -> bool:
        return False

    def connected_s(self, member_id: MemberId) -> float:
        return -1.0


@final
class MemberHost(Host):
    """Schedules the Raft driver's work on the member's event loop, and passes the driver's events to the member."""

    def __init__(self, member: "Member") -> None:
        self._member: Final = member

    def want_flush(self) -> None:
        self._member.call_soon(self._member.flush_turn)

    def want_apply(self) -> None:
        self._member.call_soon(self._member.apply_turn)

    def progressed(self) -> None:
        self._member.progressed.set()
        self._member.leader_calls.progressed()

    def refusal_changed(self) -> None:
        self._member.note_refusal()

    def apply_was_slow(self, index: LogIndex, took_s: float) -> None:
        _log.warning("apply request took too long", took_ms=int(took_s * 1000), log_index=index)

    def committed(self) -> None:
        self._member.admin.note_commit()

    def has_snapshot(self, snapshot: Snapshot) -> bool:
        return self._member.snapshots.has_snapshot(snapshot)

    def install_snapshot(self, snapshot: Snapshot) -> None:
        self._member.changes.note_snapshot()
        self._member.snapshots.install(snapshot)

    def membership_changed(self, change: bytes, error: CoreError | None) -> None:
        self._member.admin.note_change()
        if change:
            self._member.changes.decided(change, error)


@final
class Member(TaskOwner):
    """One member of a Raft cluster, with its log and its store.

    Call `open`, run `serve` in a task, await `wait_writable`, and finally call `stop`, which ends `serve`.

    Installing a snapshot, or a failed commit of the storage engine, replaces the objects `store`, `lessor`,
    `admin_state` and `permissions`. Read these properties each time; do not keep their values.
    """

    def __init__(
        self, config: MemberConfig, parts: OpenedParts, rng: Random, connect: "Callable[[Member], PeersPort]" = NoPeers
    ) -> None:
        self._config = config
        self._parts = parts
        self._log = parts.log
        tokens = SimpleTokens(config.auth_token_ttl_s)
        self._state = AppliedState(parts.engine, parts.log, tokens, parts.identity.members)
        if self._state.conf_state is not None:
            # Entries up to the applied index are not applied again, nor are the membership changes among them.
            parts.log.set_conf_state(self._state.conf_state)
        check_applied(parts, self._state.applied_index)
        members = self._state.applier.admin.members
        parts.report.was_always_alone = was_always_alone(parts, members, self._state.applied_index)
        if config.force_new_cluster:
            force_single_member(parts, self._state.applied_index)
        raft_config = RaftConfig(
            parts.identity.member_id, election_ticks=config.election_ticks, applied=self._state.applied_index
        )
        self._raft = RawNode(raft_config, parts.log, rng)
        self._state.counts.slow_apply_s = config.slow_apply_s
        self._lifecycle = Lifecycle()
        self._failure: BaseException | None = None
        self._is_full_logged = False
        self._leader_logged = NO_MEMBER
        self._loop: asyncio.AbstractEventLoop | None = None
        self._clock: Final[Clock] = MonotonicClock()
        self._wal = WalLog(parts.wal)
        self._peers = connect(self)
        self._end_requested: Final = asyncio.Event()
        self.progressed: Final = asyncio.Event()
        """Set whenever entries are applied or the leader changes. A task clears the event before waiting for it."""
        self._settled: Final = asyncio.Event()
        """Set while writes can proceed, and after the member has stopped for good."""
        self._ended: Final = asyncio.Event()
        self._driver = Driver(
            config=config,
            raft=self._raft,
            log=parts.log,
            state=self._state,
            lifecycle=self._lifecycle,
            disk=self._wal,
            peers=self._peers,
            clock=self._clock,
            host=MemberHost(self),
            nonce=rng.getrandbits(64),
        )
        self.leader_calls: Final = LeaderCalls(self._driver, self._peers, config, rng.getrandbits(62))
        """Sends lease requests and membership changes to the leader."""
        self._submissions = self._driver.submissions
        self._contact = MajorityContact(parts.identity.member_id, self._driver.membership, self._peers)
        self._shutdown: Final = Shutdown(
            config, self._driver, self._peers, self._contact, self._lifecycle, self.progressed
        )
        self.inbox: Final = PeerInbox(self._driver, self.leader_calls, self._contact, self._lifecycle, self)
        """Receives messages and application data from the peers."""
        self._checkpoints: Final = Checkpoints(config, parts, self._state, self._driver.log_writes.growth)
        self.snapshots: Final = Snapshots(self, self._driver, parts, self._checkpoints, self.open_view)
        """Creates snapshots for other members, and receives and installs the leader's snapshot."""
        self.changes: Final = MembershipChanges(
            self._driver, self.leader_calls, config.strict_reconfig_check, config.request_timeout_s
        )
        """Carries out membership changes, and forwards them to the leader if this member is a follower."""
        self.admin: Final = Administration(self._driver, self._peers, self.changes, config, self.rewrite_engine)
        """Serves operators' requests."""
        self.authentication: Final = Authentication(self.admin, config)
        """Checks passwords and tokens."""
        self._periodic = PeriodicTasks(self, config, parts.data_dir, self._state, self._checkpoints, self._driver)

    @classmethod
    def open(
        cls,
        config: MemberConfig,
        file_ops: FileOps | None = None,
        engine: Engine | None = None,
        rng: Random | None = None,
        connect: "Callable[[Member], PeersPort]" = NoPeers,
    ) -> "Member":
        """Locks the data directory, reads the log and opens the store. This call blocks.

        `connect` is a function that creates the transport to the peers. It is called with the partly constructed
        member, and must not use that member yet. `file_ops`, `engine` and `rng` let tests inject faults. Raises
        StorageError (for a locked, corrupted or unusable directory) or EngineError.
        """
        parts = open_parts(config, file_ops, engine)
        try:
            return cls(config, parts, Random() if rng is None else rng, connect)
        except BaseException:
            parts.wal.files.close()
            parts.close()
            raise

    # --- lifecycle ---

    async def serve(self) -> None:
        """Runs the member until `stop` is called. Raises the error that made the member fail."""
        self._loop = asyncio.get_running_loop()
        self._lifecycle.move(LifecycleState.SERVING)
        self._wal.start(self._loop, self._on_durable, self._on_wal_event)
        # Set the token clock before any entry is applied, or the first tokens would start at time 0.
        self._state.tokens.advance(self._driver.now_ms())
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [
                    group.create_task(self._periodic.serve_clock(), name="member_clock"),
                    group.create_task(self._periodic.serve_checkpoints(), name="member_checkpoints"),
                    group.create_task(self._periodic.serve_compaction(), name="member_compaction"),
                    group.create_task(self.snapshots.serve(), name="member_snapshots"),
                    group.create_task(self.leader_calls.serve(self.changes), name="member_leader_calls"),
                ]
                self._guard(self._driver.start)
                await self._end_requested.wait()
                for task in tasks:
                    task.cancel()
        finally:
            await self._close()
        if self._failure is not None:
            raise self._failure

    async def wait_writable(self) -> None:
        """Waits until the member accepts commands and knows a leader. Raises ServerStopped if the member stops."""
        write_state = self._driver.write_state
        while not write_state.is_open:
            if write_state.is_stopped:
                raise ServerStopped
            await self._settled.wait()

    @property
    def is_out_of_room(self) -> bool:
        """Whether the last write of the log or the store failed because the disk is full."""
        return self._driver.write_state.is_full

    def note_refusal(self) -> None:
        """Handles a change in whether the member accepts writes.

        Logs when the disk becomes full or has space again. Wakes the tasks in `wait_writable` if writes can proceed or
        the member has stopped.
        """
        write_state = self._driver.write_state
        if write_state.is_full != self._is_full_logged and not write_state.is_stopped:
            self._is_full_logged = write_state.is_full
            where = {"data-dir": str(self._config.data_dir)}
            if write_state.is_full:
                _log.error("no room on the disk, writes are refused until there is some", **where)
            else:
                _log.info("there is room on the disk again, writes are taken", **where)
        if write_state.is_open or write_state.is_stopped:
            self._settled.set()
        else:
            self._settled.clear()

    async def stop(self) -> None:
        """Stops the member: transfers leadership, waits for pending commands, syncs the store and closes the files."""
        if self._lifecycle.state is LifecycleState.SERVING:
            self._lifecycle.move(LifecycleState.STOPPING)
            await self._shutdown.hand_over_once()
            self._driver.write_state.stop(ServerStopped())
            await self._shutdown.drain()
            # A leader that stops at the same time may have chosen this member meanwhile.
            await self._shutdown.hand_over_once()
            self._end_requested.set()
        elif self._lifecycle.state is LifecycleState.OPENED:
            await self._close()
        await self._ended.wait()

    async def hand_over(self) -> None:
        """Transfers leadership to the most up-to-date follower, if this member leads. The member keeps serving."""
        await self._shutdown.hand_over()

    def time_out_reads(self) -> None:
        """Fails the pending linearizable reads and the unanswered requests to the leader with RequestTimedOut.

        Used during shutdown.
        """
        self._driver.drop_reads(RequestTimedOut())
        self.leader_calls.drop_all(RequestTimedOut())

    async def _close(self) -> None:
        has_served = self._loop is not None
        self._lifecycle.move(LifecycleState.CLOSED)
        self._driver.drop_all(ServerStopped())
        self._periodic.drop_waiting(ServerStopped())
        self.leader_calls.drop_all(ServerStopped())
        try:
            await self._checkpoint_last(has_served)
            await self._wal.close()
        except (StorageError, OSError) as error:
            self._failure = self._failure or error
        finally:
            self.authentication.close()
            self._parts.close()
            self._driver.write_state.stop(ServerStopped())
            self._ended.set()

    async def _checkpoint_last(self, has_served: bool) -> None:
        """Syncs the store and truncates the log for the last time before the member closes.

        If that fails, the log stays intact and the member still closes. `serve` raises the error afterwards.
        """
        try:
            await self._checkpoints.wait_idle()
            if self._failure is None and has_served:
                await self.cut_log()
        except (EngineError, StorageError, OSError) as error:
            self._failure = self._failure or error

    def fail(self, error: BaseException) -> None:
        """Stops the member after an unexpected error, and fails all pending requests. Later calls do nothing."""
        if not self._lifecycle.is_running:
            return
        self._failure = error
        self._lifecycle.move(LifecycleState.FAILED)
        self._driver.fail(error)
        self._periodic.drop_waiting(ServerStopped())
        self.leader_calls.drop_all(ServerStopped())
        self._end_requested.set()

    async def rewrite_engine(self) -> None:
        """Defragments the storage engine's file.

        Reads continue meanwhile. Commands are written to the log, and applied after the defragmentation. Raises NoSpace
        or ServerStopped.
        """
        try:
            await self._checkpoints.rewrite()
        except EngineSwapFailed as error:
            self.fail(error)
            raise ServerStopped from error
        finally:
            if self._lifecycle.is_running:
                self._driver.work_resumed()

    # --- status ---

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
        """The number of bytes of disk space reserved for the write-ahead log. Temporary files must not use them."""
        return self._parts.space.reserve_bytes

    @property
    def cluster_id(self) -> int:
        return self._parts.identity.cluster_id

    @property
    def is_leader(self) -> bool:
        return self._raft.is_leader

    @property
    def is_alone(self) -> bool:
        """Whether the cluster has no other member, not even a learner. It is cheap enough to check for each write."""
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
        """Returns the milliseconds to subtract from the current time when checking whether a lease has expired.

        The result is normally 0. It is positive for a while after a slow log entry has kept the members from reading
        lease renewals. A program that expires its own sessions should subtract it in the same way.
        """
        return self._driver.grace.expiry_delay_ms(self._driver.now_ms())

    def cut_off_ms(self) -> int:
        """Returns the milliseconds since the last contact with a leader or a majority, to the precision of a tick."""
        return self._contact.silent_ticks() * self._config.tick_ms

    def is_stranded(self) -> bool:
        """Returns whether this member has lost its quorum and has no committed entries left to apply.

        Pending requests then cannot complete. The quorum counts as lost if too few voters are connected, or after an
        election timeout without contact with a majority.
        """
        return self._shutdown.is_stranded()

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
        """This member's applied auth data, alarms and membership. Do not keep the object: it may be replaced."""
        return self._state.applier.admin

    @property
    def permissions(self) -> Permissions:
        """The users' permissions in this member's applied state. Do not keep the object: it may be replaced."""
        return self._state.applier.permissions

    @property
    def commit_index(self) -> LogIndex:
        return self._raft.commit_index

    @property
    def known_commit_index(self) -> LogIndex:
        """The highest index known to be committed. Unlike `commit_index`, it may be past the end of the local log."""
        return self._raft.known_commit_index

    def store_bytes(self) -> tuple[int, int]:
        """Returns the size of the storage engine's file and the bytes in use, as of the engine's last commit."""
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
        """The number of commands that this member has proposed and not yet applied."""
        return self._submissions.in_flight.count

    @property
    def counts(self) -> MemberCounts:
        return self._state.counts

    @property
    def log_writer(self) -> WalWriter:
        """The writer of the write-ahead log, exposed for its statistics. It exists only after `serve` has started."""
        return self._wal.writer

    @property
    def store_counts(self) -> StoreCounts:
        return self._state.store.counts

    @property
    def store(self) -> Store:
        """The MVCC store. Do not keep the object: a snapshot or a failed commit of the storage engine replaces it."""
        return self._state.store

    @property
    def lessor(self) -> Lessor:
        """The lease table. Do not keep the object: a snapshot or a failed commit of the storage engine replaces it."""
        return self._state.lessor

    @property
    def watch_hub(self) -> WatchHub:
        """The registry of etcd watchers on this member's store.

        The member does not deliver events to it. A service that opens watch streams must call `WatchHub.notify` for
        each new revision, and `WatchHub.catch_up` for watchers that are behind.
        """
        return self._state.watch_hub

    def revision(self) -> int:
        """Returns the last revision that this member has applied."""
        return self._state.store.current_revision

    def compacted_revision(self) -> int:
        return self._state.store.compacted_revision

    # --- requests ---

    def submit(self, command: Command, proposal: Proposal | None, leader_only: bool = False) -> None:
        """Queues a command. Commands are applied in submission order, across leader changes. See `Driver.submit`."""
        self._submissions.submit(command, proposal, leader_only)

    def set_reluctant(self, is_reluctant: bool) -> None:
        """Sets whether this member avoids becoming the leader. It still votes, but campaigns later than the others."""
        self._raft.set_reluctant(is_reluctant)

    def send_peer_data(self, member_id: MemberId, data: bytes) -> bool:
        """Sends application data to another member's listeners.

        Returns False if that member is disconnected or the send queue is full.
        """
        return self._peers.send_data(member_id, data)

    def is_connected(self, member_id: MemberId) -> bool:
        """Returns whether `member_id` is this member or a connected peer."""
        return member_id == self.member_id or self._peers.is_connected(member_id)

    def overdue(self, age_s: float) -> list[Proposal | None]:
        """Returns the callbacks of the commands that were submitted more than `age_s` ago and are not yet applied."""
        return self._submissions.overdue(age_s)

    def read_index(self, proposal: Proposal) -> None:
        """Starts a linearizable read (Raft's ReadIndex).

        The callback `proposal` receives the store's revision once this member has applied every entry that was
        committed before this call.
        """
        self._driver.read_index(proposal)

    def is_current(self) -> bool:
        """Returns whether a linearizable read may be served at once, without `read_index`."""
        return self._driver.is_current()

    def range(self, request: Range) -> RangeResult | CoreError:
        """Reads a range from this member's store, without contacting the leader (etcd's serializable read)."""
        return read_range(self._state.store, request)

    def when_compacted(self, proposal: Proposal) -> None:
        """Calls `proposal.applied` with the current revision once the running compaction has finished."""
        self._periodic.when_compacted(proposal)

    def read_page(self, key: bytes, range_end: bytes, revision: int, limit: int) -> list[KeyValue] | CoreError:
        """Returns the first `limit` key-value pairs of a key range at a revision.

        Unlike `range`, this method does not compute the total number of keys in the range.
        """
        store = self._state.store
        error = store.check_revision(revision)
        return store.page(key, range_end, revision, limit) if error is None else error

    def open_view(self) -> StateView | CoreError:
        """Opens a read-only, point-in-time view of the store, for a snapshot or a backup.

        The storage engine's open transaction is committed first. Close the view promptly, because the engine's file
        grows while a view is open.
        """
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
        """Adds a listener that learns, while this member leads, the order in which commands enter the log.

        Commands submitted with `leader_only=True` are not reported.
        """
        self._submissions.subscribe(listener)

    def written_intervals(self, command: Command) -> list[tuple[bytes, bytes]]:
        """Returns the key ranges that the command may change, as pairs of key and range end."""
        return written_intervals(command, self.permissions)

    def propose_conf_change(self, change: ConfChangeV2, proposal: Proposal) -> None:
        """Deprecated. Proposes a membership change on the leader, without the checks that `admin` makes.

        Raises ProposalDropped or ConfChangeRefused, in which case `proposal` is never called.
        """
        warn_deprecated("Member.propose_conf_change is deprecated; use Member.admin.add_member or remove_member")
        self._driver.propose_conf_change(change, proposal)

    def transfer_leadership(self, target: MemberId) -> None:
        """Deprecated. Starts a leadership transfer, which is abandoned after one election timeout."""
        warn_deprecated("Member.transfer_leadership is deprecated; use Member.admin.move_leader")
        self._driver.transfer_leadership(target)

    # --- called by the loop ---

    def call_soon(self, turn: Callable[[], None]) -> None:
        """Schedules a callback for the next event-loop iteration. Does nothing before `serve` has started."""
        if self._loop is not None:
            self._loop.call_soon(turn)

    def flush_turn(self) -> None:
        """Passes the queued commands and linearizable reads to Raft. An exception stops the member."""
        self._guard(self._driver.run_flush)

    def apply_turn(self) -> None:
        """Processes Raft's output and applies committed entries. An exception stops the member."""
        self._guard(self._driver.run_apply)

    def _guard(self, work: Callable[[], None]) -> None:
        if not self._lifecycle.is_running:
            return
        try:
            work()
        except Exception as error:  # The error must stop the member, not reach the loop.
            self.fail(error)

    def _on_durable(self, token: int) -> None:
        if not self._lifecycle.is_running:
            return
        try:
            self._driver.durable(token)
        except Exception as error:  # The error must stop the member, not reach the loop.
            self.fail(error)

    def _on_wal_event(self, event: WalEvent) -> None:
        if self._lifecycle.state is LifecycleState.CLOSED:
            return
        if isinstance(event, DiskFull):
            self._driver.set_log_full(True)
        elif isinstance(event, DiskRecovered):
            self._driver.set_log_full(False)
        else:
            self.fail(event)

    # --- called by the periodic tasks ---

    def tick(self) -> None:
        self._driver.tick()
        if not self.is_alone:
            # Write the commit index to disk. A restart applies the log only up to the stored commit index, and without
            # a quorum no leader supplies a later one.
            self._wal.writer.flush_if_idle()
        self.leader_calls.tick()
        self.leader_calls.probe(sorted({*self._contact.tick(), *self._driver.grace.awaited}))
        if self._raft.leader_id != self._leader_logged:
            self._log_leader_change()

    def _log_leader_change(self) -> None:
        """Logs a change of leader in etcd's wording. Nothing is logged in a cluster of one member."""
        before, self._leader_logged = self._leader_logged, self._raft.leader_id
        if self.is_alone:
            return
        if self._leader_logged == NO_MEMBER:
            what = f"lost leader {before:x}"
        elif before == NO_MEMBER:
            what = f"elected leader {self._leader_logged:x}"
        else:
            what = f"changed leader from {before:x} to {self._leader_logged:x}"
        _log.info(f"raft.node: {self.member_id:x} {what} at term {self.term}")

    def process_ready(self) -> None:
        self._driver.process_ready()

    def commit(self) -> None:
        self._driver.commit()

    async def cut_log(self) -> None:
        meta = await self._checkpoints.sync(self._driver.membership.conf_state)
        if meta is None:
            self._driver.write_state.set_engine_full(self._state.is_full)
            return
        self._driver.log_writes.truncate(meta)
        self._checkpoints.truncate_memory(meta, self.snapshots.retained_index())
        if self._config.log_maintenance:
            _log.info("saved snapshot to disk", **{"snapshot-index": meta.index})
