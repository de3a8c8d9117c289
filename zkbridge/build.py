"""Detects whether this installation is the compiled build (mypyc) or the plain Python build."""

import shlex
import sys
from importlib.util import find_spec
from typing import Final

_PYTHON: Final = shlex.quote(sys.executable)
_PYTHON_TAG: Final = f"cp{sys.version_info.major}{sys.version_info.minor}"
HOW_TO_COMPILE: Final = (
    "the compiled build serves several times as many requests: in the sources, run "
    f"`make wheels PYTHON={_PYTHON} && {_PYTHON} -m pip install dist/*-{_PYTHON_TAG}-*.whl` and restart the server"
)


def is_compiled() -> bool:
    """Returns True if this installation was compiled with mypyc.

    It checks the file name of one module that the build compiles, without importing that module.
    """
    spec = find_spec("zkbridge.tree.replica")
    return spec is not None and spec.origin is not None and not spec.origin.endswith(".py")


def build_name() -> str:
    """Returns the build's name for `--version` and the startup log."""
    return "compiled" if is_compiled() else "plain Python"
