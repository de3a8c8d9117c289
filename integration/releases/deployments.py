"""Starts the servers of an archived data directory, with a release or with the build under test."""

import errno
import socket
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from integration.peers.process import ChildProcess, ask_four_letters, free_port
from integration.releases.stored_keys import is_healthy
from integration.releases.stored_tree import SESSION_TIMEOUT_MS, SUPER_DIGEST
from tests.waiting import wait_until

ARCHIVES = Path(__file__).parent / "data"
START_S = 120
LOCK_PORT, PEER_PORT, ELECTION_PORT = 11790, 11791, 11792
"""Fixed ports, below the range of `free_port` and below the kernel's ephemeral range."""


@dataclass(frozen=True)
class Deployment:
    """Describes the servers that wrote one archived data directory. `ending` is how they ended: `term` or `kill`."""

    release: str
    command: str
    member_count: int
    ending: str

    @property
    def name(self) -> str:
        return f"{self.release}-{self.command}-{self.member_count}-{self.ending}"

    @property
    def archive(self) -> Path:
        return ARCHIVES / f"{self.name}.tar.xz"

    @classmethod
    def of_archive(cls, path: Path) -> "Deployment":
        release, command, member_count, ending = path.name.removesuffix(".tar.xz").split("-")
        return cls(release, command, int(member_count), ending)


class Server:
    """One server, with its data in `folder/mN`. Its client ports change at each start; its peer address is fixed."""

    def __init__(self, deployment: Deployment, number: int, python: Sequence[str], folder: Path) -> None:
        self.data_dir = folder / f"m{number}"
        self.etcd_port = free_port()
        self.client_port = free_port() if deployment.command == "zkbridge" else None
        flags = (self._bridge_flags if self.client_port else self._core_flags)(deployment.member_count, number)
        command = [*python, "-m", deployment.command, *flags, "--data-dir", str(self.data_dir)]
        self.child = ChildProcess(command, folder / f"m{number}.log")

    def _bridge_flags(self, member_count: int, number: int) -> list[str]:
        flags = [
            "serve",
            "--client-addr",
            f"127.0.0.1:{self.client_port}",
            "--etcd-addr",
            f"127.0.0.1:{self.etcd_port}",
        ]
        flags += ["--extended-types", "--container-check-interval", "100", "--super-digest", SUPER_DIGEST]
        flags += ["--max-session-timeout", str(SESSION_TIMEOUT_MS), "--wal-segment-bytes", str(1 << 20)]
        if member_count == 1:
            return flags
        lines = [f"server.{n}={peer_host(n)}:{PEER_PORT}:{ELECTION_PORT}\n" for n in range(1, member_count + 1)]
        config = self.data_dir.with_suffix(".cfg")
        config.write_text("initLimit=10\nsyncLimit=5\n" + "".join(lines))
        self.data_dir.mkdir(exist_ok=True)
        (self.data_dir / "myid").write_text(f"{number}\n")
        return [*flags, "--config", str(config)]

    def _core_flags(self, member_count: int, number: int) -> list[str]:
        client_url = f"http://127.0.0.1:{self.etcd_port}"
        peer_urls = {f"m{n}": f"http://{peer_host(n)}:{PEER_PORT}" for n in range(1, member_count + 1)}
        own_url = peer_urls[f"m{number}"]
        return [
            f"--name=m{number}",
            f"--listen-client-urls={client_url}",
            f"--advertise-client-urls={client_url}",
            f"--listen-peer-urls={own_url if member_count > 1 else f'http://127.0.0.1:{free_port()}'}",
            f"--initial-advertise-peer-urls={own_url}",
            f"--initial-cluster={','.join(f'{name}={url}' for name, url in peer_urls.items())}",
            "--bcrypt-cost=4",
        ]

    def is_serving(self) -> bool:
        assert self.child.is_running(), self.child.log_tail()
        if self.client_port and "Mode: " not in ask_four_letters(self.client_port, "srvr"):
            return False
        return is_healthy(self.etcd_port)


def peer_host(number: int) -> str:
    """Returns a member's loopback address. The address is fixed, because the archived data directory contains it."""
    return f"127.79.0.{number}"


@contextmanager
def _peer_addresses_reserved() -> Iterator[None]:
    """Takes a lock on the fixed peer addresses, so that only one test process at a time runs an archived ensemble."""
    with socket.socket() as lock:

        def is_locked() -> bool:
            try:
                lock.bind((peer_host(1), LOCK_PORT))
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
                return False
            return True

        wait_until(is_locked, 2 * START_S, f"{peer_host(1)}:{LOCK_PORT} is free")
        yield


@contextmanager
def running(deployment: Deployment, python: Sequence[str], folder: Path) -> Iterator[list[Server]]:
    """Starts all members on the directories in `folder`, and kills those that still run at the end."""
    with ExitStack() as stack:
        if deployment.member_count > 1:
            stack.enter_context(_peer_addresses_reserved())
        servers = [Server(deployment, number, python, folder) for number in range(1, deployment.member_count + 1)]
        for server in servers:
            server.child.spawn()
            stack.callback(server.child.kill)
        wait_until(lambda: all(server.is_serving() for server in servers), START_S, "all members serve")
        yield servers
