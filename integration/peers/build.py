"""Selects the build that a test or a benchmark starts: this interpreter's, or that of ZKBRIDGE_TEST_PYTHON."""

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

_IS_COMPILED = "from etcdcore.member import member; print(member.__file__.endswith('.so'))"
_PLACES = (".venv-run/bin/python", "bin/python")
"""Where another build's interpreter is: in a checkout after `make run-venv`, or in a virtual environment."""


def our_python() -> list[str]:
    """The command's first words."""
    return python_words(os.environ.get("ZKBRIDGE_TEST_PYTHON") or sys.executable)


def python_words(interpreter: str) -> list[str]:
    """-P, or the sources in the working directory would be taken instead of what the interpreter has installed."""
    return [interpreter, "-P"]


def earlier_python(folder: Path) -> list[str]:
    """The first words for another build of ours: a checkout in which `make run-venv` ran, or a virtual environment.

    Raises FileNotFoundError with the cure if neither is there.
    """
    for place in _PLACES:
        if (folder / place).exists():
            return python_words(str((folder / place).absolute()))
    raise FileNotFoundError(
        f"{folder} has none of {', '.join(_PLACES)}: check out the other version there and run `make run-venv` in it"
    )


def build_name(python: Sequence[str] | None = None) -> str:
    """For the head of a table of figures, which are of no use without it."""
    done = subprocess.run([*(python or our_python()), "-c", _IS_COMPILED], capture_output=True, text=True, check=True)
    return "compiled" if done.stdout.strip() == "True" else "pure Python"
