"""Tests that linearizable reads share a ReadIndex round, wait until its index is applied, and retry a lost round."""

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


class Barrier(Proposal):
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


def test_concurrent_barriers_share_a_round_and_are_answered_once_its_index_is_applied() -> None:
    barriers, raft = ReadBarriers(MemberCounts(), 70, 1), _leader()
    waiting = [Barrier(), Barrier()]
    barriers.unsent.extend(waiting)
    barriers.propose(raft)
    states = raft.ready().read_states
    assert len(states) == 1
    barriers.take_states(states)
    barriers.answer(LogIndex(0), 5)
    assert [barrier.answers for barrier in waiting] == [[], []]
    barriers.answer(LogIndex(1), 6)
    assert [barrier.answers for barrier in waiting] == [[6], [6]]
    assert not barriers.is_waiting


def test_barriers_wait_for_a_leader_until_they_time_out() -> None:
    barriers = ReadBarriers(MemberCounts(), 70, 1)
    barrier, later = Barrier(), Barrier()
    barriers.unsent.append(barrier)
    storage = MemoryStorage(ConfState(voters=(MemberId(1), MemberId(2))))
    raft = RawNode(RaftConfig(MemberId(1)), storage, Random(1))
    barriers.propose(raft)
    for _ in range(69):
        barriers.tick(raft)
    assert barrier.answers == []
    barriers.unsent.append(later)
    barriers.tick(raft)
    assert (barrier.answers, later.answers) == ([RequestTimedOut()], [])
    barriers.drop_all(ServerStopped())
    assert (barrier.answers, later.answers) == ([RequestTimedOut()], [ServerStopped()])


def test_a_lost_round_is_retried() -> None:
    barriers, raft = ReadBarriers(MemberCounts(), 70, 1), _leader()
    barrier = Barrier()
    barriers.unsent.append(barrier)
    barriers.propose(raft)
    (lost,) = raft.ready().read_states
    for _ in range(RETRY_TICKS):
        barriers.tick(raft)
    (found,) = raft.ready().read_states
    for states in ([found], [lost, found]):
        barriers.take_states(states)
        barriers.answer(LogIndex(9), 9)
        assert barrier.answers == [9]


def test_a_response_that_arrives_after_a_retry_answers_the_barriers_older_than_its_round() -> None:
    """If late responses were ignored, no read would complete on a link whose round trip exceeds the retry interval."""
    barriers, raft = ReadBarriers(MemberCounts(), 70, 1), _leader()
    before, after = Barrier(), Barrier()
    barriers.unsent.append(before)
    barriers.propose(raft)
    slow = raft.ready().read_states
    barriers.unsent.append(after)
    for _ in range(3 * RETRY_TICKS):
        barriers.tick(raft)
    barriers.take_states(slow)
    barriers.answer(LogIndex(9), 9)
    assert (before.answers, after.answers) == ([9], [])


def test_a_response_to_an_earlier_process_is_ignored() -> None:
    before, barriers, raft = ReadBarriers(MemberCounts(), 70, 1), ReadBarriers(MemberCounts(), 70, 2), _leader()
    barrier = Barrier()
    before.unsent.append(Barrier())
    before.propose(raft)
    late = raft.ready().read_states
    barriers.unsent.append(barrier)
    barriers.propose(raft)
    barriers.take_states(late)
    barriers.answer(LogIndex(9), 9)
    assert barrier.answers == []


def test_the_next_round_is_delayed_until_it_has_as_many_barriers_as_the_last() -> None:
    barriers, raft = ReadBarriers(MemberCounts(), 70, 1), _leader()
    barriers.unsent.extend([Barrier(), Barrier()])
    barriers.propose(raft)
    barriers.unsent.append(Barrier())
    assert barriers.is_delaying()
    barriers.unsent.append(Barrier())
    assert not barriers.is_delaying()
    barriers.propose(raft)
    assert len(raft.ready().read_states) == 2
