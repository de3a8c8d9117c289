"""Runs zkbridge in the external mode, together with the etcd cluster that it uses."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import TracebackType

from integration.peers.etcd import TARGETS, EtcdServer
from integration.peers.process import ChildProcess, free_port
from integration.peers.servers import Bridge


def start_etcd(folder: Path, count: int, kind: str = "etcd", flags: tuple[str, ...] = ()) -> list[EtcdServer]:
    """Starts a cluster of `count` members, and waits until each serves."""
    ports = [free_port() for _ in range(count)]
    peers = ",".join(f"m{number}=http://127.0.0.1:{port}" for number, port in enumerate(ports))
    members = [
        TARGETS[kind](folder / f"m{number}", flags, name=f"m{number}", peer_port=port, initial_cluster=peers)
        for number, port in enumerate(ports)
    ]
    for member in members:
        member.child.spawn()
    for member in members:
        member.wait_serving()
    return members


def start_configured_etcd(folder: Path) -> list[EtcdServer]:
    """Starts the cluster that ZKBRIDGE_TEST_ETCD (etcd or etcdcore) and ZKBRIDGE_TEST_ETCD_MEMBERS describe."""
    kind = os.environ.get("ZKBRIDGE_TEST_ETCD", "etcd")
    return start_etcd(folder, int(os.environ.get("ZKBRIDGE_TEST_ETCD_MEMBERS", "1")), kind)


class ExternalBridge(Bridge):
    """A server started with --etcd-endpoints. Unless `etcd` is given, it starts and stops its own cluster."""

    def __init__(
        self,
        folder: Path,
        settings: Mapping[str, str] | None = None,
        port: int | None = None,
        etcd: list[EtcdServer] | None = None,
        flags: tuple[str, ...] = (),
    ) -> None:
        self.is_etcd_given = etcd is not None
        if etcd is None:
            etcd = start_configured_etcd(folder / "etcd")
        self.etcd = etcd
        self.flags = flags
        super().__init__(folder, settings, port)

    def build_child(self) -> ChildProcess:
        child = super().build_child()
        endpoints = ",".join(member.address for member in self.etcd)
        command = [*child.command, "--etcd-endpoints", endpoints, *self.flags]
        return ChildProcess(command, child.log_path)

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        super().__exit__(kind, error, trace)
        if not self.is_etcd_given:
            for member in self.etcd:
                member.kill()


@contextmanager
def bridges_on_etcd(folder: Path, count: int, settings: Mapping[str, str]) -> Iterator[list[ExternalBridge]]:
    """Starts `count` servers on one new etcd cluster."""
    etcd = start_configured_etcd(folder / "etcd")
    with ExitStack() as stack:
        for member in etcd:
            stack.callback(member.kill)
        yield [
            stack.enter_context(ExternalBridge(folder / f"bridge{number}", settings, etcd=etcd))
            for number in range(count)
        ]
