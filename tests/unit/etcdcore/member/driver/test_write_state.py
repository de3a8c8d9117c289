"""One answer to whether commands are taken, told once for each change."""

from etcdcore import CoreError, NoSpace, ServerStopped
from etcdcore.errors import NoLeader
from etcdcore.member.driver.write_state import WriteState
from tests.unit.etcdcore.member.fakes import IdleHost, Recorder


def _state() -> tuple[WriteState, list[CoreError | None]]:
    recorder = Recorder()
    return WriteState([recorder], IdleHost()), recorder.write_states


def test_without_a_leader_commands_are_taken_and_get_nowhere() -> None:
    state, told = _state()
    assert (state.refusal, state.is_open) == (None, False)
    assert told == []
    state.set_role(None, True)
    assert (state.refusal, state.is_open, state.is_writer) == (None, True, True)
    state.set_role(NoLeader(), False)
    assert (state.refusal, state.is_open, state.is_writer) == (None, False, False)
    assert told == [None, NoLeader()]


def test_room_counts_for_both_log_and_engine() -> None:
    state, told = _state()
    state.set_role(None, True)
    state.set_log_full(True)
    state.set_engine_full(True)
    state.set_log_full(False)
    assert state.refusal == NoSpace()
    state.set_engine_full(False)
    assert told == [None, NoSpace(), None]


def test_the_gravest_reason_counts_and_a_stop_is_for_good() -> None:
    state, told = _state()
    state.set_role(None, True)
    state.set_log_full(True)
    state.set_role(NoLeader(), False)
    state.stop(ServerStopped())
    state.set_role(None, True)
    state.set_log_full(False)
    assert told == [None, NoSpace(), ServerStopped()]


def test_the_host_hears_of_each_other_refusal_and_of_nothing_else() -> None:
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
