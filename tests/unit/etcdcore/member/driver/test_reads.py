"""Barriers share a round and wait for its index; they are asked for again when it is lost."""

from random import Random

from etcdcore import CoreError, Outcome, Proposal
from etcdcore.errors import RequestTimedOut, ServerStopped
from etcdcore.member.driver.reads import RETRY_TICKS, ReadBarriers
from etcdcore.raft.messages import ConfState
from etcdcore.raft.raw_node import RawNode
from etcdcore.raft.replicator import RaftConfig
from etcdcore.raft.storage import MemoryStorage
from etcdcore.statistics import MemberCounts
from etcdcore.types import LogIndex, MemberId


class Note(Proposal):
    def __init__(self) -> None:
        self.answers: list[object] = []

    def applied(self, result: Outcome | int) -> None:
        self.answers.append(result)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self.answers.append(error)


def _leader() -> RawNode:
    storage = MemoryStorage(ConfState(voters=(MemberId(1),)))
    raft = RawNode(RaftConfig(MemberId(1)), storage, Random(1))
    raft.campaign()
    ready = raft.ready()
    storage.append(ready.entries)
    raft.persisted(ready.entries[-1].index, ready.entries[-1].term)
    return raft


def test_all_that_asked_share_one_round_and_are_answered_once_its_index_is_applied() -> None:
    barriers, raft = ReadBarriers(MemberCounts(), 70, 1), _leader()
    notes = [Note(), Note()]
    barriers.asked.extend(notes)
    barriers.propose(raft)
    states = raft.ready().read_states
    assert len(states) == 1
    barriers.take_states(states)
    barriers.answer(LogIndex(0), 5)
    assert [note.answers for note in notes] == [[], []]
    barriers.answer(LogIndex(1), 6)
    assert [note.answers for note in notes] == [[6], [6]]
    assert not barriers.is_waiting


def test_without_a_leader_they_wait_for_one_until_their_time_is_over() -> None:
    barriers = ReadBarriers(MemberCounts(), 70, 1)
    note, later = Note(), Note()
    barriers.asked.append(note)
    storage = MemoryStorage(ConfState(voters=(MemberId(1), MemberId(2))))
    raft = RawNode(RaftConfig(MemberId(1)), storage, Random(1))
    barriers.propose(raft)
    for _ in range(69):
        barriers.tick(raft)
    assert note.answers == []
    barriers.asked.append(later)
    barriers.tick(raft)
    assert (note.answers, later.answers) == ([RequestTimedOut()], [])
    barriers.drop_all(ServerStopped())
    assert (note.answers, later.answers) == ([RequestTimedOut()], [ServerStopped()])


def test_a_lost_round_is_asked_for_again() -> None:
    barriers, raft = ReadBarriers(MemberCounts(), 70, 1), _leader()
    note = Note()
    barriers.asked.append(note)
    barriers.propose(raft)
    (lost,) = raft.ready().read_states
    for _ in range(RETRY_TICKS):
        barriers.tick(raft)
    (found,) = raft.ready().read_states
    for states in ([found], [lost, found]):
        barriers.take_states(states)
        barriers.answer(LogIndex(9), 9)
        assert note.answers == [9]


def test_an_answer_that_is_slower_than_the_retry_serves_those_who_came_before_its_round() -> None:
    """Else no read ends on a link with a long round trip."""
    barriers, raft = ReadBarriers(MemberCounts(), 70, 1), _leader()
    before, after = Note(), Note()
    barriers.asked.append(before)
    barriers.propose(raft)
    slow = raft.ready().read_states
    barriers.asked.append(after)
    for _ in range(3 * RETRY_TICKS):
        barriers.tick(raft)
    barriers.take_states(slow)
    barriers.answer(LogIndex(9), 9)
    assert (before.answers, after.answers) == ([9], [])


def test_an_answer_to_the_process_before_is_no_answer_to_this_one() -> None:
    before, barriers, raft = ReadBarriers(MemberCounts(), 70, 1), ReadBarriers(MemberCounts(), 70, 2), _leader()
    note = Note()
    before.asked.append(Note())
    before.propose(raft)
    late = raft.ready().read_states
    barriers.asked.append(note)
    barriers.propose(raft)
    barriers.take_states(late)
    barriers.answer(LogIndex(9), 9)
    assert note.answers == []


def test_those_who_were_answered_together_ask_together_again() -> None:
    barriers, raft = ReadBarriers(MemberCounts(), 70, 1), _leader()
    barriers.asked.extend([Note(), Note()])
    barriers.propose(raft)
    barriers.asked.append(Note())
    assert barriers.is_delaying()
    barriers.asked.append(Note())
    assert not barriers.is_delaying()
    barriers.propose(raft)
    assert len(raft.ready().read_states) == 2
