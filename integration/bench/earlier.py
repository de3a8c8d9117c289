"""Implements `--against DIR`, which adds an earlier build of ours to a benchmark's alternating rounds.

The reported ratio is the median of the ratios of the single rounds. A temporary slowdown of the machine affects both
builds in a round, so it cancels out. A ratio below `RATIO_MIN` is reported as a regression.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from integration.peers.build import build_name, earlier_python
from integration.peers.etcd import OurEtcd
from integration.peers.servers import Bridge

RATIO_MIN: Final = 0.97
"""The fraction of the earlier build's speed that the current build must reach in the median round."""


class EarlierBridge(Bridge):
    """A zkbridge server of the earlier build."""

    def __init__(self, folder: Path, python: list[str]) -> None:
        self._python = python  # The base constructor calls `program`, which needs this.
        super().__init__(folder)

    def program(self) -> list[str]:
        return [*self._python, "-m", "zkbridge", "serve"]


class EarlierEtcd(OurEtcd):
    """An etcdcore server of the earlier build."""

    kind = "earlier build"

    def __init__(self, folder: Path, python: list[str]) -> None:
        self._python = python  # The base constructor calls `program`, which needs this.
        super().__init__(folder)

    def program(self) -> list[str]:
        return [*self._python, "-m", "etcdcore", "serve"]


def add_option(parser: argparse.ArgumentParser) -> None:
    """Adds `--against` to the parser. Its parsed value is the command that starts the earlier build's interpreter."""
    parser.add_argument(
        "--against",
        type=_python_of,
        metavar="DIR",
        help="also measure the build in DIR: a virtual environment, or a checkout in which `make run-venv` has run",
    )


def _python_of(folder: str) -> list[str]:
    try:
        python = earlier_python(Path(folder))
        build_name(python)
    except (OSError, subprocess.CalledProcessError) as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    return python


def round_ratio(ours: Sequence[float], earlier: Sequence[float], is_latency: bool = False) -> float:
    """Returns the median of the per-round ratios of the two builds. Above 1, the current build is faster."""
    pairs = list(zip(ours, earlier, strict=True))
    return statistics.median((before / now if is_latency else now / before) for now, before in pairs)


def verdict(ratios: dict[str, float]) -> str:
    """Returns the summary line that names the scenarios in which the current build is slower than the earlier one."""
    slower = [f"{name} {ratio:.2f}" for name, ratio in ratios.items() if ratio < RATIO_MIN]
    return f"below {RATIO_MIN} of the earlier build: {', '.join(slower) or 'none'}"
