"""Raft's terms, votes and roles, and the dispatch of each message. Raft paper §5, thesis §9.6.

    follower -> pre-candidate    the election timer expired; the term does not change yet
    pre-candidate -> candidate   a quorum granted its pre-vote (without pre-vote, directly from follower)
    candidate -> leader          a quorum granted its vote
    any -> follower              a higher term, a leader of the same term, a lost election, or a leader's lost quorum

Invariants:
1. The term never decreases, and a member votes at most once per term.
2. A vote is granted only to a candidate whose log is at least as up to date (leader completeness).
3. While its leader is active, a member ignores campaigns, except one that a leadership transfer has started.
"""

from random import Random
from typing import Final, final

from etcdcore.errors import LogLost, ProposalDropped
from etcdcore.raft.follower import Follower
from etcdcore.raft.membership import apply_change
from etcdcore.raft.messages import (
    ENTRY_NORMAL,
    MSG_APPEND,
    MSG_APPEND_RESPONSE,
    MSG_HEARTBEAT,
    MSG_HEARTBEAT_RESPONSE,
    MSG_PRE_VOTE,
    MSG_PRE_VOTE_RESPONSE,
    MSG_READ_INDEX,
    MSG_READ_INDEX_RESPONSE,
    MSG_SNAPSHOT,
    MSG_TIMEOUT_NOW,
    MSG_TRANSFER_LEADER,
    MSG_VOTE,
    MSG_VOTE_RESPONSE,
    NO_INDEX,
    NO_MEMBER,
    ConfChangeV2,
    ConfState,
    HardState,
    Message,
)
from etcdcore.raft.quorum import VOTE_LOST, VOTE_WON
from etcdcore.raft.read_index import ReadRequest, ReadState
from etcdcore.raft.replicator import (
    ROLE_CANDIDATE,
    ROLE_FOLLOWER,
    ROLE_LEADER,
    ROLE_PRE_CANDIDATE,
    RaftConfig,
)
from etcdcore.raft.storage import Storage
from etcdcore.types import LogIndex, MemberId, Term

CAMPAIGN_PRE_ELECTION: Final = 0
CAMPAIGN_ELECTION: Final = 1
CAMPAIGN_TRANSFER: Final = 2


