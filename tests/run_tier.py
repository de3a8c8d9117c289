"""Runs a test tier from tests/tiers.py: `python -m tests.run_tier TIER [PART...] [-- PYTEST_ARGS]`.

A tier consists of parts, and each part is one pytest run. The external programs that the tests need (the peers) and the
mypyc build are prepared first. The parts then run one after the other, so tests of real clusters never share the cores
with a compiler or a simulator.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

import pytest

from integration.peers.requirements import NO_PEERS_VARIABLE, is_ci
from tests import scale
from tests.tiers import TIERS, Part
from zkbridge.packaging import run_environment
from zkbridge.packaging.wheels import TOOLS, BuildKind

ROOT = Path(__file__).parents[1]
COMPILED_VENV = ROOT / "build" / "test-venv"


@dataclass(frozen=True, slots=True)
class Result:
    """The outcome of one pytest run."""

    part: Part
    status: int
    passed_count: int
    failed_count: int
    skipped_count: int
    minutes: float

    @property
    def is_ok(self) -> bool:
        """True if the pytest run passed. A test may skip only if an external program is missing, and never in CI."""
        may_skip = bool(self.part.peers) and not is_ci()
        return self.status == 0 and (may_skip or self.skipped_count == 0)


def prepare_compiled_venv() -> None:
    """Installs the mypyc-compiled wheel and the test libraries. Compiles only if the sources have changed."""
    if (
        run_environment.prepare(COMPILED_VENV, run_environment.choose_kind(is_pure_wanted=False))
        is not BuildKind.COMPILED
    ):
        raise SystemExit("these tests run on the compiled build, which could not be made; the reason is above")
    pip = [sys.executable, "-m", "pip", "--python", str(COMPILED_VENV / "bin" / "python")]
    subprocess.run([*pip, "install", "--quiet", "--group", "dev"], cwd=ROOT, check=True)
    # A .pth entry comes after site-packages on the path: tests are imported from the tree, the product from the wheel.
    packages = Path(sysconfig.get_path("purelib", "venv", vars={"base": COMPILED_VENV}))
    (packages / "zkbridge-tests.pth").write_text(f"{ROOT}\n")
    # Some tests import the build tools, which the wheel does not contain.
    tools = packages / TOOLS.relative_to(ROOT)
    tools.unlink(missing_ok=True)
    tools.symlink_to(TOOLS)


def prepare(parts: Sequence[Part]) -> None:
    """Prepares the external programs and the mypyc build, if the selected tests need them."""
    if peers := list(dict.fromkeys(peer for part in parts for peer in part.peers)):
        status = subprocess.run([sys.executable, "-m", "integration.peers.prefetch", *peers], cwd=ROOT).returncode
        if status != 0:
            raise SystemExit("a peer could not be provided; the reason is above")
    if any(part.is_compiled for part in parts):
        prepare_compiled_venv()


def pytest_command(part: Part, workers: int | None) -> list[str]:
    """Returns the pytest command line for one part of a test tier."""
    command = [sys.executable, "-m", "pytest"]
    if part.is_compiled:
        # Neither Python nor pytest may put the tree in front of the installed build.
        command = [str(COMPILED_VENV / "bin" / "python"), "-P", "-m", "pytest", "-o", "pythonpath="]
    command += ["-n", str(part.workers if workers is None else workers), "--dist", "loadfile", "--durations", "5"]
    return [*command, *part.paths, *(f"--deselect={path}" for path in part.without), *part.arguments]


def run_part(part: Part, factor: float | None, workers: int | None, pytest_arguments: Sequence[str]) -> Result:
    """Runs pytest for one part of a test tier, and returns the result from pytest's report."""
    environment = {**os.environ, **part.environment, scale.VARIABLE: str(factor or part.scale)}
    if part.is_compiled:
        environment["PYTHONSAFEPATH"] = "1"
    if not part.peers:
        environment[NO_PEERS_VARIABLE] = "1"
    started = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="zkbridge-report-") as folder:
        report = Path(folder) / "report.xml"
        command = [*pytest_command(part, workers), f"--junitxml={report}", *pytest_arguments]
        status = subprocess.run(command, cwd=ROOT, env=environment).returncode
        if status == pytest.ExitCode.NO_TESTS_COLLECTED and pytest_arguments:
            status = 0  # The caller's selection may match in another part only.
        cases = list(ElementTree.parse(report).iter("testcase")) if report.exists() else []
    failed_count = sum(case.find("failure") is not None or case.find("error") is not None for case in cases)
    # The report lists an expected failure as a skip. It counts as neither here; pytest prints it with its reason.
    skips = [skip.get("type") for case in cases for skip in case.findall("skipped")]
    skipped_count = len(skips) - skips.count("pytest.xfail")
    passed_count = len(cases) - failed_count - len(skips)
    return Result(part, status, passed_count, failed_count, skipped_count, (time.monotonic() - started) / 60)


def print_summary(tier: str, results: Sequence[Result]) -> None:
    """Prints one line for each pytest run, and then the totals."""
    print(f"\n{'part':22} {'passed':>7} {'failed':>7} {'skipped':>8} {'minutes':>8}")
    for result in results:
        counts = f"{result.passed_count:7} {result.failed_count:7} {result.skipped_count:8} {result.minutes:8.1f}"
        verdict = "" if result.is_ok else f"  FAILED: {f'pytest status {result.status}' if result.status else 'skips'}"
        print(f"{result.part.name:22} {counts}{verdict}")
    print(
        f"{tier}: {sum(result.passed_count for result in results)} passed, "
        f"{sum(result.failed_count for result in results)} failed, "
        f"{sum(result.skipped_count for result in results)} skipped"
    )


def scale_argument(text: str) -> float:
    """Parses --scale. Raises ArgumentTypeError, because argparse prints the text of no other exception."""
    try:
        return scale.parse_scale(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def main(arguments: list[str]) -> int:
    """Returns the exit status."""
    split = arguments.index("--") if "--" in arguments else len(arguments)
    parser = argparse.ArgumentParser(prog="python -m tests.run_tier", description=__doc__)
    parser.add_argument("tier", choices=TIERS)
    parser.add_argument("parts", nargs="*", metavar="PART", help="run only these parts of the tier")
    parser.add_argument("--scale", type=scale_argument, help="factor for seeds, kills and operations; 1 is full size")
    parser.add_argument("--workers", type=int, help="number of pytest processes")
    options = parser.parse_args(arguments[:split])
    by_name = {part.name: part for part in TIERS[options.tier]}
    if unknown := [name for name in options.parts if name not in by_name]:
        parser.error(f"the tier {options.tier} has no part {unknown[0]!r}; its parts are {', '.join(by_name)}")
    parts = [by_name[name] for name in options.parts or by_name]
    prepare(parts)
    results = []
    for part in parts:
        print(f"\n{options.tier}: running the part {part.name}", flush=True)
        results.append(run_part(part, options.scale, options.workers, arguments[split + 1 :]))
    print_summary(options.tier, results)
    has_run_tests = any(result.passed_count or result.skipped_count for result in results)
    return 0 if has_run_tests and all(result.is_ok for result in results) else 1


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
