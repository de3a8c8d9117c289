"""Measures the time from exec to the first reply of etcdcore, etcd, zkbridge and ZooKeeper, in alternating rounds.

python -m integration.bench.start [--rounds N] [--busy N]

The table shows the medians for a start on an empty directory and for a restart after a clean stop. A ratio below 1
means that our server is faster. The run times of `--version` and `--help` follow. `--busy` simulates a loaded machine.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from integration.peers.build import build_name, our_python
from integration.peers.etcd import EtcdServer, OurEtcd, RealEtcd
from integration.peers.servers import Bridge, RealZooKeeper, ZooKeeperServer

BUSY = "while True: pass"
COMMANDS = (("etcdcore", "--version"), ("etcdcore", "--help"), ("zkbridge", "--version"), ("zkbridge", "--help"))


@dataclass(frozen=True)
class Times:
    """The durations of one server's starts in seconds, on an empty directory and on existing data."""

    empty: list[float] = field(default_factory=list)
    restart: list[float] = field(default_factory=list)


def _seconds(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def _start(server: EtcdServer | ZooKeeperServer) -> None:
    """Starts the server and returns at its first reply."""
    server.child.spawn()
    if isinstance(server, EtcdServer):
        server.wait_answering()
    else:
        server.wait_serving()


def start_twice(server: EtcdServer | ZooKeeperServer, times: Times) -> None:
    """Times a start on an empty directory, then stops the server and times its restart."""
    try:
        times.empty.append(_seconds(lambda: _start(server)))
        server.stop()
        times.restart.append(_seconds(lambda: _start(server)))
    finally:
        server.kill()


def _time_command(arguments: Sequence[str]) -> float:
    command = [*our_python(), "-m", *arguments]
    return _seconds(lambda: subprocess.run(command, capture_output=True, check=True))


def _row(name: str, ours: list[float], theirs: list[float]) -> str:
    medians = statistics.median(ours), statistics.median(theirs)
    return f"| {name} | {medians[0]:.2f} | {medians[1]:.2f} | **{medians[0] / medians[1]:.2f}** |"


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.start")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--busy", type=int, default=0, help="the number of CPU-bound processes to run meanwhile")
    options = parser.parse_args(arguments)
    # An installed server has cached bytecode. The first round writes that cache.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    found = {kind: Times() for kind in ("etcdcore", "etcd", "zkbridge", "zookeeper")}
    with ExitStack() as stack:
        for _ in range(options.busy):
            process = subprocess.Popen([sys.executable, "-c", BUSY])
            stack.callback(process.wait)
            stack.callback(process.kill)
        for _ in range(options.rounds):
            with tempfile.TemporaryDirectory() as name:
                folder = Path(name)
                start_twice(OurEtcd(folder / "etcdcore"), found["etcdcore"])
                start_twice(RealEtcd(folder / "etcd"), found["etcd"])
                start_twice(Bridge(folder / "zkbridge"), found["zkbridge"])
                start_twice(RealZooKeeper(folder / "zookeeper"), found["zookeeper"])
        command_times_s = [
            statistics.median(_time_command(command) for _ in range(options.rounds)) for command in COMMANDS
        ]
    print(f"{build_name()} build, {options.busy} busy processes, medians of {options.rounds} rounds, seconds\n")
    print("| start | ours | real | ratio |\n|---|---|---|---|")
    for ours, real in (("etcdcore", "etcd"), ("zkbridge", "zookeeper")):
        print(_row(f"{ours} and {real}, empty directory", found[ours].empty, found[real].empty))
        print(_row(f"{ours} and {real}, restart", found[ours].restart, found[real].restart))
    print()
    for command, seconds in zip(COMMANDS, command_times_s, strict=True):
        print(f"{' '.join(command)}: {seconds:.2f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
