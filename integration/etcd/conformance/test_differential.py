"""Runs seeded random scripts on etcdcore and on etcd 3.6, and requires equal responses.

Each script runs on fresh servers, which must also have equal contents after a restart. A failure prints its seed and a
minimised script. `pytest integration/etcd/conformance --seed N` replays it.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from etcdcore.pb import rpc_pb2 as rpc
from integration.etcd.conformance import steps
from integration.etcd.conformance.player import Player, Record
from integration.etcd.conformance.script import ScriptMaker
from integration.etcd.conformance.shrink import shrink
from integration.etcd.conformance.steps import Settle, Step, Unary, WatchCancel, WatchClose, describe
from integration.peers.etcd import TARGETS, RealEtcd, target_names
from tests.scale import scaled

REQUESTS = scaled(100_000)
REQUESTS_PER_SCRIPT = 5_000
FIRST_SEED = 4000
SHRINK_TRIES_MAX = 60
SHOWN_BYTES_MAX = 3000
# The requests that read a server's final contents.
CONTENTS: list[Step] = [
    Unary(steps.RANGE, rpc.RangeRequest(key=b"\x00", range_end=b"\x00")),
    Unary(steps.LEASES, rpc.LeaseLeasesRequest()),
    Unary(steps.HASH_KV, rpc.HashKVRequest()),
]


class Pair:
    """Two fresh servers for one script. With ZKBRIDGE_TEST_ETCD=etcd both are real, which tests the harness itself."""

    def __init__(self, folder: Path) -> None:
        ours = TARGETS[target_names()[0]]
        self.servers = [RealEtcd(folder / "etcd"), ours(folder / "ours")]

    def play(self, script: Sequence[Step]) -> list[Record]:
        """Runs the script on both servers. Returns each server's responses, followed by its contents after a restart.

        For the restart, etcdcore is killed instead of stopped.
        """
        try:
            for server in self.servers:
                server.child.spawn()
            records = self._play_on_both(script)
            # etcd is stopped gracefully. After a crash it replays its log without the ranges, so a transaction that was
            # refused for reading a future revision would be applied after all.
            self.servers[0].stop()
            self.servers[1].kill()
            for server in self.servers:
                server.child.spawn()
            for record, contents in zip(records, self._play_on_both(CONTENTS), strict=True):
                record += contents
            return records
        finally:
            for server in self.servers:
                server.kill()

    def _play_on_both(self, script: Sequence[Step]) -> list[Record]:
        for server in self.servers:
            server.wait_serving()

        async def play() -> list[Record]:
            return await asyncio.gather(*(Player(server.address).play(script) for server in self.servers))

        records = asyncio.run(play())
        for server in self.servers:
            assert server.child.is_running(), f"{server.kind} ended:\n{server.child.log_tail()}"
        return records


def first_difference(real: Record, ours: Record) -> int | None:
    """Returns the index of the first step whose results differ, or None."""
    for number, (expected, found) in enumerate(zip(real, ours, strict=True)):
        if expected != found:
            return number
    return None


def show(step: Step, answer: str | bytes) -> str:
    """Formats a response as text of bounded length."""
    if isinstance(answer, bytes):
        message = step.method.response if isinstance(step, Unary) else rpc.LeaseKeepAliveResponse
        answer = str(message.FromString(answer)).strip()
    return answer if len(answer) <= SHOWN_BYTES_MAX else f"{answer[:SHOWN_BYTES_MAX]} ... and so on"


class Search:
    """Finds and minimises differences between etcdcore and etcd. Each script runs on fresh servers in a new folder."""

    def __init__(self, folder: Path) -> None:
        self._folders: Iterator[Path] = (folder / str(number) for number in itertools.count())

    def difference(self, script: Sequence[Step]) -> tuple[int, Record, Record] | None:
        """Returns the index of the first differing step and both records, or None if the servers agree."""
        real, ours = Pair(next(self._folders)).play(script)
        number = first_difference(real, ours)
        return None if number is None else (number, real, ours)

    def report(self, script: Sequence[Step], number: int) -> str:
        """Minimises a failing script, and describes its steps and the difference."""
        whole = [*script, *CONTENTS]
        # Later steps are irrelevant, unless the difference showed only in the final contents.
        failing = whole[: number + 1] if number < len(script) else list(script)
        if not isinstance(failing[-1], Settle | WatchClose | WatchCancel):
            failing = shrink(failing, lambda part: self.difference(part) is not None, SHRINK_TRIES_MAX)
        else:
            last = failing[-1]
            failing = shrink(failing[:-1], lambda part: self.difference([*part, last]) is not None, SHRINK_TRIES_MAX)
            failing.append(last)
        found = self.difference(failing)
        lines = [f"  {index}: {describe(step)}" for index, step in enumerate(failing)]
        if found is None:
            return "\n".join([*lines, "  and now no difference: it depends on time"])
        index, real, ours = found
        step = [*failing, *CONTENTS][index]
        lines += [f"step {index}: {describe(step)}", f"  etcd: {show(step, real[index])}"]
        return "\n".join([*lines, f"  etcdcore: {show(step, ours[index])}"])


@pytest.mark.timeout(1800)
def test_the_same_requests_get_the_same_answers_from_both_servers(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    """Compares response fields, error codes and texts, watch events, revisions and HashKV."""
    seed_asked: int | None = pytestconfig.getoption("--seed", None)
    operations: int = pytestconfig.getoption("--operations", None) or REQUESTS
    size = min(operations, REQUESTS_PER_SCRIPT)
    seeds = [seed_asked] if seed_asked is not None else [FIRST_SEED + number for number in range(operations // size)]
    search = Search(tmp_path)
    for seed in seeds:
        script = ScriptMaker(seed).script(size)
        found = search.difference(script)
        if found is not None:
            number, real, ours = found
            step = [*script, *CONTENTS][number]
            first = f"step {number}: {describe(step)}\n  etcd: {show(step, real[number])}"
            first += f"\n  etcdcore: {show(step, ours[number])}"
            pytest.fail(f"--seed {seed}\n{first}\nshrunk:\n{search.report(script, number)}", pytrace=False)
