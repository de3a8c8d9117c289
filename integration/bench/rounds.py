"""The rules for a valid benchmark round: a minimum length, and a warmed-up JVM."""

from __future__ import annotations

import argparse
from collections.abc import Callable

ROUND_S_MIN = 2.0
"""The minimum length of a round. A shorter one can miss a server's checkpoints and garbage collections."""

LEVEL_ROUNDS = 3
RISE_MAX = 1.05
"""Warm-up ends when none of the last `LEVEL_ROUNDS` rates exceeds the best earlier rate by more than this factor."""

WARM_UP_ROUNDS_MAX = 40


def parse_seconds(text: str) -> float:
    """Parses a round's length for argparse, and refuses one below `ROUND_S_MIN`."""
    seconds = float(text)
    if not seconds >= ROUND_S_MIN:
        raise argparse.ArgumentTypeError(f"a round must last at least {ROUND_S_MIN:g} s, got {text}")
    return seconds


def check_duration(seconds: float, what: str) -> None:
    """Ends the benchmark if a round with a fixed number of requests was too short."""
    if seconds < ROUND_S_MIN:
        raise SystemExit(f"{what} took {seconds:.1f} s, and a round must last {ROUND_S_MIN:g} s: raise --total")


def run_until_level(run_round: Callable[[], float]) -> list[float]:
    """Calls `run_round` until the rates that it returns have stopped rising, and returns them."""
    rates = [run_round() for _ in range(LEVEL_ROUNDS + 1)]
    while max(rates[-LEVEL_ROUNDS:]) > RISE_MAX * max(rates[:-LEVEL_ROUNDS]):
        if len(rates) >= WARM_UP_ROUNDS_MAX:
            raise SystemExit(f"the rate still rises after {len(rates)} rounds of warm-up: is the machine busy?")
        rates.append(run_round())
    return rates
