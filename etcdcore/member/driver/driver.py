"""Drives one member's Raft: proposes commands, processes each Ready in order and applies committed entries.

    submitted command -> batch -> Raft entry -> durable in the log -> committed -> applied -> result to the submitter

The driver has no event loop or thread, and does I/O only through the interfaces in `member.ports`. Its only caller is
the member, or a simulator in tests. Any method may raise an exception from a listener, the storage engine or an
assertion. The caller must then call `fail` once, and make no further calls.

Invariants:
1. The steps of a Ready run in the order that `raft.raw_node` documents.
2. Each submitter is notified exactly once, through `Proposal.applied` or `Proposal.dropped`.
3. A command fails with an unknown outcome (see `is_outcome_unknown`) only when the member stops or installs a snapshot.
   Any other failure means that no member will ever apply the command.
"""

from typing import Final, final

from etcdcore.apply.commands import Command
from etcdcore.config.settings import MemberConfig
from etcdcore.errors import CoreError, LeaderChanged, ProposalDropped, RequestTimedOut, ServerStopped
from etcdcore.member.driver.committed_entries import CommittedEntries
from etcdcore.member.driver.grace import Grace
from etcdcore.member.driver.leadership import Leadership
from etcdcore.member.driver.log_writes import LogWrites
from etcdcore.member.driver.membership import Membership
from etcdcore.member.driver.reads import ReadBarriers
from etcdcore.member.driver.stall import DISK_FULL, StallWatch
from etcdcore.member.driver.submissions import Submissions
from etcdcore.member.driver.write_state import WriteState
from etcdcore.member.lifecycle import Lifecycle
from etcdcore.member.ports import Clock, Host, LogPort, PeersPort
from etcdcore.member.proposals import Proposal, RevisionListener
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.raft.messages import (
    MSG_FORWARD,
    MSG_FORWARD_RESPONSE,
    NO_INDEX,
    NO_MEMBER,
    ConfChangeV2,
    Message,
    Snapshot,
)
from etcdcore.raft.raw_node import RawNode, Ready
from etcdcore.raft.storage import MemoryStorage
from etcdcore.types import MemberId, Term

GROUP_COMMANDS_MANY: Final = 128
"""The number of queued commands that is enough to start the next log write without waiting for more commands."""


