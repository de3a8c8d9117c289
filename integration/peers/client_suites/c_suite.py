"""Builds and runs the tests of ZooKeeper's C client, from Debian's source package.

apt fetches the sources from the machine's configured mirror. Only the script that starts the servers is replaced.
"""

from __future__ import annotations

import fcntl
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from integration.peers import maven
from integration.peers.client_suites import zk_daemon
from integration.peers.client_suites.suite_servers import SuiteServers
from integration.peers.requirements import cache_dir, refuse, require_java, require_program
from integration.peers.servers import ZOOKEEPER_JARS

SOURCE_LISTS = Path("/etc/apt")
TIMEOUT_S = 900
SCRIPT = '#!/bin/sh\nexec "$SUITES_PYTHON" -S -E "$SUITES_DAEMON" "$@"\n'
CLIENT = Path("zookeeper-client") / "zookeeper-client-c"
RECORDS = Path("zookeeper-jute") / "src" / "main" / "resources" / "zookeeper.jute"
OPTIONS = ("-DWANT_CPPUNIT=ON", "-DWITH_CYRUS_SASL=OFF", "-DWITH_OPENSSL=OFF", "-DCMAKE_CXX_FLAGS=-include time.h")


@dataclass(frozen=True, slots=True)
class CTests:
    """The result of one class of tests."""

    is_ok: bool
    passed: int
    output: str


def install() -> Path:
    """Returns the path of the test program, and builds it unless it is cached."""
    base = cache_dir() / "zookeeper-c"
    base.mkdir(exist_ok=True)
    with open(base / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (base / "zktest").exists():
            _build(base)
    return base / "zktest"


def _run(command: Sequence[str | Path], folder: Path) -> None:
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    if done.returncode != 0:
        refuse(f"no tests of the C client: {' '.join(map(str, command))}: {(done.stdout + done.stderr)[-2000:]}")


def _build(base: Path) -> None:
    for program, package in (("apt-get", "apt"), ("cmake", "cmake"), ("g++", "g++")):
        require_program(program, package)
    # This folder must stay, because the path of the server script is compiled into the program.
    work = base / "build"
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir()
    _fetch(work)
    (archive,) = work.glob("zookeeper_*.orig.tar.gz")
    with tarfile.open(archive) as members:
        # Debian 12's Python is older than 3.11.4 and has no extraction filter. apt has verified the archive's digest.
        members.extractall(work / "source")
    (source,) = (work / "source").iterdir()
    client = source / CLIENT
    (client / "generated").mkdir()
    jars = maven.classpath(maven.install_jars("zookeeper", ZOOKEEPER_JARS))
    compiler = [require_java(), "-cp", jars, "org.apache.jute.compiler.generated.Rcc", "-l", "c"]
    _run([*compiler, source / RECORDS], client / "generated")
    (client / "tests" / "zkServer.sh").write_text(SCRIPT)
    build = work / "build"
    _run(["cmake", "-S", client, "-B", build, *OPTIONS], work)
    _run(["cmake", "--build", build, "--parallel", "2", "--target", "zktest"], work)
    (build / "zktest").rename(base / "zktest")


def _fetch(work: Path) -> None:
    """Downloads the Debian source package. Uses its own apt source lists, as the machine's may lack `deb-src` lines."""
    for name in ("parts", "lists"):
        (work / name).mkdir()
    for path in [*SOURCE_LISTS.glob("sources.list.d/debian.sources"), *SOURCE_LISTS.glob("sources.list")]:
        text = path.read_text().replace("Types: deb\n", "Types: deb-src\n")
        lines = ["deb-src " + line[4:] if line.startswith("deb ") else line for line in text.splitlines()]
        suffix = "" if path.suffix == ".sources" else ".list"
        (work / "parts" / f"{path.name.removesuffix('.list')}{suffix}").write_text("\n".join(lines) + "\n")
    options = [
        "Dir::Etc::sourcelist=/dev/null",
        f"Dir::Etc::sourceparts={work}/parts",
        f"Dir::State::lists={work}/lists",
    ]
    command = ["apt-get", "-qq", *(word for option in options for word in ("-o", option))]
    _run([*command, "update"], work)
    _run([*command, "source", "--download-only", "zookeeper"], work)


def run(servers: SuiteServers, folder: Path, name: str, timeout_s: int) -> CTests:
    """Runs all tests of one class."""
    script = folder / "bin" / "zkServer.sh"
    script.parent.mkdir(parents=True)
    script.write_text(SCRIPT)
    script.chmod(0o755)
    variables = {"SUITES_PYTHON": sys.executable, "SUITES_DAEMON": zk_daemon.__file__, "ZKROOT": str(folder)}
    with open(folder / "output", "wb") as output_file:
        # The tests get their own session, so that the servers they start can be killed with them.
        tests = subprocess.Popen(
            [install(), name],
            cwd=folder,
            env={**os.environ, **servers.environment, **variables},
            stdout=output_file,
            stderr=output_file,
            start_new_session=True,
        )
        try:
            with suppress(subprocess.TimeoutExpired):
                tests.wait(timeout_s)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(tests.pid, signal.SIGKILL)
            tests.wait()
    output = (folder / "output").read_text(errors="replace")
    return CTests(tests.returncode == 0, len(re.findall(r" : elapsed \d+ : OK", output)), output)
