"""Implements `make ensemble`: runs three servers on this machine as one ensemble, for trying out failover.

python3 -m zkbridge.packaging.ensemble DIRECTORY DATA_DIR [--pure] [--first-ports CLIENT ETCD PEER]

Each server keeps its data and its log below DATA_DIR. A killed server is restarted after a delay. If a server exits
with an error, all servers are stopped and the end of the failed server's log is printed. Ctrl-C stops all servers and
keeps their data.
"""

from __future__ import annotations

import argparse
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path

from zkbridge.packaging.failures import last_lines
from zkbridge.packaging.run_environment import choose_kind, prepare, report
from zkbridge.packaging.wheels import BuildFailed, BuildKind, find_wheel

COUNT = 3
FIRST_PORTS = (2181, 2379, 2391)
"""The first server's ports for ZooKeeper clients, etcd clients and Raft peers. Further servers use higher ports."""
RESTART_DELAY_S = 20.0
"""How long a killed server stays down."""
POLL_S = 0.1


class Server:
    """One member of the ensemble."""

    def __init__(self, directory: Path, data_dir: Path, first_ports: Sequence[int], number: int) -> None:
        client_port, etcd_port, peer_port = first_ports
        peers = [f"n{other + 1}=http://127.0.0.1:{peer_port + other}" for other in range(COUNT)]
        self.name = f"n{number + 1}"
        self.log_path = data_dir / f"{self.name}.log"
        self.ended_s: float | None = None
        self._command = [
            str(directory / "bin" / "zkbridge"),
            "serve",
            f"--name={self.name}",
            f"--data-dir={data_dir / self.name}",
            f"--client-addr=127.0.0.1:{client_port + number}",
            f"--etcd-addr=127.0.0.1:{etcd_port + number}",
            f"--initial-cluster={','.join(peers)}",
        ]
        self.process = self.start()

    def start(self) -> subprocess.Popen[bytes]:
        """Starts the server process in a new Unix session, so that the terminal's Ctrl-C does not reach it directly."""
        self.ended_s = None
        with self.log_path.open("ab") as log:
            return subprocess.Popen(self._command, stdout=log, stderr=subprocess.STDOUT, start_new_session=True)

    def has_failed(self) -> bool:
        """Returns whether the server exited with an error, as opposed to being stopped or killed."""
        return self.process.poll() not in (None, 0, -signal.SIGTERM, -signal.SIGINT, -signal.SIGKILL)


def watch(servers: Sequence[Server], is_ending: threading.Event) -> None:
    """Restarts killed servers until one server fails or `is_ending` is set."""
    while not is_ending.wait(POLL_S) and not any(server.has_failed() for server in servers):
        now_s = time.monotonic()
        for server in servers:
            if server.process.poll() is None:
                continue
            if server.ended_s is None:
                server.ended_s = now_s
                report(f"{server.name} has stopped; restarting it in {RESTART_DELAY_S:.0f} s")
            elif now_s - server.ended_s >= RESTART_DELAY_S:
                server.process = server.start()
                report(f"{server.name} has restarted; to kill it again: kill -9 {server.process.pid}")


def main(arguments: Sequence[str]) -> int:
    """Runs the local ensemble. Returns 0 after a stop by signal, or 1 if the build or a server failed."""
    parser = argparse.ArgumentParser(prog="python3 -m zkbridge.packaging.ensemble")
    parser.add_argument("directory", type=Path)
    parser.add_argument("data_dir", type=Path)
    parser.add_argument("--pure", action="store_true", help="plain Python, nothing compiled")
    parser.add_argument("--first-ports", type=int, nargs=3, default=FIRST_PORTS, metavar=("CLIENT", "ETCD", "PEER"))
    options = parser.parse_args(arguments)
    directory, data_dir = options.directory.resolve(), options.data_dir.resolve()
    try:
        prepare(directory, BuildKind.PURE if find_wheel(BuildKind.COMPILED) is None else choose_kind(options.pure))
    except BuildFailed as error:
        report(str(error))
        return 1

    is_ending = threading.Event()
    for name in (signal.SIGINT, signal.SIGTERM):
        signal.signal(name, lambda *_: is_ending.set())
    data_dir.mkdir(parents=True, exist_ok=True)
    servers = [Server(directory, data_dir, options.first_ports, number) for number in range(COUNT)]
    client_port, etcd_port, _ = options.first_ports
    addresses = ",".join(f"127.0.0.1:{client_port + number}" for number in range(COUNT))
    report(f"ZooKeeper clients: {addresses}; etcd clients: 127.0.0.1:{etcd_port} and the next two ports")
    report(f"logs: {options.data_dir}/n1.log to n{COUNT}.log")
    report(f"to kill one server: kill -9 {servers[0].process.pid}; to stop all: Ctrl-C")
    watch(servers, is_ending)
    failed = [server for server in servers if server.has_failed()]
    for server in servers:
        server.process.terminate()
    for server in servers:
        server.process.wait()
    for server in failed:
        report(f"{server.name} failed:\n{last_lines(server.log_path.read_text(errors='replace'))}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
