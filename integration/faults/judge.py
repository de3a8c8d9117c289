"""Checks the requests and replies that clients recorded during a fault-injection run.

The checks shared with the simulation tests rely on zxids. Porcupine, a linearizability checker, uses only times and
values.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from integration.peers import golang
from tests.simulation.harness.zookeeper.checkers import check_all
from tests.simulation.harness.zookeeper.history import OK, UNKNOWN, History, Kind, Operation

ANY: Final = -1
SEARCH_S_MAX: Final = 120


class NotLinearizable(AssertionError):
    """No order of the operations explains the replies that the clients received."""


@dataclass(frozen=True, slots=True)
class Call:
    """One operation on one key, in the checker's format. Times are microseconds. `returned` is None if unanswered."""

    key: str
    client: int
    is_write: bool
    value: str
    called: int
    returned: int | None
    expected: int = ANY
    version: int = ANY
    is_refused: bool = False


@dataclass(frozen=True, slots=True)
class Verdict:
    """Porcupine's result for one key."""

    key: str
    result: str
    operations: int


def judge_calls(calls: Iterable[Call], first_version: int = 0, picture: Path | None = None) -> list[Verdict]:
    """Returns porcupine's verdict on each key. Every key starts with an empty value."""
    lines = "".join(json.dumps(asdict(call)) + "\n" for call in calls)
    checker = golang.build_module(golang.FAULTS_CHECKER)
    command = [str(checker), "-limit", f"{SEARCH_S_MAX}s", "-version", str(first_version)]
    command += ["-picture", str(picture)] if picture else []
    done = subprocess.run(command, input=lines, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return [Verdict(**json.loads(line)) for line in done.stdout.splitlines()]


def require_linearizable(calls: Sequence[Call], first_version: int, folder: Path) -> int:
    """Returns the number of operations that were proven linearizable within the time limit.

    On a violation, writes the history and its visualization to `folder` and raises NotLinearizable.
    """
    verdicts = judge_calls(calls, first_version, folder / "story.html")
    if wrong := [verdict for verdict in verdicts if verdict.result == "Illegal"]:
        history = folder / "history.jsonl"
        history.write_text("".join(json.dumps(asdict(call)) + "\n" for call in calls))
        raise NotLinearizable(f"{wrong}; the operations are in {history}, a picture in {folder / 'story.html'}")
    return sum(verdict.operations for verdict in verdicts if verdict.result == "Ok")


def calls_of(history: History, registers: Sequence[str], reads: frozenset[Kind]) -> Iterator[Call]:
    """Yields the operations to check for linearizability: writes to the znodes `registers`, and reads of the kinds
    `reads`.
    """
    for operation in history.operations:
        if operation.kind in reads and operation.is_acknowledged and operation.path in registers:
            assert operation.result is None or isinstance(operation.result, bytes)
            yield _call(operation, operation.path, operation.result or b"", is_write=False)
        elif operation.kind in (Kind.SET, Kind.MULTI) and operation.code in (OK, UNKNOWN):
            for path, value in operation.values.items():
                yield _call(operation, path, value, is_write=True)


def _call(operation: Operation, key: str, value: bytes, is_write: bool) -> Call:
    is_answered = operation.code is not UNKNOWN
    return Call(
        key=key,
        client=int(operation.client.removeprefix("client")),
        is_write=is_write,
        value=value.decode(),
        called=int(operation.called_s * 1_000_000),
        returned=int(operation.returned_s * 1_000_000) if is_answered else None,
        version=operation.versions.get(key, ANY),
    )


def judge_history(history: History, registers: Sequence[str], reads: frozenset[Kind], folder: Path) -> int:
    """Checks the recorded requests and replies without contacting a server.

    Returns the number of operations that porcupine proved linearizable.
    """
    check_all(history)
    return require_linearizable(list(calls_of(history, registers, reads)), 0, folder)
