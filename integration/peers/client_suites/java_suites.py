"""Runs the JUnit tests that Curator and ZooKeeper publish as jars against our servers.

The jars are unchanged. Classes from `integration/clients/java` precede them on the class path, and start a server from
`suite_servers` where the tests would start ZooKeeper in their own process.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from integration.peers import maven
from integration.peers.client_suites.suite_servers import SuiteServers
from integration.peers.requirements import cache_dir, refuse, require_java, require_program
from integration.peers.servers import LOG4J, ZOOKEEPER_VERSION

CURATOR_VERSION = "5.9.0"
SOURCES = Path(__file__).parents[2] / "clients" / "java"
JARS = (
    f"org.apache.zookeeper:zookeeper:{ZOOKEEPER_VERSION}",
    f"org.apache.zookeeper:zookeeper:{ZOOKEEPER_VERSION}:tests",
    f"org.apache.curator:curator-recipes:{CURATOR_VERSION}",
    f"org.apache.curator:curator-test:{CURATOR_VERSION}",
    f"org.apache.curator:curator-client:{CURATOR_VERSION}:tests",
    f"org.apache.curator:curator-framework:{CURATOR_VERSION}:tests",
    f"org.apache.curator:curator-recipes:{CURATOR_VERSION}:tests",
    # The libraries that the tests were compiled with.
    "org.junit.jupiter:junit-jupiter:5.6.2",
    "org.junit.platform:junit-platform-launcher:1.6.2",
    "org.mockito:mockito-core:4.9.0",
    "org.hamcrest:hamcrest:2.2",
    "org.assertj:assertj-core:3.27.7",
    "org.awaitility:awaitility:4.1.1",
    "org.apache.commons:commons-math:2.2",
    "org.apache.commons:commons-collections4:4.4",
    "com.fasterxml.jackson.dataformat:jackson-dataformat-yaml:2.15.2",
    "io.dropwizard.metrics:metrics-core:4.1.12.1",
    "commons-cli:commons-cli:1.5.0",
    "org.slf4j:slf4j-api:2.0.13",
    "org.slf4j:slf4j-reload4j:2.0.13",
)
TEST_TIMEOUT_S = 120
_ENDING = re.compile(r"^(pass|fail|skip) (\d+) (.*)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class JavaTests:
    """The results of a run, by `Class.method`. A class whose setup failed is listed under its own name."""

    endings: Mapping[str, str]
    """The outcome of each test: pass, fail or skip."""
    output: str

    def check_all_pass(self, count_min: int) -> None:
        """Fails with the stack traces if a test failed, or if fewer than `count_min` passed."""
        failed = sorted(name for name, ending in self.endings.items() if ending == "fail")
        assert not failed, f"{failed} failed:\n{self.output[-12000:]}"
        passed = sum(ending == "pass" for ending in self.endings.values())
        assert passed >= count_min, f"only {passed} ran:\n{self.output[-4000:]}"


def install() -> str:
    """Compiles the Java classes that start our servers for the suites, unless they are cached.

    Returns a class path in which those classes precede the suites' jars.
    """
    jars = maven.install_jars("suites", JARS)
    sources = sorted(SOURCES.rglob("*.java"))
    digest = hashlib.sha256(str(jars).encode() + b"".join(source.read_bytes() for source in sources)).hexdigest()[:12]
    classes = cache_dir() / "jars" / f"suites-classes-{digest}"
    with open(classes.with_name("suites-classes.lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not classes.is_dir():
            part = classes.with_name(f"{classes.name}.part{os.getpid()}")
            shutil.rmtree(part, ignore_errors=True)
            compiler = require_program("javac", "openjdk-17-jdk-headless")
            command = [compiler, "-d", str(part), "-cp", maven.classpath(jars), *map(str, sources)]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode != 0:
                refuse(f"could not compile {SOURCES}: {done.stderr[-2000:]}")
            part.rename(classes)
    return f"{classes}{os.pathsep}{maven.classpath(jars)}"


def run(servers: SuiteServers, folder: Path, selection: Sequence[str], timeout_s: int) -> JavaTests:
    """Runs the selected tests. Each line of `selection` is a class, `+Class.method` or `-Class.method`."""
    folder.mkdir(parents=True)
    (folder / "tests").write_text("\n".join(selection) + "\n")
    (folder / "log4j.properties").write_text(
        LOG4J.replace("ConsoleAppender\n", "ConsoleAppender\nlog4j.appender.out.target=System.err\n")
    )
    properties = {
        "java.io.tmpdir": folder,
        "build.test.dir": folder,
        "log4j.configuration": f"file:{folder}/log4j.properties",
        "suites.script": servers.script,
        "zookeeper.serverCnxnFactory": "zkbridge.suites.ProcessFactory",
        "zookeeper.admin.enableServer": "false",
    }
    command = [require_java(), "-Xmx1000m", *(f"-D{key}={value}" for key, value in properties.items())]
    command += ["-cp", install(), "zkbridge.suites.RunTests", str(folder / "tests"), str(TEST_TIMEOUT_S)]
    with open(folder / "output", "wb") as output_file, open(folder / "log", "wb") as log:
        # The tests get their own session, so that the servers they start can be killed with them.
        java = subprocess.Popen(
            command,
            cwd=folder,
            env={**os.environ, **servers.environment},
            stdout=output_file,
            stderr=log,
            start_new_session=True,
        )
        try:
            java.wait(timeout_s)
        except subprocess.TimeoutExpired:
            pass
        finally:
            with suppress(ProcessLookupError):
                os.killpg(java.pid, signal.SIGKILL)
            java.wait()
    output = (folder / "output").read_text(errors="replace")
    endings = {name: ending for ending, _, name in _ENDING.findall(output)}
    if java.returncode != 0:
        endings["the whole run"] = "fail"
        output += (folder / "log").read_text(errors="replace")[-4000:]
    return JavaTests(endings, output)
