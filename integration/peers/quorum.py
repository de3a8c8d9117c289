"""Runs an ensemble of ZooKeeper or zkbridge servers on this machine, from identical configuration files.

with Quorum(OurMember, folder) as quorum:
    quorum.leader().kill()
"""

from __future__ import annotations

import json
import os
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self

from integration.peers.build import our_python
from integration.peers.process import ChildProcess, ask_four_letters, free_port
from integration.peers.servers import BARE_PROPERTIES, ZooKeeperServer, zookeeper_command
from tests.waiting import wait_until

LEADER_TIMEOUT_S: Final = 120.0
SETTINGS: Final = {
    "tickTime": "2000",
    "initLimit": "10",
    "syncLimit": "5",
    "4lw.commands.whitelist": "*",
    "admin.enableServer": "false",
    "extendedTypesEnabled": "true",
    "maxClientCnxns": "0",
}


class QuorumMember(ZooKeeperServer):
    """One server with its zoo.cfg and its myid. `members` are the `server.N` lines, the same for all."""

    start_timeout_s = 120.0  # All members start at once, and a Java ensemble on a busy machine starts slowly.

    def __init__(
        self, folder: Path, server_id: int, members: Sequence[str], settings: Mapping[str, str], port: int | None = None
    ) -> None:
        self.server_id: Final = server_id
        self.members: Final = list(members)
        data = folder / "data"
        data.mkdir(parents=True, exist_ok=True)
        (data / "myid").write_text(f"{server_id}\n")
        self.admin_port: Final = free_port()
        """The AdminServer's port, if `admin.enableServer` is true."""
        self.lines: Final = [f"dataDir={data}", f"admin.serverPort={self.admin_port}"]
        if not any(";" in line for line in members):
            self.lines.extend([f"clientPort={port}", "clientPortAddress=127.0.0.1"])
        super().__init__(folder, {**SETTINGS, **settings}, port)

    def mode(self) -> str:
        """Returns the mode that `srvr` reports, or an empty string while the server does not serve."""
        _, found, rest = ask_four_letters(self.port, "srvr").partition("Mode: ")
        return rest.split("\n")[0] if found else ""

    def admin(self, command: str) -> dict[str, Any]:
        """Returns the AdminServer's reply to a command."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.admin_port}/commands/{command}", timeout=30) as answer:
            found: dict[str, Any] = json.load(answer)
            return found

    def monitor(self) -> dict[str, str]:
        """Returns the values of `mntr`, with `zk_` removed from the keys."""
        lines = [line.partition("\t") for line in ask_four_letters(self.port, "mntr").splitlines()]
        return {key.removeprefix("zk_"): value for key, _, value in lines}


class RealMember(QuorumMember):
    """A real ZooKeeper server in an ensemble."""

    def build_child(self) -> ChildProcess:
        properties = [f"-D{key}={value}" for key, value in self.settings.items() if key.startswith(BARE_PROPERTIES)]
        settings = [f"{key}={value}" for key, value in self.settings.items() if not key.startswith(BARE_PROPERTIES)]
        lines = [*self.lines, *settings, *self.members]
        return ChildProcess(zookeeper_command(self.folder, lines, properties), self.folder / "server.log")


class OurMember(QuorumMember):
    """A zkbridge server in an ensemble, configured only by zoo.cfg and myid."""

    def build_child(self) -> ChildProcess:
        settings = [f"{key}={value}" for key, value in self.settings.items()]
        path = self.folder / "zoo.cfg"
        path.write_text("\n".join([*self.lines, *settings, *self.members]) + "\n")
        command = [*our_python(), "-m", "zkbridge", "serve", "--config", str(path)]
        level = os.environ.get("ZKBRIDGE_TEST_LOG_LEVEL", "info")
        return ChildProcess([*command, "--log-level", level], self.folder / "server.log")


class Quorum:
    """An ensemble in which `members[i]` has the server id i + 1. The last `observers` members do not vote.

    With `publishes_addresses`, `/zookeeper/config` lists each member's client address. Curator reads it from there.
    """

    def __init__(
        self,
        kind: type[QuorumMember],
        folder: Path,
        count: int = 3,
        observers: int = 0,
        settings: Mapping[str, str] | None = None,
        publishes_addresses: bool = True,
    ) -> None:
        self.kind: Final = kind
        self.folder: Final = folder
        self.settings: Final = dict(settings or {})
        self.clients: Final = [free_port() for _ in range(count)]
        self.lines = [
            server_line(number, port, number > count - observers) for number, port in enumerate(self.clients, 1)
        ]
        if not publishes_addresses:
            self.lines = [line.partition(";")[0] for line in self.lines]
        self.members: Final = [
            kind(folder / f"s{number}", number, self.lines, self.settings, port)
            for number, port in enumerate(self.clients, 1)
        ]

    @property
    def addresses(self) -> str:
        """The connect string with all members."""
        return ",".join(member.address for member in self.members)

    def leader(self) -> QuorumMember:
        """Waits until a member reports that it is the leader, and returns it."""
        return self.with_mode("leader")

    def with_mode(self, mode: str) -> QuorumMember:
        """Waits until a member reports this mode, and returns the first that does."""
        found: list[QuorumMember] = []

        def is_there() -> bool:
            found[:] = [member for member in self.members if member.child.is_running() and member.mode() == mode]
            return bool(found)

        wait_until(is_there, LEADER_TIMEOUT_S, f"a member is {mode}")
        return found[0]

    def start(self) -> None:
        """Starts all members at once, and waits until each serves."""
        for member in self.members:
            member.child.spawn()
        for member in self.members:
            member.wait_serving()

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def kill(self) -> None:
        """Kills all members."""
        for member in self.members:
            member.child.kill()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.kill()


def server_line(number: int, client_port: int, is_observer: bool = False) -> str:
    """Returns a `server.N` line with new quorum and election ports."""
    role = "observer" if is_observer else "participant"
    return f"server.{number}=127.0.0.1:{free_port()}:{free_port()}:{role};127.0.0.1:{client_port}"
