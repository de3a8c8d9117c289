"""Tests Raft's rules for terms, votes and roles."""

import pytest

from etcdcore.errors import ConfChangeRefused, ProposalDropped
from etcdcore.raft.messages import (
    CHANGE_REMOVE,
    ENTRY_CONF_CHANGE,
    MSG_APPEND,
    MSG_APPEND_RESPONSE,
    MSG_HEARTBEAT,
    MSG_HEARTBEAT_RESPONSE,
    MSG_PRE_VOTE,
    MSG_PRE_VOTE_RESPONSE,
    MSG_READ_INDEX,
    MSG_SNAPSHOT,
    MSG_TIMEOUT_NOW,
    MSG_VOTE,
    MSG_VOTE_RESPONSE,
    ConfChange,
    ConfChangeV2,
    ConfState,
    Entry,
    Message,
    Snapshot,
    SnapshotMeta,
)
from etcdcore.raft.replicator import ROLE_CANDIDATE, ROLE_FOLLOWER, ROLE_LEADER, ROLE_PRE_CANDIDATE
from etcdcore.types import LogIndex, MemberId, Term
from tests.unit.etcdcore.raft.harness import ME, acknowledge, deliver, elect, kinds, machine, take, write


def vote_of(messages: list[Message]) -> bool:
    """Returns True if the vote response grants the vote. `messages` must hold only that response."""
    assert len(messages) == 1
    return not messages[0].reject


def test_a_follower_campaigns_within_two_election_timeouts() -> None:
    raft = machine()
    for _ in range(9):
        raft.tick()
    assert raft.role == ROLE_FOLLOWER
    for _ in range(11):
        raft.tick()
    assert raft.role == ROLE_CANDIDATE
    assert (raft.term, raft.vote) == (1, ME)


def test_heartbeats_keep_a_follower_from_campaigning() -> None:
    raft = machine(term=1)
    for _ in range(60):
        raft.tick()
        deliver(raft, MSG_HEARTBEAT, 2)
    assert raft.role == ROLE_FOLLOWER
    assert raft.leader_id == 2


def test_a_vote_request_waits_for_the_disk_and_a_pre_vote_request_does_not() -> None:
    """One granted vote can complete the quorum, so the candidate's own vote must be durable first."""
    raft = machine()
    raft.campaign()
    assert kinds(raft.after_persist) == [MSG_VOTE, MSG_VOTE]
    assert raft.before_persist == []
    raft = machine(pre_vote=True)
    raft.campaign()
    assert kinds(raft.before_persist) == [MSG_PRE_VOTE, MSG_PRE_VOTE]


def test_vote_and_append_responses_wait_for_the_disk() -> None:
    raft = machine(1, term=1)
    raft.step(Message(MSG_VOTE, ME, MemberId(2), Term(2), LogIndex(1), Term(1)))
    assert kinds(raft.after_persist) == [MSG_VOTE_RESPONSE]
    raft.step(Message(MSG_APPEND, ME, MemberId(2), Term(2), LogIndex(1), Term(1)))
    assert kinds(raft.after_persist) == [MSG_VOTE_RESPONSE, MSG_APPEND_RESPONSE]
    assert raft.before_persist == []


def test_a_member_votes_once_per_term_and_repeats_that_vote() -> None:
    raft = machine()
    assert vote_of(deliver(raft, MSG_VOTE, 2, 1))
    assert not vote_of(deliver(raft, MSG_VOTE, 3, 1))
    assert vote_of(deliver(raft, MSG_VOTE, 2, 1))
    assert vote_of(deliver(raft, MSG_VOTE, 3, 2))


def test_a_vote_survives_a_restart() -> None:
    assert not vote_of(deliver(machine(term=1, vote=2), MSG_VOTE, 3, 1))


def test_a_candidate_whose_log_is_not_up_to_date_gets_no_vote() -> None:
    """Raft paper §5.4.1."""
    for index, log_term, is_granted in ((1, 2, False), (5, 1, False), (2, 2, True), (1, 3, True)):
        fields = {"index": LogIndex(index), "log_term": Term(log_term)}
        assert vote_of(deliver(machine(1, 2, term=2), MSG_VOTE, 2, 5, **fields)) == is_granted
        assert vote_of(deliver(machine(1, 2, term=2), MSG_PRE_VOTE, 2, 5, **fields)) == is_granted


def test_a_pre_vote_changes_nothing_at_the_voter() -> None:
    raft = machine(term=1)
    answer = deliver(raft, MSG_PRE_VOTE, 2, 2)
    assert vote_of(answer)
    assert answer[0].term == 2
    assert (raft.term, raft.vote) == (1, 0)
    assert vote_of(deliver(raft, MSG_PRE_VOTE, 3, 2))


