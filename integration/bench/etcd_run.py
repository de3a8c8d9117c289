"""`make bench-etcd`: measures etcdcore and etcd with etcd's own benchmark tool. Both sync to the same disk.

python -m integration.bench.etcd_run [--rounds N] [--total N] [--scenario a;b] [--check-perf s;m]
    [--members N] [--against DIR]

The load is 100 clients on 20 connections with 256-byte values, in alternating rounds. The table shows medians and
ratios, and a ratio above 1 means that etcdcore is faster. Serializable and linearizable ranges alternate within a
round, so that their rates are comparable.

`etcdctl check perf` runs afterwards, for a minute per load and server. Its result depends on speed, so it is not a
test. `--members` starts clusters, spreads the load over all members, and adds rows for ranges on the followers only.
`--against` adds columns for an earlier build of ours.
"""

from __future__ import annotations

import argparse
import re
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from integration.bench import earlier
from integration.bench.rounds import check_duration
from integration.peers import golang
from integration.peers.build import build_name
from integration.peers.etcd import Etcdctl, EtcdServer, OurEtcd, RealEtcd
from integration.peers.etcd_cluster import EtcdCluster

KEYS = 10_000
CLIENTS = ("--conns", "20", "--clients", "100")
VALUES = ("--key-size", "8", "--val-size", "256")
RUN_TIMEOUT_S = 300
_NUMBER = r"([0-9.]+(?:e-?[0-9]+)?)"
_RATE = re.compile(rf"Requests/sec:\s+{_NUMBER}")
_TOTAL = re.compile(rf"Total:\s+{_NUMBER}")
_AVERAGE = re.compile(rf"Average:\s+{_NUMBER}")
_P99 = re.compile(rf"99% in {_NUMBER}")
WATCH_EVENTS: Final = "Watch events summary:"
"""The heading under which etcd's benchmark tool prints the statistics of watch events, after those of the puts.

The tool measures an event's latency from the response to the put that caused the event.
"""


@dataclass(frozen=True)
class Scenario:
    """One row of the table: the benchmark tool's arguments, the number of requests, and the target ratio.

    The scenario sends `total_factor` times `--total` requests. A factor of 0 leaves the number to the arguments.
    """

    name: str
    arguments: tuple[str, ...]
    total_factor: float
    ratio_min: float
    is_latency: bool = False
    is_on_followers: bool = False


SERIALIZABLE = Scenario("range, serializable", ("range", "bench-key", "--consistency=s"), 2.5, 1.5)
LINEARIZABLE = Scenario("range, linearizable", ("range", "bench-key", "--consistency=l"), 2.5, 1.5)
FOLLOWERS_SERIALIZABLE = replace(
    SERIALIZABLE, name="range on followers, serializable", ratio_min=1.0, is_on_followers=True
)
FOLLOWERS_LINEARIZABLE = replace(
    LINEARIZABLE, name="range on followers, linearizable", ratio_min=1.0, is_on_followers=True
)
LINEARIZABLE_TARGETS = ((LINEARIZABLE, SERIALIZABLE, 0.9), (FOLLOWERS_LINEARIZABLE, FOLLOWERS_SERIALIZABLE, 0.75))
"""Triples of a linearizable read scenario, its serializable counterpart, and the minimum ratio of their rates.

The first triple applies to a single member. The second applies to followers, which need a read index from the leader.
"""
GROUPS = (
    (Scenario("put", ("put", *VALUES, f"--key-space-size={KEYS}"), 1.0, 1.0),),
    (Scenario("txn-put", ("txn-put", *VALUES, f"--key-space-size={KEYS}"), 1.0, 1.0),),
    (SERIALIZABLE, LINEARIZABLE),
    (FOLLOWERS_SERIALIZABLE, FOLLOWERS_LINEARIZABLE),
    (Scenario("lease keepalive", ("lease-keepalive",), 2.0, 1.0),),
    (
        Scenario(
            "watch latency, ms",
            ("watch-latency", "--key-size=32", "--val-size=256", "--put-rate=500", "--put-total=2000"),
            0.0,
            1.0,
            True,
        ),
    ),
)


