"""`make bench`: measures zkbridge and ZooKeeper with zkload, in alternating rounds. Both sync to the same disk.

python -m integration.bench.run [--starts N] [--rounds N] [--seconds S] [--scenario a;b] [--members N] [--nodes N]
                                [--against DIR] [--chart FILE]

The command prints the tables of docs/benchmarks.md, which also describes the method and the options.
"""

from __future__ import annotations

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import psutil

from integration.bench import chart, earlier, rounds
from integration.bench.raw_load import load_nodes
from integration.peers import golang
from integration.peers.build import build_name
from integration.peers.quorum import OurMember, Quorum, RealMember
from integration.peers.servers import Bridge, RealZooKeeper, ZooKeeperServer


@dataclass(frozen=True)
class Scenario:
    """One row of the table: zkload's scenario, its load, and the target ratio to ZooKeeper."""

    name: str
    kind: str
    connections: int
    window: int
    ratio_min: float
    parents: int = 16
    """The number of parents over which the `create` scenario spreads its znodes."""


SCENARIOS = (
    Scenario("get", "get", 50, 20, 2.0),
    Scenario("exists", "exists", 50, 20, 2.0),
    Scenario("children", "children", 50, 20, 1.5),
    Scenario("mixed", "mixed", 50, 20, 1.5),
    Scenario("set", "set", 50, 20, 1.0),
    Scenario("create", "create", 50, 20, 1.0),
    Scenario("multi", "multi", 50, 20, 1.0),
    Scenario("seq", "seq", 50, 20, 1.0),
    Scenario("churn", "churn", 50, 1, 1.0),
    Scenario("fanout", "fanout", 50, 20, 0.7),
    Scenario("get, one outstanding", "get", 100, 1, 1.2),
    Scenario("set, one outstanding", "set", 100, 1, 1.0),
)


ENSEMBLE_RATIO_MIN = 1.5
ENSEMBLE_READ_RATIO_MIN = 4.0
READS = frozenset({"get", "exists"})


def for_ensemble(scenario: Scenario) -> Scenario:
    """Returns the scenario with the target ratio for ensembles."""
    return replace(scenario, ratio_min=ENSEMBLE_READ_RATIO_MIN if scenario.name in READS else ENSEMBLE_RATIO_MIN)


OURS, THEIRS, EARLIER = "zkbridge", "zookeeper", "earlier"
"""The names of the measured servers in zkload's `-targets` option and in its results."""


@dataclass(frozen=True)
class Row:
    """One scenario's results: each server's operations per second and p99 latency in milliseconds, round by round."""

    scenario: Scenario
    rates: dict[str, list[float]]
    p99s: dict[str, list[float]]

    def rate(self, target: str) -> float:
        """Returns a server's median rate over the rounds."""
        return statistics.median(self.rates[target])

    def p99(self, target: str) -> float:
        """Returns a server's median p99 latency over the rounds, in milliseconds."""
        return statistics.median(self.p99s[target])

    @property
    def ratio(self) -> float:
        return self.rate(OURS) / self.rate(THEIRS)

    @property
    def earlier_ratio(self) -> float | None:
        """The ratio of our rate to the earlier build's, or None without `--against`."""
        if EARLIER not in self.rates:
            return None
        return earlier.round_ratio(self.rates[OURS], self.rates[EARLIER])

    def with_rounds(self, other: Row) -> Row:
        """Returns a row with the measurements of both this row and `other`."""
        rates = {target: own + other.rates[target] for target, own in self.rates.items()}
        return Row(self.scenario, rates, {target: own + other.p99s[target] for target, own in self.p99s.items()})

    def render(self) -> str:
        text = (
            f"| {self.scenario.name} | {self.rate(OURS):,.0f} | {self.rate(THEIRS):,.0f} | **{self.ratio:.2f}** "
            f"| {self.scenario.ratio_min:.1f} | {self.p99(OURS):.1f} | {self.p99(THEIRS):.1f} |"
        )
        if self.earlier_ratio is not None:
            text += f" {self.rate(EARLIER):,.0f} | **{self.earlier_ratio:.2f}** | {self.p99(EARLIER):.1f} |"
        return text


def measure(
    binary: Path, scenario: Scenario, addresses: dict[str, str], count: int, seconds: float, lead_s: float = 1.0
) -> Row:
    """Runs one scenario in `count` alternating rounds on the servers in `addresses`, which maps names to addresses.

    Each round begins with `lead_s` seconds of load that are not counted.
    """
    command = [str(binary)]
    for target, address in addresses.items():
        command += ["-targets", f"{target}={address}"]
    command += ["-scenario", scenario.kind, "-rounds", str(count), "-duration", f"{seconds}s", "-warm", f"{lead_s}s"]
    command += ["-conns", str(scenario.connections), "-window", str(scenario.window), "-size", "256"]
    command += ["-parents", str(scenario.parents)]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"zkload failed on {scenario.name}:\n{done.stdout}")
    results = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]

    def by_target(key: str) -> dict[str, list[float]]:
        return {name: [float(each[key]) for each in results if each["target"] == name] for name in addresses}

    return Row(scenario, by_target("ops_per_s"), by_target("p99_ms"))


def warm_up(binary: Path, scenario: Scenario, address: str) -> None:
    """Runs the scenario on ZooKeeper until the rate stops rising, which shows that the JVM has compiled the code."""
    rates = rounds.run_until_level(
        lambda: measure(binary, scenario, {THEIRS: address}, 1, rounds.ROUND_S_MIN, lead_s=0.0).rate(THEIRS)
    )
    print(f"warmed up ZooKeeper for {scenario.name}: {' '.join(f'{rate:,.0f}' for rate in rates)}", file=sys.stderr)


