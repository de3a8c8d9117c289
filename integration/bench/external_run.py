"""Measures zkbridge on an external etcd, and compares it with ZooKeeper and with etcd's own put rate.

zkbridge and etcd's benchmark tool use the same etcd, and all three are measured in alternating rounds. The table shows
the medians and zkbridge's ratios to the other two. The last line compares two zkbridge servers with one, when 50
clients per server create sequential znodes under one parent. `--nodes` also loads that many 100-byte znodes and
measures how long a restart takes.
"""

from __future__ import annotations

import argparse
import statistics
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from integration.bench import rounds, run
from integration.bench.etcd_run import GROUPS, Deployment, sample
from integration.bench.run import OURS, THEIRS, Scenario, measure, measure_nodes, warm_up
from integration.peers import golang
from integration.peers.build import build_name
from integration.peers.etcd import EtcdServer
from integration.peers.external import ExternalBridge, start_etcd
from integration.peers.servers import RealZooKeeper

PUT = GROUPS[0][0]
RATIOS_MIN = {"get": 4.0}
"""The target ratios to ZooKeeper's rate, by scenario."""
PUT_RATIOS_MIN = {"set": 1.0, "set, one outstanding": 1.0, "create, 64 parents": 1.0, "create, 1,000 parents": 1.0}
"""The target ratios to the put rate of etcd's benchmark tool, by scenario."""
SCENARIOS = (
    *[replace(scenario, ratio_min=RATIOS_MIN.get(scenario.name, 0.0)) for scenario in run.SCENARIOS],
    Scenario("create, 64 parents", "create", 50, 20, 0.0, 64),
    Scenario("create, 1,000 parents", "create", 50, 20, 0.0, 1000),
)
TWO_BRIDGES = Scenario("seq under one parent: two bridges divided by one", "seq", 100, 20, 0.5)
QUOTA = "--quota-backend-bytes=8589934592"
"""Raises etcd's storage quota, because a million znodes and their history exceed the default."""

INTERLEAVED_PARENTS = 64
"""The number of parents over which `--nodes` spreads consecutive creates.

Under a single parent, each create would wait for the previous create's round trip to etcd.
"""


@contextmanager
def running_etcd(folder: Path, members: int, *flags: str) -> Iterator[list[EtcdServer]]:
    """Runs an etcd cluster for the duration of the block."""
    etcd = start_etcd(folder, members, flags=flags)
    try:
        yield etcd
    finally:
        for member in etcd:
            member.kill()


def measure_two(load: Path, folder: Path, bridge: ExternalBridge, seconds: float) -> float:
    """Starts a second zkbridge server on the same etcd, and returns the combined request rate of both servers."""
    with ExternalBridge(folder, etcd=bridge.etcd) as second:
        return measure(load, TWO_BRIDGES, {OURS: f"{bridge.address},{second.address}"}, 1, seconds).rate(OURS)


def compare(options: argparse.Namespace, folder: Path, scenarios: Sequence[Scenario], has_two: bool) -> None:
    """Measures the scenarios and prints the table of rates."""
    load, benchmark = golang.build_module(golang.ZKLOAD), golang.install(golang.BENCHMARK)
    rates: dict[tuple[str, str], list[float]] = {}
    puts: list[float] = []
    two_bridge_ratios: list[float] = []
    with (
        running_etcd(folder / "etcd", options.members) as etcd,
        ExternalBridge(folder / "bridge", etcd=etcd) as bridge,
        RealZooKeeper(folder / "zookeeper") as zookeeper,
    ):
        addresses = {OURS: bridge.address, THEIRS: zookeeper.address}
        for scenario in scenarios:
            warm_up(load, scenario, zookeeper.address)
        for _ in range(options.rounds):
            puts.append(sample(benchmark, PUT, Deployment("etcd", etcd[0].address), options.total).figure)
            for scenario in scenarios:
                row = measure(load, scenario, addresses, 1, options.seconds)
                for target in addresses:
                    rates.setdefault((scenario.name, target), []).append(row.rate(target))
            addresses = dict(reversed(addresses.items()))
            if has_two:
                one = replace(TWO_BRIDGES, connections=TWO_BRIDGES.connections // 2)
                single_rate = measure(load, one, {OURS: bridge.address}, 1, options.seconds).rate(OURS)
                two_bridge_ratios.append(measure_two(load, folder / "second", bridge, options.seconds) / single_rate)
    put = statistics.median(puts)
    print(f"{build_name()}; etcd {golang.ETCD_VERSION}, members: {options.members}")
    print(f"etcd's benchmark tool: {put:,.0f} puts/s\n")
    print("| scenario | zkbridge/s | ratio to etcd's puts | target | ZooKeeper/s | ratio | target |")
    print("|---|---|---|---|---|---|---|")
    for scenario in scenarios:
        ours, theirs = (statistics.median(rates[scenario.name, target]) for target in (OURS, THEIRS))
        of_puts = f"**{ours / put:.2f}** | {PUT_RATIOS_MIN.get(scenario.name, '')}"
        of_theirs = f"**{ours / theirs:.2f}** | {scenario.ratio_min or ''}"
        print(f"| {scenario.name} | {ours:,.0f} | {of_puts} | {theirs:,.0f} | {of_theirs} |")
    if two_bridge_ratios:
        print(f"\n{TWO_BRIDGES.name}: {statistics.median(two_bridge_ratios):.2f}, target {TWO_BRIDGES.ratio_min}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=rounds.parse_seconds, default=2.5, help="the length of a round")
    parser.add_argument("--members", type=int, default=1, help="the size of the etcd cluster")
    parser.add_argument("--total", type=int, default=60_000, help="puts per round of etcd's benchmark tool")
    parser.add_argument("--scenario", default="", help="the scenarios to run, separated by semicolons (default: all)")
    parser.add_argument("--nodes", type=int, default=0, help="also load this many 100-byte znodes")
    options = parser.parse_args()
    wanted = [name.strip() for name in options.scenario.split(";") if name.strip()]
    scenarios = [scenario for scenario in SCENARIOS if not wanted or scenario.name in wanted]
    has_two = not wanted or TWO_BRIDGES.name in wanted
    with tempfile.TemporaryDirectory(prefix="zkbridge-bench-") as name:
        folder = Path(name)
        if scenarios or has_two:
            compare(options, folder, scenarios, has_two)
        if options.nodes:
            with (
                running_etcd(folder / "nodes-etcd", options.members, QUOTA) as etcd,
                ExternalBridge(folder / "nodes", etcd=etcd) as bridge,
            ):
                load_s, restart_s, mib = measure_nodes(bridge, options.nodes, INTERLEAVED_PARENTS)
                progress_count = bridge.child.log_text().count("tree_loading")
            print(f"\n{options.nodes:,} nodes of 100 bytes were written in {load_s:.1f} s")
            print(f"restart: {restart_s:.1f} s, {mib:,.0f} MiB resident, {progress_count} progress events logged")


if __name__ == "__main__":
    main()
