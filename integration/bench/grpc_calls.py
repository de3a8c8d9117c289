"""Measures empty unary gRPC calls on our HTTP/2 server and on grpcio's: `python -m integration.bench.grpc_calls`.

The Go client has 100 callers on 20 connections, each with one call in flight. The client uses more CPU than the server,
so the figure to compare is the server's CPU time per call. The exit status is 1 if our server misses a target.
"""

from __future__ import annotations

import argparse
import re
import statistics
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from integration.etcd.http2.echo_process import EchoProcess
from integration.peers import golang

SERVERS: Final = ("ours", "grpcio")
LOADS: Final = {"plain": ((), 4), "with deadlines": (("-deadline",), 2)}
"""For each load, the options of the load generator (echoload) and the target ratio of our server to grpcio's.

Deadlines make the headers of every call differ, so the server cannot cache them.
"""
WARM_UP_S: Final = 1.0
_RESULT: Final = re.compile(r"calls=(\d+) per_second=(\d+) p50_us=(\d+) p99_us=(\d+)")


@dataclass(frozen=True, slots=True)
class Figures:
    """The results of one run of the load on one server."""

    calls_per_s: int
    p50_us: int
    p99_us: int
    server_us_per_call: float


def measure(implementation: str, seconds: float, *options: str) -> Figures:
    """Starts a server, warms it up, and measures it under load for `seconds`. `options` are passed to echoload."""
    program = golang.build_module(golang.ECHOLOAD)
    with tempfile.TemporaryDirectory(prefix="echo-") as folder, EchoProcess(implementation, Path(folder)) as server:
        command = [str(program), "-address", f"127.0.0.1:{server.port}", *options, "-seconds"]
        subprocess.run([*command, str(WARM_UP_S)], check=True, capture_output=True)
        before_s = server.cpu_s()
        done = subprocess.run([*command, str(seconds)], check=True, capture_output=True, text=True)
        used_s = server.cpu_s() - before_s
    found = _RESULT.search(done.stdout)
    assert found is not None, done.stdout
    calls, rate, p50, p99 = map(int, found.groups())
    return Figures(rate, p50, p99, used_s * 1e6 / calls)


def compare(load: str, rounds: int, seconds: float) -> bool:
    """Prints alternating rounds of both servers. Returns whether the median ratio meets the load's target."""
    options, ratio_min = LOADS[load]
    ratios = []
    for _ in range(rounds):
        found = {server: measure(server, seconds, *options) for server in SERVERS}
        for server, figures in found.items():
            print(
                f"{load:14} {server:7} {figures.calls_per_s:6} calls/s, p50 {figures.p50_us} us, "
                f"p99 {figures.p99_us} us, {figures.server_us_per_call:.1f} us of CPU time per call",
                flush=True,
            )
        ratios.append(found["grpcio"].server_us_per_call / found["ours"].server_us_per_call)
    ratio = statistics.median(ratios)
    print(f"{load}: grpcio needs {ratio:.1f} times our CPU time per call; the target is {ratio_min}")
    return ratio >= ratio_min


def main() -> int:
    """Runs all loads and returns the exit status."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=5.0, help="the length of a round")
    parser.add_argument("--rounds", type=int, default=3)
    arguments = parser.parse_args()
    results = [compare(load, arguments.rounds, arguments.seconds) for load in LOADS]
    return 0 if all(results) else 1


if __name__ == "__main__":
    raise SystemExit(main())
