"""Records what operators see of a cluster. Names replace ids and ports, so that two clusters can be compared."""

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
    """Runs commands on a cluster, and records one line for each in `seen`."""

    def __init__(self, cluster: EtcdCluster) -> None:
        self.cluster = cluster
        self.seen: list[str] = []
        self._names: dict[str, str] = {}
        for member in cluster.members:
            self.name_ports(member)

    def name_ports(self, member: EtcdServer) -> None:
        """Makes later transcript lines show the member's name instead of its port numbers."""
        self._names |= {str(member.client_port): f"{member.name}.client", str(member.peer_port): f"{member.name}.peer"}

    def name_ids(self) -> dict[str, str]:
        """Returns the hexadecimal member ids by name. Later transcript lines show the names instead of the ids."""
        ids = {name: f"{member_id:x}" for name, member_id in self.cluster.ids().items()}
        self._names |= {member_id: name for name, member_id in ids.items()}
        return ids

    def run(self, via: EtcdServer, *arguments: str, timeout: str = "60s") -> int:
        """Runs etcdctl on one member and returns the exit status. Pass a short `timeout` if no reply is expected."""
        answer = self.cluster.etcdctl(via, flags=[f"--command-timeout={timeout}"]).run(*arguments)
        errors = [line for line in answer.errors.splitlines() if line.startswith("Error:")]
        # Members are listed in the order of their ids, which are random.
        shown = "; ".join([*sorted(map(self._named, answer.output.split("\n"))), *errors])
        self._note(f"{via.name}: {' '.join(arguments)} -> {answer.status} {shown}")
        return answer.status

    def page(self, member: EtcdServer, path: str) -> None:
        """Records the status and the sorted lines of an HTTP page on the client port."""
        try:
            with urllib.request.urlopen(member.client_url + path, timeout=HTTP_TIMEOUT_S) as answer:
                status, body = answer.status, answer.read()
        except urllib.error.HTTPError as error:
            status, body = error.code, error.read()
        self._note(f"{member.name}: {path} -> {status} {'; '.join(sorted(body.decode().splitlines()))}")

    def metrics(self, member: EtcdServer) -> None:
        """Records the metrics that show the member's role and its connections to peers."""
        text = _metrics_page(member)
        for name in ("etcd_server_has_leader", "etcd_server_is_leader", "etcd_server_is_learner"):
            self._note(f"{member.name}: " + "".join(re.findall(rf"^{name} .*$", text, re.MULTILINE)))
        for name in ("active_peers", "peer_sent_bytes_total", "peer_received_bytes_total"):
            found = re.findall(rf"^etcd_network_{name}{{(.*)}} (\S+)$", text, re.MULTILINE)
            remote = [re.sub(r'Local="\w+",|\w+="0"', "", labels) for labels, value in found if float(value)]
            self._note(f"{member.name}: {name} of {sorted(self._named(labels) for labels in remote if labels)}")

    def until(self, via: EtcdServer, *arguments: str) -> None:
        """Repeats a command until it succeeds. The failures are not recorded, because they depend on timing."""

        def is_done() -> bool:
            return self.cluster.etcdctl(via, flags=["--command-timeout=2s"]).run(*arguments).status == 0

        wait_until(is_done, SETTLE_S, f"{via.name}: {' '.join(arguments)}")
        self._note(f"{via.name}: {' '.join(arguments)} is done in the end")

    def remove(self, via: EtcdServer, member_id: str) -> None:
        """Removes a member. The response is ignored, because it may be lost if the removed member was the leader."""
        etcdctl = self.cluster.etcdctl(via)
        etcdctl.run("member", "remove", member_id)
        wait_until(lambda: member_id not in etcdctl("member", "list"), SETTLE_S, f"{member_id} is removed")
        self._note(f"{member_id} is removed")

    def wait_exit(self, member: EtcdServer) -> None:
        """Waits until the member's process exits by itself. The exit status is ignored, because etcd's varies."""
        wait_until(lambda: not member.child.is_running(), SETTLE_S, f"{member.name} ends")
        self._note(f"{member.name} ended")

    def wait_peer_lost(self, member: EtcdServer, lost_id: str) -> None:
        """Waits until `member` notices that the peer `lost_id` is down, and so stops counting that peer towards a
        quorum.
        """
        gone = re.compile(rf'^etcd_network_active_peers{{.*"{lost_id}"}} 0$', re.MULTILINE)
        wait_until(lambda: gone.search(_metrics_page(member)) is not None, SETTLE_S, f"{member.name} misses {lost_id}")

    def hashes_agree(self, compacted: int = -1) -> None:
        """Waits until all running members are compacted at `compacted` and have the same hash of their history."""
        etcdctl = self.cluster.etcdctl(*self.cluster.running())

        def is_one() -> bool:
            hashes = [one["HashKV"] for one in json.loads(etcdctl("endpoint", "hashkv", "-w", "json"))]
            is_compacted = all(one.get("compact_revision") == compacted for one in hashes)
            return is_compacted and len({(one["hash"], one.get("hash_revision")) for one in hashes}) == 1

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
    """Returns the value of a series, given with its labels, or 0 if the member does not export it."""
    found = re.search(rf"^{re.escape(series)} (\S+)$", _metrics_page(member), re.MULTILINE)
    return float(found[1]) if found else 0.0


def errors_of(member: EtcdServer) -> list[str]:
    """Returns the messages that the member has logged at level error or above."""
    lines = [json.loads(line) for line in member.child.log_text().splitlines() if line.startswith("{")]
    return [str(line["msg"]) for line in lines if line["level"] in ("error", "fatal", "panic")]
