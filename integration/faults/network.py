"""Hosts in network namespaces, joined by a network bridge. Links can be partitioned, lose packets or be delayed.

    clients --- bridge in the namespace "hub" --- one host per server

Invariants:
1. A namespace has routes only to the others, so no packet can leave them.
2. A namespace's name contains its owner's process id, so the next run can remove those of dead owners.
3. Packets are dropped by a rule on the receiving host. Each direction of a link has its own rule and counter.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Final, Self

import psutil

from integration.faults import delay_line
from integration.peers.requirements import refuse, require_program

PREFIX: Final = "zkfaults"
SUBNET: Final = "10.99.0"
CLIENTS: Final = "clients"
TOTAL_LOSS: Final = 100
"""The loss percentage of a partitioned link."""
_NAMESPACES: Final = Path("/run/netns")
_CLONE_NEWNET: Final = 0x40000000
_libc: Final = ctypes.CDLL(None, use_errno=True)


def run(*command: str, stdin: str = "") -> str:
    """Runs a command that must succeed, and returns its output."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{' '.join(command)}: {done.stderr.strip() or done.stdout.strip()}\n{stdin}"
    return done.stdout


@dataclass(frozen=True, slots=True)
class Host:
    """A namespace with one link. Servers bind to `ip`."""

    name: str
    namespace: str
    ip: str

    def command(self, words: Sequence[str]) -> list[str]:
        """Wraps a command to run on this host. `nsenter` execs the command, so the process id is the server's.

        `ip netns exec` would create a mount namespace too, which keeps a disk busy after it is unmounted elsewhere.
        """
        return [*_entering(self.namespace), *words]


def _entering(namespace: str) -> list[str]:
    return ["nsenter", f"--net={_NAMESPACES / namespace}"]


@contextmanager
def inside(namespace: str) -> Iterator[None]:
    """Moves this thread into the network namespace. The threads and processes that it starts inherit the namespace."""
    with open("/proc/thread-self/ns/net") as home, open(_NAMESPACES / namespace) as there:
        _enter(there.fileno())
        try:
            yield
        finally:
            _enter(home.fileno())


def _enter(descriptor: int) -> None:
    if _libc.setns(descriptor, _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


def remove_left_over() -> None:
    """Kills the servers and removes the network namespaces that killed test runs left behind."""
    for path in _NAMESPACES.glob(f"{PREFIX}-*"):
        if not psutil.pid_exists(int(path.name.split("-")[1])):
            _remove(path.name)


def _remove(namespace: str) -> None:
    for pid in run("ip", "netns", "pids", namespace).split():
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(pid), signal.SIGKILL)
    run("ip", "netns", "del", namespace)