@dataclass(frozen=True)
class Sample:
    """The result of one run. `figure` is the requests per second or, in a latency scenario, the mean latency in ms."""

    figure: float
    p99_ms: float


def sample(binary: Path, scenario: Scenario, server: Deployment, total: int) -> Sample:
    """Runs the benchmark tool once and parses its summary. Exits if the tool fails or the run is too short."""
    endpoints = server.followers if scenario.is_on_followers else server.endpoints
    command = [str(binary), f"--endpoints={endpoints}", "--precise", *CLIENTS, *scenario.arguments]
    if scenario.total_factor:
        command.append(f"--total={int(total * scenario.total_factor)}")
    done = subprocess.run(command, capture_output=True, text=True, timeout=RUN_TIMEOUT_S, check=False)
    summary = done.stdout[done.stdout.find(WATCH_EVENTS) :] if scenario.is_latency else done.stdout
    figure = (_AVERAGE if scenario.is_latency else _RATE).search(summary)
    p99 = _P99.search(summary)
    total_s = _TOTAL.search(done.stdout)
    if done.returncode or figure is None or p99 is None or total_s is None:
        raise SystemExit(f"benchmark failed on {scenario.name} of {server.kind}:\n{done.stdout}{done.stderr}")
    check_duration(float(total_s[1]), f"{scenario.name} on {server.kind}")
    return Sample(float(figure[1]) * (1000 if scenario.is_latency else 1), float(p99[1]) * 1000)


@dataclass(frozen=True)
class Deployment:
    """The server or cluster under test, with the comma-separated endpoints of all its members and of its followers."""

    kind: str
    endpoints: str
    followers: str = ""


Samples = dict[tuple[Scenario, str], list[Sample]]
"""The samples of all rounds, by scenario and kind of server."""


def measure(
    binary: Path, scenarios: Sequence[Scenario], servers: Sequence[Deployment], rounds: int, total: int
) -> Samples:
    """Runs the scenarios on all servers, reversing the order in every other round."""
    samples: Samples = {(scenario, server.kind): [] for scenario in scenarios for server in servers}
    runs = [(scenario, server) for scenario in scenarios for server in servers]
    for number in range(rounds):
        for scenario, server in runs if number % 2 == 0 else reversed(runs):
            samples[scenario, server.kind].append(sample(binary, scenario, server, total))
    return samples


def rate(samples: Samples, scenario: Scenario, server: Deployment) -> float:
    """Returns the median over the rounds of a server's figure in a scenario."""
    return statistics.median(each.figure for each in samples[scenario, server.kind])


def report(samples: Samples, scenario: Scenario, servers: Sequence[Deployment]) -> tuple[float, float | None]:
    """Prints a scenario's row. Returns our ratio to etcd, and to the earlier build if that was measured.

    `servers` holds etcdcore, etcd and optionally the earlier build, in this order.
    """
    figures = [rate(samples, scenario, each) for each in servers]
    p99s_ms = [statistics.median(sample.p99_ms for sample in samples[scenario, each.kind]) for each in servers]
    ratio = figures[1] / figures[0] if scenario.is_latency else figures[0] / figures[1]
    digits = 2 if scenario.is_latency else 0
    text = (
        f"| {scenario.name} | {figures[0]:,.{digits}f} | {figures[1]:,.{digits}f} | **{ratio:.2f}** "
        f"| {scenario.ratio_min:.1f} | {p99s_ms[0]:.1f} | {p99s_ms[1]:.1f} |"
    )
    earlier_ratio: float | None = None
    if len(servers) > 2:
        now, before = ([each.figure for each in samples[scenario, one.kind]] for one in (servers[0], servers[2]))
        earlier_ratio = earlier.round_ratio(now, before, scenario.is_latency)
        text += f" {figures[2]:,.{digits}f} | **{earlier_ratio:.2f}** | {p99s_ms[2]:.1f} |"
    print(text, flush=True)
    return ratio, earlier_ratio


