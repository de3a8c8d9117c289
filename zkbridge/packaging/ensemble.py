"""`make ensemble`: three servers on this machine that are one ensemble, to try out what happens when one is lost.

python3 -m zkbridge.packaging.ensemble DIRECTORY DATA_DIR [--pure] [--first-ports CLIENT ETCD PEER]

Each has its data and its log below DATA_DIR. One that is killed comes back after a while. One that can't go on by
itself ends all, and its last lines are shown. Ctrl-C ends all of them; the next start goes on with their data.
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
from zkbridge.packaging.run_environment import choose_form, prepare, say
from zkbridge.packaging.wheels import BuildFailed, Form, find_wheel

COUNT = 3
FIRST_PORTS = (2181, 2379, 2391)
"""For ZooKeeper's clients, etcd's, and the other members. Each member has the next one of each."""
AWAY_S = 20.0
"""For so long a killed server is missed."""
LOOK_S = 0.1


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
        """In a group of its own, so that the terminal's Ctrl-C reaches it through this process only."""
        self.ended_s = None
        with self.log_path.open("ab") as log:
            return subprocess.Popen(self._command, stdout=log, stderr=subprocess.STDOUT, start_new_session=True)

    def has_failed(self) -> bool:
        """Whether it has ended though nobody told it to."""
        return self.process.poll() not in (None, 0, -signal.SIGTERM, -signal.SIGINT, -signal.SIGKILL)


def watch(servers: Sequence[Server], is_ending: threading.Event) -> None:
    """Has killed servers come back, until one has failed or somebody wants an end."""
    while not is_ending.wait(LOOK_S) and not any(server.has_failed() for server in servers):
        now_s = time.monotonic()
        for server in servers:
            if server.process.poll() is None:
                continue
            if server.ended_s is None:
                server.ended_s = now_s
                say(f"{server.name} has ended; it comes back in {AWAY_S:.0f} s")
            elif now_s - server.ended_s >= AWAY_S:
                server.process = server.start()
                say(f"{server.name} is back; lose it again: kill -9 {server.process.pid}")


def main(arguments: Sequence[str]) -> int:
    """0 once all have ended after a signal, 1 if one could not go on."""
    parser = argparse.ArgumentParser(prog="python3 -m zkbridge.packaging.ensemble")
    parser.add_argument("directory", type=Path)
    parser.add_argument("data_dir", type=Path)
    parser.add_argument("--pure", action="store_true", help="plain Python, nothing compiled")
    parser.add_argument("--first-ports", type=int, nargs=3, default=FIRST_PORTS, metavar=("CLIENT", "ETCD", "PEER"))
    options = parser.parse_args(arguments)
    directory, data_dir = options.directory.resolve(), options.data_dir.resolve()
    try:
        prepare(directory, Form.PURE if find_wheel(Form.COMPILED) is None else choose_form(options.pure))
    except BuildFailed as error:
        say(str(error))
        return 1

    is_ending = threading.Event()
    for name in (signal.SIGINT, signal.SIGTERM):
        signal.signal(name, lambda *_: is_ending.set())
    data_dir.mkdir(parents=True, exist_ok=True)
    servers = [Server(directory, data_dir, options.first_ports, number) for number in range(COUNT)]
    client_port, etcd_port, _ = options.first_ports
    addresses = ",".join(f"127.0.0.1:{client_port + number}" for number in range(COUNT))
    say(f"ZooKeeper clients: {addresses}; etcd clients: 127.0.0.1:{etcd_port} and the next two ports")
    say(f"logs: {options.data_dir}/n1.log to n{COUNT}.log; lose one: kill -9 {servers[0].process.pid}; end: Ctrl-C")
    watch(servers, is_ending)
    failed = [server for server in servers if server.has_failed()]
    for server in servers:
        server.process.terminate()
    for server in servers:
        server.process.wait()
    for server in failed:
        say(f"{server.name} could not go on:\n{last_lines(server.log_path.read_text(errors='replace'))}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
