"""What operators see of a cluster, written down to be compared: names stand in the place of ids and ports."""

from __future__ import annotations

import json
import re
import urllib.error
import urllib.request

from integration.peers.etcd import EtcdServer
from integration.peers.etcd_cluster import EtcdCluster
from tests.waiting import wait_until

SETTLE_S = 120.0
HTTP_TIMEOUT_S = 60.0
_TIME = re.compile(r"took = \S+|remaining\(\d+s\)")


class Observer:
    """`seen` has a line for each thing that was done or asked."""

    def __init__(self, cluster: EtcdCluster) -> None:
        self.cluster = cluster
        self.seen: list[str] = []
        self._names: dict[str, str] = {}
        for member in cluster.members:
            self.know(member)

    def know(self, member: EtcdServer) -> None:
        """From now on the member's ports are shown by its name."""
        self._names |= {str(member.client_port): f"{member.name}.client", str(member.peer_port): f"{member.name}.peer"}

    def know_ids(self) -> dict[str, str]:
        """By name, as etcdctl wants them; from now on they are shown by it."""
        ids = {name: f"{member_id:x}" for name, member_id in self.cluster.ids().items()}
        self._names |= {member_id: name for name, member_id in ids.items()}
        return ids

    def run(self, via: EtcdServer, *arguments: str, patience: str = "60s") -> int:
        """etcdctl through one member; its exit status. `patience`: short for what nobody will answer."""
        answer = self.cluster.etcdctl(via, flags=[f"--command-timeout={patience}"]).run(*arguments)
        errors = [line for line in answer.errors.splitlines() if line.startswith("Error:")]
        # Members come in the order of their ids, which are chance.
        shown = "; ".join([*sorted(map(self._named, answer.output.split("\n"))), *errors])
        self._note(f"{via.name}: {' '.join(arguments)} -> {answer.status} {shown}")
        return answer.status

    def page(self, member: EtcdServer, path: str) -> None:
        """A page of the client port: status and sorted lines."""
        try:
            with urllib.request.urlopen(member.client_url + path, timeout=HTTP_TIMEOUT_S) as answer:
                status, body = answer.status, answer.read()
        except urllib.error.HTTPError as error:
            status, body = error.code, error.read()
        self._note(f"{member.name}: {path} -> {status} {'; '.join(sorted(body.decode().splitlines()))}")

    def metrics(self, member: EtcdServer) -> None:
        """What a dashboard asks: who leads, and whether the others are reached."""
        text = _metrics_page(member)
        for name in ("etcd_server_has_leader", "etcd_server_is_leader", "etcd_server_is_learner"):
            self._note(f"{member.name}: " + "".join(re.findall(rf"^{name} .*$", text, re.MULTILINE)))
        for name in ("active_peers", "peer_sent_bytes_total", "peer_received_bytes_total"):
            found = re.findall(rf"^etcd_network_{name}{{(.*)}} (\S+)$", text, re.MULTILINE)
            remote = [re.sub(r'Local="\w+",|\w+="0"', "", labels) for labels, value in found if float(value)]
            self._note(f"{member.name}: {name} of {sorted(self._named(labels) for labels in remote if labels)}")

    def until(self, via: EtcdServer, *arguments: str) -> None:
        """Repeats a command until it is done: what stands in between is a matter of time."""

        def is_done() -> bool:
            return self.cluster.etcdctl(via, flags=["--command-timeout=2s"]).run(*arguments).status == 0

        wait_until(is_done, SETTLE_S, f"{via.name}: {' '.join(arguments)}")
        self._note(f"{via.name}: {' '.join(arguments)} is done in the end")

    def removes(self, via: EtcdServer, member_id: str) -> None:
        """A member is removed; the answer may be lost with it, if it was the leader."""
        etcdctl = self.cluster.etcdctl(via)
        etcdctl.run("member", "remove", member_id)
        wait_until(lambda: member_id not in etcdctl("member", "list"), SETTLE_S, f"{member_id} is removed")
        self._note(f"{member_id} is removed")

    def ends(self, member: EtcdServer) -> None:
        """The process ends by itself. With which status is chance, as it depends on who tells etcd first."""
        wait_until(lambda: not member.child.is_running(), SETTLE_S, f"{member.name} ends")
        self._note(f"{member.name} ended")

    def notices_the_loss(self, member: EtcdServer, lost_id: str) -> None:
        """Until a member knows that another one is gone, it counts him among those that make a quorum."""
        gone = re.compile(rf'^etcd_network_active_peers{{.*"{lost_id}"}} 0$', re.MULTILINE)
        wait_until(lambda: gone.search(_metrics_page(member)) is not None, SETTLE_S, f"{member.name} misses {lost_id}")

    def hashes_agree(self, compacted: int = -1) -> None:
        """The whole history has one hash on all running members, once they all have all of it and have
        compacted it at this revision."""
        etcdctl = self.cluster.etcdctl(*self.cluster.running())

        def is_one() -> bool:
            told = [one["HashKV"] for one in json.loads(etcdctl("endpoint", "hashkv", "-w", "json"))]
            is_compacted = all(one.get("compact_revision") == compacted for one in told)
            return is_compacted and len({(one["hash"], one.get("hash_revision")) for one in told}) == 1

        wait_until(is_one, SETTLE_S, "the members' hashes agree")
        self._note(f"hashes of {len(self.cluster.running())} members agree")

    def _named(self, line: str) -> str:
        for text in sorted(self._names, key=len, reverse=True):
            line = line.replace(text, self._names[text])
        return line

    def _note(self, line: str) -> None:
        line = self._named(line)
        line = re.sub(r"(?<=cluster ) *[0-9a-f]{10,16}", "…", _TIME.sub("…", line))
        self.seen.append(re.sub(r" +", " ", line))


def _metrics_page(member: EtcdServer) -> str:
    with urllib.request.urlopen(f"{member.client_url}/metrics", timeout=HTTP_TIMEOUT_S) as answer:
        return str(answer.read().decode())


def metric(member: EtcdServer, series: str) -> float:
    """The value of a series, given with its labels; 0 if the member does not show it."""
    found = re.search(rf"^{re.escape(series)} (\S+)$", _metrics_page(member), re.MULTILINE)
    return float(found[1]) if found else 0.0


def errors_of(member: EtcdServer) -> list[str]:
    """Lines of a level that should wake somebody."""
    lines = [json.loads(line) for line in member.child.log_text().splitlines() if line.startswith("{")]
    return [str(line["msg"]) for line in lines if line["level"] in ("error", "fatal", "panic")]
