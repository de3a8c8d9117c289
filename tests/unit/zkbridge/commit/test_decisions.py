"""Tests the encoding of the metadata that the leader attaches to each transaction for the other servers."""

import pytest

from zkbridge import opcodes
from zkbridge.backend.interface import StoreEvent
from zkbridge.commit.decisions import (
    NO_ORIGIN,
    Answer,
    DecisionFormatError,
    Origin,
    decode_decision,
    encode_answer_note,
    encode_note_prefix,
    encode_plan_note,
)
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.records import encode_znode
from zkbridge.plan.plan import Plan
from zkbridge.tree.changes import DataSet, ZnodeDeleted

KEYSPACE = Keyspace()
ASKER, ANOTHER = 2**64 - 2, 3
DATA = b"x" * 300
EVENTS = [StoreEvent(True, KEYSPACE.znode_key("/a"), encode_znode(5, 6, 7, DATA), 3, 4, 0)]


def note_of_a_set() -> bytes:
    plan = Plan(opcodes.SET_DATA, -9, None, [DataSet("/a", DATA, 7, 6)], [], [], [])
    return encode_plan_note(Origin(ASKER, 2**64 - 1, 12), plan)


def test_only_the_forwarding_server_decodes_the_origin_of_a_note() -> None:
    for member_id, origin, wants_stat in ((ASKER, Origin(ASKER, 2**64 - 1, 12), True), (ANOTHER, NO_ORIGIN, False)):
        decision = decode_decision(note_of_a_set(), EVENTS, KEYSPACE, encode_note_prefix(member_id))
        plan = decision.outcome
        assert repr(decision.origin) == repr(origin)
        assert isinstance(plan, Plan) and (plan.opcode, plan.session_id) == (opcodes.SET_DATA, -9)
        (step,) = plan.changes
        assert isinstance(step, DataSet)
        assert (step.path, step.data, step.version, step.mtime_ms) == ("/a", DATA, 7, 6)
        assert step.wants_stat == wants_stat


def test_an_answer_keeps_its_code_and_body() -> None:
    note = encode_answer_note(Origin(ASKER, 1, 2), Answer(-101, b"body"))
    outcome = decode_decision(note, [], KEYSPACE, encode_note_prefix(ASKER)).outcome
    assert isinstance(outcome, Answer) and (outcome.code, outcome.body) == (-101, b"body")


def test_a_note_that_ends_early_is_refused_wherever_it_ends() -> None:
    multi = Plan(opcodes.MULTI, 9, None, [ZnodeDeleted("/b"), DataSet("/a", b"1", 1, 1)], [], [], [])
    multi.results = [(opcodes.DELETE, None), (opcodes.SET_DATA, None)]
    for note in (note_of_a_set(), encode_plan_note(NO_ORIGIN, multi)):
        for end in range(len(note)):
            with pytest.raises(DecisionFormatError):
                decode_decision(note[:end], EVENTS, KEYSPACE, encode_note_prefix(ASKER))


def test_a_step_whose_value_the_store_does_not_have_is_refused() -> None:
    with pytest.raises(DecisionFormatError):
        decode_decision(note_of_a_set(), [], KEYSPACE, encode_note_prefix(ASKER))


def test_the_writer_makes_no_stat_for_another_bridges_answer() -> None:
    step = DataSet("/a", DATA, 7, 6)
    plan = Plan(opcodes.SET_DATA, -9, None, [step], [], [], [])
    plan.attach_note(encode_plan_note(Origin(ASKER, 1, 2), plan))
    outcome = decode_decision(plan.note, EVENTS, KEYSPACE, encode_note_prefix(ASKER)).outcome
    assert isinstance(outcome, Plan) and isinstance(outcome.changes[0], DataSet)
    assert (step.wants_stat, outcome.changes[0].wants_stat) == (False, True)