def test_a_pre_candidate_raises_its_term_only_once_a_quorum_would_vote_for_it() -> None:
    raft = machine(term=4, pre_vote=True)
    raft.campaign()
    requests = take(raft)
    assert [message.term for message in requests] == [5, 5]
    assert (raft.role, raft.term) == (ROLE_PRE_CANDIDATE, 4)
    messages = deliver(raft, MSG_PRE_VOTE_RESPONSE, 2, 5)
    assert (raft.role, raft.term, kinds(messages)) == (ROLE_CANDIDATE, 5, [MSG_VOTE, MSG_VOTE])


def test_a_pre_candidate_that_is_refused_goes_back_to_follower() -> None:
    raft = machine(term=4, pre_vote=True)
    raft.campaign()
    take(raft)
    for voter in (2, 3):
        deliver(raft, MSG_PRE_VOTE_RESPONSE, voter, reject=True)
    assert (raft.role, raft.term) == (ROLE_FOLLOWER, 4)


def test_one_of_two_simultaneous_pre_candidates_with_equal_logs_yields() -> None:
    """Otherwise each candidate would vote for itself, and without a third voter both would wait for another timeout."""

    def grants_pre_vote(sender: int, index: int = 1) -> bool:
        return vote_of(deliver(raft, MSG_PRE_VOTE, sender, 2, index=LogIndex(index), log_term=Term(1)))

    raft = machine(1, term=1, pre_vote=True)
    assert grants_pre_vote(2), "a follower grants the pre-vote"
    raft.campaign()
    take(raft)
    assert not grants_pre_vote(2)
    assert grants_pre_vote(2, index=2), "a longer log has priority"
    raft.tick()
    assert grants_pre_vote(2), "after a tick it yields, as it may be unable to win"


def test_campaigns_are_ignored_while_the_leader_is_active_unless_forced() -> None:
    """Leader stickiness, Raft thesis §4.2.3 and §3.10."""
    raft = machine(term=1, check_quorum=True)
    deliver(raft, MSG_HEARTBEAT, 2)
    assert deliver(raft, MSG_VOTE, 3, 9) == []
    assert deliver(raft, MSG_PRE_VOTE, 3, 9) == []
    assert raft.term == 1
    assert vote_of(deliver(raft, MSG_VOTE, 3, 9, force=True))
    assert raft.term == 9


def test_a_vote_rejection_carries_the_commit_index() -> None:
    """Otherwise a removed leader with a longer log could block every election among the remaining voters."""
    voter = machine(1, 1, 2, term=2, commit=2)
    refusal = deliver(voter, MSG_VOTE, 2, 2, index=LogIndex(2), log_term=Term(1))[0]
    assert (refusal.reject, refusal.commit, refusal.log_term) == (True, 2, 1)
    candidate = machine(1, 1, term=2)
    candidate.campaign()
    take(candidate)
    deliver(candidate, MSG_VOTE_RESPONSE, 2, reject=True, commit=LogIndex(2), log_term=Term(1))
    assert candidate.log.committed == 2


def test_a_candidate_that_learns_of_a_membership_change_gives_up() -> None:
    """The candidate could be elected by the wrong quorum, or the change could remove it."""
    raft = machine(1, term=1)
    entry = Entry(LogIndex(2), Term(1), ENTRY_CONF_CHANGE)
    deliver(raft, MSG_APPEND, 2, index=LogIndex(1), log_term=Term(1), entries=[entry])
    write(raft)
    raft.campaign()
    take(raft)
    deliver(raft, MSG_VOTE_RESPONSE, 2, reject=True, commit=LogIndex(2), log_term=Term(1))
    assert (raft.role, raft.vote, raft.log.committed) == (ROLE_FOLLOWER, ME, 2)


def test_a_commit_index_for_an_entry_that_the_log_lacks_is_ignored() -> None:
    candidate = machine(1, 1, term=2)
    candidate.campaign()
    take(candidate)
    deliver(candidate, MSG_VOTE_RESPONSE, 2, reject=True, commit=LogIndex(2), log_term=Term(2))
    deliver(candidate, MSG_VOTE_RESPONSE, 3, reject=True, commit=LogIndex(3), log_term=Term(1))
    assert candidate.log.committed == 0


def test_once_the_leader_was_silent_for_a_timeout_votes_are_given_again() -> None:
    raft = machine(term=1, check_quorum=True)
    deliver(raft, MSG_HEARTBEAT, 2)
    for _ in range(10):
        raft.election_elapsed += 1
    assert vote_of(deliver(raft, MSG_VOTE, 3, 2))


