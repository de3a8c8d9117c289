"""Tests when a member accepts commands, and that listeners are notified once each time this changes."""

from etcdcore import CoreError, NoSpace, ServerStopped
from etcdcore.errors import NoLeader
from etcdcore.member.driver.write_state import WriteState
from tests.unit.etcdcore.member.fakes import IdleHost, Recorder


def _state() -> tuple[WriteState, list[CoreError | None]]:
    recorder = Recorder()
    return WriteState([recorder], IdleHost()), recorder.write_states


def test_without_a_leader_commands_are_accepted_but_the_state_is_not_open() -> None:
    state, reported = _state()
    assert (state.refusal, state.is_open) == (None, False)
    assert reported == []
    state.set_role(None, True)
    assert (state.refusal, state.is_open, state.is_writer) == (None, True, True)
    state.set_role(NoLeader(), False)
    assert (state.refusal, state.is_open, state.is_writer) == (None, False, False)
    assert reported == [None, NoLeader()]


def test_writes_are_refused_until_both_log_and_engine_have_space() -> None:
    state, reported = _state()
    state.set_role(None, True)
    state.set_log_full(True)
    state.set_engine_full(True)
    state.set_log_full(False)
    assert state.refusal == NoSpace()
    state.set_engine_full(False)
    assert reported == [None, NoSpace(), None]


def test_the_most_severe_refusal_wins_and_a_stop_is_final() -> None:
    state, reported = _state()
    state.set_role(None, True)
    state.set_log_full(True)
    state.set_role(NoLeader(), False)
    state.stop(ServerStopped())
    state.set_role(None, True)
    state.set_log_full(False)
    assert reported == [None, NoSpace(), ServerStopped()]


def test_the_host_is_notified_only_when_the_refusal_changes() -> None:
    host = IdleHost()
    state = WriteState([], host)
    state.set_role(NoLeader(), False)
    assert host.refusals == 0
    state.set_role(None, True)
    state.set_log_full(True)
    state.set_engine_full(True)
    assert host.refusals == 2
    assert not state.is_stopped
    state.stop(ServerStopped())
    assert host.refusals == 3 and state.is_stopped
