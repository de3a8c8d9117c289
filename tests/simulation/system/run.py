"""Runs seeds until so many are done or one fails: python -m tests.simulation.system.run --seeds N [--first S].

Each seed is run once as each of `KINDS`, or as those that `--kinds` names.
A failing seed prints its story and runs again with fewer faults, since a short history is easier to read: the smallest
number of faults with which it still fails is told.
"""

from __future__ import annotations

import argparse
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from multiprocessing import Pool
from typing import Any, Final

import structlog

from tests.simulation.ensemble.bridged import BridgedScenario
from tests.simulation.ensemble.far_behind import BridgedFarBehind, FarBehind
from tests.simulation.ensemble.replaced import BridgedReplacing, ReplacingScenario
from tests.simulation.ensemble.scenario import Scenario as EnsembleScenario
from tests.simulation.external.scenario import SharedScenario
from tests.simulation.system.scenario import Scenario

KINDS: Final[dict[str, Callable[[int, int | None], Any]]] = {
    "server": Scenario,
    "members": EnsembleScenario,
    "servers": BridgedScenario,
    "members-far-behind": FarBehind,
    "servers-far-behind": BridgedFarBehind,
    "members-replaced": ReplacingScenario,
    "servers-replaced": BridgedReplacing,
    "servers-on-etcd": SharedScenario,
}
"""One server with ZooKeeper's clients; members with etcd's; three or five servers with both; either kind falling
behind again and again; either kind lost and replaced; servers on a store that is not theirs alone."""
CHUNK: Final = 20
QUIET: Final = 50
"""Above every level that the product logs."""


@contextmanager
def quiet() -> Iterator[None]:
    """Keeps the product's log lines off: they say nothing that the trace does not. Others' are as before at its end."""
    before = structlog.get_config()
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(QUIET))
    try:
        yield
    finally:
        structlog.configure(**before)


@dataclass(frozen=True, slots=True)
class Chunk:
    """What some seeds came to; of a failing one nothing is counted."""

    seeds: int
    faults: int
    writes: int
    failing_seed: int | None
    failing_kind: str = ""


def work(seeds: range, kinds: Sequence[str]) -> Chunk:
    """Runs some seeds, up to the first that fails."""
    faults = writes = 0
    for seed in seeds:
        for kind in kinds:
            try:
                with quiet():
                    summary = KINDS[kind](seed, None).run()
            except Exception:
                return Chunk(seed - seeds.start, faults, writes, seed, kind)
            faults += len(summary.faults)
            writes += summary.writes
    return Chunk(len(seeds), faults, writes, None)


def fails(seed: int, kind: str, faults_wanted: int | None = None) -> str:
    """The story of a failing seed; empty if it passes."""
    try:
        with quiet():
            KINDS[kind](seed, faults_wanted).run()
    except Exception:
        return traceback.format_exc()
    return ""


def shrink(seed: int, kind: str) -> str:
    """The story with as few faults as fail."""
    for faults_wanted in range(6):
        story = fails(seed, kind, faults_wanted)
        if story:
            return f"{kind}: still fails with {faults_wanted} faults:\n{story}"
    return f"{kind}:\n{fails(seed, kind)}"


def main() -> int:
    """The exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.system.run")
    parser.add_argument("--seeds", type=int, default=300)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--processes", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    options = parser.parse_args()
    return simulate(options.first, options.seeds, options.processes, options.kinds)


def simulate(first: int, count: int, processes: int, kinds: Sequence[str]) -> int:
    """Tells how far it is, and at the end how many faults were survived. Returns the exit status."""
    began_s = time.monotonic()
    seeds = faults = writes = 0
    chunks = [range(start, min(start + CHUNK, first + count)) for start in range(first, first + count, CHUNK)]
    # Whoever presses Ctrl-C ends this process, which ends the others.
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
