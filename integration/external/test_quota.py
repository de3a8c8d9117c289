"""Tests a zkbridge server whose external etcd reaches its storage quota, and the documented recovery steps."""

import os
import re
import subprocess
from pathlib import Path

from kazoo.exceptions import ConnectionLoss, SystemZookeeperError

from integration.external.test_bridges import LIMIT_S, connect
from integration.peers.etcd import Etcdctl, RealEtcd
from integration.peers.external import ExternalBridge

QUOTA_BYTES = 2 << 20
DATA = b"x" * 50_000
CLIENT_COUNT = 8
DOCUMENT = Path(__file__).parents[2] / "docs" / "etcd-cluster.md"


def create_until_refused(clients):
    """Creates znodes until etcd's quota refuses them. Returns the paths by outcome: created, refused or unknown.

    Each client writes below its own parent, so that the creates are in flight together.
    """
    outcomes = {"created": [], "refused": [], "unknown": []}
    for round_number in range(200):
        paths = [f"/p{number}/{round_number}" for number in range(len(clients))]
        results = [client.create_async(path, DATA) for client, path in zip(clients, paths, strict=True)]
        for path, result in zip(paths, results, strict=True):
            try:
                result.get(timeout=LIMIT_S)
                outcomes["created"].append(path)
            except SystemZookeeperError:
                outcomes["refused"].append(path)
            except ConnectionLoss:
                outcomes["unknown"].append(path)
        if len(outcomes["refused"]) >= 2 * len(clients):
            return outcomes
    raise AssertionError("etcd never reached its quota")


def run_documented_remedy(etcd, folder):
    section = DOCUMENT.read_text().partition("## When etcd is full")[2]
    script = re.search(r"```sh\n(.*?)```", section, re.DOTALL)[1]
    (folder / "etcdctl").symlink_to(Etcdctl.of(etcd).command()[0])
    environment = {"PATH": f"{folder}:{os.environ['PATH']}", "ETCDCTL_ENDPOINTS": etcd.address}
    subprocess.run(["sh", "-ec", script], env=environment, timeout=LIMIT_S, check=True)


def test_no_refused_create_exists_and_the_documented_remedy_lets_writes_go_on(tmp_path):
    # etcd's size changes only when it commits a batch. With a commit for each write, etcd can exceed the quota between
    # checking a request and applying it. etcd then applies the request and still reports the error.
    flags = (f"--quota-backend-bytes={QUOTA_BYTES}", "--backend-batch-limit=1")
    with (
        RealEtcd(tmp_path / "etcd", flags) as etcd,
        ExternalBridge(tmp_path / "bridge", etcd=[etcd], flags=("--no-etcd-merge",)) as bridge,
    ):
        clients = [connect(bridge, timeout_s=40.0) for _ in range(CLIENT_COUNT)]
        for number, client in enumerate(clients):
            client.create(f"/p{number}")
        for _ in range(QUOTA_BYTES * 2 // 3 // len(DATA)):
            clients[0].set("/p0", DATA)  # History, which only a compaction releases.
        outcomes = create_until_refused(clients)
        keys = Etcdctl.of(etcd)("get", "/zk/n/", "--prefix", "--keys-only").split()
        stored = {key.removeprefix("/zk/n") for key in keys}
        assert stored.isdisjoint(outcomes["refused"])
        assert stored.issuperset(outcomes["created"])
        assert "etcdctl compact" in bridge.child.log_text()
        run_documented_remedy(etcd, tmp_path)
        clients[0].create("/after", DATA)
        assert "replica_out_of_step" not in bridge.child.log_text()
        for client in clients:
            client.stop()
            client.close()
