"""Measures the latency that clients see while a member that missed many writes catches up by a snapshot.

python -m integration.bench.absence [--rounds N] [--writes N] [--steady N] [--seconds S] [--saturated] [--against DIR]

Each round starts a new ensemble. The exit status is 1 if the p99 latency more than doubles in the median round, if a
client loses its connection, or if the member does not catch up by a snapshot. `--saturated` adds clients that write as
fast as they can, so the member has to apply writes faster than they arrive.

The catch-up lasts from the start of the member's process until it serves. All three members share this machine, so the
other two also compete with it for the CPU and the disk.
"""

from __future__ import annotations

import argparse
import asyncio
import statistics
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import uvloop

from integration.bench import earlier
from integration.bench.raw_load import load_nodes
from integration.bench.steady_clients import SteadyClients, percentile
from integration.peers import golang
from integration.peers.build import build_name, our_python
from integration.peers.process import ChildProcess, ask_four_letters
from integration.peers.quorum import OurMember, Quorum, QuorumMember

FACTOR_MAX: Final = 2.0
WINDOW: Final = 20
"""The number of writes in flight while the member is down. This value yields many small log entries, like real load."""
CATCH_UP_TIMEOUT_S: Final = 90.0
POLL_S: Final = 0.02
SNAPSHOT_LINE: Final = "applied snapshot"
OURS, EARLIER = "zkbridge", "earlier"
HEAD: Final = (
    "| build | p99 ms before | p99 ms during | factor | longest ms | caught up in s | snapshots | connections lost |"
    "\n|---|---|---|---|---|---|---|---|"
)


@dataclass(frozen=True)
class Round:
    """The clients' latencies before and while a restarted member catches up. `took_s` is None if that timed out."""

    before_ms: list[float]
    during_ms: list[float]
    took_s: float | None
    snapshot_count: int
    lost_count: int

    @property
    def factor(self) -> float:
        """The p99 latency during the catch-up, divided by the p99 latency before it."""
        return percentile(self.during_ms, 0.99) / percentile(self.before_ms, 0.99)

    def render(self, build: str) -> str:
        """Formats the round as a row of the table that `HEAD` begins."""
        took = f"not in {CATCH_UP_TIMEOUT_S:.0f}" if self.took_s is None else f"{self.took_s:.1f}"
        return (
            f"| {build} | {percentile(self.before_ms, 0.99):.1f} | {percentile(self.during_ms, 0.99):.1f} "
            f"| {self.factor:.2f} | {max(self.during_ms):.0f} | {took} | {self.snapshot_count} | {self.lost_count} |"
        )


def zxid_of(member: QuorumMember) -> int:
    """Returns the member's latest zxid, or 0 if it does not serve."""
    _, _, rest = ask_four_letters(member.port, "srvr").partition("Zxid: ")
    return int(rest.split("\n")[0] or "0", 0)


def restart_and_catch_up(absent: QuorumMember, leader: QuorumMember) -> float | None:
    """Restarts a member and returns the seconds until it reaches the leader's current zxid, or None on timeout."""
    wanted = zxid_of(leader)
    began_s = time.monotonic()
    absent.child.spawn()
    while zxid_of(absent) < wanted:
        if time.monotonic() - began_s > CATCH_UP_TIMEOUT_S:
            return None
        time.sleep(POLL_S)
    return time.monotonic() - began_s


async def measure(absent: QuorumMember, others: Sequence[QuorumMember], options: argparse.Namespace) -> Round:
    """Restarts the member `absent`, and records the clients' latencies before and while that member catches up.

    Blocking work runs in a thread, because a busy event loop would inflate the measured latencies.
    """
    steady = SteadyClients(options.steady)
    await steady.start([("127.0.0.1", member.port) for member in others])
    await asyncio.sleep(1)
    steady.take_times_ms()
    await asyncio.sleep(options.seconds)
    before_ms = steady.take_times_ms()
    took_s = await asyncio.to_thread(restart_and_catch_up, absent, others[0])
    during_ms = steady.take_times_ms()
    return Round(before_ms, during_ms, took_s, absent.child.log_text().count(SNAPSHOT_LINE), steady.lost_count)


def run_round(python: Sequence[str], options: argparse.Namespace) -> Round:
    """Runs one round on a new ensemble. `python` is the command that starts the measured build's interpreter."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="zkbridge-bench-")))
        quorum = Quorum(OurMember, folder)
        for member in quorum.members:
            member.child.command[: len(our_python())] = python
        stack.enter_context(quorum)
        absent = quorum.with_mode("follower")
        absent.child.kill()
        others = [quorum.leader(), quorum.with_mode("follower")]
        load_nodes("127.0.0.1", others[0].port, options.writes, 100, WINDOW)
        if options.saturated:
            targets = f"{OURS}={others[0].address},{others[1].address}"
            flags = ["-targets", targets, "-scenario", "set", "-duration", "1h"]
            writers = ChildProcess([str(golang.build_module(golang.ZKLOAD)), *flags], folder / "zkload.log")
            writers.spawn()
            stack.callback(writers.kill)
        found = uvloop.run(measure(absent, others, options))
        if options.saturated and not writers.is_running():
            raise SystemExit(f"zkload exited early:\n{writers.log_text()}")
        return found


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.absence")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--writes", type=int, default=100_000, help="the number of writes that the member misses")
    parser.add_argument("--steady", type=int, default=50, help="the number of clients whose latency is measured")
    parser.add_argument("--seconds", type=float, default=8.0, help="how long to measure before the member restarts")
    parser.add_argument("--saturated", action="store_true", help="add 50 clients with 20 writes in flight each")
    earlier.add_option(parser)
    options = parser.parse_args(arguments)
    builds = {OURS: our_python(), **({EARLIER: options.against} if options.against else {})}
    rounds: dict[str, list[Round]] = {build: [] for build in builds}
    print(f"zkbridge: {build_name()}; members: 3; writes missed: {options.writes:,}\n\n{HEAD}")
    for _ in range(options.rounds):
        for build, python in builds.items():
            rounds[build].append(run_round(python, options))
            print(rounds[build][-1].render(build), flush=True)
    medians = {build: statistics.median(one.factor for one in found) for build, found in rounds.items()}
    summary = ", ".join(f"{build} {median:.2f}" for build, median in medians.items())
    print(f"\nmedian factor: {summary}; the target is at most {FACTOR_MAX:.0f}")
    is_valid = all(one.took_s is not None and one.snapshot_count and not one.lost_count for one in rounds[OURS])
    return 0 if is_valid and medians[OURS] <= FACTOR_MAX else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
