"""Runs seeds until all are done or one fails: python -m tests.simulation.system.run --seeds N [--first S].

Each seed runs once for each of `KINDS`, or for those that `--kinds` names. A failing seed is run again with fewer
faults, because a short trace is easier to read. The run with the fewest faults that still fails is printed.
"""

from __future__ import annotations

import argparse
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from multiprocessing import Pool
from typing import Final

from tests.simulation.ensemble.bridged import BridgedScenario
from tests.simulation.ensemble.scenario import Scenario as EnsembleScenario
from tests.simulation.ensemble.variants.far_behind import BridgedFarBehind, FarBehind
from tests.simulation.ensemble.variants.replaced import BridgedReplacing, ReplacingScenario
from tests.simulation.external.scenario import ExternalScenario
from tests.simulation.harness.scenario import SeededScenario
from tests.simulation.system.scenario import Scenario

KINDS: Final[dict[str, Callable[[int, int | None], SeededScenario]]] = {
    "server": Scenario,
    "members": EnsembleScenario,
    "servers": BridgedScenario,
    "members-far-behind": FarBehind,
    "servers-far-behind": BridgedFarBehind,
    "members-replaced": ReplacingScenario,
    "servers-replaced": BridgedReplacing,
    "servers-on-etcd": ExternalScenario,
}
"""The scenarios by name. "members" has only etcd clients, and "servers" also has ZooKeeper clients."""
CHUNK: Final = 20


@dataclass(frozen=True, slots=True)
class Chunk:
    """The summed statistics of a range of seeds, up to the first seed that fails."""

    seeds: int
    faults: int
    writes: int
    failing_seed: int | None
    failing_kind: str = ""


def work(seeds: range, kinds: Sequence[str]) -> Chunk:
    """Runs a range of seeds, and stops at the first failure."""
    faults = writes = 0
    for seed in seeds:
        for kind in kinds:
            try:
                summary = KINDS[kind](seed, None).run()
            except Exception:
                return Chunk(seed - seeds.start, faults, writes, seed, kind)
            faults += len(summary.faults)
            writes += summary.writes
    return Chunk(len(seeds), faults, writes, None)


def fails(seed: int, kind: str, faults_wanted: int | None = None) -> str:
    """Runs a seed and returns the report of its failure, or an empty string if it passes."""
    try:
        KINDS[kind](seed, faults_wanted).run()
    except Exception:
        return traceback.format_exc()
    return ""


def shrink(seed: int, kind: str) -> str:
    """Returns the report of the failing seed, with the fewest faults that still make it fail."""
    for faults_wanted in range(6):
        report = fails(seed, kind, faults_wanted)
        if report:
            return f"{kind}: still fails with {faults_wanted} faults:\n{report}"
    return f"{kind}:\n{fails(seed, kind)}"


def main() -> int:
    """Runs the command and returns its exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.system.run")
    parser.add_argument("--seeds", type=int, default=300)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--processes", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    options = parser.parse_args()
    return simulate(options.first, options.seeds, options.processes, options.kinds)


def simulate(first: int, count: int, processes: int, kinds: Sequence[str]) -> int:
    """Runs `count` seeds in parallel and prints the running totals. Returns the exit status."""
    began_s = time.monotonic()
    seeds = faults = writes = 0
    chunks = [range(start, min(start + CHUNK, first + count)) for start in range(first, first + count, CHUNK)]
    # The workers ignore Ctrl-C. It interrupts this process, which then terminates them.
    with Pool(processes, signal.signal, (signal.SIGINT, signal.SIG_IGN)) as pool:
        for chunk in pool.imap_unordered(partial(work, kinds=kinds), chunks):
            if chunk.failing_seed is not None:
                pool.terminate()
                print(shrink(chunk.failing_seed, chunk.failing_kind), file=sys.stderr)
                return 1
            seeds += chunk.seeds
            faults += chunk.faults
            writes += chunk.writes
            took_s = time.monotonic() - began_s
            survived = f"{faults} faults, {writes} acknowledged writes"
            print(f"{seeds} of {count} seeds, {survived}, {took_s:.0f} s", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
