"""A member that was away for many writes catches up while the others serve: what do their clients see of it?

python -m integration.bench.absence [--writes N] [--steady N] [--seconds S] [--yielding]

Run by hand. Exits with 1 if their p99 more than doubles. The log of the others no longer has what the member lacks, so
it gets a snapshot; with few writes it may not come to that, and the last line says so.

All three share this machine, so the others also wait for the processor that the returning member takes. `--yielding`
gives that one only what they leave, which is nearer to a machine of its own.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import uvloop

from integration.bench.crowd import HEAD, SteadyCrowd
from integration.bench.raw_load import load_nodes
from integration.peers.build import build_name
from integration.peers.process import ask_four_letters, wait_until
from integration.peers.quorum import OurMember, Quorum, QuorumMember

FACTOR_MAX: Final = 2.0
WINDOW: Final = 20
"""Writes outstanding while the member is away: many small log entries, as many clients make them."""
CATCH_UP_TIMEOUT_S: Final = 600.0
SNAPSHOT_LINE: Final = "applied snapshot"


def zxid_of(member: QuorumMember) -> int:
    """How far its tree is; 0 while it does not answer."""
    _, _, rest = ask_four_letters(member.port, "srvr").partition("Zxid: ")
    return int(rest.split("\n")[0] or "0", 0)


async def measure(quorum: Quorum, options: argparse.Namespace) -> float:
    """Prints what was seen; returns by how much the p99 has grown."""
    away = quorum.with_mode("follower")
    others = [member for member in quorum.members if member is not away]
    steady = SteadyCrowd(options.steady)
    away.child.kill()
    await asyncio.to_thread(load_nodes, "127.0.0.1", quorum.leader().port, options.writes, 100, WINDOW)
    await steady.begin([("127.0.0.1", member.port) for member in others])
    await asyncio.sleep(1)
    steady.row("while they begin")
    await asyncio.sleep(options.seconds)
    row, before = steady.row("while it is away")
    print(f"{HEAD}\n{row}", flush=True)
    wanted = zxid_of(others[0])
    if options.yielding:
        away.child.command[:0] = ["chrt", "--idle", "0"]
    began = time.monotonic()
    away.child.spawn()
    await asyncio.to_thread(wait_until, lambda: zxid_of(away) >= wanted, CATCH_UP_TIMEOUT_S, "it has caught up")
    took_s = time.monotonic() - began
    row, during = steady.row("while it catches up")
    print(row)
    by = "a snapshot" if SNAPSHOT_LINE in away.child.log_path.read_text() else "the log alone"
    print(f"\nafter {options.writes:,} writes it had caught up in {took_s:.1f} s by {by}, its start included; ", end="")
    print(f"p99 grew by a factor of {during / before:.1f}, promised {FACTOR_MAX:.0f}; lost: {steady.lost_count}")
    return during / before


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.absence")
    parser.add_argument("--writes", type=int, default=100_000, help="while the member is away")
    parser.add_argument("--steady", type=int, default=50, help="clients of the other members")
    parser.add_argument("--seconds", type=float, default=8.0, help="to measure before it comes back")
    parser.add_argument("--yielding", action="store_true", help="the returning member runs when no other wants to")
    options = parser.parse_args(arguments)
    print(f"zkbridge: {build_name()}; members: 3\n")
    with tempfile.TemporaryDirectory(prefix="zkbridge-bench-") as name, Quorum(OurMember, Path(name)) as quorum:
        return 1 if uvloop.run(measure(quorum, options)) > FACTOR_MAX else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
