"""One class for each kind of server, with its start command and its health check.

A member keeps its command and its data across restarts. Its text log is stored outside its disk.
"""

from __future__ import annotations

import json
import os
import signal
import urllib.request
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import ClassVar, Final

import psutil

from integration.conformance.client.frame_socket import Closed
from integration.conformance.client.raw_client import RawClient
from integration.faults.disk import Disk
from integration.faults.network import Host
from integration.peers import golang
from integration.peers.build import our_python
from integration.peers.process import ChildProcess, ask_four_letters
from integration.peers.servers import zookeeper_command

ZOOKEEPER_PORT: Final = 2181
ETCD_PORT: Final = 2379
ETCD_PEER_PORT: Final = 2380
TICK_MS: Final = 500
ANSWER_TIMEOUT_S: Final = 2.0
LOG_LEVEL: Final = os.environ.get("ZKBRIDGE_TEST_LOG_LEVEL", "info")


class Member(ABC):
    """One server under test. `peers` maps the names of the cluster's voting members to their IP addresses.

    `peers` may include this server.
    """

    has_zookeeper: ClassVar[bool] = False
    has_etcd: ClassVar[bool] = False
    ends_with: ClassVar[int | None] = None
    """The expected exit status after SIGTERM. It is None for servers that are not ours."""
    survives_power_loss: ClassVar[bool] = True
    keeps_data: ClassVar[bool] = True
    shares_zxids: ClassVar[bool] = False

    def __init__(self, host: Host, disk: Disk, peers: Mapping[str, str]) -> None:
        self.host: Final = host
        self.disk: Final = disk
        self.peers: Final = peers
        self.folder: Final = disk.path.parent
        command = host.command(self.command())
        disk.sync()  # The files that `command` has just written must survive a power loss.
        self.child: Final = ChildProcess(command, self.folder / f"{host.name}.log")

    @property
    def name(self) -> str:
        """The name of the member's host."""
        return self.host.name

    @property
    def build(self) -> list[str]:
        """The command that starts the Python interpreter. Only our servers have one."""
        command = self.child.command
        return command[len(self.host.command([])) : command.index("-m")]

    @build.setter
    def build(self, words: Sequence[str]) -> None:
        """Sets the interpreter for the next start."""
        command = self.child.command
        command[len(self.host.command([])) : command.index("-m")] = words

    @abstractmethod
    def command(self) -> list[str]:
        """Returns the command that starts the server. It is called once."""

    @abstractmethod
    def is_serving(self) -> bool:
        """Returns whether the server accepts writes, either as the leader or by forwarding them to the leader."""

    def pause(self) -> None:
        """Suspends the process with SIGSTOP."""
        os.kill(self.child.pid, signal.SIGSTOP)

    def resume(self) -> None:
        """Resumes the process with SIGCONT."""
        os.kill(self.child.pid, signal.SIGCONT)

    def is_paused(self) -> bool:
        """Returns whether every thread is stopped or in uninterruptible sleep."""
        return self._states() <= {"T", "D"}

    def is_waiting_for_disk(self) -> bool:
        """Returns whether a thread is blocked in a write or a sync."""
        return "D" in self._states()

    def _states(self) -> set[str]:
        """Returns the states of the threads, as /proc shows them."""
        return {
            Path(f"/proc/{self.child.pid}/task/{thread.id}/stat").read_text().rpartition(")")[2].split()[0]
            for thread in psutil.Process(self.child.pid).threads()
        }

    def reports_leadership(self) -> bool:
        """Returns whether `srvr` reports the server as the leader."""
        return "Mode: leader" in ask_four_letters(ZOOKEEPER_PORT, "srvr", ANSWER_TIMEOUT_S, self.host.ip)

    def _answers_four_letters(self) -> bool:
        return "Mode:" in ask_four_letters(ZOOKEEPER_PORT, "srvr", ANSWER_TIMEOUT_S, self.host.ip)

    def _is_healthy(self) -> bool:
        """Returns whether etcd's `/health` endpoint succeeds. That endpoint makes a read that needs the leader."""
        try:
            with urllib.request.urlopen(f"http://{self.host.ip}:{ETCD_PORT}/health", timeout=ANSWER_TIMEOUT_S) as page:
                return bool(json.load(page)["health"] == "true")
        except OSError:
            return False


