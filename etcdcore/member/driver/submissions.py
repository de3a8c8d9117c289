"""Packs this member's commands into batches and gets each batch into the leader's log exactly once.

A leader proposes its batches to Raft directly. A follower forwards its batches to the leader in MSG_FORWARD messages.

Invariants:
1. Commands enter the log once each and in submission order, across leader changes.
2. This member sends nothing to a leader before it has applied an entry of that leader's term. Terms never decrease
   along the log, so by then every batch sent to an earlier leader has been applied or never will be. The unapplied
   batches are sent to the new leader.
3. A `leader_only` command is dropped rather than sent to another leader.

Messages may be lost, late or repeated. So a follower numbers its batches from 0 in each term, and such a sequence is
called a stream. The leader accepts each number once and in order, and reports a gap (`handle_forward`). A follower that
sees no progress asks the leader how many batches have arrived.

A follower that installs a snapshot skips log entries, so it cannot know whether its sent batches were among them. It
fails those batches with an unknown outcome and starts a new stream. The leader then accepts nothing more from the old
stream (invariant 1).
"""

from struct import Struct
from typing import Final, final

from etcdcore.apply.commands import Command, Compaction, encode_batch
from etcdcore.apply.decoding import decode_batch
from etcdcore.config.settings import MemberConfig
from etcdcore.errors import CoreError, NotLeader, ProposalDropped, TooManyRequests
from etcdcore.member.batches import Batch, BatchNumbering, drop_proposals, pack_batches
from etcdcore.member.driver.batch_delay import BatchDelay
from etcdcore.member.driver.in_flight import InFlight
from etcdcore.member.driver.write_state import WriteState
from etcdcore.member.ports import Clock, Host, PeersPort
from etcdcore.member.proposals import OrderListener, Proposal
from etcdcore.raft.messages import (
    ENTRY_NORMAL,
    MSG_FORWARD,
    MSG_FORWARD_RESPONSE,
    NO_MEMBER,
    Entry,
    Message,
)
from etcdcore.raft.raw_node import RawNode
from etcdcore.statistics import MemberCounts
from etcdcore.types import LogIndex, MemberId, Term

FORWARD_BYTES_MAX: Final = 1 << 20
"""The limit on the bytes of the batches in one MSG_FORWARD. A larger batch travels alone."""
QUIET_TICKS: Final = 3
"""If no forwarded batch is applied for this many ticks, a follower asks the leader how many batches have arrived.

A commit normally takes less time.
"""
STREAMS_MAX: Final = 4096
"""The limit on the follower processes that can forward batches to one leader in one term.

To detect duplicates, the leader counts the batches of each process. It keeps that count even after the follower
restarts, because a late message of the old process may still arrive. Once the limit is reached, a restarted follower
can forward nothing until the next term.
"""

SNAPSHOT_BITS: Final = 20
"""The width of the snapshot counter in the 64-bit id that a follower sends with its forwarded batches.

The high bits of the id identify the follower's process. The low bits count the snapshots that the process has
installed, because the follower numbers its batches from 0 again after each snapshot.
"""

_UNLIMITED_BYTES: Final = 1 << 60
_NONCE: Final = Struct(">Q")


@final
class _Stream:
    """The leader's record of the numbered batches that one follower has forwarded in this term.

    `appended_count` is the number of these batches in the leader's log. When a batch is missing, the leader sends that
    number to the follower. `reported_count` remembers the number sent, so that each gap is reported only once.
    """

    __slots__ = ("appended_count", "nonce", "reported_count")

    def __init__(self, nonce: int) -> None:
        self.nonce: Final = nonce
        self.appended_count = 0
        self.reported_count = -1