@final
class Machine(Follower):
    """The Raft state machine of one member. Its outputs accumulate until the next Ready.

    One class handles every role and every kind of message, because all handlers change the same few fields.
    """

    __slots__ = ("_election_timeout", "is_reluctant")

    def __init__(self, config: RaftConfig, storage: Storage, rng: Random) -> None:
        super().__init__(config, storage, rng)
        self._election_timeout = config.election_ticks
        # This member prefers not to become the leader. See `RawNode.set_reluctant`.
        self.is_reluctant = False
        self._become_follower(self.term, NO_MEMBER)

    def hard_state(self) -> HardState:
        return HardState(self.term, self.vote, self.log.committed)

    # --- time ---

    def tick(self) -> None:
        self.election_elapsed += 1
        if self.role == ROLE_LEADER:
            self._tick_leader()
        elif self.election_elapsed >= self._election_timeout and not self._defers_campaign():
            self.election_elapsed = 0
            if self._is_promotable():
                self.campaign()
            else:
                # Unlike in etcd, a learner forgets a silent leader before a new one is elected.
                self.leader_id = NO_MEMBER

    def excuse_silence(self, member_id: MemberId) -> None:
        """Treats another member as recently active, although no message has come from it.

        This delays an election, or keeps a leader from stepping down for lack of a quorum. It never confirms a
        ReadIndex request.
        """
        if self.role == ROLE_LEADER:
            progress = self.tracker.progress.get(member_id)
            if progress is not None:
                progress.is_recently_active = True
        elif member_id == self.leader_id:
            self.election_elapsed = 0

    def _defers_campaign(self) -> bool:
        """Returns whether this member postpones starting an election, so that another member can win first.

        Only a member that prefers not to lead (`is_reluctant`) postpones. It waits until the leader has been silent for
        two election timeouts.
        """
        is_early = self.election_elapsed < 2 * self.config.election_ticks
        return self.is_reluctant and self.leader_id != NO_MEMBER and is_early

    def _tick_leader(self) -> None:
        self.heartbeat_elapsed += 1
        if self.election_elapsed >= self.config.election_ticks:
            self.election_elapsed = 0
            if self.config.check_quorum:
                if not self.tracker.is_quorum_active():
                    self._become_follower(self.term, NO_MEMBER)
                    return
                self.tracker.forget_activity()
            # A transfer that took this long has failed.
            self.transfer_target = NO_MEMBER
            self._maybe_hand_over()
        if self.heartbeat_elapsed >= self.config.heartbeat_ticks:
            self.heartbeat_elapsed = 0
            self.broadcast_heartbeat()
            self.maybe_leave_joint()

    # --- campaigns ---

    def campaign(self) -> None:
        """Starts an election, unless this member leads, is no voter, or has an unapplied snapshot or conf change."""
        if self._can_campaign():
            self._campaign(CAMPAIGN_PRE_ELECTION if self.config.pre_vote else CAMPAIGN_ELECTION)

    def _is_promotable(self) -> bool:
        return self.tracker.config.is_voter(self.member_id) and self.log.unstable.snapshot is None

    def _can_campaign(self) -> bool:
        # A committed but unapplied membership change may require a different quorum from the one known here.
        return self.role != ROLE_LEADER and self._is_promotable() and not self.log.has_unapplied_conf_change()

    def _campaign(self, campaign: int) -> None:
        if campaign == CAMPAIGN_PRE_ELECTION:
            self._become_pre_candidate()
            kind = MSG_PRE_VOTE
            # A pre-vote names the next term without starting it.
            term = Term(self.term + 1)
        else:
            self._become_candidate()
            kind = MSG_VOTE
            term = self.term
        self.tracker.record_vote(self.member_id, True)
        if self.tracker.vote_result() == VOTE_WON:
            self._on_vote_won(campaign)
            return
        for voter in self.tracker.config.all_voters():
            if voter != self.member_id:
                message = Message(
                    kind,
                    voter,
                    self.member_id,
                    term,
                    self.log.last_index(),
                    self.log.last_term(),
                    force=campaign == CAMPAIGN_TRANSFER,
                )
                # The member's own vote counts as soon as another arrives, so it must be durable first.
                if kind == MSG_VOTE:
                    self.after_persist.append(message)
                else:
                    self.before_persist.append(message)

    def _on_vote_won(self, campaign: int) -> None:
        if campaign == CAMPAIGN_PRE_ELECTION:
            self._campaign(CAMPAIGN_ELECTION)
        else:
            self._become_leader()

    # --- roles ---

    def _reset(self, term: Term) -> None:
        assert term >= self.term, f"term goes back from {self.term} to {term}"  # invariant 1
        if term != self.term:
            self.term = term
            self.vote = NO_MEMBER
        self.leader_id = NO_MEMBER
        self._reset_timer()
        self.heartbeat_elapsed = 0
        self.transfer_target = NO_MEMBER
        self.pending_conf_index = NO_INDEX
        self.is_append_due = False
        self.tracker.reset(self.log.last_index())
        self.reads.reset()

    def _reset_timer(self) -> None:
        ticks = self.config.election_ticks
        self.election_elapsed = 0
        self._election_timeout = ticks + self.rng.randrange(ticks)

    def _become_follower(self, term: Term, leader_id: MemberId) -> None:
        self._reset(term)
        self.role = ROLE_FOLLOWER
        self.leader_id = leader_id

    def _become_pre_candidate(self) -> None:
        assert self.role != ROLE_LEADER
        self._reset_timer()
        self.tracker.votes.clear()
        self.role = ROLE_PRE_CANDIDATE
        self.leader_id = NO_MEMBER

    def _become_candidate(self) -> None:
        assert self.role != ROLE_LEADER
        self._reset(Term(self.term + 1))
        self.role = ROLE_CANDIDATE
        self.vote = self.member_id

    def _become_leader(self) -> None:
        assert self.role == ROLE_CANDIDATE
        self._reset(self.term)
        self.role = ROLE_LEADER
        self.leader_id = self.member_id
        # Any entry up to here may be a membership change that is not applied.
        self.pending_conf_index = self.log.last_index()
        progress = self.tracker.progress[self.member_id]
        progress.match = self.log.stable_index()
        progress.become_replicate()
        # Only an entry of its own term lets a leader commit what came before.
        self.term_start = self._append(ENTRY_NORMAL, b"", None)

    # --- messages ---

    def step(self, message: Message) -> None:
        """Processes a peer's message. Stale, late and repeated messages are harmless."""
        if message.reject and message.commit > self.log.committed:
            self._learn_commit(message)
        if message.term > self.term:
            if not self._accept_higher_term(message):
                return
        elif message.term < self.term:
            self._answer_lower_term(message)
            return
        kind = message.kind
        if kind in (MSG_VOTE, MSG_PRE_VOTE):
            self._on_vote_request(message)
        elif self.role == ROLE_LEADER:
            self._step_leader(message)
        elif kind in (MSG_APPEND, MSG_HEARTBEAT, MSG_SNAPSHOT):
            self._step_from_leader(message)
        elif kind in (MSG_VOTE_RESPONSE, MSG_PRE_VOTE_RESPONSE):
            self._on_vote_response(message)
        elif kind == MSG_TIMEOUT_NOW:
            if self.role == ROLE_FOLLOWER and self._can_campaign():
                self._campaign(CAMPAIGN_TRANSFER)
        elif kind == MSG_READ_INDEX_RESPONSE and self.role == ROLE_FOLLOWER:
            self.read_states.append(ReadState(message.index, message.context))

    def _learn_commit(self, message: Message) -> None:
        """Advances this member's commit index to the commit index that a rejected vote reports.

        Does nothing if this member is the leader, or if its log lacks the committed entry.
        """
        # This prevents a deadlock after a leader has removed itself from the cluster. A candidate that does not know
        # that the removal is committed still needs the old leader's vote, which is refused if the candidate's log is
        # shorter. The rejection shows the candidate that the removal is committed, so it no longer needs that vote.
        if (
            message.kind in (MSG_VOTE_RESPONSE, MSG_PRE_VOTE_RESPONSE)
            and self.role != ROLE_LEADER
            and self.log.is_match(message.commit, message.log_term)
        ):
            self.log.commit_to(message.commit)
            if self.role != ROLE_FOLLOWER and self.log.has_unapplied_conf_change():
                # The quorum may have changed, and this member may no longer be a voter.
                self._become_follower(self.term, NO_MEMBER)

    def _refuse_vote(self, kind: int, candidate: MemberId) -> Message:
        committed = self.log.committed
        return Message(
            kind,
            candidate,
            self.member_id,
            self.term,
            log_term=self.log.term_or_zero(committed),
            commit=committed,
            reject=True,
        )

    def _accept_higher_term(self, message: Message) -> bool:
        """Handles a message whose term is higher than this member's. Returns False if the message must be ignored.

        Usually this member becomes a follower in the higher term. There are two exceptions:
        - A pre-vote request or a granted pre-vote changes nothing, because the term that it names has not begun.
        - A vote or pre-vote request is ignored while the current leader is active, unless the request is part of a
          leadership transfer.
        """
        kind = message.kind
        if kind in (MSG_VOTE, MSG_PRE_VOTE):
            if self._is_leader_alive() and not message.force:
                return False  # invariant 3
            if kind == MSG_VOTE:
                self._become_follower(message.term, NO_MEMBER)
            return True
        if kind == MSG_PRE_VOTE_RESPONSE and not message.reject:
            # A granted pre-vote echoes the term that this member asked about, which has not begun.
            return True
        is_from_leader = kind in (MSG_APPEND, MSG_HEARTBEAT, MSG_SNAPSHOT)
        self._become_follower(message.term, message.sender if is_from_leader else NO_MEMBER)
        return True

    def _is_leader_alive(self) -> bool:
        return (
            self.config.check_quorum
            and self.leader_id != NO_MEMBER
            and self.election_elapsed < self.config.election_ticks
        )

    def _answer_lower_term(self, message: Message) -> None:
        kind = message.kind
        if kind in (MSG_APPEND, MSG_HEARTBEAT):
            # With pre-vote or check-quorum, a member with a higher term cannot depose the leader by campaigning. This
            # response makes the leader learn the term.
            if self.config.check_quorum or self.config.pre_vote:
                self.after_persist.append(Message(MSG_APPEND_RESPONSE, message.sender, self.member_id, self.term))
        elif kind == MSG_PRE_VOTE:
            self.before_persist.append(self._refuse_vote(MSG_PRE_VOTE_RESPONSE, message.sender))

    def _on_vote_request(self, message: Message) -> None:
        """Grants or rejects a vote or pre-vote.

        A learner answers too, because it may have been promoted to a voter without knowing it yet.
        """
        is_pre_vote = message.kind == MSG_PRE_VOTE
        can_vote = (
            self.vote == message.sender
            or (self.vote == NO_MEMBER and self.leader_id == NO_MEMBER)
            or (is_pre_vote and message.term > self.term)
        )
        is_granted = can_vote and self.log.is_up_to_date(message.index, message.log_term)  # invariant 2
        if is_pre_vote:
            # A grant carries the requested term; a rejection carries this member's own.
            if is_granted and not self._wins_tie(message):
                self.before_persist.append(Message(MSG_PRE_VOTE_RESPONSE, message.sender, self.member_id, message.term))
            else:
                self.before_persist.append(self._refuse_vote(MSG_PRE_VOTE_RESPONSE, message.sender))
            return
        if is_granted:
            self.election_elapsed = 0
            self.vote = message.sender
            self.after_persist.append(Message(MSG_VOTE_RESPONSE, message.sender, self.member_id, self.term))
        else:
            self.after_persist.append(self._refuse_vote(MSG_VOTE_RESPONSE, message.sender))

    def _wins_tie(self, message: Message) -> bool:
        """Returns True if this member rejects a pre-vote request because it has just started its own pre-vote.

        It rejects only if its own pre-vote began in the current tick, both logs end at the same entry, and its id is
        lower than the sender's. The sender is delayed by one tick at most.
        """
        # etcd has no such tie-break: both members pass the pre-vote and then vote for themselves. If the third member
        # is down, that split vote costs another election timeout.
        return (
            self.role == ROLE_PRE_CANDIDATE
            and self.election_elapsed == 0
            and self.member_id < message.sender
            and (message.index, message.log_term) == (self.log.last_index(), self.log.last_term())
        )

    def _on_vote_response(self, message: Message) -> None:
        if self.role == ROLE_CANDIDATE:
            if message.kind != MSG_VOTE_RESPONSE:
                return
            campaign = CAMPAIGN_ELECTION
        elif self.role == ROLE_PRE_CANDIDATE:
            if message.kind != MSG_PRE_VOTE_RESPONSE:
                return
            campaign = CAMPAIGN_PRE_ELECTION
        else:
            return
        self.tracker.record_vote(message.sender, not message.reject)
        result = self.tracker.vote_result()
        if result == VOTE_WON:
            self._on_vote_won(campaign)
        elif result == VOTE_LOST:
            self._become_follower(self.term, NO_MEMBER)

    def _step_leader(self, message: Message) -> None:
        kind = message.kind
        if kind == MSG_APPEND_RESPONSE:
            self._on_append_response(message)
        elif kind == MSG_HEARTBEAT_RESPONSE:
            self._on_heartbeat_response(message)
        elif kind == MSG_READ_INDEX:
            self.add_read(ReadRequest(message.sender, message.context))
        elif kind == MSG_TRANSFER_LEADER:
            self._start_transfer(MemberId(message.index))
        else:
            assert kind != MSG_APPEND and kind != MSG_SNAPSHOT, f"two leaders in term {self.term}: {message!r}"

    def _step_from_leader(self, message: Message) -> None:
        if self.role != ROLE_FOLLOWER:
            self._become_follower(self.term, message.sender)
        self.election_elapsed = 0
        self.leader_id = message.sender
        if message.kind == MSG_APPEND:
            self._on_append(message)
        elif message.kind == MSG_HEARTBEAT:
            self._check_nothing_lost(message.commit)
            self.log.commit_to(message.commit)
            self.leader_commit = message.index
            self.before_persist.append(
                Message(
                    MSG_HEARTBEAT_RESPONSE,
                    message.sender,
                    self.member_id,
                    self.term,
                    reject=self.is_reluctant,  # On a heartbeat response, this flag means "prefer another leader".
                    context=message.context,
                )
            )
        else:
            self._on_snapshot(message)

    def _check_nothing_lost(self, acknowledged: LogIndex) -> None:
        """Raises LogLost if this member's log has lost entries that the member had acknowledged to the leader.

        `acknowledged` is the commit index from a heartbeat. The leader caps that index at the last entry that this
        member has acknowledged, so an intact log always reaches it.
        """
        if acknowledged > self.log.last_index():
            raise LogLost(
                f"this member has acknowledged the log up to {acknowledged}, but has it up to {self.log.last_index()}: "
                "its data directory is an older copy, or its disk has lost writes; "
                "erase the directory and replace the member (docs/members.md)"
            )

    # --- calls from the driver ---

    def apply_conf_change(self, change: ConfChangeV2) -> ConfState:
        """Applies a committed membership change. An invalid change raises ConfChangeRefused, on every member."""
        config = apply_change(self.tracker.config, change)
        self.tracker.switch(config, self.log.last_index())
        if self.role == ROLE_LEADER:
            self._lead_new_configuration()
        return config.conf_state()

    def _lead_new_configuration(self) -> None:
        # A smaller quorum may commit more entries, and new members need the log.
        self._maybe_commit()
        self.is_append_due = True
        self._maybe_finish_reads()
        if not self.tracker.config.is_voter(self.transfer_target):
            self.transfer_target = NO_MEMBER
        self._maybe_hand_over()

    def _maybe_hand_over(self) -> None:
        """Transfers leadership to the most up-to-date voter if a membership change has removed or demoted this leader.

        See Raft thesis §4.2.2.
        """
        config = self.tracker.config
        if config.is_voter(self.member_id) or self.transfer_target != NO_MEMBER:
            return
        best = NO_MEMBER
        for voter in config.voters:
            progress = self.tracker.progress[voter]
            if best == NO_MEMBER or progress.match > self.tracker.progress[best].match:
                best = voter
        # Merely stepping down could block the next election. Members that do not know yet that the change is committed
        # still need the old leader's vote, which it would refuse to any candidate with a shorter log.
        self._start_transfer(best)

    def applied(self, index: LogIndex) -> None:
        """Records that the caller has applied the log up to `index`, or installed a snapshot that ends there."""
        self.log.applied_to(index)
        if self.tracker.config.auto_leave:
            self.maybe_leave_joint()

    def read_index(self, context: bytes) -> None:
        """Starts a ReadIndex request, whose result appears as a ReadState in a later Ready.

        Without a leader the request is dropped, so the caller must retry.
        """
        if self.role == ROLE_LEADER:
            self.add_read(ReadRequest(self.member_id, context))
        elif self.leader_id != NO_MEMBER:
            self.before_persist.append(
                Message(MSG_READ_INDEX, self.leader_id, self.member_id, self.term, context=context)
            )

    def transfer_leadership(self, target: MemberId) -> None:
        """Starts a leadership transfer to the voter `target`. A follower forwards the request to the leader.

        Raises ProposalDropped if no leader is known.
        """
        if self.role == ROLE_LEADER:
            self._start_transfer(target)
        elif self.leader_id != NO_MEMBER:
            self.before_persist.append(
                Message(MSG_TRANSFER_LEADER, self.leader_id, self.member_id, self.term, LogIndex(target))
            )
        else:
            raise ProposalDropped("there is no leader")

    def check_invariants(self) -> None:
        """Asserts that the log, the members' progress and this member's role are consistent."""
        self.log.check_invariants()
        self.tracker.check_invariants()
        if self.role == ROLE_LEADER:
            assert self.leader_id == self.member_id
            assert self.vote == self.member_id  # invariant 1
            assert self.term_start < self.log.first_index() or self.log.term(self.term_start) == self.term
            for progress in self.tracker.progress.values():
                assert progress.match <= self.log.last_index()
            own = self.tracker.progress.get(self.member_id)
            assert own is None or own.match <= self.log.stable_index()  # invariant 3 of `replicator`
        else:
            assert self.leader_id != self.member_id
            assert self.transfer_target == NO_MEMBER
            assert not self.reads.waiting and not self.reads.is_running()