def resident_mib(server: ZooKeeperServer) -> float:
    """Returns the resident memory of the server's process, in MiB."""
    resident: int = psutil.Process(server.child.pid).memory_info().rss
    return resident / 2**20


def measure_nodes(server: ZooKeeperServer, count: int, interleaved_parents: int = 1) -> tuple[float, float, float]:
    """Loads `count` znodes and restarts the server.

    Returns the seconds of the load, the seconds of the restart, and the resident MiB after the restart.
    """
    started = time.monotonic()
    load_nodes("127.0.0.1", server.port, count, 100, interleaved_parents=interleaved_parents)
    loaded = time.monotonic()
    server.stop()
    restarting = time.monotonic()
    server.start()
    restarted = time.monotonic()
    return loaded - started, restarted - restarting, resident_mib(server)


@contextmanager
def running(folder: Path, members: int, against: list[str] | None) -> Iterator[dict[str, str]]:
    """Runs all measured servers for the duration of the block, and yields their addresses by name."""
    with ExitStack() as stack:
        if members > 1:
            our_members = stack.enter_context(Quorum(OurMember, folder / "ours", members))
            their_members = stack.enter_context(Quorum(RealMember, folder / "theirs", members))
            yield {OURS: our_members.addresses, THEIRS: their_members.addresses}
            return
        ours = stack.enter_context(Bridge(folder / "ours"))
        theirs = stack.enter_context(RealZooKeeper(folder / "theirs"))
        addresses = {OURS: ours.address, THEIRS: theirs.address}
        if against:
            addresses[EARLIER] = stack.enter_context(earlier.EarlierBridge(folder / "earlier", against)).address
        yield addresses


def compare(options: argparse.Namespace, folder: Path, scenarios: Sequence[Scenario]) -> list[Row]:
    """Measures the scenarios and returns their rows. Prints each row during the last of the `--starts` runs."""
    binary = golang.build_module(golang.ZKLOAD)
    rows: dict[str, Row] = {}
    for start in range(options.starts):
        with running(folder / f"start{start}", options.members, options.against) as addresses:
            for scenario in scenarios:
                warm_up(binary, scenario, addresses[THEIRS])
                row = measure(binary, scenario, addresses, options.rounds, options.seconds)
                rows[scenario.name] = row = rows[scenario.name].with_rounds(row) if start else row
                if start == options.starts - 1:
                    print(row.render(), flush=True)
                else:
                    print(f"start {start + 1} of {options.starts}: {scenario.name}", file=sys.stderr)
    return list(rows.values())


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.run")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--starts", type=int, default=1, help="start all servers this many times and pool the rounds")
    parser.add_argument("--seconds", type=rounds.parse_seconds, default=2.5, help="the length of a round")
    parser.add_argument("--scenario", default="", help="the scenarios to run, separated by semicolons (default: all)")
    parser.add_argument("--nodes", type=int, default=0, help="also load this many 100-byte znodes and restart")
    parser.add_argument("--members", type=int, default=1, help="the size of each ensemble")
    parser.add_argument("--chart", type=chart.parse_path, metavar="FILE", help="draw the ratios into this .svg or .png")
    earlier.add_option(parser)
    options = parser.parse_args(arguments)
    if options.members > 1 and options.against:
        parser.error("--against works only with --members 1")
    wanted = [name.strip() for name in options.scenario.split(";") if name.strip()]
    scenarios = [scenario for scenario in SCENARIOS if not wanted or scenario.name in wanted]
    if options.members > 1:
        scenarios = [for_ensemble(scenario) for scenario in scenarios]
    print(f"zkbridge: {build_name()}; members: {options.members}")
    head = "| scenario | zkbridge/s | ZooKeeper/s | ratio | target | p99 ms | ZooKeeper's p99 ms |"
    if options.against:
        print(f"earlier build: {build_name(options.against)}")
        head += " earlier build/s | ratio | its p99 ms |"
    print(f"\n{head}\n{'|---' * (head.count('|') - 1)}|", flush=True)
    with tempfile.TemporaryDirectory(prefix="zkbridge-bench-") as name:
        folder = Path(name)
        rows = compare(options, folder, scenarios)
        if options.chart:
            title = "One server of each" if options.members == 1 else f"Ensembles of {options.members} servers"
            chart.draw_ratios({row.scenario.name: row.ratio for row in rows}, title, options.chart)
        if options.nodes:
            print(f"\n| {options.nodes:,} nodes of 100 bytes | load s | restart s | resident MiB |\n|---|---|---|---|")
            for label, kind in (("zkbridge", Bridge), ("ZooKeeper", RealZooKeeper)):
                with kind(folder / f"nodes-{label}") as server:
                    load_s, restart_s, mib = measure_nodes(server, options.nodes)
                    print(f"| {label} | {load_s:.1f} | {restart_s:.1f} | {mib:,.0f} |", flush=True)
    missed = [row.scenario.name for row in rows if row.ratio < row.scenario.ratio_min]
    worse_p99 = [row.scenario.name for row in rows if row.p99(OURS) > row.p99(THEIRS)]
    print(f"\nratio below the target: {', '.join(missed) or 'none'}; p99 worse: {', '.join(worse_p99) or 'none'}")
    if options.against:
        ratios = {row.scenario.name: row.earlier_ratio for row in rows if row.earlier_ratio is not None}
        print(earlier.verdict(ratios))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
