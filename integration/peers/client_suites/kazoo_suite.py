"""Runs kazoo's own test suite, from its unchanged source distribution, against our servers.

The suite manages ZooKeeper processes itself. `kazoo_plugin` replaces its cluster class.
"""

from __future__ import annotations

import fcntl
import os
import subprocess
import sys
import tarfile
import xml.etree.ElementTree as ElementTree
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from integration.peers.requirements import cache_dir, refuse
from integration.peers.servers import ZOOKEEPER_VERSION

KAZOO_VERSION = "2.11.0"
RACES_WITH_REFUSAL = (
    "`start` checks the state again after the client connects, and reports a timeout if the login was refused by then. "
    "The test expects the refusal. `integration.zkcli.test_sasl` covers a client with a wrong password"
)
LEFT_OUT = {
    "test_lock.py::TestSemaphore::test_handle_session_loss": "ends a session while another thread is in `acquire`. "
    "The client forgets the session but the server does not, so its lock znode can remain for 15 s, which is as long "
    "as the test waits for the lock",
    "test_sasl.py::TestLegacySASLDigestAuthentication::test_invalid_sasl_auth": RACES_WITH_REFUSAL,
    "test_sasl.py::TestSASLDigestAuthentication::test_invalid_sasl_auth": RACES_WITH_REFUSAL,
}
"""Tests that are flaky on any server, each with the reason."""
DOWNLOAD_TIMEOUT_S = 600


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one test of the suite."""

    name: str
    status: str
    message: str


def install() -> Path:
    """Returns the cached folder of the unpacked source distribution, and downloads it if needed."""
    base = cache_dir() / "kazoo"
    unpacked = base / f"kazoo-{KAZOO_VERSION}"
    base.mkdir(exist_ok=True)
    with open(base / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (unpacked / "complete").exists():
            _download(base)
            (unpacked / "complete").touch()
    return unpacked


def _download(base: Path) -> None:
    command = [sys.executable, "-m", "pip", "download", "-q", "--no-deps", "--no-binary", "kazoo", "-d", str(base)]
    done = subprocess.run(
        [*command, f"kazoo=={KAZOO_VERSION}"], capture_output=True, text=True, timeout=DOWNLOAD_TIMEOUT_S, check=False
    )
    if done.returncode != 0:
        refuse(f"pip could not fetch kazoo's source distribution: {done.stderr[-1500:]}")
    with tarfile.open(base / f"kazoo-{KAZOO_VERSION}.tar.gz") as archive:
        # Debian 12's Python is older than 3.11.4 and has no extraction filter. pip has verified the archive's digest.
        if hasattr(tarfile, "data_filter"):
            archive.extraction_filter = tarfile.data_filter
        archive.extractall(base)


def run(target: str, folder: Path, selection: Sequence[str], timeout_s: int, size: int = 1) -> list[Outcome]:
    """Runs the suite, or the selected files and test ids below kazoo/tests.

    `target` is a value of ZKBRIDGE_TEST_TARGET, and `size` is the number of servers.
    """
    source = install()
    folder.mkdir(parents=True, exist_ok=True)
    report = folder / "report.xml"
    paths = [f"kazoo/tests/{name}" for name in selection] or ["kazoo/tests"]
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "-p",
        "integration.peers.client_suites.kazoo_plugin",
        "-p",
        "no:xdist",
    ]
    command += ["-p", "no:cacheprovider", "-c", os.devnull, "--rootdir", str(source), "--junitxml", str(report)]
    command += ["--timeout", "120", "--basetemp", str(folder / "tmp"), *paths]
    command += [f"--deselect=kazoo/tests/{name}" for name in LEFT_OUT]
    environment = {
        key: value for key, value in os.environ.items() if key != "CI" and not key.startswith(("PYTEST", "ZOOKEEPER"))
    }
    environment |= {
        "PYTHONPATH": str(source),
        "ZKBRIDGE_TEST_TARGET": target,
        "ZKBRIDGE_KAZOO_FOLDER": str(folder),
        "ZOOKEEPER_VERSION": ZOOKEEPER_VERSION,
        "ZOOKEEPER_CLUSTER_SIZE": str(size),
    }
    with open(folder / "pytest.log", "wb") as log:
        subprocess.run(command, cwd=source, env=environment, stdout=log, stderr=log, timeout=timeout_s, check=False)
    if not report.exists():
        raise AssertionError(f"kazoo's suite wrote no report: {(folder / 'pytest.log').read_text()[-3000:]}")
    return [_outcome(case) for case in ElementTree.parse(report).getroot().iter("testcase")]


def _outcome(case: ElementTree.Element) -> Outcome:
    name = f"{case.get('classname', '').removeprefix('kazoo.tests.')}.{case.get('name')}"
    for status in ("failure", "error", "skipped"):
        found = case.find(status)
        if found is not None:
            return Outcome(name, status, f"{found.get('message')}"[:300])
    return Outcome(name, "passed", "")
