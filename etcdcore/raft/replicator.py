"""The leader's side of Raft: replicating the log, committing entries, confirming reads and transferring leadership.

`Replicator` is a base class of `Machine`, which adds terms, votes and roles.

Invariants:
1. A leader never overwrites or deletes entries in its log. Raft paper §5.3, leader append-only.
2. Only an entry of the leader's own term is committed by counting replicas. Earlier entries are committed with it. Raft
   paper §5.4.2.
3. A leader counts itself toward a quorum only for entries that are on its own disk. It may send entries before they are
   durable, but sends nothing before its term is durable: a leader that forgot its term could lead twice in that term.
4. At most one membership change is in the log and not applied.
"""

from random import Random
from typing import Final

from etcdcore.errors import ConfChangeRefused, LogCompacted, ProposalDropped
from etcdcore.raft.encoding import encode_conf_change
from etcdcore.raft.log import RaftLog
from etcdcore.raft.membership import apply_change, configuration_from
from etcdcore.raft.messages import (
    ENTRY_CONF_CHANGE,
    ENTRY_NORMAL,
    MSG_APPEND,
    MSG_HEARTBEAT,
    MSG_READ_INDEX_RESPONSE,
    MSG_SNAPSHOT,
    MSG_TIMEOUT_NOW,
    NO_INDEX,
    NO_MEMBER,
    ConfChangeV2,
    Entry,
    Message,
    SnapshotMeta,
)
from etcdcore.raft.progress import PROBE, REPLICATE, SNAPSHOT, Progress
from etcdcore.raft.read_index import ReadRequest, ReadRounds, ReadState
from etcdcore.raft.storage import Storage, size_of
from etcdcore.raft.tracker import Tracker
from etcdcore.types import LogIndex, MemberId, Term

ROLE_FOLLOWER: Final = 0
ROLE_PRE_CANDIDATE: Final = 1
ROLE_CANDIDATE: Final = 2
ROLE_LEADER: Final = 3

ROLE_NAMES: Final = ("follower", "pre_candidate", "candidate", "leader")

# Whether, and why, an append without entries is sent.
EMPTY_SKIP: Final = 0
"""An option for sending appends: if there are no entries to send, send nothing."""
EMPTY_COMMIT: Final = 1
"""An option for sending appends: send one even without entries, to announce the commit index."""
EMPTY_PROBE: Final = 2
"""An option for sending appends: send one even without entries, to find where the follower's log matches."""

CATCH_UP_APPEND_BYTES: Final = 128 * 1024
CATCH_UP_APPENDS: Final = 2
"""The number of appends that the leader sends for each response from a follower that is catching up.

It is small because a long burst of appends would delay the leader's clients. It is above 1 so that the number of
appends in flight grows with every round trip, as in TCP's slow start.
"""


class RaftConfig:
    """The settings of one member's Raft.

    The defaults are etcd's: a heartbeat every tick and an election timeout of ten ticks. etcd's tick is 100 ms.
    """

    __slots__ = (
        "applied",
        "check_quorum",
        "election_ticks",
        "heartbeat_ticks",
        "inflight_max",
        "max_message_bytes",
        "member_id",
        "pre_vote",
    )

    def __init__(
        self,
        member_id: MemberId,
        election_ticks: int = 10,
        heartbeat_ticks: int = 1,
        max_message_bytes: int = 1 << 20,
        inflight_max: int = 512,
        pre_vote: bool = True,
        check_quorum: bool = True,
        applied: LogIndex = NO_INDEX,
    ) -> None:
        if member_id == NO_MEMBER:
            raise ValueError("expected a member id other than 0")
        if not 0 < heartbeat_ticks < election_ticks:
            raise ValueError(f"expected 0 < heartbeat ticks < election ticks, got {heartbeat_ticks}, {election_ticks}")
        if inflight_max < 1:
            raise ValueError(f"expected a window of one message at least, got {inflight_max}")
        self.member_id: Final = member_id
        self.election_ticks: Final = election_ticks
        self.heartbeat_ticks: Final = heartbeat_ticks
        self.max_message_bytes: Final = max_message_bytes
        self.inflight_max: Final = inflight_max
        self.pre_vote: Final = pre_vote
        self.check_quorum: Final = check_quorum
        self.applied: Final = applied