def test_a_candidate_wins_with_a_quorum_and_appends_an_empty_entry() -> None:
    raft = machine(1, term=1)
    elect(raft)
    assert (raft.role, raft.term, raft.leader_id) == (ROLE_LEADER, 2, ME)
    assert (raft.log.last_index(), raft.log.last_term()) == (2, 2)


def test_a_candidate_loses_to_a_leader_of_its_term() -> None:
    raft = machine()
    raft.campaign()
    take(raft)
    deliver(raft, MSG_APPEND, 3)
    assert (raft.role, raft.leader_id, raft.term) == (ROLE_FOLLOWER, 3, 1)


def test_a_higher_term_makes_any_leader_a_follower() -> None:
    raft = machine()
    elect(raft)
    deliver(raft, MSG_APPEND_RESPONSE, 2, 7)
    assert (raft.role, raft.term, raft.vote, raft.leader_id) == (ROLE_FOLLOWER, 7, 0, 0)


def test_a_stale_leader_is_answered_with_the_new_term() -> None:
    raft = machine(term=5, check_quorum=True)
    answer = deliver(raft, MSG_HEARTBEAT, 2, 3)
    assert (kinds(answer), answer[0].term) == ([MSG_APPEND_RESPONSE], 5)
    assert raft.leader_id == 0
    answer = deliver(raft, MSG_PRE_VOTE, 2, 3)
    assert (answer[0].reject, answer[0].term) == (True, 5)
    assert deliver(raft, MSG_VOTE, 2, 3) == []


def test_a_learner_forgets_its_leader_after_an_election_timeout() -> None:
    """Otherwise the learner would serve stale data for as long as there is no quorum."""
    raft = machine(voters=(2, 3), learners=(1,))
    deliver(raft, MSG_HEARTBEAT, 2, 1)
    assert raft.leader_id == 2
    for _ in range(2 * raft.config.election_ticks):
        raft.tick()
    assert raft.leader_id == 0
    deliver(raft, MSG_HEARTBEAT, 2, 1)
    assert raft.leader_id == 2


def test_learners_vote_but_do_not_campaign() -> None:
    raft = machine(voters=(2, 3), learners=(1,))
    raft.campaign()
    for _ in range(50):
        raft.tick()
    assert raft.role == ROLE_FOLLOWER
    assert vote_of(deliver(raft, MSG_VOTE, 2, 1))


def test_a_member_does_not_campaign_before_it_applies_a_committed_membership_change() -> None:
    raft = machine(1, term=1)
    entry = Entry(LogIndex(2), Term(1), ENTRY_CONF_CHANGE)
    deliver(raft, MSG_APPEND, 2, index=LogIndex(1), log_term=Term(1), commit=LogIndex(2), entries=[entry])
    raft.campaign()
    assert raft.role == ROLE_FOLLOWER
    write(raft)
    raft.log.take_committed()
    raft.applied(LogIndex(2))
    raft.campaign()
    assert raft.role == ROLE_CANDIDATE


def test_the_transfer_target_campaigns_at_once_and_by_force() -> None:
    raft = machine(term=1, pre_vote=True, check_quorum=True)
    deliver(raft, MSG_HEARTBEAT, 2)
    messages = deliver(raft, MSG_TIMEOUT_NOW, 2)
    assert kinds(messages) == [MSG_VOTE, MSG_VOTE]
    assert all(message.force for message in messages)


def test_check_quorum_makes_an_isolated_leader_step_down_in_its_own_term() -> None:
    raft = machine(check_quorum=True)
    elect(raft)
    for _ in range(20):
        raft.tick()
    assert (raft.role, raft.term) == (ROLE_FOLLOWER, 1)
    with pytest.raises(ProposalDropped):
        raft.propose(b"x", None)


def test_a_leader_stays_while_a_quorum_responds() -> None:
    raft = machine(check_quorum=True)
    elect(raft)
    for _ in range(50):
        raft.tick()
        deliver(raft, MSG_HEARTBEAT_RESPONSE, 2)
    assert raft.role == ROLE_LEADER


def test_a_refused_append_is_answered_with_a_hint_that_skips_a_term() -> None:
    raft = machine(1, 1, 4, 4, 4, term=4)
    answer = deliver(raft, MSG_APPEND, 2, 6, index=LogIndex(5), log_term=Term(3))
    assert len(answer) == 1
    assert (answer[0].reject, answer[0].index, answer[0].reject_hint, answer[0].log_term) == (True, 5, 2, 1)