@final
class Submissions:
    """Sends this member's commands to the leader. On the leader, also appends the commands that followers forward.

    `applied_term` is the term of the last entry that this member has applied.
    """

    __slots__ = (
        "_clock",
        "_commands",
        "_config",
        "_counts",
        "_credit_bytes",
        "_delay",
        "_host",
        "_is_flush_due",
        "_is_leader_only",
        "_nonce",
        "_numbering",
        "_order_listeners",
        "_peers",
        "_proposals",
        "_quiet_ticks",
        "_raft",
        "_streams",
        "_streams_term",
        "_waiting_since_s",
        "_write_state",
        "applied_term",
        "in_flight",
    )

    def __init__(
        self,
        config: MemberConfig,
        raft: RawNode,
        peers: PeersPort,
        clock: Clock,
        host: Host,
        write_state: WriteState,
        counts: MemberCounts,
        nonce: int,
        applied_term: Term,
    ) -> None:
        """Creates an empty queue of commands.

        `nonce` is a 64-bit number that identifies this process to the leader. It must differ for each start.
        """
        self._config: Final = config
        self._raft: Final = raft
        self._peers: Final = peers
        self._clock: Final = clock
        self._host: Final = host
        self._write_state: Final = write_state
        self._counts: Final = counts
        self._numbering: Final = BatchNumbering(raft.member_id, nonce)
        self._nonce = nonce >> SNAPSHOT_BITS << SNAPSHOT_BITS
        """Identifies the current sequence of forwarded batches. Installing a snapshot starts a new sequence."""
        self.applied_term = applied_term
        self.in_flight: Final = InFlight()
        # These wait for the next flush. Either all of them are leader-only, or none is.
        self._commands: list[Command] = []
        self._proposals: list[Proposal | None] = []
        self._is_leader_only = False
        self._waiting_since_s = 0.0
        """The arrival time of the oldest command that is not yet packed into a batch."""
        self._is_flush_due = False
        self._delay: Final = BatchDelay()
        self._quiet_ticks = 0
        self._credit_bytes = _UNLIMITED_BYTES
        """The bytes of commands that this member may still send to the leader. At 0 or less, further commands wait.

        The limit keeps the log from filling a small disk.
        """
        # The leader's side: the latest stream of each process.
        self._streams: Final[dict[tuple[MemberId, int], _Stream]] = {}
        self._streams_term = Term(0)
        self._order_listeners: Final[list[OrderListener]] = []

    # --- requests ---

    def submit(self, command: Command, proposal: Proposal | None, leader_only: bool) -> None:
        """Queues a command for the next batch, or fails it at once if writes are refused. See `Driver.submit`."""
        write_state = self._write_state
        refusal = write_state.refusal
        if refusal is None and leader_only and not write_state.is_writer:
            refusal = NotLeader()
        if refusal is not None:
            if proposal is not None:
                proposal.dropped(refusal, True)  # True: the command has certainly had no effect.
            return
        if not self._is_flush_due:
            self.flush_soon()
        if leader_only != self._is_leader_only:
            self._pack()
            self._is_leader_only = leader_only
        if not self._commands:
            self._waiting_since_s = self._clock.now_s()
        self._commands.append(command)
        self._proposals.append(proposal)
        if not leader_only and write_state.is_writer:
            self._notify_ordered(command)

    def subscribe(self, listener: OrderListener) -> None:
        """Adds a listener that learns, while this member leads, the order in which commands enter the log.

        Commands submitted with `leader_only=True` are not reported.
        """
        self._order_listeners.append(listener)

    def _notify_ordered(self, command: Command) -> None:
        for listener in self._order_listeners:
            listener.command_ordered(command)

    @property
    def count(self) -> int:
        """The number of submitted commands that are not yet packed into a batch."""
        return len(self._commands)

    @property
    def is_idle(self) -> bool:
        """Whether no command is waiting or in flight."""
        return not self._commands and not self.in_flight.count

    def overdue(self, age_s: float) -> list[Proposal | None]:
        """Returns the callbacks of the commands that were submitted more than `age_s` ago and are not yet applied.

        Commands become overdue when the disk stalls or no leader exists. This call does not remove or fail them, so the
        next call may return the same callbacks.
        """
        before_s = self._clock.now_s() - age_s
        waiting = self.in_flight.proposed_before(before_s)
        if self._commands and self._waiting_since_s < before_s:
            waiting.extend(self._proposals)
        return waiting

    # --- sending to the leader ---

    def flush_soon(self) -> None:
        if not self._is_flush_due:
            self._is_flush_due = True
            self._host.want_flush()

    def set_credit(self, credit_bytes: int) -> None:
        """Throttles writes: about `credit_bytes` of commands may be sent to the leader until the next call.

        Before the first call there is no limit.
        """
        self._credit_bytes = credit_bytes
        if self.in_flight.next_waiting() is not None:
            self.flush_soon()

    def propose_ahead(self, compaction: Compaction) -> bool:
        """On the leader, appends a compaction to the log ahead of all queued commands.

        Returns False if Raft refuses the entry, as during a leadership transfer.
        """
        try:
            self._raft.propose(encode_batch([compaction]))
        except ProposalDropped:
            return False
        self.flush_soon()
        return True

    def begin_flush(self) -> None:
        """Records that the scheduled `Driver.run_flush` has begun, so that `flush_soon` can schedule the next one."""
        self._is_flush_due = False

    def is_delaying(self) -> bool:
        """Returns whether to hold the queued commands for one more event-loop iteration, so that their batch can grow.

        If so, schedules another `Driver.run_flush`.
        """
        if not self._delay.should_wait(len(self._commands)):
            return False
        self.flush_soon()
        return True

    def flush(self) -> None:
        """Packs the queued commands into batches and sends these to the leader. Without a leader they stay queued."""
        count = len(self._commands)
        if count:
            excess = self.in_flight.count + count - self._config.pending_commands_max
            if excess > 0:
                self._refuse_last(min(excess, count))
        if self.is_open:
            self._delay.sent(count)
            self._pack()
            self._send()

    @property
    def is_open(self) -> bool:
        """Whether batches may be sent: a leader is known, and this member has applied an entry of its term."""
        raft = self._raft
        return self.applied_term == raft.term and raft.leader_id != NO_MEMBER

    def _refuse_last(self, count: int) -> None:
        self._counts.proposals_failed += count
        refused = self._proposals[-count:]
        del self._commands[-count:]
        del self._proposals[-count:]
        drop_proposals(refused, TooManyRequests(), is_decided=True)

    def _pack(self) -> None:
        if not self._commands:
            return
        commands, proposals = self._commands, self._proposals
        self._commands, self._proposals = [], []
        config = self._config
        now_s = self._clock.now_s()
        for batch in pack_batches(
            commands, proposals, config.entry_bytes_max, config.entry_commands_max, self._numbering
        ):
            batch.is_leader_only = self._is_leader_only
            self.in_flight.add(batch, now_s)

    def _send(self) -> None:
        in_flight = self.in_flight
        if not self._raft.is_leader:
            self._forward()
            return
        batch = in_flight.next_waiting()
        while batch is not None and self._credit_bytes > 0:
            try:
                self._raft.propose(batch.data, batch)
            except ProposalDropped:
                return  # A leadership transfer is in progress. It ends within an election timeout.
            self._credit_bytes -= len(batch.data)
            in_flight.mark_sent()
            batch = in_flight.next_waiting()

    def _forward(self) -> None:
        in_flight = self.in_flight
        term = self._raft.term
        messages: list[Message] = []
        batch = in_flight.next_waiting()
        while batch is not None and self._credit_bytes > 0:
            position = in_flight.end_position
            entries: list[Entry] = []
            size = 0
            while batch is not None and (not entries or size + len(batch.data) <= FORWARD_BYTES_MAX):
                entries.append(Entry(LogIndex(in_flight.end_position + 1), term, ENTRY_NORMAL, batch.data))
                size += len(batch.data)
                in_flight.mark_sent()
                batch = in_flight.next_waiting()
            self._credit_bytes -= size
            messages.append(self._to_leader(position, entries))
        if messages:
            self._peers.send(messages)

    def _to_leader(self, position: int, entries: list[Entry]) -> Message:
        raft = self._raft
        nonce = _NONCE.pack(self._nonce)
        return Message(
            MSG_FORWARD, raft.leader_id, raft.member_id, raft.term, LogIndex(position), entries=entries, context=nonce
        )

    def tick(self) -> None:
        """Retries sending the queued batches.

        If forwarded batches are not being applied, also asks the leader how many of them have arrived.
        """
        if not self.is_open:
            return
        if self._commands or self.in_flight.next_waiting() is not None:
            self.flush_soon()
        if self._raft.is_leader or not self.in_flight.has_sent():
            self._quiet_ticks = 0
            return
        self._quiet_ticks += 1
        if self._quiet_ticks >= QUIET_TICKS:
            self._quiet_ticks = 0
            self._peers.send([self._to_leader(self.in_flight.end_position, [])])

    def handle_forward_response(self, message: Message) -> None:
        """Handles the leader's report of how many forwarded batches have arrived. Missing batches are sent again."""
        is_current = message.term == self._raft.term and message.context == _NONCE.pack(self._nonce)
        if is_current and message.index < self.in_flight.end_position:
            self.in_flight.resend_from(message.index)
            self.flush_soon()

    # --- the leader's side ---

    def handle_forward(self, message: Message) -> None:
        """On the leader, appends the batches that a follower has forwarded, each once and in order.

        If an earlier batch is missing or the message is empty, replies with the number of batches appended so far.
        """
        raft = self._raft
        if not raft.is_leader or message.term != raft.term:
            return
        if self._streams_term != raft.term:
            self._streams_term = raft.term
            self._streams.clear()
        stream = self._stream_of(message)
        if stream is None:
            return
        appended_count = stream.appended_count
        if message.index <= appended_count:
            for entry in message.entries[appended_count - message.index :]:
                try:
                    self._propose_forwarded(entry.data)
                except ProposalDropped:
                    break  # The follower will ask for the count and send the batch again.
                appended_count += 1
            stream.appended_count = appended_count
        elif message.entries:
            if stream.reported_count == appended_count:
                return  # One report covers all messages that follow a lost one.
            stream.reported_count = appended_count
        if not message.entries or message.index > appended_count:
            answer = Message(
                MSG_FORWARD_RESPONSE,
                message.sender,
                raft.member_id,
                raft.term,
                LogIndex(appended_count),
                context=message.context,
            )
            self._peers.send([answer])

    def _propose_forwarded(self, data: bytes) -> None:
        """Appends a follower's batch to the log and reports its commands to each `OrderListener`.

        Raises ProposalDropped.
        """
        if not self._order_listeners:
            self._raft.propose(data)
            return
        self._credit_bytes += _UNLIMITED_BYTES
        # The listeners rely on this batch following all commands submitted on this member. So send those commands
        # first, with the byte limit lifted. Adding and subtracting, unlike saving and restoring, still charges their
        # bytes.
        self.flush()
        self._credit_bytes -= _UNLIMITED_BYTES
        self._raft.propose(data)
        for command in decode_batch(data):
            self._notify_ordered(command)

    def _stream_of(self, message: Message) -> _Stream | None:
        """Returns the leader's record of the batches that the sender of `message` has forwarded so far.

        Returns None if the message must be ignored. That happens if the sender has restarted its batch numbering since
        it sent the message, or if the leader already tracks STREAMS_MAX other senders.
        """
        nonce = int(_NONCE.unpack(message.context)[0])
        process = (message.sender, nonce >> SNAPSHOT_BITS)
        stream = self._streams.get(process)
        if stream is None and len(self._streams) >= STREAMS_MAX:
            return None
        if stream is None or stream.nonce < nonce:
            stream = self._streams[process] = _Stream(nonce)
        return stream if stream.nonce == nonce else None

    # --- applied entries ---

    def find(self, data: bytes) -> Batch | None:
        """Returns the batch that a log entry's `data` encodes, if this member submitted it. Otherwise returns None.

        Only the oldest unapplied batch is compared, because batches are applied in order.
        """
        head = self.in_flight.head()
        return head if head is not None and data == head.data else None

    def batch_applied(self, batch: Batch) -> None:
        """Removes an applied batch from the queue. Batches are applied in order, so it must be the oldest one."""
        assert self.in_flight.head() is batch, "a batch was applied before those that came first"
        self.in_flight.remove_head()
        self._quiet_ticks = 0

    def term_applied(self, term: Term) -> None:
        """Handles a new term, just before that term's first entry is applied.

        Unapplied `leader_only` commands fail with NotLeader. All other unapplied commands are sent to the new leader.
        """
        self.applied_term = term
        if self._is_leader_only:
            self._pack()  # Pack the queued `leader_only` commands, so that the loop below drops them too.
        for batch in self.in_flight.begin_term():
            self._counts.proposals_failed += len(batch.commands)
            drop_proposals(batch.proposals, NotLeader(), is_decided=True)
        if not self.is_idle:
            self.flush_soon()

    def state_replaced(self, term: Term, error: CoreError) -> None:
        """Handles an installed snapshot, which may or may not contain the batches that were sent to the leader.

        Those batches fail with an unknown outcome, and later batches are numbered from 0 again.
        """
        self.in_flight.drop_sent(error)
        self._nonce = (self._nonce + 1) % (1 << 64)
        self.term_applied(term)

    def drop_all(self, error: CoreError) -> None:
        """Fails all pending commands with `error`, in submission order.

        The outcome of a command that was sent to a leader is unknown. An unsent one is reported as having had no
        effect.
        """
        self.in_flight.drop_all(error)
        proposals, self._proposals, self._commands = self._proposals, [], []
        drop_proposals(proposals, error, is_decided=True)