class Replicator:
    """The Raft state that all roles share, and the leader's operations on that state."""

    __slots__ = (
        "after_persist",
        "before_persist",
        "config",
        "election_elapsed",
        "heartbeat_elapsed",
        "is_append_due",
        "is_snapshot_wanted",
        "leader_commit",
        "leader_id",
        "log",
        "member_id",
        "pending_conf_index",
        "read_states",
        "reads",
        "rng",
        "role",
        "term",
        "term_start",
        "tracker",
        "transfer_target",
        "vote",
    )

    def __init__(self, config: RaftConfig, storage: Storage, rng: Random) -> None:
        hard_state, conf_state = storage.initial_state()
        self.config: Final = config
        self.member_id: Final = config.member_id
        self.rng: Final = rng
        self.log: Final = RaftLog(storage, hard_state.commit, config.applied)
        self.tracker: Final = Tracker(config.member_id, configuration_from(conf_state), config.inflight_max)
        self.reads: Final = ReadRounds()
        # A crash may have left an entry or a snapshot without the hard state that was written after it. That term has
        # begun, but no vote was sent in it, because votes wait for the hard state.
        last_term = self.log.last_term()
        self.term: Term = Term(max(hard_state.term, last_term))
        self.vote: MemberId = hard_state.vote if hard_state.term >= last_term else NO_MEMBER
        self.role = ROLE_FOLLOWER
        self.leader_id: MemberId = NO_MEMBER
        # The leader's commit index from its last heartbeat. This log may be far behind it.
        self.leader_commit: LogIndex = NO_INDEX
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        self.transfer_target: MemberId = NO_MEMBER
        # The membership change that must be applied before the next one may be proposed (invariant 4).
        self.pending_conf_index: LogIndex = NO_INDEX
        # The first entry of a leader's own term.
        self.term_start: LogIndex = NO_INDEX
        # Set when entries or a new commit index must be sent. The append messages are built only when the caller takes
        # the next Ready, so that one message to each member covers all proposals and commits since the last Ready.
        self.is_append_due = False
        # A member needs a snapshot that the storage doesn't have.
        self.is_snapshot_wanted = False
        self.before_persist: list[Message] = []
        self.after_persist: list[Message] = []
        self.read_states: list[ReadState] = []

    # --- proposals ---

    def propose(self, data: bytes, payload: object | None) -> LogIndex:
        """Appends a command to the leader's log and returns its index.

        Raises ProposalDropped if this member does not lead, is no longer a voter, or is transferring leadership.
        """
        self._check_can_propose()
        return self._append(ENTRY_NORMAL, data, payload)

    def propose_conf_change(self, change: ConfChangeV2) -> LogIndex:
        """Appends a membership change to the leader's log and returns its index.

        Raises ConfChangeRefused if the change is invalid or another change is pending. (etcd's raft reports no error:
        it appends an empty entry, and the proposer times out.)
        """
        self._check_can_propose()
        if self.pending_conf_index > self.log.applied:
            raise ConfChangeRefused(
                f"the change at {self.pending_conf_index} may be pending, applied up to {self.log.applied}"
            )
        apply_change(self.tracker.config, change)
        index = self._append(ENTRY_CONF_CHANGE, encode_conf_change(change), None)
        self.pending_conf_index = index
        return index

    def maybe_leave_joint(self) -> None:
        """Proposes to leave the current joint configuration, if this member is the leader and `auto_leave` is set.

        Does nothing while a membership change is unapplied or a leadership transfer is in progress.
        """
        if (
            self.role == ROLE_LEADER
            and self.tracker.config.auto_leave
            and self.pending_conf_index <= self.log.applied
            and self.transfer_target == NO_MEMBER
        ):
            self.pending_conf_index = self._append(ENTRY_CONF_CHANGE, encode_conf_change(ConfChangeV2()), None)

    def _check_can_propose(self) -> None:
        if self.role != ROLE_LEADER:
            raise ProposalDropped("not the leader")
        if self.transfer_target != NO_MEMBER:
            raise ProposalDropped("leadership is being transferred")
        if not self.tracker.config.is_voter(self.member_id):
            raise ProposalDropped("this leader is no voter any more")

    def _append(self, kind: int, data: bytes, payload: object | None) -> LogIndex:
        index = LogIndex(self.log.last_index() + 1)
        self.log.append_one(Entry(index, self.term, kind, data, payload))  # invariant 1
        self.is_append_due = True
        return index

    # --- sending ---

    def flush_appends(self) -> None:
        """Sends each member the entries that it lacks, as far as flow control allows. Called once per Ready."""
        if not self.is_append_due:
            return
        self.is_append_due = False
        for peer in self.tracker.peers:
            progress = self.tracker.progress[peer]
            if self._maybe_send_append(peer, progress, EMPTY_COMMIT):
                self._send_more(peer, progress)

    def broadcast_heartbeat(self) -> None:
        """Sends a heartbeat to every peer. The responses also confirm the leadership for pending ReadIndex requests."""
        context = self.reads.context()
        committed = self.log.committed
        for peer in self.tracker.peers:
            # Cap it at the member's match index, because the rest of its log may conflict.
            commit = LogIndex(min(self.tracker.progress[peer].match, committed))
            self._send_as_leader(
                Message(MSG_HEARTBEAT, peer, self.member_id, self.term, committed, commit=commit, context=context)
            )

    def _send_more(self, peer: MemberId, progress: Progress) -> None:
        count = 0
        while self._maybe_send_append(peer, progress, EMPTY_SKIP):
            count += 1
            if count >= CATCH_UP_APPENDS and progress.next <= self.log.committed:
                return

    def _maybe_send_append(self, peer: MemberId, progress: Progress, empty_use: int) -> bool:
        """Sends the peer its next entries, or a snapshot if those are compacted. Returns whether anything was sent.

        Nothing is sent while flow control pauses the peer. `empty_use`, an EMPTY_* constant, decides whether an append
        without entries is sent.
        """
        if progress.is_paused():
            return False
        log = self.log
        previous = LogIndex(progress.next - 1)
        last = log.last_index()
        if empty_use == EMPTY_SKIP and previous >= last:
            return False
        bytes_max = self.config.max_message_bytes
        if progress.next <= log.committed:
            bytes_max = min(bytes_max, CATCH_UP_APPEND_BYTES)
        try:
            previous_term = log.term(previous)
            if progress.state == REPLICATE and progress.is_window_full():
                entries: list[Entry] = []
            else:
                entries = log.entries(progress.next, LogIndex(last + 1), bytes_max)
        except LogCompacted:
            return self._maybe_send_snapshot(peer, progress)
        if not entries and empty_use == EMPTY_SKIP:
            return False
        # An append that only announces the commit index needs no response: the appends in flight get their own, and a
        # heartbeat response reveals any that were lost.
        is_commit_only = not entries and empty_use == EMPTY_COMMIT and progress.state == REPLICATE
        self._send_as_leader(
            Message(
                MSG_APPEND,
                peer,
                self.member_id,
                self.term,
                previous,
                previous_term,
                log.committed,
                entries,
                reject=is_commit_only,  # On an append, this flag means "no response is needed on success".
            )
        )
        progress.sent(len(entries), size_of(entries))
        return True

    def _maybe_send_snapshot(self, peer: MemberId, progress: Progress) -> bool:
        if not progress.is_recently_active:
            return False
        snapshot = self.log.storage.snapshot()
        if snapshot is None or not self._is_snapshot_for(snapshot.meta, peer):
            # Ask the caller for a snapshot. The next heartbeat response retries.
            self.is_snapshot_wanted = True
            return False
        progress.become_snapshot(snapshot.meta.index)
        self._send_as_leader(Message(MSG_SNAPSHOT, peer, self.member_id, self.term, snapshot=snapshot))
        return True

    def _is_snapshot_for(self, meta: SnapshotMeta, peer: MemberId) -> bool:
        """Returns whether a snapshot can be sent to the peer.

        The snapshot's configuration must include the peer, and the log must still hold all entries after the snapshot.
        """
        state = meta.conf_state
        return meta.index + 1 >= self.log.first_index() and (
            peer in state.voters or peer in state.learners or peer in state.voters_outgoing
        )

    def _send_as_leader(self, message: Message) -> None:
        if self.log.stable_index() >= self.term_start:
            self.before_persist.append(message)
        else:
            self.after_persist.append(message)  # invariant 3

    # --- responses ---

    def persisted(self, index: LogIndex, term: Term) -> None:
        """Records that this member's log is durable up to (index, term). A leader may then commit more entries."""
        if self.log.unstable.persisted(index, term) and self.role == ROLE_LEADER:
            self._count_own_log()

    def _count_own_log(self) -> None:
        progress = self.tracker.progress.get(self.member_id)
        if progress is not None and progress.maybe_update(self.log.stable_index()):
            self._maybe_commit()

    def _maybe_commit(self) -> bool:
        """Commits the highest index that a quorum has stored, if that entry is of the current term.

        Returns whether the commit index advanced.
        """
        log = self.log
        index = self.tracker.committed()
        if index <= log.committed or log.term_or_zero(index) != self.term:
            return False
        log.commit_to(index)
        self.is_append_due = True
        if self.reads.waiting:
            self._maybe_start_reads()
        return True

    def _on_append_response(self, message: Message) -> None:
        progress = self.tracker.progress.get(message.sender)
        if progress is None:
            return
        progress.is_recently_active = True
        peer = message.sender
        if message.reject and message.force:
            # Both flags together request a snapshot: the member has just joined and has no configuration yet.
            progress.is_sending_paused = True
            if progress.match == 0 and progress.state != SNAPSHOT:
                self._maybe_send_snapshot(peer, progress)
            return
        if message.reject:
            next_match = message.reject_hint
            if message.log_term > 0:
                # The member's entry at the hint has log_term; above it our own entries of later terms can't match.
                next_match = self.log.find_conflict_by_term(message.reject_hint, message.log_term)[0]
            if progress.maybe_back_up(message.index, next_match):
                if progress.state == REPLICATE:
                    progress.become_probe()
                self._maybe_send_append(peer, progress, EMPTY_PROBE)
            return
        was_paused = progress.is_paused()
        is_new = progress.maybe_update(message.index)
        if not is_new and not (progress.match == message.index and progress.state == PROBE):
            return
        if progress.state == PROBE:
            progress.become_replicate()
        elif progress.state == SNAPSHOT:
            if progress.match + 1 >= self.log.first_index():
                progress.become_replicate()
        else:
            progress.free_up_to(message.index)
        if not self._maybe_commit() and was_paused:
            # The member may have missed a commit index while it was paused.
            self._maybe_send_append(peer, progress, EMPTY_COMMIT)
        self._send_more(peer, progress)
        self._maybe_send_timeout_now(peer, progress)

    def _on_heartbeat_response(self, message: Message) -> None:
        progress = self.tracker.progress.get(message.sender)
        if progress is None:
            return
        progress.is_recently_active = True
        # On a heartbeat response, `reject` means that the member prefers not to become the leader.
        progress.is_reluctant = message.reject
        progress.is_sending_paused = False
        if progress.match < self.log.last_index() or progress.state == PROBE:
            # This detects a lost append: the member rejects the empty one, and probing starts.
            self._maybe_send_append(message.sender, progress, EMPTY_PROBE)
        if self.reads.acknowledge(message.sender, message.context):
            self._maybe_finish_reads()

    def report_unreachable(self, peer: MemberId) -> None:
        """Puts the peer back into the PROBE state, because a message to it failed and appends may have been lost."""
        progress = self.tracker.progress.get(peer)
        if self.role == ROLE_LEADER and progress is not None and progress.state == REPLICATE:
            progress.become_probe()

    def report_snapshot(self, peer: MemberId, is_installed: bool) -> None:
        """Puts the peer back into the PROBE state once a snapshot transfer to it has succeeded or failed."""
        progress = self.tracker.progress.get(peer)
        if self.role != ROLE_LEADER or progress is None or progress.state != SNAPSHOT:
            return
        if not is_installed:
            progress.pending_snapshot = NO_INDEX
        progress.become_probe()
        # Wait for the member's next append response or heartbeat response before sending again.
        progress.is_sending_paused = True

    # --- reads ---

    def add_read(self, request: ReadRequest) -> None:
        """Accepts a ReadIndex request on the leader, and answers it once a quorum has confirmed the leadership.

        A follower that sends a request thereby confirms the leadership itself, because the request carries the current
        term. With three voters, the leader and that follower are already a quorum, so no heartbeats are needed.
        """
        is_known = self.log.committed >= self.term_start
        if is_known and self.tracker.is_quorum({self.member_id: True, request.member_id: True}):
            self._answer_reads([request], self.log.committed)
            return
        self.reads.add(request)
        self._maybe_start_reads()

    def lone_read_index(self) -> LogIndex:
        """Returns the index for a linearizable read if this member is the leader and the only voter, otherwise 0.

        A single voter needs no heartbeats to confirm its leadership.
        """
        if self.role != ROLE_LEADER or not self.tracker.is_alone() or self.log.committed < self.term_start:
            return NO_INDEX
        return self.log.committed

    def _maybe_start_reads(self) -> None:
        log = self.log
        if self.reads.is_running() or not self.reads.waiting:
            return
        if log.committed < self.term_start:
            # Until then this leader may not know all commits of earlier terms. `_maybe_commit` retries.
            return
        if self.tracker.is_alone():
            self._answer_reads(self.reads.take_waiting(), log.committed)
            return
        self.reads.start(log.committed, self.member_id)
        self.broadcast_heartbeat()

    def _maybe_finish_reads(self) -> None:
        if self.reads.is_running() and self.tracker.is_quorum(self.reads.acks):
            index = self.reads.index
            self._answer_reads(self.reads.finish(), index)
            self._maybe_start_reads()

    def _answer_reads(self, requests: list[ReadRequest], index: LogIndex) -> None:
        for request in requests:
            if request.member_id == self.member_id:
                self.read_states.append(ReadState(index, request.context))
            else:
                self.before_persist.append(
                    Message(
                        MSG_READ_INDEX_RESPONSE,
                        request.member_id,
                        self.member_id,
                        self.term,
                        index,
                        context=request.context,
                    )
                )

    # --- transfer ---

    def _start_transfer(self, target: MemberId) -> None:
        """Starts a leadership transfer: sends the target any missing entries, then TimeoutNow. Raft thesis §3.10."""
        progress = self.tracker.progress.get(target)
        if progress is None or progress.is_learner or target == self.member_id or target == self.transfer_target:
            return
        self.transfer_target = target
        # The transfer gets one election timeout. After that, proposals are accepted again.
        self.election_elapsed = 0
        if progress.match == self.log.last_index():
            self._maybe_send_timeout_now(target, progress)
        else:
            self._maybe_send_append(target, progress, EMPTY_PROBE)

    def _maybe_send_timeout_now(self, peer: MemberId, progress: Progress) -> None:
        if peer == self.transfer_target and progress.match == self.log.last_index():
            self._send_as_leader(Message(MSG_TIMEOUT_NOW, peer, self.member_id, self.term))
