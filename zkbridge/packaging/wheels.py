"""Builds the plain Python wheel or the mypyc-compiled wheel, and caches the wheel until the sources change.

`python3 -m zkbridge.packaging.wheels compiled|pure [DIRECTORY]` builds a wheel, copies it into the directory if one is
given, and prints its path. pyproject.toml lists the compiled modules.

The build runs in a copy of the sources, because the mypyc hook writes beside the sources and temporarily renames
pyproject.toml. After a commit that changes no sources, only the version of the cached wheel is updated.
"""

from __future__ import annotations

import fcntl
import hashlib
import importlib.util
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import venv
from collections.abc import Sequence
from enum import Enum
from pathlib import Path

from zkbridge.packaging import prerequisites
from zkbridge.packaging.failures import find_reason, last_lines
from zkbridge.packaging.parallel_compiler import PROGRESS_VARIABLE
from zkbridge.packaging.stamp import stamp_wheel, wheel_version
from zkbridge.packaging.version import COMPILE_VARIABLE, ROOT, VERSION_VARIABLE, build_version

PACKAGES = ("etcdcore", "zkbridge")
COMPILE_FILES = tuple(
    f"zkbridge/packaging/{name}" for name in ("compile_hook.py", "parallel_compiler.py", "stamp.py", "trashcan.h")
)
PROJECT_FILES = ("pyproject.toml", "README.md", "LICENSE", "zkbridge/packaging/version.py", *COMPILE_FILES)
TOOLS = ROOT / "zkbridge" / "packaging"
WHEELS = ROOT / "build" / "wheels"


class BuildKind(Enum):
    """The kind of wheel: plain Python, or compiled with mypyc."""

    PURE = "pure"
    COMPILED = "compiled"


class BuildFailed(Exception):
    """pip could not build the wheel. The message gives the cause and part of pip's output; `log` has all the output."""

    def __init__(self, kind: BuildKind, log: Path) -> None:
        log_text = log.read_text(errors="replace")
        self.log = log
        self.reason = find_reason(log_text)
        super().__init__(
            f"the {kind.value} wheel could not be built: {self.reason.text}\n{last_lines(log_text)}\n  full log: {log}"
        )


def has_compiler() -> bool:
    """Returns whether a C compiler and this interpreter's headers are installed."""
    return not prerequisites.find_missing(["compiler", "headers"])


def _sources() -> list[Path]:
    packed = [path for package in PACKAGES for path in (ROOT / package).rglob("*") if path.is_file()]
    return sorted(path for path in packed if path.suffix not in {".pyc", ".so"} and not path.is_relative_to(TOOLS))


def digest() -> str:
    """Returns a hash of the current sources, the interpreter and the platform. It is the key of the wheel cache."""
    state = hashlib.sha256(f"{sys.version} {sysconfig.get_platform()}".encode())
    for path in [*_sources(), ROOT / "pyproject.toml", *(ROOT / name for name in COMPILE_FILES), TOOLS / "wheels.py"]:
        state.update(f"{path.relative_to(ROOT)}\0{path.stat().st_size}\0".encode())
        state.update(path.read_bytes())
    return state.hexdigest()[:16]


def version_of(kind: BuildKind) -> str:
    """Returns the version that a wheel of the current commit has."""
    return build_version(ROOT, is_compiled=kind is BuildKind.COMPILED)


def log_path(kind: BuildKind) -> Path:
    """Returns the file with the output of the last build of this kind."""
    return WHEELS / f"{kind.value}.log"


def progress_path(kind: BuildKind) -> Path:
    """Returns the file to which the compiler writes how many C files are done."""
    return WHEELS / f"{kind.value}.progress"


def find_wheel(kind: BuildKind) -> Path | None:
    """Returns the cached wheel of the current sources, or None. Its version may be that of an earlier commit."""
    return next((WHEELS / f"{kind.value}-{digest()}").glob("*.whl"), None)


def build_wheel(kind: BuildKind, python: str = sys.executable) -> Path:
    """Returns the wheel of the current sources, built with `python`'s pip unless it is cached. Raises BuildFailed."""
    version = version_of(kind)
    WHEELS.mkdir(parents=True, exist_ok=True)
    # `make run` may be compiling in the background when `make bench` needs the same wheel. Only one builds it.
    with (WHEELS / f"{kind.value}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        wheel = find_wheel(kind) or _build(kind, python, version)
        return wheel if wheel_version(wheel) == version else stamp_wheel(wheel, version)


def _build(kind: BuildKind, python: str, version: str) -> Path:
    # The digest is computed before the copy, so sources that change during the build are built again next time.
    kept = WHEELS / f"{kind.value}-{digest()}"
    with tempfile.TemporaryDirectory(prefix="zkbridge-wheel-") as name:
        copy, built = Path(name) / "sources", Path(name) / "wheel"
        _copy_sources(copy)
        _run_pip(kind, python, version, copy, built)
        for old in WHEELS.glob(f"{kind.value}-*"):
            shutil.rmtree(old)
        # The folder gets its final name only when it is complete, because a build may be interrupted at any time.
        part = WHEELS / f"part-{kind.value}"
        shutil.rmtree(part, ignore_errors=True)
        shutil.copytree(built, part)
        part.rename(kept)
    return next(kept.glob("*.whl"))


def _copy_sources(target: Path) -> None:
    for path in [*_sources(), *(ROOT / name for name in PROJECT_FILES)]:
        copied = target / path.relative_to(ROOT)
        copied.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, copied)


def _run_pip(kind: BuildKind, python: str, version: str, sources: Path, target: Path) -> None:
    switch = "true" if kind is BuildKind.COMPILED else "false"
    progress = str(progress_path(kind))
    environment = {**os.environ, COMPILE_VARIABLE: switch, VERSION_VARIABLE: version, PROGRESS_VARIABLE: progress}
    progress_path(kind).unlink(missing_ok=True)
    command = [python, "-m", "pip", "wheel", "--no-deps", "--disable-pip-version-check", "-v", "-w", str(target)]
    log = log_path(kind)
    with log.open("wb") as output:
        done = subprocess.run(
            [*command, str(sources)], env=environment, stdout=output, stderr=subprocess.STDOUT, check=False
        )
    if done.returncode != 0:
        raise BuildFailed(kind, log)


def _python_with_pip() -> str:
    """Returns the path of a Python interpreter that has pip.

    This is the running interpreter if it has pip. Debian's system Python does not, and in that case a virtual
    environment with pip is created.
    """
    if importlib.util.find_spec("pip") is not None:
        return sys.executable
    environment = WHEELS / f"python{sys.version_info.major}.{sys.version_info.minor}"
    if not (environment / "bin" / "pip").exists():
        venv.create(environment, clear=True, with_pip=True)
    return str(environment / "bin" / "python")


def copy_wheel(wheel: Path, directory: Path) -> Path:
    """Copies the wheel into `directory` and removes its other versions there, so that a glob matches one file."""
    directory.mkdir(parents=True, exist_ok=True)
    for other in directory.glob(wheel.name.replace(f"-{wheel_version(wheel)}-", "-*-")):
        other.unlink()
    return Path(shutil.copy(wheel, directory))


def main(arguments: Sequence[str]) -> int:
    """Builds the wheel that the command line selects and prints its path. Returns the exit status."""
    try:
        wheel = build_wheel(BuildKind(arguments[0]), _python_with_pip())
    except BuildFailed as error:
        print(f"zkbridge: {error}", file=sys.stderr)
        return 1
    if len(arguments) > 1:
        wheel = copy_wheel(wheel, Path(arguments[1]))
    print(wheel)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