class ZooKeeper(Member):
    """A real ZooKeeper server, standalone or in an ensemble."""

    has_zookeeper = True
    # ZooKeeper syncs its log but not its first snapshot, and refuses to start with a log and no snapshot.
    survives_power_loss = False

    def command(self) -> list[str]:
        data = self.disk.path / "data"
        data.mkdir(exist_ok=True)
        names = list(self.peers)
        (data / "myid").write_text(f"{names.index(self.host.name) + 1}\n")
        lines = [f"dataDir={data}", f"tickTime={TICK_MS}", "initLimit=20", "syncLimit=6", "maxClientCnxns=0"]
        lines += ["4lw.commands.whitelist=*", "admin.enableServer=false"]
        lines += [f"clientPort={ZOOKEEPER_PORT}", f"clientPortAddress={self.host.ip}"]
        if len(names) > 1:
            lines += [f"server.{number}={self.peers[name]}:2888:3888" for number, name in enumerate(names, 1)]
        folder = self.folder / self.host.name
        folder.mkdir()
        return zookeeper_command(folder, lines, ["-Dzookeeper.preAllocSize=4096", "-Dzookeeper.snapCount=3000"])

    def is_serving(self) -> bool:
        return self._answers_four_letters()


class Etcd(Member):
    """A real etcd member."""

    has_etcd = True

    def program(self) -> list[str]:
        """Returns the command without its flags."""
        return [str(golang.install(golang.ETCD))]

    def command(self) -> list[str]:
        client, peer = f"http://{self.host.ip}:{ETCD_PORT}", f"http://{self.host.ip}:{ETCD_PEER_PORT}"
        cluster = ",".join(f"{name}=http://{ip}:{ETCD_PEER_PORT}" for name, ip in self.peers.items())
        flags = ["--name", self.host.name, "--data-dir", str(self.disk.path / "data"), "--initial-cluster", cluster]
        flags += ["--listen-client-urls", client, "--advertise-client-urls", client]
        flags += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--snapshot-count", "2000"]
        return [*self.program(), *flags]

    def is_serving(self) -> bool:
        return self._is_healthy()


class Core(Etcd):
    """An etcdcore member, started with etcd's flags."""

    ends_with = -signal.SIGTERM

    def program(self) -> list[str]:
        return [*our_python(), "-m", "etcdcore", "serve"]


class Bridge(Member):
    """A zkbridge server in standalone mode."""

    has_zookeeper = True
    ends_with = 0

    def serve_command(self) -> list[str]:
        """Writes the configuration file and returns the part of the command that all modes share."""
        settings = self.folder / f"{self.host.name}.cfg"
        settings.write_text(f"tickTime={TICK_MS}\n4lw.commands.whitelist=*\nmaxClientCnxns=0\n")
        command = [*our_python(), "-m", "zkbridge", "serve", "--config", str(settings), "--log-level", LOG_LEVEL]
        return [*command, "--client-addr", f"{self.host.ip}:{ZOOKEEPER_PORT}"]

    def command(self) -> list[str]:
        data = str(self.disk.path / "data")
        return [*self.serve_command(), "--data-dir", data, "--wal-segment-bytes", str(4 << 20)]

    def is_serving(self) -> bool:
        """Returns whether the server accepts writes. Opens a session to find out, since `srvr` answers on a full disk
        too.
        """
        return self._answers_four_letters() and self._grants_session()

    def _grants_session(self) -> bool:
        try:
            client = RawClient(ZOOKEEPER_PORT, self.host.ip)
            with client.socket:
                client.connect()
                return client.close_session().error == 0
        except (OSError, Closed):
            return False


class Ensemble(Bridge):
    """A zkbridge server in ensemble mode. It also serves the etcd API."""

    has_etcd = True

    def command(self) -> list[str]:
        cluster = ",".join(f"{name}=http://{ip}:{ETCD_PEER_PORT}" for name, ip in self.peers.items())
        flags = ["--name", self.host.name, "--initial-cluster", cluster, "--etcd-addr", f"{self.host.ip}:{ETCD_PORT}"]
        return [*super().command(), *flags, "--server-id", str(list(self.peers).index(self.host.name) + 1)]


class ExternalBridge(Bridge):
    """A zkbridge server on an external etcd. Unrelated concurrent writes may share a zxid."""

    keeps_data = False
    shares_zxids = True

    def command(self) -> list[str]:
        endpoints = ",".join(f"{ip}:{ETCD_PORT}" for ip in self.peers.values())
        return [*self.serve_command(), "--etcd-endpoints", endpoints]


class UnmergedBridge(ExternalBridge):
    """A zkbridge server on an external etcd that gives each write its own zxid."""

    shares_zxids = False

    def command(self) -> list[str]:
        return [*super().command(), "--no-etcd-merge"]