def test_an_append_below_the_commit_index_is_answered_with_the_commit_index() -> None:
    raft = machine(1, 1, 1, term=1, commit=3)
    answer = deliver(raft, MSG_APPEND, 2, index=LogIndex(1), log_term=Term(1))
    assert (answer[0].reject, answer[0].index) == (False, 3)


def test_a_commit_only_append_is_answered_only_if_it_does_not_match() -> None:
    raft = machine(1, 1, term=1)
    assert deliver(raft, MSG_APPEND, 2, index=LogIndex(2), log_term=Term(1), commit=LogIndex(2), reject=True) == []
    assert raft.log.committed == 2
    assert deliver(raft, MSG_APPEND, 2, index=LogIndex(1), log_term=Term(1), commit=LogIndex(2), reject=True) == []
    answer = deliver(raft, MSG_APPEND, 2, index=LogIndex(3), log_term=Term(1), commit=LogIndex(3), reject=True)
    assert (answer[0].reject, answer[0].index, answer[0].reject_hint) == (True, 3, 2)


def test_a_member_without_a_configuration_asks_for_a_snapshot() -> None:
    raft = machine(voters=())
    answer = deliver(raft, MSG_APPEND, 2, 1, entries=[Entry(LogIndex(1), Term(1))])
    assert (answer[0].reject, answer[0].force) == (True, True)
    assert raft.log.last_index() == 0


def test_a_snapshot_is_restored_with_its_configuration() -> None:
    raft = machine(1, term=1)
    state = ConfState((MemberId(1), MemberId(4)))
    snapshot = Snapshot(SnapshotMeta(LogIndex(8), Term(1), state))
    answer = deliver(raft, MSG_SNAPSHOT, 2, snapshot=snapshot)
    assert answer[0].index == 8
    assert (raft.log.last_index(), raft.log.committed) == (8, 8)
    assert raft.tracker.config.conf_state() == state


def test_a_snapshot_that_is_not_ahead_or_not_for_this_member_changes_nothing() -> None:
    raft = machine(1, 1, 1, term=1, commit=1)
    other = Snapshot(SnapshotMeta(LogIndex(8), Term(1), ConfState((MemberId(2),))))
    assert deliver(raft, MSG_SNAPSHOT, 2, snapshot=other)[0].index == 1
    known = Snapshot(SnapshotMeta(LogIndex(3), Term(1), ConfState((MemberId(1),))))
    assert deliver(raft, MSG_SNAPSHOT, 2, snapshot=known)[0].index == 3
    assert raft.log.unstable.snapshot is None
    assert raft.log.committed == 3


def test_a_follower_forwards_reads_and_drops_them_without_a_leader() -> None:
    raft = machine(term=1)
    raft.read_index(b"a")
    assert take(raft) == []
    deliver(raft, MSG_HEARTBEAT, 2)
    raft.read_index(b"b")
    messages = take(raft)
    assert (kinds(messages), messages[0].target, messages[0].context) == ([MSG_READ_INDEX], 2, b"b")


def test_a_transfer_without_a_leader_is_refused() -> None:
    with pytest.raises(ProposalDropped):
        machine().transfer_leadership(MemberId(2))


def test_an_entry_without_its_hard_state_raises_the_term_and_forgets_the_vote() -> None:
    """The member crashed between writing an entry and writing its HardState, so the stored vote is of an old term."""
    raft = machine(1, 3, term=2, vote=2)
    assert (raft.term, raft.vote) == (3, 0)


def test_a_removed_leader_hands_over_to_the_most_up_to_date_voter() -> None:
    """The removed leader repeats TimeoutNow for as long as a quorum responds to it. Source: Raft thesis §4.2.2."""
    raft = machine(check_quorum=True)
    elect(raft)
    acknowledge(raft, 3, 1)
    raft.apply_conf_change(ConfChangeV2((ConfChange(CHANGE_REMOVE, ME),)))
    orders = [message for message in take(raft) if message.kind == MSG_TIMEOUT_NOW]
    assert [message.target for message in orders] == [3]
    with pytest.raises(ProposalDropped):
        raft.propose(b"x", None)
    acknowledge(raft, 2, 1)
    for _ in range(10):
        raft.tick()
    assert MSG_TIMEOUT_NOW in kinds(take(raft))
    for _ in range(10):
        raft.tick()
    assert raft.role == ROLE_FOLLOWER


def test_an_invalid_membership_change_is_refused_when_applied() -> None:
    raft = machine()
    with pytest.raises(ConfChangeRefused):
        raft.apply_conf_change(ConfChangeV2())
    assert raft.tracker.config.voters == (1, 2, 3)
