"""Installs the current sources into the virtual environment that `make run` and `make bench` use.

    python3 -m zkbridge.packaging.run_environment DIRECTORY [--pure]

The command does nothing if the environment is up to date. Otherwise it compiles the sources with mypyc, if possible,
and waits for the compiler. To start a server without waiting, use the module `serve`.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import threading
import time
import venv
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from zkbridge.packaging import prerequisites
from zkbridge.packaging.failures import DISK_FULL, NO_INDEX, find_reason, last_lines
from zkbridge.packaging.stamp import wheel_version
from zkbridge.packaging.wheels import (
    BuildFailed,
    BuildKind,
    build_wheel,
    digest,
    find_wheel,
    has_compiler,
    log_path,
    progress_path,
    version_of,
)

PROGRESS_S = 15.0


def report(text: str) -> None:
    """Prints one line for the user."""
    print(f"zkbridge: {text}", flush=True)


def choose_kind(is_pure_wanted: bool) -> BuildKind:
    """Chooses the mypyc-compiled build, unless plain Python is wanted or no C compiler can be found or installed."""
    if is_pure_wanted:
        return BuildKind.PURE
    if not has_compiler():
        prerequisites.provide(["compiler", "headers"])
    if has_compiler():
        return BuildKind.COMPILED
    report("no C compiler or no Python headers here, so this is the plain Python build; the compiled one is faster")
    return BuildKind.PURE


def failure_path(directory: Path) -> Path:
    """Returns the path of the file that holds the hash of the sources whose compilation last failed."""
    return directory / "zkbridge-compile-failed"


def has_failed(directory: Path) -> bool:
    """Returns whether the current sources have already failed to compile."""
    failed = failure_path(directory)
    return failed.exists() and failed.read_text() == digest()


class Progress:
    """Formats progress messages for a running compilation."""

    def __init__(self, kind: BuildKind) -> None:
        self._path = progress_path(kind)
        self._began = time.monotonic()

    def line(self) -> str:
        """Returns the current progress message."""
        seconds = int(time.monotonic() - self._began)
        try:
            return f"compiling: {self._path.read_text()} C files, {seconds} s so far"
        except OSError:
            return f"compiling: downloading the build tools and checking types, {seconds} s so far"


@contextmanager
def reporting_progress(kind: BuildKind) -> Iterator[None]:
    """Prints a progress message every PROGRESS_S seconds while the block builds the compiled wheel."""
    if kind is BuildKind.PURE:
        yield
        return
    is_done, progress = threading.Event(), Progress(kind)

    def report_periodically() -> None:
        while not is_done.wait(PROGRESS_S):
            report(progress.line())

    reporter = threading.Thread(target=report_periodically, daemon=True)
    reporter.start()
    try:
        yield
    finally:
        is_done.set()
        reporter.join()


def prepare(directory: Path, kind: BuildKind) -> BuildKind:
    """Installs the current sources into the virtual environment. Returns the kind of wheel that was installed."""
    sources = digest()
    stamp = directory / "zkbridge-installed"
    failed = failure_path(directory)
    if kind is BuildKind.COMPILED and has_failed(directory):
        report(f"these sources did not compile before, so this is the plain Python build; log: {log_path(kind)}")
        kind = BuildKind.PURE
    if stamp.exists() and stamp.read_text() == f"{kind.value} {sources} {version_of(kind)}":
        return kind
    python = directory / "bin" / "python"
    library = directory / "lib" / f"python{sys.version_info.major}.{sys.version_info.minor}"
    if not python.exists() or not library.exists():
        report(f"creating {directory.name}")
        venv.create(directory, clear=True, with_pip=True)
    stamp.unlink(missing_ok=True)
    if kind is BuildKind.COMPILED and find_wheel(kind) is None:
        report("compiling with mypyc; this takes minutes, once for each change of the sources (PURE=1 skips it)")
    try:
        with reporting_progress(kind):
            wheel = build_wheel(kind, str(python))
    except BuildFailed as error:
        if kind is BuildKind.PURE:
            raise
        report(f"compiling failed, so this is the plain Python build: {error}")
        kind = BuildKind.PURE
        wheel = build_wheel(kind, str(python))
        # Recorded only after the plain build succeeded: if that fails too, compilation was not the problem.
        if error.reason.is_in_sources:
            failed.write_text(sources)
    report(f"installing {wheel.name} and its dependencies")
    _install(python, wheel)
    stamp.write_text(f"{kind.value} {sources} {wheel_version(wheel)}")
    return kind


def _install(python: Path, wheel: Path) -> None:
    pip = [str(python), "-m", "pip", "--disable-pip-version-check"]
    log = wheel.parents[1] / "install.log"
    with log.open("wb") as output:
        # Uncommitted changes do not change the version, and pip would keep what is installed under the same one.
        for arguments in (["uninstall", "-y", "zkbridge"], ["install", str(wheel)]):
            done = subprocess.run([*pip, *arguments], stdout=output, stderr=subprocess.STDOUT, check=False)
    if done.returncode != 0:
        log_text = log.read_text(errors="replace")
        reason = find_reason(log_text)
        why = reason.text if reason in (NO_INDEX, DISK_FULL) else "see the end of its output"
        raise SystemExit(
            f"zkbridge: pip could not install {wheel.name}: {why}\n{last_lines(log_text)}\n  full log: {log}"
        )


def main(arguments: Sequence[str]) -> int:
    """Installs the sources into the virtual environment given on the command line. Returns the exit status."""
    parser = argparse.ArgumentParser(prog="python3 -m zkbridge.packaging.run_environment")
    parser.add_argument("directory", type=Path)
    parser.add_argument("--pure", action="store_true", help="plain Python, nothing compiled")
    options = parser.parse_args(arguments)
    try:
        prepare(options.directory.resolve(), choose_kind(options.pure))
    except BuildFailed as error:
        raise SystemExit(f"zkbridge: {error}") from error
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
