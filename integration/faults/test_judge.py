"""Tests that the checkers accept a correct history and detect each planted error. No server runs."""

from __future__ import annotations

import copy
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from integration.faults.judge import Call, NotLinearizable, judge_calls, judge_history, require_linearizable
from tests.simulation.harness.zookeeper.history import Broken, Event, History, Kind, Operation

READS = frozenset({Kind.GET, Kind.SYNC_GET})


def write(client: int, value: str, called: int, returned: int | None, version: int = -1, expected: int = -1) -> Call:
    return Call("/r", client, True, value, called, returned, expected, version)


def read(client: int, value: str, called: int, returned: int, version: int = -1) -> Call:
    return Call("/r", client, False, value, called, returned, version=version)


# The writes of "lost" and "late" got no reply, and "late" was read afterwards.
CORRECT = [
    write(1, "a", 0, 10, version=1),
    write(2, "b", 5, 15, version=2),
    read(3, "b", 16, 20, version=2),
    write(1, "lost", 21, None),
    write(1, "late", 22, None),
    read(3, "b", 25, 30, version=2),
    read(3, "late", 31, 40, version=4),
    write(2, "c", 41, 50, version=5, expected=4),
    replace(write(1, "d", 51, 60, expected=2), is_refused=True),
    read(1, "c", 61, 70, version=5),
]
PLANTED: dict[str, list[Call]] = {
    "a stale read": [*CORRECT, read(3, "late", 71, 80, version=4)],
    "an acknowledged write that is lost": [*CORRECT, write(1, "e", 71, 80, version=6), read(2, "c", 81, 90, version=5)],
    "a write applied twice": [*CORRECT, write(1, "e", 71, 80, version=6), read(2, "e", 81, 90, version=7)],
    "two writes with one version": [*CORRECT, write(1, "e", 71, 90, version=6), write(2, "f", 72, 89, version=6)],
    "a conditional write that came too late": [*CORRECT, write(1, "e", 71, 80, version=6, expected=4)],
    "a version that no client wrote": [*CORRECT, write(1, "e", 71, 80, version=7)],
    "a value that no client wrote": [*CORRECT, read(1, "x", 71, 80, version=6)],
    "a refusal without a reason": [write(1, "a", 0, 1, 1), replace(write(1, "b", 2, 3, expected=1), is_refused=True)],
}


def test_a_correct_history_is_linearizable(tmp_path: Path) -> None:
    assert require_linearizable(CORRECT, 0, tmp_path) == len(CORRECT) - 1, "only the unobserved write is left out"


def test_a_register_without_versions_is_judged_by_its_values() -> None:
    plain = [replace(call, version=-1, expected=-1) for call in CORRECT if not call.is_refused]
    assert [verdict.result for verdict in judge_calls(plain)] == ["Ok"]
    (verdict,) = judge_calls([*plain, read(1, "b", 71, 80)])
    assert verdict.result == "Illegal"


@pytest.mark.parametrize("error", PLANTED)
def test_a_planted_error_is_found(error: str, tmp_path: Path) -> None:
    with pytest.raises(NotLinearizable, match="/r"):
        require_linearizable(PLANTED[error], 0, tmp_path)
    assert (tmp_path / "story.html").exists() and (tmp_path / "history.jsonl").exists()


def _recorded() -> History:
    """Returns a correct history of two clients with two shared znodes, a queue and a watch."""
    history = History()

    def note(client: str, position: int, kind: Kind, path: str, zxid: int, at_s: float, **known: object) -> Operation:
        operation = Operation(len(history.operations), client, int(client[6:]), 1, kind, path, {}, at_s, at_s + 0.5)
        operation.code, operation.zxid, operation.seen_zxid, operation.position = 0, zxid, zxid, position
        for name, value in known.items():
            setattr(operation, name, value)
        history.operations.append(operation)
        return operation

    note("client1", 1, Kind.SET, "/r0", 11, 1, values={"/r0": b"1"}, mzxid=11, versions={"/r0": 1})
    note("client2", 1, Kind.GET, "/r0", 11, 2, result=b"1", mzxid=11, versions={"/r0": 1}, watch=True)
    note("client1", 2, Kind.CREATE_SEQUENTIAL, "/q/n-", 12, 3, values={"/q/n-": b""}, result="/q/n-0000000000")
    both = {"/r0": b"2", "/r1": b"2"}
    note("client1", 3, Kind.MULTI, "/r0", 13, 4, values=both, versions={"/r0": 2, "/r1": 1})
    history.events.append(Event("client2", 1, "/r0", 3, 2, 4.2))
    note("client2", 3, Kind.SYNC_GET, "/r1", 13, 5, result=b"2", mzxid=13, versions={"/r1": 1})
    note("client2", 4, Kind.CREATE_SEQUENTIAL, "/q/n-", 14, 6, values={"/q/n-": b""}, result="/q/n-0000000001")
    return history


def _set(number: int, **known: object) -> Callable[[History], None]:
    def change(history: History) -> None:
        for name, value in known.items():
            setattr(history.operations[number], name, value)

    return change


def test_a_correct_history_of_sessions_passes(tmp_path: Path) -> None:
    assert judge_history(_recorded(), ("/r0", "/r1"), READS, tmp_path) == 5


@pytest.mark.parametrize(
    ("error", "plant"),
    {
        "a name is given twice": _set(5, result="/q/n-0000000000"),
        "a session's answers go back": _set(4, seen_zxid=10, zxid=10, mzxid=10),
        "an event is lost": lambda history: history.events.clear(),
        "an event comes after the answer that shows its change": lambda history: setattr(
            history.events[0], "position", 5
        ),
        "a read after sync is stale": _set(4, zxid=12, result=b"", mzxid=0, versions={"/r1": 0}),
        "two writes have one zxid": _set(2, zxid=11),
    }.items(),
)
def test_an_error_planted_in_sessions_is_found(error: str, plant: Callable[[History], None], tmp_path: Path) -> None:
    history = copy.deepcopy(_recorded())
    plant(history)
    with pytest.raises((Broken, NotLinearizable)):
        judge_history(history, ("/r0", "/r1"), READS, tmp_path)


def test_with_merged_writes_only_unrelated_ones_may_share_a_zxid(tmp_path: Path) -> None:
    history = _recorded()
    for change in ({"zxid": 13, "seen_zxid": 13}, {"called_s": 4.0, "returned_s": 4.5}):
        _set(2, **change)(history)  # A create in the queue is concurrent with a multi that sets two other znodes.
    with pytest.raises(Broken, match="the same zxid"):
        judge_history(history, ("/r0", "/r1"), READS, tmp_path)
    history.shares_zxids = True
    assert judge_history(history, ("/r0", "/r1"), READS, tmp_path) == 5
    related = copy.deepcopy(history.operations[2])
    related.client = "client3"
    history.operations.append(related)
    with pytest.raises(Broken, match="the same zxid"):
        judge_history(history, ("/r0", "/r1"), READS, tmp_path)
