"""Tests the leader's rules: replication, commits, snapshots, membership changes, reads and transfers."""

import pytest

from etcdcore.errors import ConfChangeRefused, LogLost, ProposalDropped
from etcdcore.raft.machine import Machine
from etcdcore.raft.messages import (
    CHANGE_ADD_LEARNER,
    CHANGE_ADD_VOTER,
    ENTRY_CONF_CHANGE,
    MSG_APPEND,
    MSG_APPEND_RESPONSE,
    MSG_HEARTBEAT,
    MSG_HEARTBEAT_RESPONSE,
    MSG_READ_INDEX,
    MSG_READ_INDEX_RESPONSE,
    MSG_SNAPSHOT,
    MSG_TIMEOUT_NOW,
    MSG_TRANSFER_LEADER,
    NO_MEMBER,
    ConfChange,
    ConfChangeV2,
    Message,
)
from etcdcore.raft.progress import INFLIGHT_BYTES_MAX, PROBE, REPLICATE, SNAPSHOT
from etcdcore.raft.replicator import CATCH_UP_APPEND_BYTES, CATCH_UP_APPENDS, RaftConfig
from etcdcore.raft.storage import MemoryStorage
from etcdcore.types import LogIndex, MemberId, Term
from tests.unit.etcdcore.raft.harness import ME, acknowledge, apply_all, deliver, elect, kinds, machine, take, write

TWO, THREE = MemberId(2), MemberId(3)


def leader(*terms: int, ready_peers: tuple[int, ...] = (2, 3), **options: int) -> Machine:
    """Returns a leader whose first entry is committed and acknowledged by `ready_peers`."""
    raft = machine(*terms, term=max(terms, default=0), **options)
    elect(raft)
    for peer in ready_peers:
        acknowledge(raft, peer, raft.log.last_index())
    take(raft)
    apply_all(raft)
    return raft


def propose(raft: Machine, *values: bytes) -> list[Message]:
    for value in values:
        raft.propose(value, None)
    return take(raft)


def add(kind: int, member: int) -> ConfChangeV2:
    return ConfChangeV2((ConfChange(kind, MemberId(member)),))


def test_a_configuration_that_cannot_work_is_refused() -> None:
    for arguments in ((0, 10, 1), (1, 1, 1), (1, 10, 0)):
        with pytest.raises(ValueError, match="expected"):
            RaftConfig(MemberId(arguments[0]), arguments[1], arguments[2])
    with pytest.raises(ValueError, match="window"):
        RaftConfig(ME, inflight_max=0)


def test_proposals_of_one_ready_share_an_append() -> None:
    raft = leader()
    messages = propose(raft, b"a", b"b", b"c")
    assert kinds(messages) == [MSG_APPEND, MSG_APPEND]
    assert [entry.data for entry in messages[0].entries] == [b"a", b"b", b"c"]


def test_followers_and_leaders_in_transfer_take_no_proposals() -> None:
    with pytest.raises(ProposalDropped):
        machine().propose(b"x", None)
    raft = leader()
    raft.transfer_leadership(TWO)
    with pytest.raises(ProposalDropped):
        raft.propose(b"x", None)
    with pytest.raises(ProposalDropped):
        raft.propose_conf_change(add(CHANGE_ADD_LEARNER, 4))


def test_an_entry_is_committed_once_a_quorum_of_disks_has_it() -> None:
    """The leader counts towards the quorum only after its own write is durable."""
    raft = leader()
    propose(raft, b"a")
    acknowledge(raft, 2, 2)
    assert raft.log.committed == 1
    write(raft)
    assert raft.log.committed == 2


def test_two_followers_commit_without_the_leaders_disk() -> None:
    raft = leader()
    propose(raft, b"a")
    acknowledge(raft, 2, 2)
    acknowledge(raft, 3, 2)
    assert raft.log.committed == 2
    assert not raft.log.has_next_committed()


