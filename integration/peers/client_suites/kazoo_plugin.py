"""A pytest plugin that replaces the ZooKeeper cluster of kazoo's test suite with our servers.

The suite's pytest process loads it with `-p`, before kazoo.testing is imported. A standalone server has a separate TLS
port. The servers of an ensemble accept plain and TLS clients on one port.
"""

from __future__ import annotations

import os
import sys
import types
from collections.abc import Iterator, Sequence
from pathlib import Path

from integration.peers.process import free_port
from integration.peers.quorum import OurMember, Quorum, RealMember
from integration.peers.servers import ZooKeeperServer
from integration.peers.target import target_class
from integration.peers.tls import Stores

SASL_PROVIDER = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"


class ManagedServer:
    """Adapts one of our servers to the interface that kazoo's tests use."""

    def __init__(self, server: ZooKeeperServer, secure_port: int | None = None) -> None:
        self.server = server
        self.secure_port = secure_port or server.port

    @property
    def address(self) -> str:
        """The server's `host:port` for clients without TLS."""
        return self.server.address

    @property
    def secure_address(self) -> str:
        """host:port for clients with TLS."""
        return f"127.0.0.1:{self.secure_port}"

    @property
    def running(self) -> bool:
        """True while the server's process runs."""
        return self.server.child.is_running()

    @property
    def client_port(self) -> int:
        """The port for clients."""
        return self.server.port

    def run(self) -> None:
        """Starts the server unless it is running."""
        if not self.running:
            self.server.start()

    def stop(self) -> None:
        """Stops the server and keeps its data."""
        if self.running:
            self.server.stop()

    def destroy(self) -> None:
        """Stops the server."""
        self.stop()


class ZookeeperCluster:
    """Replaces kazoo's cluster class: one server or an ensemble, in the folder ZKBRIDGE_KAZOO_FOLDER."""

    _count = 0

    def __init__(
        self,
        configuration_entries: Sequence[str] = (),
        java_system_properties: Sequence[str] = (),
        size: int = 1,
        jaas_config: str | None = None,
        **_: object,
    ) -> None:
        settings = dict(entry.split("=", 1) for entry in configuration_entries)
        for entry in java_system_properties:
            if entry.startswith("-Dzookeeper.DigestAuthenticationProvider."):
                key, value = entry.removeprefix("-Dzookeeper.").split("=", 1)
                settings[key] = value
        ZookeeperCluster._count += 1
        folder = Path(os.environ["ZKBRIDGE_KAZOO_FOLDER"]) / f"cluster{ZookeeperCluster._count}"
        if jaas_config is not None:
            folder.mkdir(parents=True)
            (folder / "jaas.conf").write_text(jaas_config)
            settings |= {"java.security.auth.login.config": str(folder / "jaas.conf"), "authProvider.1": SASL_PROVIDER}
        self._stores = Stores(folder / "certificates")
        if size == 1:
            secure_port = free_port()
            settings |= self._stores.settings(secure_port)
            self._servers = [ManagedServer(target_class()(folder, settings), secure_port)]
            return
        settings |= self._stores.settings(None)
        # As in kazoo's own cluster, a server without a quorum serves read-only clients.
        settings["readonlymode.enabled"] = "true"
        kind = RealMember if os.environ["ZKBRIDGE_TEST_TARGET"] == "zookeeper" else OurMember
        self._servers = [ManagedServer(member) for member in Quorum(kind, folder, size, settings=settings).members]

    def __getitem__(self, number: int) -> ManagedServer:
        return self._servers[number]

    def __iter__(self) -> Iterator[ManagedServer]:
        return iter(self._servers)

    def start(self) -> None:
        """Starts all stopped servers at once, because a server cannot serve until a quorum is running."""
        started = [server.server for server in self if not server.running]
        for server in started:
            server.child.spawn()
        for server in started:
            server.wait_serving()

    def stop(self) -> None:
        """Stops all servers and keeps their data."""
        for server in self:
            server.stop()

    def terminate(self) -> None:
        """Stops all servers. The suite may start them again."""
        self.stop()

    def get_logs(self) -> list[str]:
        """Returns the last log lines, which the suite prints for a failed test."""
        return [line for server in self for line in server.server.child.log_tail().splitlines(keepends=True)]

    def get_ssl_client_configuration(self) -> dict[str, bytes]:
        """Returns a client's key and certificate, and the CA's certificate."""
        pair, ca_file = self._stores.client, self._stores.authority.ca_file
        paths = {"client_key": pair.key_file, "client_cert": pair.cert_file, "ca_cert": ca_file}
        return {name: Path(path).read_bytes() for name, path in paths.items()}


replacement = types.ModuleType("kazoo.testing.common")
replacement.__dict__["ZookeeperCluster"] = ZookeeperCluster
sys.modules["kazoo.testing.common"] = replacement
