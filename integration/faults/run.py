"""Injects faults into running servers, until interrupted or for a number of faults.

    python -m integration.faults.run --help

Each deployment in SYSTEMS is started in turn, runs several rounds of faults and is stopped. Each round prints the
running totals. An unlimited run also runs some seeded simulations after each deployment, because the simulator reaches
interleavings that real processes cannot.

The last line of output is a JSON object with the totals. The exit status is 0 only if no violation was found.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import itertools
import json
import logging
import multiprocessing
import os
import random
import shutil
import signal
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from multiprocessing.connection import Connection
from pathlib import Path
from statistics import median
from typing import Any, Final

import pytest

from integration.faults.cluster import Cluster
from integration.faults.etcd_load import EtcdLoad
from integration.faults.injections import Injections
from integration.faults.load import Load, ZooKeeperLoad
from integration.faults.members import Bridge, Core, Ensemble, Etcd, ExternalBridge, Member, UnmergedBridge, ZooKeeper
from integration.faults.recipe_load import RecipeLoad
from integration.peers.build import earlier_python
from tests.simulation.harness.zookeeper.history import Kind
from tests.simulation.system.run import KINDS, simulate

ROUND_INJECTIONS: Final = 12
CANNOT_RUN: Final = 3
"""The exit status if the machine lacks a prerequisite."""
STOPPED: Final = 130
"""The exit status of the child process that tests one deployment, if that process was interrupted."""
ROUNDS_PER_SYSTEM: Final = 10
"""The number of rounds of faults after each start of a deployment, unless --injections is given."""
SEEDS_PER_SYSTEM: Final = 40
"""The number of seeds that each kind of simulation runs before the next deployment is tested."""


@dataclass(frozen=True, slots=True)
class System:
    """A deployment to test: the kind and number of its servers, and the kinds of read that must never be stale."""

    kind: type[Member]
    count: int
    latest_reads: frozenset[Kind] = frozenset()
    store: type[Member] | None = None


SYSTEMS: Final = {
    "bridge": System(Bridge, 1, frozenset({Kind.GET, Kind.SYNC_GET})),
    # A deposed ZooKeeper leader that has not noticed yet answers sync itself, so any read may be stale.
    "zookeeper": System(ZooKeeper, 3),
    "etcd": System(Etcd, 3),
    "core": System(Core, 3),
    "ensemble": System(Ensemble, 3, frozenset({Kind.SYNC_GET})),
    "five": System(Ensemble, 5, frozenset({Kind.SYNC_GET})),
    "bridges": System(ExternalBridge, 3, frozenset({Kind.SYNC_GET}), Etcd),
    "unmerged": System(UnmergedBridge, 3, frozenset({Kind.SYNC_GET}), Etcd),
}


@dataclass(frozen=True, slots=True)
class Faults:
    """The command-line options that select faults.

    `only` restricts the run to one kind of fault. `other_build` is the interpreter command of another zkbridge version,
    on which servers are restarted to imitate upgrades and rollbacks.
    """

    only: str | None
    other_build: Sequence[str]


@dataclass(slots=True)
class Count:
    """The totals of a run."""

    injections: Counter[str] = field(default_factory=Counter)
    without_effect: Counter[str] = field(default_factory=Counter)
    operations: int = 0
    judged: int = 0
    rounds: int = 0
    simulated: int = 0
    outlived_s: float = 0.0
    gaps_s: defaultdict[str, list[float]] = field(default_factory=lambda: defaultdict(list))

    def line(self) -> str:
        """Returns the totals as a line of text."""
        kinds = ", ".join(f"{count} {kind}" for kind, count in sorted(self.injections.items()))
        return (
            f"{self.injections.total()} injections ({kinds}; {self.without_effect.total()} more without effect), "
            f"{self.operations} operations, {self.judged} of them proven linearizable, {self.rounds} rounds judged"
            f"{f'; {self.simulated} simulations' if self.simulated else ''}"
        )

    def report(self) -> dict[str, Any]:
        """Returns the totals for the JSON report."""
        return {
            "injections": self.injections.total(),
            "kinds": dict(self.injections),
            "without_effect": dict(self.without_effect),
            "operations": self.operations,
            "judged": self.judged,
            "rounds": self.rounds,
            "simulated": self.simulated,
            "outlived_s": round(self.outlived_s, 2),
            "median_and_longest_s_without_a_write": {
                kind: [round(median(gaps_s), 2), round(max(gaps_s), 2)] for kind, gaps_s in self.gaps_s.items()
            },
        }


def make_loads(
    system: System, cluster: Cluster, group: asyncio.TaskGroup, number: int, rng: random.Random
) -> list[Load]:
    """Returns the groups of test clients for every protocol that the cluster serves: ZooKeeper's, etcd's or both."""
    loads: list[Load] = []
    if addresses := cluster.zookeeper_addresses:
        shares_zxids = system.kind.shares_zxids
        loads.append(ZooKeeperLoad(group, addresses, f"/round{number}", rng, system.latest_reads, shares_zxids))
        loads.append(RecipeLoad(addresses, f"/round{number}", rng))
    if addresses := cluster.etcd_addresses:
        loads.append(EtcdLoad(group, addresses, f"round{number}/", rng))
    return loads


async def run_round(
    system: System, cluster: Cluster, injections: Injections, wanted: int, count: Count, rng: random.Random
) -> None:
    """Runs the clients while `wanted` faults are injected, and then checks what the clients recorded."""
    errors: list[BaseException] = []

    def note_error(_loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        errors.append(context.get("exception") or AssertionError(context["message"]))

    asyncio.get_running_loop().set_exception_handler(note_error)
    async with asyncio.TaskGroup() as group:
        loads = make_loads(system, cluster, group, count.rounds, rng)
        try:
            for load in loads:
                await load.begin()
            before = injections.counts.total()
            while injections.counts.total() - before < wanted and not errors:
                await injections.inject(loads)
            for load in loads:
                if not errors:
                    await load.settle()
            if errors:
                raise errors[0]
            cluster.check_logs()
            for load in loads:
                count.judged += await asyncio.to_thread(load.judge, cluster.folder)
        except BaseException:
            notes = [line for load in loads for line in load.time.notes]
            (cluster.folder / "notes.txt").write_text("\n".join(notes) + "\n")
            raise
        finally:
            for load in loads:
                load.stop()
    count.rounds += 1
    count.operations += sum(load.operation_count() for load in loads)
    count.outlived_s = max(count.outlived_s, *(load.outlived_s for load in loads))


async def run_cluster(
    system: System, cluster: Cluster, rng: random.Random, wanted: int, count: Count, faults: Faults
) -> None:
    """Starts the cluster, and injects faults until `wanted` of them have had a visible effect."""
    cluster.start()
    await cluster.wait_serving()
    other_build = faults.other_build if all(member.ends_with is not None for member in cluster.members) else ()
    injections = Injections(cluster, rng, faults.only, other_build)
    while (left := wanted - injections.counts.total()) > 0:
        already = count.injections - injections.counts
        traffic = random.Random(rng.random())
        await run_round(system, cluster, injections, min(left, ROUND_INJECTIONS), count, traffic)
        count.injections = already + injections.counts
        print(count.line(), flush=True)
    count.without_effect += injections.without_effect
    for kind, gaps_s in injections.gaps_s.items():
        count.gaps_s[kind] += gaps_s


def run_system(name: str, seed: int, wanted: int, count: Count, faults: Faults) -> None:
    """Tests the deployment `SYSTEMS[name]` under faults.

    On a violation, keeps the logs and the clients' histories, and raises an error that contains the path of their
    folder.
    """
    system = SYSTEMS[name]
    folder = Path(tempfile.mkdtemp(prefix=f"zkfaults-{name}-"))
    print(f"{name}, seed {seed}", flush=True)
    try:
        with Cluster(folder, system.kind, system.count, system.store) as cluster:
            asyncio.run(run_cluster(system, cluster, random.Random(seed), wanted, count, faults))
    except BaseException as error:
        error.add_note(f"to repeat: --system {name} --seed {seed}; the logs and histories are in {folder}")
        raise
    shutil.rmtree(folder)


def _stop_with_parent() -> None:
    """Interrupts this process when its parent dies. Otherwise the servers would keep running for minutes."""
    parent = multiprocessing.parent_process()
    assert parent is not None
    parent.join()
    os.kill(os.getpid(), signal.SIGINT)


def _run_child(name: str, seed: int, wanted: int, count: Count, faults: Faults, parent: Connection) -> None:
    """Calls `run_system`, and sends the totals to the parent process even if the run fails."""
    os.setpgid(0, 0)  # Only the parent forwards Ctrl-C, because a second one would interrupt the cleanup.
    threading.Thread(target=_stop_with_parent, daemon=True).start()
    logging.getLogger("kazoo").setLevel(logging.CRITICAL)  # kazoo logs every connection that a fault breaks.
    try:
        run_system(name, seed, wanted, count, faults)
    except KeyboardInterrupt:
        sys.exit(STOPPED)
    except pytest.skip.Exception as missing:
        print(missing, file=sys.stderr)
        sys.exit(CANNOT_RUN)
    finally:
        with contextlib.suppress(BrokenPipeError):  # The parent was killed.
            parent.send(count)


def run_in_process(name: str, seed: int, wanted: int, count: Count, faults: Faults) -> tuple[int, Count]:
    """Calls `run_system` in a new process. Returns the exit status of that process and the updated totals.

    A new process is needed because grpcio's threads stay in the network namespace in which they were started, and could
    not reach the next deployment's servers.
    """
    context = multiprocessing.get_context("spawn")
    receiving, sending = context.Pipe(duplex=False)
    child = context.Process(target=_run_child, args=(name, seed, wanted, count, faults, sending), name=name)
    child.start()
    sending.close()
    try:
        count = receiving.recv()
    except KeyboardInterrupt:
        assert child.pid is not None
        os.kill(child.pid, signal.SIGINT)
        count = receiving.recv()
    except EOFError:
        print(f"the process that ran {name} was killed; its servers may still run", file=sys.stderr)
    child.join()
    assert child.exitcode is not None
    return child.exitcode, count


def run_seeds(first: int, count: Count) -> None:
    """Runs simulations on all processors. Raises RuntimeError if a seed fails, after its trace has been printed."""
    if simulate(first, SEEDS_PER_SYSTEM, os.cpu_count() or 1, list(KINDS)):
        raise RuntimeError("a simulated seed fails")
    count.simulated += SEEDS_PER_SYSTEM * len(KINDS)


def main() -> int:
    parser = argparse.ArgumentParser(description="Injects faults into servers and checks the clients' histories.")
    parser.add_argument("--system", choices=SYSTEMS, action="append", help="may be given several times; default: all")
    parser.add_argument("--injections", type=int, help="per system; default: cycle through the systems until stopped")
    parser.add_argument("--only", help="inject only this kind of fault, named as in the output")
    parser.add_argument("--earlier", type=Path, help="a checkout of another build; members switch to it and back")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    options = parser.parse_args()
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A shell starts its background jobs with SIGINT ignored.
    names = options.system or list(SYSTEMS)
    faults = Faults(options.only, earlier_python(options.earlier) if options.earlier else ())
    count = Count()
    wanted = options.injections or ROUNDS_PER_SYSTEM * ROUND_INJECTIONS
    seeds = [options.seed] if options.injections else itertools.count(options.seed)
    try:
        for seed, name in ((seed, name) for seed in seeds for name in names):
            status, count = run_in_process(name, seed, wanted, count, faults)
            if status == STOPPED:
                print("stopped")
                break
            if status:
                return status
            if not options.injections:
                run_seeds(options.seed + count.simulated, count)
    except KeyboardInterrupt:
        print("stopped")
    print(json.dumps(count.report()))
    return 0


if __name__ == "__main__":
    sys.exit(main())