def test_entries_of_earlier_terms_are_not_committed_by_counting() -> None:
    """Raft paper §5.4.2, figure 8."""
    raft = machine(1, 2, term=2)
    elect(raft)
    acknowledge(raft, 2, 2)
    acknowledge(raft, 3, 2)
    assert raft.log.committed == 0
    acknowledge(raft, 2, 3)
    assert raft.log.committed == 3


def test_appends_are_sent_before_the_local_write_once_the_term_is_durable() -> None:
    raft = machine(voters=(1,), learners=(2,))
    raft.campaign()
    raft.flush_appends()
    assert kinds(raft.after_persist) == [MSG_APPEND]
    assert raft.before_persist == []
    take(raft)
    write(raft)
    acknowledge(raft, 2, 1)
    raft.propose(b"a", None)
    raft.flush_appends()
    assert kinds(raft.before_persist) == [MSG_APPEND]


def test_a_commit_only_append_asks_for_no_response() -> None:
    """A follower in the probe state must still respond, because its match index is uncertain."""
    raft = leader()
    propose(raft, b"a")
    acknowledge(raft, 3, 2)
    raft.report_unreachable(THREE)
    write(raft)
    sent = {message.target: message for message in take(raft)}
    assert [(sent[peer].commit, sent[peer].entries) for peer in (TWO, THREE)] == [(2, []), (2, [])]
    assert (sent[TWO].reject, sent[THREE].reject) == (True, False)


def test_a_lost_append_response_is_requested_again_after_a_heartbeat() -> None:
    """Followers do not answer an append that only advances the commit index.

    So without another request the leader would never learn that the follower has the entry.
    """
    raft = leader()
    propose(raft, b"a")
    write(raft)
    acknowledge(raft, 2, 2)
    asked = deliver(raft, MSG_HEARTBEAT_RESPONSE, 3)
    assert [(message.index, message.entries, message.reject) for message in asked] == [(2, [], False)]
    acknowledge(raft, 3, 2)
    assert raft.tracker.progress[THREE].match == 2
    assert deliver(raft, MSG_HEARTBEAT_RESPONSE, 3) == []


def test_a_lost_append_is_found_by_a_heartbeat_and_sent_again() -> None:
    raft = leader()
    propose(raft, b"a")
    probe = deliver(raft, MSG_HEARTBEAT_RESPONSE, 2)
    assert (kinds(probe), probe[0].index, probe[0].entries) == ([MSG_APPEND], 2, [])
    again = deliver(
        raft, MSG_APPEND_RESPONSE, 2, index=LogIndex(2), reject=True, reject_hint=LogIndex(1), log_term=Term(1)
    )
    assert (again[0].index, [entry.data for entry in again[0].entries]) == (1, [b"a"])


def test_a_rejection_skips_the_terms_that_the_follower_lacks() -> None:
    """The follower rejects with a hint of index 5 and term 2.

    The leader's entries 3 to 6 have term 4 and cannot match, so the leader retries from index 2.
    """
    raft = machine(1, 2, 4, 4, 4, 4, term=4)
    elect(raft)
    messages = deliver(
        raft, MSG_APPEND_RESPONSE, 2, index=LogIndex(6), reject=True, reject_hint=LogIndex(5), log_term=Term(2)
    )
    assert messages[0].index == 2


def test_a_late_rejection_changes_nothing() -> None:
    raft = leader()
    assert deliver(raft, MSG_APPEND_RESPONSE, 2, index=LogIndex(1), reject=True) == []
    assert raft.tracker.progress[TWO].state == REPLICATE


def test_messages_stay_below_the_size_limit_and_the_window() -> None:
    raft = leader(inflight_max=3, max_message_bytes=250)
    messages = propose(raft, *(b"x" * 100 for _ in range(20)))
    to_two = [message for message in messages if message.target == TWO]
    assert [len(message.entries) for message in to_two] == [2, 2, 2]
    assert propose(raft, b"y") == []
    more = acknowledge(raft, 2, to_two[0].entries[-1].index)
    assert [len(message.entries) for message in more if message.entries] == [2]


def indexes_for(peer: MemberId, messages: list[Message]) -> list[int]:
    return [entry.index for message in messages if message.target == peer for entry in message.entries]


