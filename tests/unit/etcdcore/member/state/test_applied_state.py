"""Tests how commands are applied, and that an engine commit that fails for lack of space loses nothing."""

from pathlib import Path

import pytest

from etcdcore import CoreError, EngineError, NoSpace, Outcome, Proposal, Put, PutResult, RevisionListener, TxnResult
from etcdcore.apply.commands import GREATER, TARGET_VERSION, Compare, DeleteRange, Txn, encode_batch
from etcdcore.apply.decoding import decode_batch
from etcdcore.member.batches import Batch
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.raft.messages import Entry
from etcdcore.raft.storage import MemoryStorage
from etcdcore.storage.memory_engine import MemoryEngine
from etcdcore.types import KeyEvent, LogIndex, Term
from tests.unit.etcdcore.member.fakes import Answer, Recorder, contents, decide, on_loop, quick_config, running, submit
from tests.waiting import until


def _applied(state: AppliedState, log: MemoryStorage, number: int) -> None:
    command = Put(b"k%d" % number, b"v%d" % number)
    log.append([Entry(LogIndex(number), Term(1), 0, encode_batch([command]))])
    state.apply_batch(Batch([command], [], b""), [])
    state.applied_index = LogIndex(number)


def test_a_failed_commit_keeps_the_applied_state_and_the_next_commit_stores_it() -> None:
    engine, log = MemoryEngine(), MemoryStorage()
    state = AppliedState(engine, log)
    for number in (1, 2):
        _applied(state, log, number)
    assert state.commit()
    for number in (3, 4):
        _applied(state, log, number)
    engine.fail_next_commit = True
    assert not state.commit()
    assert (state.is_full, state.applied_index, state.committed_index) == (True, 4, 2)
    assert state.store.current_revision == 5
    assert state.commit()
    assert (state.is_full, state.committed_index) == (False, 4)
    engine.rollback()
    again = AppliedState(engine, log)
    assert (again.applied_index, again.store.current_revision) == (4, 5)
    again.store.check_invariants()


class _KnowingAnswer(Answer):
    """A proposal whose submitter already knows which keys the command changes."""

    def knows_changes(self) -> bool:
        return True


async def _apply_known(state: AppliedState, txn: Txn, listeners: list[RevisionListener]) -> Outcome | int:
    answer = _KnowingAnswer()
    state.apply_batch(Batch([txn], [answer], b""), listeners)
    return await answer.future


class _Indifferent(Recorder):
    def wants_known_changes(self) -> bool:
        return False


@on_loop
async def test_changes_that_the_proposal_knows_are_reported_only_if_a_listener_wants_them() -> None:
    state = AppliedState(MemoryEngine(), MemoryStorage())
    interested, indifferent = Recorder(), _Indifferent()
    plain = Txn((), (Put(b"a", b"1"), DeleteRange(b"none")), ())
    listeners: list[RevisionListener] = [indifferent]
    result = await _apply_known(state, plain, listeners)
    assert result == 2, "its proposal needs no results"
    assert indifferent.revisions == []
    listeners.append(interested)
    result = await _apply_known(state, plain, listeners)
    assert result == 3
    assert indifferent.revisions == interested.revisions == [3]
    result = await _apply_known(state, Txn((), (Put(b"a", b"1", 0, True),), ()), listeners)
    assert isinstance(result, TxnResult) and result.revision == 4, "prev_kv needs the full result"
    state.applier.check_invariants()


@on_loop
async def test_a_full_engine_refuses_writes_until_it_has_space_and_reports_no_revision_twice(tmp_path: Path) -> None:
    engine = MemoryEngine()
    async with running(quick_config(tmp_path, commit_interval_ms=10_000), engine=engine) as (member, recorder):
        for number in range(10):
            assert isinstance(await decide(member, Put(b"k%d" % number, b"v")), PutResult)
        engine.fail_next_commit = True
        member.commit()
        refused = submit(member, Put(b"refused", b""))
        assert refused.future.result() == NoSpace() and refused.is_decided
        assert len(contents(member)) == 10
        await until(lambda: recorder.write_states[-1] is None)
        assert isinstance(await decide(member, Put(b"more", b"v")), PutResult)
        assert recorder.revisions == list(range(2, 13))


class _RecordingProposal(Proposal):
    """A proposal that records every outcome that it receives."""

    def __init__(self) -> None:
        self.results: list[Outcome | int] = []

    def applied(self, result: Outcome | int) -> None:
        self.results.append(result)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self.results.append(error)


def test_the_note_of_a_successful_transaction_reaches_every_member_even_without_a_revision() -> None:
    fails = (Compare(TARGET_VERSION, GREATER, b"none", 0),)
    batch = encode_batch(
        [
            Txn((), (Put(b"a", b"1"),), (), b"changes"),
            Txn((), (), (), b"changes nothing"),
            Txn(fails, (), (Put(b"b", b"1"),), b"fails"),
        ]
    )
    local, remote = Recorder(), Recorder()
    AppliedState(MemoryEngine(), MemoryStorage()).apply_batch(
        Batch(decode_batch(batch), [_RecordingProposal() for _ in range(3)], b""), [local]
    )
    AppliedState(MemoryEngine(), MemoryStorage()).apply_batch(Batch(decode_batch(batch), [], b""), [remote])
    assert local.notes == remote.notes == [(2, b"changes"), (2, b"changes nothing")]
    assert remote.revisions == [2, 3]


class _Failing(Recorder):
    """A listener that raises on the key `broken`."""

    def revision_applied(self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes) -> None:
        if events[0].kv.key == b"broken":
            raise EngineError("broken")


def test_after_a_failure_the_batch_holds_only_the_unanswered_commands() -> None:
    proposals = [_RecordingProposal(), _RecordingProposal(), _RecordingProposal()]
    puts = [Put(key, b"") for key in (b"a", b"broken", b"c")]
    batch = Batch([*puts], [*proposals], b"")
    with pytest.raises(EngineError):
        AppliedState(MemoryEngine(), MemoryStorage()).apply_batch(batch, [_Failing()])
    assert batch.proposals == proposals[1:]
    assert [len(proposal.results) for proposal in proposals] == [1, 0, 0]
    assert puts[0] not in batch.commands and batch.commands[2] is puts[2]
