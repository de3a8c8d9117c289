"""Runs a standalone ZooKeeper or zkbridge server behind one interface."""

from __future__ import annotations

import os
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import ClassVar

from integration.peers import maven
from integration.peers.build import our_python
from integration.peers.process import ChildProcess, ServerUnderTest, ask_four_letters, free_port
from integration.peers.requirements import require_java
from tests.waiting import wait_until

ZOOKEEPER_VERSION = "3.9.4"
ZOOKEEPER_JARS = (
    f"org.apache.zookeeper:zookeeper:{ZOOKEEPER_VERSION}",
    "io.dropwizard.metrics:metrics-core:4.1.12.1",
    "org.xerial.snappy:snappy-java:1.1.10.5",
    "org.slf4j:slf4j-reload4j:2.0.13",
    "commons-cli:commons-cli:1.5.0",
    # For ZooKeeper's metrics provider and its AdminServer.
    f"org.apache.zookeeper:zookeeper-prometheus-metrics:{ZOOKEEPER_VERSION}",
    "org.eclipse.jetty:jetty-server:9.4.57.v20241219",
    "org.eclipse.jetty:jetty-servlet:9.4.57.v20241219",
    "com.fasterxml.jackson.core:jackson-databind:2.15.2",
)
START_TIMEOUT_S = 120.0
# Keys that ZooKeeper reads only from system properties. zkbridge reads them from zoo.cfg.
BARE_PROPERTIES = ("znode.container.", "jute.maxbuffer", "readonlymode.enabled", "zookeeper.", "java.security.")
DEFAULT_SETTINGS = {
    "tickTime": "2000",
    "4lw.commands.whitelist": "*",
    "admin.enableServer": "false",
    "extendedTypesEnabled": "true",
    "maxClientCnxns": "0",
}
LOG4J = """log4j.rootLogger=INFO, out
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.PatternLayout
log4j.appender.out.layout.ConversionPattern=%d{ISO8601} %-5p [%c{1}] %m%n
"""


class ZooKeeperServer(ServerUnderTest):
    """A server of the ZooKeeper protocol on a loopback port, its data and log under one folder."""

    start_timeout_s: ClassVar[float] = START_TIMEOUT_S

    def __init__(self, folder: Path, settings: Mapping[str, str] | None = None, port: int | None = None) -> None:
        self.folder = folder
        self.folder.mkdir(parents=True, exist_ok=True)
        self.port = port or free_port()
        self.settings = {**DEFAULT_SETTINGS, **(settings or {})}
        self.child = self.build_child()

    @abstractmethod
    def build_child(self) -> ChildProcess:
        """Returns the server's process, not yet started. Called once."""

    @property
    def address(self) -> str:
        """host:port for clients."""
        return f"127.0.0.1:{self.port}"

    def start(self) -> None:
        self.child.spawn()
        self.wait_serving()

    def wait_serving(self) -> None:
        """Waits until `ruok` and `srvr` show that the server serves."""

        def serves() -> bool:
            if not self.child.is_running():
                raise AssertionError(f"the server ended while starting; log:\n{self.child.log_tail()}")
            return ask_four_letters(self.port, "ruok") == "imok" and "Mode:" in ask_four_letters(self.port, "srvr")

        try:
            wait_until(serves, self.start_timeout_s, "the server answers")
        except AssertionError as error:
            raise AssertionError(f"{error}; log:\n{self.child.log_tail()}") from None


def zookeeper_command(folder: Path, lines: Sequence[str], properties: Sequence[str] = ()) -> list[str]:
    """Writes zoo.cfg with these lines and a logging configuration, and returns the command that starts ZooKeeper."""
    java = require_java()
    jars = maven.install_jars("zookeeper", ZOOKEEPER_JARS)
    (folder / "zoo.cfg").write_text("\n".join(lines) + "\n")
    (folder / "log4j.properties").write_text(LOG4J)
    command = [java, "-Xmx1000m", f"-Dlog4j.configuration=file:{folder / 'log4j.properties'}", *properties]
    command += ["-cp", maven.classpath(jars), "org.apache.zookeeper.server.quorum.QuorumPeerMain"]
    return [*command, str(folder / "zoo.cfg")]


class RealZooKeeper(ZooKeeperServer):
    """ZooKeeper itself, standalone, in its own Java process."""

    def build_child(self) -> ChildProcess:
        data = self.folder / "data"
        data.mkdir(exist_ok=True)
        properties: list[str] = []
        lines = [f"dataDir={data}", f"clientPort={self.port}", "clientPortAddress=127.0.0.1"]
        for key, value in self.settings.items():
            if key.startswith(BARE_PROPERTIES):
                properties.append(f"-D{key}={value}")
            else:
                lines.append(f"{key}={value}")
        return ChildProcess(zookeeper_command(self.folder, lines, properties), self.folder / "server.log")


class Bridge(ZooKeeperServer):
    """A standalone zkbridge server, started as a user starts it."""

    def program(self) -> list[str]:
        """Returns the command without its flags."""
        return [*our_python(), "-m", "zkbridge", "serve"]

    def build_child(self) -> ChildProcess:
        config = self.folder / "zoo.cfg"
        config.write_text("".join(f"{key}={value}\n" for key, value in self.settings.items()))
        command = [*self.program(), "--data-dir", str(self.folder / "data")]
        command += ["--client-addr", self.address, "--config", str(config)]
        level = os.environ.get("ZKBRIDGE_TEST_LOG_LEVEL", "info")
        return ChildProcess([*command, "--log-level", level], self.folder / "server.log")