def test_the_window_counts_bytes_too() -> None:
    raft = leader(inflight_max=512)
    assert indexes_for(TWO, propose(raft, *[bytes(INFLIGHT_BYTES_MAX // 3)] * 6)) == [2, 3, 4]
    assert indexes_for(TWO, deliver(raft, MSG_HEARTBEAT_RESPONSE, 2)) == []
    assert indexes_for(TWO, acknowledge(raft, 2, 2)) == [5]
    raft.report_unreachable(TWO)
    assert indexes_for(TWO, acknowledge(raft, 2, 3)) == [4, 5, 6]


def test_a_lagging_member_catches_up_in_bounded_steps() -> None:
    raft = leader(ready_peers=(2,), inflight_max=512, max_message_bytes=1 << 20)
    everything = list(range(2, 42))
    assert indexes_for(TWO, propose(raft, *[bytes(CATCH_UP_APPEND_BYTES)] * 40)) == everything
    write(raft)
    acknowledge(raft, 2, everything[-1])
    received = [1]
    while more := indexes_for(THREE, acknowledge(raft, 3, received[-1])):
        assert len(more) <= 1 + CATCH_UP_APPENDS
        received += more
    assert received[1:] == everything


def test_a_member_that_lost_acknowledged_entries_raises_log_lost() -> None:
    with pytest.raises(LogLost, match=r"up to 5, but has it up to 2.*older copy.*replace the member"):
        deliver(machine(1, 1, term=1), MSG_HEARTBEAT, 2, commit=LogIndex(5))


def test_a_heartbeat_never_commits_past_the_followers_match_index() -> None:
    raft = leader(ready_peers=(2,))
    raft.tick()
    heartbeats = {message.target: message for message in take(raft) if message.kind == MSG_HEARTBEAT}
    assert heartbeats[TWO].commit == 1
    assert heartbeats[THREE].commit == 0
    assert heartbeats[TWO].index == heartbeats[THREE].index == 1, "both learn how far behind they are"


def test_an_unreachable_member_is_probed() -> None:
    raft = leader()
    propose(raft, b"a")
    raft.report_unreachable(TWO)
    assert (raft.tracker.progress[TWO].state, raft.tracker.progress[TWO].next) == (PROBE, 2)


def behind_compaction() -> Machine:
    """Returns a leader that has compacted the entries that member 3 needs."""
    raft = leader(1, 1, 1, 1, ready_peers=(2,))
    storage = raft.log.storage
    assert isinstance(storage, MemoryStorage)
    storage.compact(LogIndex(4))
    deliver(raft, MSG_APPEND_RESPONSE, 3, index=LogIndex(4), reject=True)
    return raft


def test_a_member_behind_the_compacted_log_gets_a_snapshot() -> None:
    raft = behind_compaction()
    assert raft.is_snapshot_wanted
    storage = raft.log.storage
    assert isinstance(storage, MemoryStorage)
    storage.create_snapshot(LogIndex(5), raft.tracker.config.conf_state())
    messages = deliver(raft, MSG_HEARTBEAT_RESPONSE, 3)
    assert MSG_SNAPSHOT in kinds(messages)
    assert raft.tracker.progress[THREE].state == SNAPSHOT
    assert [message.target for message in propose(raft, b"a")] == [TWO]
    acknowledge(raft, 3, 5)
    assert raft.tracker.progress[THREE].state == REPLICATE


def test_a_snapshot_that_failed_is_tried_again_after_a_heartbeat() -> None:
    raft = behind_compaction()
    storage = raft.log.storage
    assert isinstance(storage, MemoryStorage)
    storage.create_snapshot(LogIndex(5), raft.tracker.config.conf_state())
    deliver(raft, MSG_HEARTBEAT_RESPONSE, 3)
    raft.report_snapshot(THREE, False)
    assert raft.tracker.progress[THREE].next == 1
    assert [message.target for message in propose(raft, b"a")] == [TWO]
    assert MSG_SNAPSHOT in kinds(deliver(raft, MSG_HEARTBEAT_RESPONSE, 3))


def test_a_snapshot_that_lacks_the_member_is_not_sent_to_it() -> None:
    raft = leader()
    storage = raft.log.storage
    assert isinstance(storage, MemoryStorage)
    storage.create_snapshot(LogIndex(1), raft.tracker.config.conf_state())
    raft.apply_conf_change(add(CHANGE_ADD_LEARNER, 4))
    take(raft)
    assert deliver(raft, MSG_APPEND_RESPONSE, 4, index=LogIndex(1), reject=True, force=True) == []
    assert raft.is_snapshot_wanted


def test_only_one_membership_change_may_be_pending() -> None:
    raft = leader()
    raft.propose_conf_change(add(CHANGE_ADD_LEARNER, 4))
    with pytest.raises(ConfChangeRefused):
        raft.propose_conf_change(add(CHANGE_ADD_LEARNER, 5))
    write(raft)
    acknowledge(raft, 2, 2)
    apply_all(raft)
    raft.propose_conf_change(add(CHANGE_ADD_LEARNER, 5))


def test_a_new_leader_refuses_membership_changes_until_it_has_applied_its_log() -> None:
    raft = machine(1, 1, term=1)
    elect(raft)
    with pytest.raises(ConfChangeRefused, match="may be pending"):
        raft.propose_conf_change(add(CHANGE_ADD_LEARNER, 4))


def test_an_invalid_membership_change_is_refused_before_it_is_appended() -> None:
    raft = leader()
    with pytest.raises(ConfChangeRefused):
        raft.propose_conf_change(ConfChangeV2())
    assert raft.log.last_index() == 1


def test_the_leader_leaves_a_joint_configuration_by_itself() -> None:
    raft = leader()
    raft.apply_conf_change(
        ConfChangeV2((ConfChange(CHANGE_ADD_VOTER, MemberId(4)), ConfChange(CHANGE_ADD_VOTER, MemberId(5))))
    )
    propose(raft, b"a")
    write(raft)
    acknowledge(raft, 2, 2)
    acknowledge(raft, 3, 2)
    acknowledge(raft, 4, 2)
    apply_all(raft)
    entry = raft.log.unstable.entries[-1]
    assert entry.kind == ENTRY_CONF_CHANGE
    assert raft.pending_conf_index == entry.index
    raft.applied(LogIndex(2))
    raft.tick()
    assert raft.log.last_index() == entry.index


def test_a_read_waits_for_a_quorum_of_heartbeats_sent_after_it() -> None:
    raft = leader()
    raft.read_index(b"a")
    heartbeats = take(raft)
    assert kinds(heartbeats) == [MSG_HEARTBEAT, MSG_HEARTBEAT]
    deliver(raft, MSG_HEARTBEAT_RESPONSE, 2)
    assert raft.read_states == []
    deliver(raft, MSG_HEARTBEAT_RESPONSE, 2, context=heartbeats[0].context)
    assert [(state.index, state.context) for state in raft.read_states] == [(1, b"a")]


def test_a_read_that_comes_during_a_round_is_answered_by_the_next() -> None:
    raft = leader()
    raft.read_index(b"a")
    first = take(raft)[0].context
    raft.read_index(b"b")
    second = deliver(raft, MSG_HEARTBEAT_RESPONSE, 2, context=first)[0].context
    assert [state.context for state in raft.read_states] == [b"a"]
    deliver(raft, MSG_HEARTBEAT_RESPONSE, 3, context=first)
    assert [state.context for state in raft.read_states] == [b"a"]
    deliver(raft, MSG_HEARTBEAT_RESPONSE, 3, context=second)
    assert [state.context for state in raft.read_states] == [b"a", b"b"]


def test_reads_wait_until_an_entry_of_the_leaders_term_is_committed() -> None:
    """Raft thesis §6.4, step 1. Until then the leader may not know what an earlier leader has committed."""
    raft = machine(1, term=1, commit=1)
    elect(raft)
    raft.read_index(b"a")
    assert take(raft) == []
    heartbeats = [message for message in acknowledge(raft, 2, 2) if message.kind == MSG_HEARTBEAT]
    deliver(raft, MSG_HEARTBEAT_RESPONSE, 2, context=heartbeats[0].context)
    assert [state.index for state in raft.read_states] == [2]


def test_a_follower_that_is_a_quorum_with_the_leader_is_answered_at_once() -> None:
    """Leader and follower form a quorum, and the follower's request proves that it still accepts the leader."""
    answers = deliver(leader(), MSG_READ_INDEX, 3, context=b"q")
    assert [(message.kind, message.target, message.context, message.index) for message in answers] == [
        (MSG_READ_INDEX_RESPONSE, THREE, b"q", 1)
    ]


@pytest.mark.parametrize(("voters", "learners"), [((1, 2, 3, 4), ()), ((1, 2), (3,))])
def test_a_followers_read_needs_a_round_if_it_forms_no_quorum_with_the_leader(
    voters: tuple[int, ...], learners: tuple[int, ...]
) -> None:
    others = [voter for voter in voters if voter not in (ME, THREE)]
    raft = leader(ready_peers=tuple(others), voters=voters, learners=learners)
    sent = deliver(raft, MSG_READ_INDEX, 3, context=b"q")
    context = sent[0].context
    for voter in others:
        assert MSG_READ_INDEX_RESPONSE not in kinds(sent)
        sent = deliver(raft, MSG_HEARTBEAT_RESPONSE, voter, context=context)
    assert [(message.kind, message.target, message.context) for message in sent] == [
        (MSG_READ_INDEX_RESPONSE, THREE, b"q")
    ]


def test_a_read_request_of_an_earlier_term_is_not_answered() -> None:
    """The sender may have voted for another leader since, or have been partitioned for a long time."""
    raft = leader()
    assert MSG_READ_INDEX_RESPONSE not in kinds(deliver(raft, MSG_READ_INDEX, 3, raft.term - 1, context=b"q"))


def test_a_followers_read_waits_until_an_entry_of_the_leaders_term_is_committed() -> None:
    raft = machine(1, term=1, commit=1)
    elect(raft)
    assert deliver(raft, MSG_READ_INDEX, 3, context=b"q") == []


def test_a_single_voter_answers_reads_at_once() -> None:
    raft = leader(voters=(1,), ready_peers=())
    raft.read_index(b"a")
    assert [state.index for state in raft.read_states] == [1]
    assert raft.lone_read_index() == 1


def test_only_a_single_voter_that_has_committed_in_its_term_knows_the_read_index_without_a_round() -> None:
    raft = machine(1, voters=(1,), term=1, commit=1)
    assert raft.lone_read_index() == 0  # It is still a follower.
    raft.campaign()
    assert raft.lone_read_index() == 0  # The first entry of its term is not durable yet.
    take(raft)
    write(raft)
    assert raft.lone_read_index() == 2
    assert leader().lone_read_index() == 0  # The other voters may have elected a new leader.
    assert leader(voters=(1,), learners=(2,), ready_peers=()).lone_read_index() == 1


def test_a_transfer_sends_timeout_now_as_soon_as_the_target_has_caught_up() -> None:
    raft = leader()
    assert kinds(deliver(raft, MSG_TRANSFER_LEADER, 2, index=LogIndex(2))) == [MSG_TIMEOUT_NOW]
    raft = leader()
    propose(raft, b"a")
    raft.transfer_leadership(TWO)
    assert MSG_TIMEOUT_NOW not in kinds(take(raft))
    assert MSG_TIMEOUT_NOW in kinds(acknowledge(raft, 2, 2))


def test_a_transfer_to_a_learner_a_non_member_or_the_leader_is_ignored() -> None:
    raft = leader(learners=(4,))
    for target in (1, 4, 9):
        raft.transfer_leadership(MemberId(target))
        assert raft.transfer_target == NO_MEMBER


def test_a_transfer_is_aborted_after_an_election_timeout() -> None:
    raft = leader()
    raft.transfer_leadership(TWO)
    for _ in range(10):
        raft.tick()
    assert raft.transfer_target == NO_MEMBER
    raft.propose(b"x", None)
