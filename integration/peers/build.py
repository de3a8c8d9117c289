"""Selects the installation that tests and benchmarks start: this interpreter's, or the one in ZKBRIDGE_TEST_PYTHON."""

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

_IS_COMPILED = "from etcdcore.member import member; print(member.__file__.endswith('.so'))"
_INTERPRETER_PATHS = (".venv-run/bin/python", "bin/python")
"""Where another build's interpreter is: in a checkout after `make run-venv`, or in a virtual environment."""


def our_python() -> list[str]:
    """Returns the interpreter command that runs the build under test."""
    return python_words(os.environ.get("ZKBRIDGE_TEST_PYTHON") or sys.executable)


def python_words(interpreter: str) -> list[str]:
    """Returns the interpreter with -P, which keeps the working directory from shadowing the installed build."""
    return [interpreter, "-P"]


def earlier_python(folder: Path) -> list[str]:
    """Returns the interpreter command of another build: a checkout after `make run-venv`, or a virtual environment.

    Raises FileNotFoundError if the folder is neither.
    """
    for relative_path in _INTERPRETER_PATHS:
        if (folder / relative_path).exists():
            return python_words(str((folder / relative_path).absolute()))
    raise FileNotFoundError(
        f"{folder} has none of {', '.join(_INTERPRETER_PATHS)}: "
        "check out the other version there and run `make run-venv` in it"
    )


def build_name(python: Sequence[str] | None = None) -> str:
    """Returns whether the build is `compiled` or `pure Python`, for the heading of benchmark results."""
    done = subprocess.run([*(python or our_python()), "-c", _IS_COMPILED], capture_output=True, text=True, check=True)
    return "compiled" if done.stdout.strip() == "True" else "pure Python"
