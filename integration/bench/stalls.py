"""Measures how long one client's long requests stall another client, on three members of ours and of ZooKeeper.

python -m integration.bench.stalls [--children N] [--via leader|follower] [--load a;b] [--only-ours]

The other client reads and writes one znode through the leader. The command exits with 1 if our ensemble changes its
leader, or if that client gets an error from it.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from integration.abuse import long_requests
from integration.abuse.probe import probing
from integration.peers.build import build_name
from integration.peers.quorum import OurMember, Quorum, RealMember

CLEANUP_S = 2.0
"""How long latency is still measured after the last expensive request, to include the server's cleanup work."""


def measure(quorum: Quorum, load: str, options: argparse.Namespace) -> tuple[str, bool]:
    """Runs one expensive workload while a second client measures latency.

    Returns the table cells, and True if the leader did not change and the second client saw no error.
    """
    leader = quorum.leader()
    with probing(leader.port) as reports:
        started_s = time.monotonic()
        long_requests.LOADS[load](quorum.with_mode(options.via).port, options.children)
        took_s = time.monotonic() - started_s
        time.sleep(CLEANUP_S)
    is_kept = quorum.leader() is leader and not reports[0].errors
    return f" {took_s:.1f} | {reports[0].max_ms:.0f} | {'yes' if is_kept else 'NO'} |", is_kept


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.stalls")
    parser.add_argument(
        "--children", type=int, default=200_000, help="children of the large znode; the loads scale with it"
    )
    parser.add_argument(
        "--via", choices=["leader", "follower"], default="leader", help="the member that receives the long requests"
    )
    parser.add_argument("--load", default="", help="the loads to run, separated by semicolons (default: all)")
    parser.add_argument("--only-ours", action="store_true", help="do not measure ZooKeeper")
    options = parser.parse_args(arguments)
    kinds = [OurMember] if options.only_ours else [OurMember, RealMember]
    head = "| load | s | longest wait ms | leader kept |"
    if not options.only_ours:
        head += " ZooKeeper: s | longest wait ms | leader kept |"
    print(f"zkbridge: {build_name()}\n\n{head}\n{'|---' * (head.count('|') - 1)}|", flush=True)
    is_kept = True
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="zkbridge-bench-")))
        quorums = [
            stack.enter_context(Quorum(kind, folder / kind.__name__, settings=long_requests.SETTINGS)) for kind in kinds
        ]
        for quorum in quorums:
            long_requests.fill(quorum.leader().port, options.children)
        for load in options.load.split(";") if options.load else long_requests.LOADS:
            results = [measure(quorum, load, options) for quorum in quorums]
            print(f"| {load} |{''.join(cells for cells, _ in results)}", flush=True)
            is_kept = is_kept and results[0][1]
    return 0 if is_kept else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
