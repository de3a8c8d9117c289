"""Runs a cluster of etcd or etcdcore members on this machine.

with EtcdCluster(OurEtcd, folder) as cluster:
    cluster.etcdctl()("put", "a", "b")
    cluster.leader().kill()
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from integration.peers.etcd import Etcdctl, EtcdServer
from integration.peers.process import free_port
from tests.waiting import wait_until

LEADER_TIMEOUT_S = 60.0


class EtcdCluster:
    """A cluster whose `members` are named m1, m2 and so on. All get the same flags."""

    def __init__(
        self,
        kind: type[EtcdServer],
        folder: Path,
        count: int = 3,
        flags: Sequence[str] = (),
        peer_scheme: str = "http",
    ) -> None:
        self.kind = kind
        self.folder = folder
        self.flags = list(flags)
        self.peer_scheme = peer_scheme
        ports = [free_port() for _ in range(count)]
        urls = {f"m{number}": f"{peer_scheme}://127.0.0.1:{port}" for number, port in enumerate(ports, 1)}
        self.initial_cluster = ",".join(f"{name}={url}" for name, url in urls.items())
        self.members = [
            self._new_member(name, port, self.initial_cluster) for name, port in zip(urls, ports, strict=True)
        ]

    def _new_member(self, name: str, peer_port: int, initial_cluster: str, *flags: str) -> EtcdServer:
        return self.kind(
            self.folder / name,
            [*self.flags, *flags],
            name=name,
            peer_port=peer_port,
            initial_cluster=initial_cluster,
            peer_scheme=self.peer_scheme,
        )

    def start(self) -> None:
        """Starts all members at once, and waits until each serves."""
        for member in self.members:
            member.child.spawn()
        for member in self.members:
            member.wait_serving()

    def etcdctl(self, *members: EtcdServer, flags: Sequence[str] = ()) -> Etcdctl:
        """Returns an etcdctl for the given members, or for all."""
        return Etcdctl(",".join(member.client_url for member in members or self.members), *flags)

    def running(self) -> list[EtcdServer]:
        """Returns the members whose process is running."""
        return [member for member in self.members if member.child.is_running()]

    def ids(self) -> dict[str, int]:
        """Returns the member ids by name. A member that has never started is listed by its peer URL."""
        listed = json.loads(self.etcdctl(*self.running()[:1])("member", "list", "-w", "json"))
        return {member.get("name") or member["peerURLs"][0]: member["ID"] for member in listed["members"]}

    def leader(self) -> EtcdServer:
        """Waits until all running members agree on a leader, and returns it."""
        found: list[EtcdServer] = []

        def is_agreed() -> bool:
            statuses = [self.status(member) for member in self.running()]
            leaders = {status.get("leader", 0) for status in statuses}
            found[:] = [
                member
                for member, status in zip(self.running(), statuses, strict=True)
                if leaders == {status.get("header", {}).get("member_id")}
            ]
            return len(found) == 1

        wait_until(is_agreed, LEADER_TIMEOUT_S, "the members agree on a leader")
        return found[0]

    def followers(self) -> list[EtcdServer]:
        """Returns the running members other than the leader."""
        leader = self.leader()
        return [member for member in self.running() if member is not leader]

    def status(self, member: EtcdServer) -> dict[str, Any]:  # Any: etcdctl's JSON
        """Returns the member's `endpoint status`, or an empty dict if it does not respond."""
        answer = self.etcdctl(member, flags=["--command-timeout=2s"]).run("endpoint", "status", "-w", "json")
        listed = json.loads(answer.output or "[]")
        return dict(listed[0]["Status"]) if listed else {}

    def join(self, name: str, *flags: str, is_learner: bool = False) -> EtcdServer:
        """Adds and starts a member. Retries the addition, which is refused until the members were connected for 5 s."""
        port = free_port()
        url = f"{self.peer_scheme}://127.0.0.1:{port}"
        kind = ["--learner"] if is_learner else []
        etcdctl = self.etcdctl(*self.running())
        add = ("member", "add", name, f"--peer-urls={url}", *kind)
        wait_until(lambda: etcdctl.run(*add).status == 0, LEADER_TIMEOUT_S, f"{name} is added")
        initial_cluster = f"{self.initial_cluster},{name}={url}"
        member = self._new_member(name, port, initial_cluster, "--initial-cluster-state=existing", *flags)
        self.initial_cluster = initial_cluster
        self.members.append(member)
        member.child.spawn()
        return member

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if error is not None:
            for member in self.members:
                print(f"the end of the log of {member.name}, {member.kind}:\n{member.child.log_tail()}")
        self.kill()

    def kill(self) -> None:
        """Kills all members and waits for them to exit."""
        for member in self.members:
            member.kill()
