"""`Member`: runs one Raft member's driver on an asyncio loop, and is the facade through which services use it.

Invariants:
1. Only the loop touches the driver, the store and the lessor. Other threads write the log and sync the engine.
2. After a failure nothing more is written. The member stops, `serve` raises, and a restart recovers from the log.
3. The log is truncated only below the index up to which the engine is synced.
"""

import asyncio
from collections.abc import Callable, Sequence
from random import Random
from typing import Final, final

from etcdcore.auth.tokens import SimpleTokens
from etcdcore.config.settings import MemberConfig
from etcdcore.errors import CoreError, EngineError, EngineSwapFailed, RequestTimedOut, ServerStopped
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
from etcdcore.member.periodic import PeriodicTasks, TaskOwner
from etcdcore.member.ports import Clock, Host, PeersPort
from etcdcore.member.shutdown import Shutdown
from etcdcore.member.snapshots import Snapshots
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.member.state.checkpoint import Checkpoints
from etcdcore.member.state.force_new_cluster import force_single_member, was_always_alone
from etcdcore.member.state.recovery import OpenedParts, check_applied, open_parts
from etcdcore.member.state.wal_port import WalLog
from etcdcore.member.view import MemberView
from etcdcore.mvcc.engine import Engine
from etcdcore.raft.messages import NO_MEMBER, Message, Snapshot
from etcdcore.raft.raw_node import RawNode
from etcdcore.raft.replicator import RaftConfig
from etcdcore.storage.errors import DiskFull, StorageError
from etcdcore.storage.file_ops import FileOps
from etcdcore.storage.wal_writer import DiskRecovered, WalEvent
from etcdcore.types import LogIndex, MemberId

_log = get_logger()


@final
class NoPeers(PeersPort):
    """The peers port of a member without a transport. It reports every peer as unreachable."""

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
    """Implements the driver's `Host` port on the member and its event loop."""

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
class Member(MemberView, TaskOwner):
    """One member of a Raft cluster, with its log and its store.

    Call `open`, run `serve` in a task, await `wait_writable`, and finally call `stop`, which ends `serve`.

    A snapshot or a failed commit of the engine replaces `store`, `lessor`, `admin_state` and `permissions`. Read these
    properties each time; do not keep their values.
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
        """Set whenever entries are applied or the leader changes. A waiter clears it."""
        self._settled: Final = asyncio.Event()
        """Set while writes can proceed, and after the member has stopped for good."""
        self._ended: Final = asyncio.Event()
        self._driver = Driver(
            config,
            self._raft,
            parts.log,
            self._state,
            self._lifecycle,
            self._wal,
            self._peers,
            self._clock,
            MemberHost(self),
            rng.getrandbits(64),
        )
        self.leader_calls: Final = LeaderCalls(self._driver, self._peers, config, rng.getrandbits(62))
        """Sends lease calls and membership changes to the leader."""
        self._submissions = self._driver.submissions
        self._contact = MajorityContact(parts.identity.member_id, self._driver.membership, self._peers)
        self._shutdown: Final = Shutdown(self, self._driver, self._lifecycle, self.progressed)
        self.inbox: Final = PeerInbox(self._driver, self.leader_calls, self._contact, self._lifecycle, self)
        """Receives the transport's events."""
        self._checkpoints: Final = Checkpoints(config, parts, self._state, self._driver.log_writes.growth)
        self.snapshots: Final = Snapshots(self, self._driver, parts, self._checkpoints, self.open_view)
        """The source and the sink of the snapshots that the transport carries."""
        self.changes: Final = MembershipChanges(
            self._driver, self.leader_calls, config.strict_reconfig_check, config.request_timeout_s
        )
        """Runs membership changes through the leader."""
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

        `connect` creates the transport, which reports to `inbox`. It is called while the member is still being built,
        so it may only store the reference. `file_ops`, `engine` and `rng` let tests inject faults. Raises StorageError
        (for a locked, corrupted or unusable directory) or EngineError.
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
        """Waits until commands are accepted and a leader can take them. Raises ServerStopped if the member stops."""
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
        """Handles a change of the write state: logs a full or recovered disk, and wakes `wait_writable`."""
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
        """Stops the member: transfers leadership, applies the commands in flight, takes a checkpoint and closes."""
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
        """Transfers leadership to the most up-to-date follower, if this member leads. It still accepts requests."""
        await self._shutdown.hand_over()

    def time_out_reads(self) -> None:
        """Fails the waiting read barriers and leader calls with RequestTimedOut. Used during shutdown."""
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
        """Takes the final checkpoint. A failure is recorded, leaves the log intact and does not prevent closing."""
        try:
            await self._checkpoints.wait_idle()
            if self._failure is None and has_served:
                await self.cut_log()
        except (EngineError, StorageError, OSError) as error:
            self._failure = self._failure or error

    def fail(self, error: BaseException) -> None:
        """Stops the member after an unexpected error and drops everything in flight. Only the first call counts."""
        if not self._lifecycle.is_running:
            return
        self._failure = error
        self._lifecycle.move(LifecycleState.FAILED)
        self._driver.fail(error)
        self._periodic.drop_waiting(ServerStopped())
        self.leader_calls.drop_all(ServerStopped())
        self._end_requested.set()

    async def rewrite_engine(self) -> None:
        """Defragments the engine. Reads continue; commands are logged and applied afterwards.

        Raises NoSpace or ServerStopped.
        """
        try:
            await self._checkpoints.rewrite()
        except EngineSwapFailed as error:
            self.fail(error)
            raise ServerStopped from error
        finally:
            if self._lifecycle.is_running:
                self._driver.work_resumed()

    # --- called by the loop ---

    def call_soon(self, turn: Callable[[], None]) -> None:
        """Schedules a callback for the next event-loop iteration. Does nothing before `serve` has started."""
        if self._loop is not None:
            self._loop.call_soon(turn)

    def flush_turn(self) -> None:
        """Calls `Driver.run_flush`. An exception fails the member."""
        self._guard(self._driver.run_flush)

    def apply_turn(self) -> None:
        """Calls `Driver.run_apply`. An exception fails the member."""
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
            # A restart applies the log up to the commit index in it. Without a quorum no leader supplies a later one.
            self._wal.writer.flush_if_idle()
        self.leader_calls.tick()
        self.leader_calls.probe(sorted({*self._contact.tick(), *self._driver.grace.awaited}))
        if self._raft.leader_id != self._leader_logged:
            self._log_leader_change()

    def _log_leader_change(self) -> None:
        """Logs a change of leader in etcd's wording. A single member always leads, so it logs nothing."""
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
