"""A cluster of servers that are started, checked and removed together."""

from __future__ import annotations

import asyncio
import fcntl
import shutil
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType
from typing import Final, Self

from integration.faults import disk, network
from integration.faults.disk import Disk
from integration.faults.members import ETCD_PORT, ZOOKEEPER_PORT, Member
from integration.faults.network import Network
from integration.peers.requirements import cache_dir

HEALTHY_S_MAX: Final = 180.0
"""How long to wait for the servers to serve. The limit is generous because the machine may be busy."""
POLL_S: Final = 0.05


class Cluster:
    """The servers of one fault-injection run, each with its own network namespace and disk.

    They are either all of one kind, or zkbridge servers (b1, ...) with an external etcd cluster (m1, ...). Inside the
    `with` block, the calling thread is in the clients' network namespace.
    """

    def __init__(self, folder: Path, kind: type[Member], count: int, store: type[Member] | None = None) -> None:
        self._kinds: Final = {f"m{number}": store or kind for number in range(1, count + 1)}
        if store is not None:
            self._kinds.update({f"b{number}": kind for number in range(1, count + 1)})
        self.names: Final = list(self._kinds)
        self.folder: Final = folder
        self.network: Final = Network(self.names)
        self.members: Final[list[Member]] = []
        self._open: Final = ExitStack()

    def __enter__(self) -> Self:
        # Concurrent runs must not remove the same leftovers.
        with open(cache_dir() / "faults.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            network.remove_left_over()
            disk.remove_left_over()
        with ExitStack() as opening:
            opening.enter_context(self.network)
            stores = {name: self.network.hosts[name].ip for name in self.names if name.startswith("m")}
            for name, kind in self._kinds.items():
                own = Disk(self.folder / f"{name}-disk", name)
                opening.callback(own.close)
                member = kind(self.network.hosts[name], own, stores)
                opening.callback(member.child.kill)
                self.members.append(member)
            opening.enter_context(self.network.entered())
            self._open.push(opening.pop_all())
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for member in self.members:
            member.disk.resume()
            if error is not None:
                # Keep the data for debugging, since the disk exists only in memory.
                member.child.kill()
                member.disk.free()
                shutil.copytree(member.disk.path, self.folder / f"{member.name}-data", ignore_dangling_symlinks=True)
        self._open.close()

    @property
    def zookeeper_addresses(self) -> list[tuple[str, int]]:
        """The addresses that serve the ZooKeeper protocol."""
        return [(member.host.ip, ZOOKEEPER_PORT) for member in self.members if member.has_zookeeper]

    @property
    def etcd_addresses(self) -> list[tuple[str, int]]:
        """The addresses that serve the etcd API."""
        return [(member.host.ip, ETCD_PORT) for member in self.members if member.has_etcd]

    def start(self) -> None:
        """Starts all members without waiting, because none can serve before a quorum runs."""
        for member in self.members:
            member.child.spawn()

    def check_logs(self) -> None:
        """Fails if one of our servers logged a traceback, even if no client noticed."""
        for member in self.members:
            log = member.child.log_text() if member.ends_with is not None else ""
            if (offset := log.find("Traceback")) >= 0:
                raise AssertionError(f"{member.name} logged an unexpected exception:\n{log[offset:][:4000]}")

    async def wait_serving(self, members: Sequence[Member] | None = None) -> None:
        """Waits until the members serve. Fails if one has exited."""
        for member in self.members if members is None else members:
            deadline = time.monotonic() + HEALTHY_S_MAX
            while not await asyncio.to_thread(member.is_serving):
                tail = member.child.log_tail()
                status = member.child.exit_status()
                assert status is None, f"{member.name} ended by itself with {status}; its log:\n{tail}"
                assert time.monotonic() < deadline, f"{member.name} does not serve; its log:\n{tail}"
                await asyncio.sleep(POLL_S)