def report_linearizable(samples: Samples, ours: Deployment, theirs: Deployment) -> list[str]:
    """Prints the ratio of the linearizable to the serializable range rate. Returns the names of missed targets."""
    missed: list[str] = []
    for scenario, serializable, fraction_min in LINEARIZABLE_TARGETS:
        has_target = scenario.is_on_followers == bool(ours.followers)
        if has_target and (scenario, ours.kind) in samples and (serializable, ours.kind) in samples:
            fractions = [
                rate(samples, scenario, server) / rate(samples, serializable, server) for server in (ours, theirs)
            ]
            text = f"{fractions[0]:.2f}, target {fraction_min}; etcd's {fractions[1]:.2f}"
            print(f"\n{scenario.name} divided by serializable: {text}")
            if fractions[0] < fraction_min:
                missed.append(f"{scenario.name} divided by serializable")
    return missed


def start(stack: ExitStack, kind: type[EtcdServer], folder: Path, members: int) -> Deployment:
    """Starts one server or a cluster of `members` members, which runs until `stack` closes."""
    if members == 1:
        server = stack.enter_context(kind(folder / kind.kind))
        return Deployment(kind.kind, server.address)
    cluster = stack.enter_context(EtcdCluster(kind, folder / kind.kind, members))
    addresses = [",".join(member.address for member in some) for some in (cluster.members, cluster.followers())]
    return Deployment(kind.kind, *addresses)


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m integration.bench.etcd_run")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument(
        "--total", type=int, default=70_000, help="requests per round; ranges and keepalives send a multiple"
    )
    parser.add_argument("--scenario", default="", help="the scenarios to run, separated by semicolons (default: all)")
    parser.add_argument("--check-perf", default="s;m", help="loads of `etcdctl check perf`, separated by semicolons")
    parser.add_argument("--members", type=int, default=1, help="the size of each cluster")
    earlier.add_option(parser)
    options = parser.parse_args(arguments)
    if options.members > 1 and options.against:
        parser.error("--against works only with --members 1")
    wanted = [name.strip() for name in options.scenario.split(";") if name.strip()]
    binary = golang.install(golang.BENCHMARK)
    missed: list[str] = []
    earlier_ratios: dict[str, float] = {}
    with tempfile.TemporaryDirectory(prefix="zkbridge-bench-") as name:
        folder = Path(name)
        with ExitStack() as stack:
            servers = [start(stack, kind, folder, options.members) for kind in (OurEtcd, RealEtcd)]
            ours, theirs = servers
            print(f"etcdcore: {build_name()}; members: {options.members}")
            head = "| scenario | etcdcore/s | etcd/s | ratio | target | p99 ms | etcd's p99 ms |"
            if options.against:
                before = stack.enter_context(earlier.EarlierEtcd(folder / "earlier", options.against))
                servers.append(Deployment(before.kind, before.address))
                print(f"earlier build: {build_name(options.against)}")
                head += " earlier build/s | ratio | its p99 ms |"
            print(f"\n{head}\n{'|---' * (head.count('|') - 1)}|", flush=True)
            all_samples: Samples = {}
            for group in GROUPS:
                scenarios = [
                    scenario
                    for scenario in group
                    if (not wanted or scenario.name in wanted) and (ours.followers or not scenario.is_on_followers)
                ]
                samples = measure(binary, scenarios, servers, options.rounds, options.total)
                all_samples |= samples
                for scenario in scenarios:
                    ratio, earlier_ratio = report(samples, scenario, servers)
                    if ratio < scenario.ratio_min:
                        missed.append(scenario.name)
                    if earlier_ratio is not None:
                        earlier_ratios[scenario.name] = earlier_ratio
            missed += report_linearizable(all_samples, ours, theirs)
            for load in filter(None, options.check_perf.split(";")):
                for server in servers:
                    verdicts = "; ".join(Etcdctl(server.endpoints).check_perf(load))
                    print(f"\ncheck perf --load={load}, {server.kind}: {verdicts}", flush=True)
    print(f"\nratio below the target: {', '.join(missed) or 'none'}")
    if options.against:
        print(earlier.verdict(earlier_ratios))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