@final
class Driver:
    """The entry point for every event of a Raft member: requests, ticks, peer messages and completed log writes.

    The constructor's `log` is the in-memory Raft log, and `state` is the state machine.
    """

    def __init__(
        self,
        *,
        config: MemberConfig,
        raft: RawNode,
        log: MemoryStorage,
        state: AppliedState,
        lifecycle: Lifecycle,
        disk: LogPort,
        peers: PeersPort,
        clock: Clock,
        host: Host,
        nonce: int,
    ) -> None:
        """Creates the driver. `nonce` is a 64-bit number that must differ for each start of the member."""
        self.raft: Final = raft
        self._log: Final = log
        self.state: Final = state
        self._lifecycle: Final = lifecycle
        self._peers: Final = peers
        self._clock: Final = clock
        self._host: Final = host
        self.listeners: Final[list[RevisionListener]] = []
        self.write_state: Final = WriteState(self.listeners, host)
        self.log_writes: Final = LogWrites(raft, disk, peers)
        self.membership: Final = Membership(log.initial_state()[1], raft, state, peers, host)
        applied_term = log.term(state.applied_index) if state.applied_index <= log.last_index() else Term(0)
        self.submissions: Final = Submissions(
            config, raft, peers, clock, host, self.write_state, state.counts, nonce, applied_term
        )
        self._reads: Final = ReadBarriers(state.counts, int(config.request_timeout_s * 1000) // config.tick_ms, nonce)
        self._leadership: Final = Leadership(
            config=config,
            raft=raft,
            state=state,
            membership=self.membership,
            submissions=self.submissions,
            reads=self._reads,
            write_state=self.write_state,
            listeners=self.listeners,
            clock=clock,
            host=host,
        )
        self.grace: Final = Grace(config, raft, state, self.membership, peers)
        self._committed: Final = CommittedEntries(
            config=config,
            raft=raft,
            state=state,
            membership=self.membership,
            submissions=self.submissions,
            reads=self._reads,
            leadership=self._leadership,
            write_state=self.write_state,
            listeners=self.listeners,
            lifecycle=lifecycle,
            clock=clock,
            host=host,
            grace=self.grace,
        )
        self._stall: Final = StallWatch(config.election_ticks)
        self._held: Ready | None = None
        """The Ready whose snapshot is waiting to be installed, or None. While it is set, no Ready is processed."""
        self._held_token = 0
        """The sequence number of the log write that records the snapshot in `_held`, or 0 once that write is durable.
        """

    # --- requests ---

    def submit(self, command: Command, proposal: Proposal | None, leader_only: bool = False) -> None:
        """Queues a command until there is a leader. Commands are applied in submission order, even if the leader
        changes.

        With `leader_only`, the command is never forwarded. It fails unless this member is the leader, has applied all
        entries of earlier terms, and appends the command in the current term.
        """
        self.submissions.submit(command, proposal, leader_only)

    def read_index(self, proposal: Proposal) -> None:
        """Starts a linearizable read (Raft's ReadIndex).

        `proposal` receives the store's revision once this member has applied every entry that is committed by now.
        """
        if not self._lifecycle.accepts_requests:
            proposal.dropped(ServerStopped(), True)
            return
        self.submissions.flush_soon()
        self._reads.unsent.append(proposal)

    def is_current(self) -> bool:
        """Returns whether a linearizable read may be served at once, without `read_index`.

        That is the case only if this member is the cluster's sole voter and has applied every committed entry.
        """
        index = self.raft.lone_read_index()
        return NO_INDEX < index <= self.state.applied_index and self._lifecycle.accepts_requests

    def propose_conf_change(self, change: ConfChangeV2, proposal: Proposal) -> None:
        """Proposes a membership change, and calls `proposal` once the change is applied.

        `change.context` is an encoded `MemberChange`. Raises ProposalDropped or ConfChangeRefused, in which case
        `proposal` is never called.
        """
        if self.write_state.refusal is not None:
            raise ProposalDropped(self.write_state.refusal.text)
        self.membership.propose(change, proposal)
        self._committed.apply_soon()

    def transfer_leadership(self, target: MemberId) -> None:
        """Starts a leadership transfer, which is abandoned after one election timeout."""
        self.raft.transfer_leadership(target)
        self._committed.apply_soon()

    # --- events ---

    def start(self) -> None:
        """Starts processing. A sole voter campaigns at once, since no other leader can exist."""
        # The host could not schedule anything before the start, so repeat the requests.
        self._committed.begin_apply()
        self.submissions.begin_flush()
        self.submissions.flush_soon()
        if self._log.initial_state()[1].voters == (self.raft.member_id,):
            self.raft.campaign()
        self.process_ready()

    def tick(self) -> None:
        """Advances Raft's clock and the driver's timeouts by one tick."""
        self.grace.tick()
        self.raft.tick()
        if self.raft.take_snapshot_request():
            # This only records a position for Raft's message. The sender makes its own copy of the state.
            self._log.create_snapshot(self.state.applied_index, self.membership.conf_state)
        self.submissions.tick()
        self._reads.tick(self.raft)
        if self._stall.has_stalled(self._blocking_token()):
            self.hand_over()
        self.state.tokens.advance(self.now_ms())

    def _blocking_token(self) -> int:
        """Returns the state of the leader's disk as a number, for detecting a stalled disk.

        The result is the first of these that applies:
        - 0 on a follower
        - the sequence number of the oldest unfinished log write
        - DISK_FULL if the disk is full
        - 0 otherwise
        """
        if not self.raft.is_leader:
            return 0
        return self.log_writes.oldest or (DISK_FULL if self.write_state.is_full else 0)

    def hand_over(self) -> MemberId:
        """Starts a leadership transfer to the most up-to-date connected voter, and returns that voter's id.

        Returns NO_MEMBER if this member does not lead, or is connected to no other voter.
        """
        voters = self.membership.conf_state.voters
        successor = self.raft.successor([voter for voter in voters if not self._peers.is_connected(voter)])
        if successor != NO_MEMBER:
            self.transfer_leadership(successor)
        return successor

    def step(self, message: Message) -> None:
        """Processes a peer's message. Messages may arrive out of order, late or repeated."""
        snapshot = message.snapshot
        is_ahead = snapshot is not None and snapshot.meta.index > self.raft.commit_index
        if snapshot is not None and is_ahead and not self._host.has_snapshot(snapshot):
            return  # The message is a repeat, and the state that came with it has been discarded.
        kind = message.kind
        if kind == MSG_FORWARD:
            self.submissions.handle_forward(message)
        elif kind == MSG_FORWARD_RESPONSE:
            self.submissions.handle_forward_response(message)
        else:
            self.raft.step(message)
        self._committed.apply_soon()

    def peer_unreachable(self, member_id: MemberId) -> None:
        """Reports to Raft that a message to the member was not delivered."""
        self.raft.report_unreachable(member_id)

    def snapshot_sent(self, member_id: MemberId, is_delivered: bool) -> None:
        """Reports to Raft whether a snapshot reached the member."""
        self.raft.report_snapshot(member_id, is_delivered)

    def run_flush(self) -> None:
        """Passes the queued commands and linearizable reads to Raft. `Host.want_flush` schedules this call.

        Requests may be held a little longer, so that more of them share one batch.
        """
        submissions = self.submissions
        submissions.begin_flush()
        has_work = False
        if self._reads.is_delaying():
            submissions.flush_soon()
            if submissions.is_idle:
                return
        elif self._reads.unsent:
            self._reads.propose(self.raft)
            has_work = True
        # The log's thread takes no new group during a sync. Commands that arrive meanwhile become one entry when the
        # sync ends (see `durable`), instead of one entry per event-loop iteration.
        is_log_busy = self.log_writes.is_syncing and self.raft.is_leader
        if not (is_log_busy or submissions.is_delaying()):
            submissions.flush()
            has_work = True
        if has_work:
            self.process_ready()

    def run_apply(self) -> None:
        """Processes Raft's output and applies committed entries. `Host.want_apply` schedules this call."""
        self._committed.begin_apply()
        self.process_ready()

    def durable(self, token: int) -> None:
        """Handles the log's report that all writes up to the sequence number `token` are durable."""
        log_writes = self.log_writes
        log_writes.durable(token)
        if self._held is not None and self._held.snapshot is not None and 0 < self._held_token <= token:
            self._held_token = 0
            self._host.install_snapshot(self._held.snapshot)
        submissions = self.submissions
        # With few commands queued, first apply the entries just written. The clients that get their results then send
        # more commands, which join the next write. Waking the log's thread for a few commands is expensive, because it
        # competes with the event loop for the GIL.
        if not log_writes.is_syncing and submissions.count >= GROUP_COMMANDS_MANY:
            self._flush()
        self.process_ready()
        if not log_writes.is_syncing and submissions.count:
            submissions.flush_soon()

    def set_log_full(self, is_full: bool) -> None:
        """Records that the log's disk is full, or has space again."""
        self.write_state.set_log_full(is_full)
        if is_full:
            self._host.progressed()

    def commit(self) -> None:
        """Commits the storage engine's open transaction."""
        self._committed.commit_engine()

    def work_resumed(self) -> None:
        """Resumes applying entries after a pause for defragmentation."""
        self._committed.apply_soon()

    def fail(self, error: BaseException) -> None:
        """Fails all pending requests, and notifies the listeners that the member has failed.

        The caller has already set the member's lifecycle state to FAILED.
        """
        self.write_state.stop(ServerStopped())
        self.drop_all(ServerStopped())
        for listener in list(self.listeners):  # A listener may unsubscribe during the call.
            listener.member_failed(error)
        self._host.progressed()

    def drop_all(self, error: CoreError) -> None:
        """Fails all pending commands, membership changes and linearizable reads with `error`.

        The outcome of a command or change that may have reached a leader is reported as unknown.
        """
        self._committed.clear()
        self.membership.drop_waiting(error)
        self.submissions.drop_all(error)
        self._reads.drop_all(error)

    def drop_reads(self, error: CoreError) -> None:
        """Fails the pending linearizable reads with `error`."""
        self._reads.drop_all(error)

    def now_ms(self) -> int:
        return self._clock.now_ms()

    def _flush(self) -> None:
        self._reads.propose(self.raft)
        self.submissions.flush()

    # --- Ready ---

    def process_ready(self) -> None:
        """Processes every pending Ready, and applies committed entries for up to APPLY_SLICE_S."""
        raft = self.raft
        while True:
            while self._held is None and raft.has_ready():
                ready = raft.ready()
                if ready.snapshot is None:
                    self._perform(ready)
                else:
                    self._hold(ready, ready.snapshot)
            if not self._committed.apply():
                return

    def _hold(self, ready: Ready, snapshot: Snapshot) -> None:
        """Sets aside a Ready that contains a snapshot, and records the snapshot's position in the write-ahead log.

        Once that record is durable, the snapshot is installed even if the member restarts.
        """
        self._held = ready
        # Raft already has the snapshot's configuration, so earlier membership changes can no longer be applied.
        self._committed.clear()
        self._held_token = self.log_writes.append_snapshot(snapshot.meta, is_installed=True)

    def snapshot_installed(self) -> None:
        """Continues processing the Ready that contained a snapshot, now that the snapshot has replaced the store."""
        ready = self._held
        assert ready is not None and ready.snapshot is not None
        self._held = None
        meta = ready.snapshot.meta
        # The snapshot may or may not contain a change that was proposed here.
        self.membership.drop_waiting(LeaderChanged())
        self._log.apply_snapshot(ready.snapshot)
        self.raft.persisted(meta.index, meta.term)
        self.raft.applied(meta.index)
        self.submissions.state_replaced(meta.term, RequestTimedOut())  # invariant 3
        self.write_state.set_engine_full(False)
        self.write_state.set_alarm(self.state.applier.admin.alarms.refusal(is_growing=True))
        for listener in list(self.listeners):
            listener.state_replaced(self.state.store.current_revision)
        self.membership.replaced(meta.conf_state)
        self._perform(ready)
        self._leadership.update()
        self._host.progressed()
        self.process_ready()

    def _perform(self, ready: Ready) -> None:
        if ready.soft_state is not None:
            self._leadership.role_changed(ready.soft_state)
        entries = ready.entries
        hard_state = ready.hard_state
        if hard_state is not None:
            self._log.set_hard_state(hard_state)
            self._leadership.term_changed(hard_state.term)
        if ready.messages_before_persist:
            self._peers.send(ready.messages_before_persist)
        if entries or hard_state is not None:
            if entries:
                self._log.append(entries)
            self.log_writes.append(entries, hard_state, ready.must_sync, ready.messages_after_persist)
        elif ready.messages_after_persist:
            self.log_writes.send_when_durable(ready.messages_after_persist)
        if ready.read_states:
            self._reads.take_states(ready.read_states)
        self._committed.add(ready.committed_entries)
        if self._reads.is_waiting:
            self._reads.answer(self.state.applied_index, self.state.store.current_revision)
