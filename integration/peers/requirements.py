"""Checks what a test needs from the machine. A missing requirement skips the test, or fails it where CI=true."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import NoReturn

import pytest

NO_PEERS_VARIABLE = "ZKBRIDGE_TEST_NO_PEERS"
"""If this environment variable is set, tests may use no third-party program.

It is set for the suites that must pass on a machine that has only Python.
"""


def _check_peers_allowed() -> None:
    if os.environ.get(NO_PEERS_VARIABLE):
        pytest.fail("this test needs a peer, but its part declares none; move it in tests/tiers.py", pytrace=False)


def is_ci() -> bool:
    """Returns whether CI=true is set, which forbids skipping tests."""
    return os.environ.get("CI", "").lower() in {"1", "true", "yes"}


def refuse(reason: str) -> NoReturn:
    """Skips the calling test, or fails it where CI=true."""
    if is_ci():
        pytest.fail(f"{reason} (CI=true: nothing may be skipped)", pytrace=False)
    pytest.skip(reason)


def require_program(name: str, package: str) -> str:
    """Returns the path of a program, or skips the test. `package` is the Debian package that provides it."""
    _check_peers_allowed()
    found = shutil.which(name)
    if found is None and name == "go" and Path("/usr/local/go/bin/go").exists():
        found = "/usr/local/go/bin/go"
    if found is None:
        refuse(f"{name} is not installed (apt-get install {package}, or `make peers` as root does it)")
    return found


def require_java() -> str:
    """Returns the path of `java`, or skips the test."""
    return require_program("java", "openjdk-17-jdk-headless")


def cache_dir() -> Path:
    """Returns the folder that keeps downloads between runs. It is outside the repository."""
    _check_peers_allowed()
    base = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    path = Path(base) / "zkbridge"
    path.mkdir(parents=True, exist_ok=True)
    return path