class Network:
    """A test network with one network namespace for each server, and one for all clients."""

    def __init__(self, names: Sequence[str]) -> None:
        self.hosts: Final = {
            name: Host(name, f"{PREFIX}-{os.getpid()}-{name}", f"{SUBNET}.{number}")
            for number, name in enumerate((CLIENTS, *names), 1)
        }
        self._hub: Final = f"{PREFIX}-{os.getpid()}-hub"
        self._losses: Final[dict[tuple[str, str], int]] = {}
        self._slow: tuple[str, subprocess.Popen[bytes]] | None = None

    def __enter__(self) -> Self:
        if os.geteuid() != 0:
            refuse("network namespaces need root")
        require_program("ip", "iproute2")
        require_program("nft", "nftables")
        try:
            self._build()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _build(self) -> None:
        run("ip", "netns", "add", self._hub)
        lines = ["link add name hub type bridge", "link set dev hub up"]
        for host in self.hosts.values():
            run("ip", "netns", "add", host.namespace)
            lines.append(f"link add name {host.name} type veth peer name eth0 netns {host.namespace}")
            lines.append(f"link set dev {host.name} master hub up")
        run("ip", "-n", self._hub, "-batch", "-", stdin="\n".join(lines))
        for host in self.hosts.values():
            lines = ["link set dev lo up", f"addr add {host.ip}/24 dev eth0", "link set dev eth0 up"]
            run("ip", "-n", host.namespace, "-batch", "-", stdin="\n".join(lines))
            self._nft(host, "add table ip faults\nadd chain ip faults input { type filter hook input priority 0; }")

    def close(self) -> None:
        """Removes all namespaces and kills the processes in them."""
        self.end_delay()
        for namespace in (*(host.namespace for host in self.hosts.values()), self._hub):
            if (_NAMESPACES / namespace).exists():
                _remove(namespace)

    def entered(self) -> contextlib.AbstractContextManager[None]:
        """Returns a context manager that moves this thread into the clients' network namespace."""
        return inside(self.hosts[CLIENTS].namespace)

    # --- partitions and packet loss ---

    def lose(self, source: str, target: str, percent: int = TOTAL_LOSS) -> None:
        """Drops `percent` of the packets from `source` to `target`."""
        self._losses[source, target] = percent
        self._write_rules(target)

    def heal(self) -> None:
        """Removes all loss rules, and with them their counters."""
        targets = {target for _, target in self._losses}
        self._losses.clear()
        for target in targets:
            self._write_rules(target)

    def lost_count(self) -> int:
        """Returns the number of packets dropped since `lose`."""
        count = 0
        for target in {target for _, target in self._losses}:
            for item in json.loads(self._listed(self.hosts[target]))["nftables"]:
                for part in item.get("rule", {}).get("expr", ()):
                    count += part.get("counter", {}).get("packets", 0)
        return count

    def _write_rules(self, target: str) -> None:
        lines = ["flush chain ip faults input"]
        for (source, to), percent in self._losses.items():
            if to == target:
                chance = "" if percent == TOTAL_LOSS else f"numgen random mod {TOTAL_LOSS} < {percent} "
                lines.append(f"add rule ip faults input ip saddr {self.hosts[source].ip} {chance}counter drop")
        self._nft(self.hosts[target], "\n".join(lines))

    def _nft(self, host: Host, script: str) -> None:
        run(*host.command(["nft", "-f", "-"]), stdin=script + "\n")

    def _listed(self, host: Host) -> str:
        return run(*host.command(["nft", "-j", "list", "chain", "ip", "faults", "input"]))

    # --- one slow link at a time ---

    def delay(self, name: str, delay_ms: int, jitter_ms: int) -> None:
        """Delays all packets to and from a host."""
        assert self._slow is None, "a link is slow already"
        program = [sys.executable, "-I", delay_line.__file__, str(delay_ms), str(jitter_ms)]
        process = subprocess.Popen([*_entering(self._hub), *program], stdout=subprocess.PIPE)
        self._slow = (name, process)
        assert process.stdout is not None and process.stdout.readline(), "the delay line did not start"
        near, far = delay_line.TAPS
        lines = ["link add name slow type bridge", "link set dev slow up", f"link set dev {near} master slow up"]
        lines += [f"link set dev {far} master hub up", f"link set dev {name} master slow"]
        run("ip", "-n", self._hub, "-batch", "-", stdin="\n".join(lines))

    def delayed_count(self) -> int:
        """Returns the number of frames that crossed the slow link since `delay`."""
        (link,) = json.loads(run("ip", "-n", self._hub, "-s", "-j", "link", "show", "dev", delay_line.TAPS[0]))
        return int(link["stats64"]["rx"]["packets"]) + int(link["stats64"]["tx"]["packets"])

    def end_delay(self) -> None:
        """Removes the delay. The frames in flight are lost."""
        if self._slow is not None:
            name, process = self._slow
            self._slow = None
            run("ip", "-n", self._hub, "-batch", "-", stdin=f"link set dev {name} master hub\nlink del slow")
            process.kill()
            process.communicate()
