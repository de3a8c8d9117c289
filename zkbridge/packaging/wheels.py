"""The plain wheel and the compiled one, built in a copy of the sources and kept until these change.

`python3 -m zkbridge.packaging.wheels compiled|pure [DIRECTORY]` builds one, copies it into the directory if there is
one, and prints its path. pyproject.toml says what is compiled and how; here is only where, since the compiling hook
writes beside the sources and moves pyproject.toml aside while it works. A new commit with the same sources only
gives the cached wheel its new version.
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


class Form(Enum):
    """Which of the two wheels."""

    PURE = "pure"
    COMPILED = "compiled"


class BuildFailed(Exception):
    """pip could not build the wheel; `log` has all it said, the text the reason and its end."""

    def __init__(self, form: Form, log: Path) -> None:
        said = log.read_text(errors="replace")
        self.log = log
        self.reason = find_reason(said)
        super().__init__(
            f"the {form.value} wheel could not be built: {self.reason.text}\n{last_lines(said)}\n  whole log: {log}"
        )


def has_compiler() -> bool:
    """Whether extensions can be built: a C compiler and this interpreter's headers."""
    return not prerequisites.find_missing(["compiler", "headers"])


def _sources() -> list[Path]:
    packed = [path for package in PACKAGES for path in (ROOT / package).rglob("*") if path.is_file()]
    return sorted(path for path in packed if path.suffix not in {".pyc", ".so"} and not path.is_relative_to(TOOLS))


def digest() -> str:
    """A name for the present sources, as this interpreter would build them."""
    state = hashlib.sha256(f"{sys.version} {sysconfig.get_platform()}".encode())
    for path in [*_sources(), ROOT / "pyproject.toml", *(ROOT / name for name in COMPILE_FILES), TOOLS / "wheels.py"]:
        state.update(f"{path.relative_to(ROOT)}\0{path.stat().st_size}\0".encode())
        state.update(path.read_bytes())
    return state.hexdigest()[:16]


def version_of(form: Form) -> str:
    """The version that a wheel of the present commit has."""
    return build_version(ROOT, is_compiled=form is Form.COMPILED)


def log_path(form: Form) -> Path:
    """Where the last build of this form left its output."""
    return WHEELS / f"{form.value}.log"


def progress_path(form: Form) -> Path:
    """Where the compiler says how many C files of how many are done."""
    return WHEELS / f"{form.value}.progress"


def find_wheel(form: Form) -> Path | None:
    """The wheel of the present sources, if it was built before. It may have an earlier commit's version."""
    return next((WHEELS / f"{form.value}-{digest()}").glob("*.whl"), None)


def build_wheel(form: Form, python: str = sys.executable) -> Path:
    """The wheel of the present sources, built by `python`'s pip unless it is there. Raises BuildFailed."""
    version = version_of(form)
    WHEELS.mkdir(parents=True, exist_ok=True)
    # `make run` may compile beside a server while `make bench` asks for the same: one of them does it.
    with (WHEELS / f"{form.value}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        wheel = find_wheel(form) or _build(form, python, version)
        return wheel if wheel_version(wheel) == version else stamp_wheel(wheel, version)


def _build(form: Form, python: str, version: str) -> Path:
    # The name is taken before the copy: sources that change meanwhile get another name, so they are built again.
    kept = WHEELS / f"{form.value}-{digest()}"
    with tempfile.TemporaryDirectory(prefix="zkbridge-wheel-") as name:
        copy, built = Path(name) / "sources", Path(name) / "wheel"
        _copy_sources(copy)
        _run_pip(form, python, version, copy, built)
        for old in WHEELS.glob(f"{form.value}-*"):
            shutil.rmtree(old)
        # Complete, then under its name: a builder may be stopped at any time.
        part = WHEELS / f"part-{form.value}"
        shutil.rmtree(part, ignore_errors=True)
        shutil.copytree(built, part)
        part.rename(kept)
    return next(kept.glob("*.whl"))


def _copy_sources(target: Path) -> None:
    for path in [*_sources(), *(ROOT / name for name in PROJECT_FILES)]:
        copied = target / path.relative_to(ROOT)
        copied.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, copied)


def _run_pip(form: Form, python: str, version: str, sources: Path, target: Path) -> None:
    switch = "true" if form is Form.COMPILED else "false"
    progress = str(progress_path(form))
    environment = {**os.environ, COMPILE_VARIABLE: switch, VERSION_VARIABLE: version, PROGRESS_VARIABLE: progress}
    progress_path(form).unlink(missing_ok=True)
    command = [python, "-m", "pip", "wheel", "--no-deps", "--disable-pip-version-check", "-v", "-w", str(target)]
    log = log_path(form)
    with log.open("wb") as output:
        done = subprocess.run(
            [*command, str(sources)], env=environment, stdout=output, stderr=subprocess.STDOUT, check=False
        )
    if done.returncode != 0:
        raise BuildFailed(form, log)


def _python_with_pip() -> str:
    """This interpreter; of Debian's, which comes without pip, an environment that has it."""
    if importlib.util.find_spec("pip") is not None:
        return sys.executable
    environment = WHEELS / f"python{sys.version_info.major}.{sys.version_info.minor}"
    if not (environment / "bin" / "pip").exists():
        venv.create(environment, clear=True, with_pip=True)
    return str(environment / "bin" / "python")


def copy_wheel(wheel: Path, directory: Path) -> Path:
    """Copies the wheel and removes its other versions there, so that a shell pattern matches one file."""
    directory.mkdir(parents=True, exist_ok=True)
    for other in directory.glob(wheel.name.replace(f"-{wheel_version(wheel)}-", "-*-")):
        other.unlink()
    return Path(shutil.copy(wheel, directory))


def main(arguments: Sequence[str]) -> int:
    """The exit status."""
    try:
        wheel = build_wheel(Form(arguments[0]), _python_with_pip())
    except BuildFailed as error:
        print(f"zkbridge: {error}", file=sys.stderr)
        return 1
    if len(arguments) > 1:
        wheel = copy_wheel(wheel, Path(arguments[1]))
    print(wheel)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
