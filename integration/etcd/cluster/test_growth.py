"""Tests restoring three members from one snapshot, shrinking a cluster by --force-new-cluster, and adding members
again.
"""

from __future__ import annotations

from pathlib import Path

from integration.etcd.cluster.observer import Observer
from integration.etcd.snapshot.tools import etcdcore, restore_flags, save
from integration.peers.etcd import Etcdctl, EtcdServer, OurEtcd
from integration.peers.etcd_cluster import EtcdCluster
from tests.waiting import wait_until


def _restore(cluster: EtcdCluster, snapshot: Path) -> None:
    for member in cluster.members:
        flags = ["--name", member.name, "--initial-cluster", cluster.initial_cluster]
        flags += ["--initial-advertise-peer-urls", member.peer_url, "--data-dir", str(member.data_dir)]
        etcdcore("snapshot", "restore", str(snapshot), *flags).checked()


def test_a_restored_cluster_of_three_can_be_forced_down_to_one_and_grown_again(tmp_path: Path) -> None:
    with OurEtcd(tmp_path / "first") as first:
        etcdctl = Etcdctl.of(first)
        for number in range(20):
            etcdctl("put", f"k{number}", "v")
        snapshot = save(first, tmp_path / "snapshot.db")
    cluster = EtcdCluster(OurEtcd, tmp_path / "three")
    _restore(cluster, snapshot)
    with cluster:
        seen = Observer(cluster)
        assert cluster.etcdctl()("get", "k", "--prefix", "--count-only", "-w", "fields").count('"Count" : 20') == 1
        cluster.etcdctl()("put", "after", "v")
        seen.hashes_agree()
        assert seen.seen == ["hashes of 3 members agree"]

        # Two members are lost for good. The third continues with its own data and removes them.
        left, *gone = cluster.members
        for member in cluster.members:
            member.kill()
        alone = _forced(left)
        with alone:
            only = Etcdctl.of(alone)
            assert only("get", "after", "--print-value-only").strip() == "v"
            assert only("put", "alone", "v").strip() == "OK"
            assert len(only("member", "list").splitlines()) == 1
            gone[0].child.spawn()
            wait_until(lambda: not gone[0].child.is_running(), 60, "a removed member learns of its removal and exits")
            assert "has been permanently removed" in gone[0].child.log_text()
            # The survivor accepts new members.
            alone.stop()
            left.start()
            cluster.members = [left]
            cluster.initial_cluster = f"{left.name}={left.peer_url}"
            cluster.join("second").wait_serving()
            assert cluster.etcdctl(cluster.members[1])("get", "alone", "--print-value-only").strip() == "v"


def test_a_followers_snapshot_has_all_data_of_the_cluster(tmp_path: Path) -> None:
    with EtcdCluster(OurEtcd, tmp_path / "three") as cluster:
        for number in range(20):
            cluster.etcdctl()("put", f"k{number}", "v")
        snapshot = save(cluster.followers()[0], tmp_path / "snapshot.db")
    restored = OurEtcd(tmp_path / "alone")
    etcdcore("snapshot", "restore", str(snapshot), *restore_flags(restored)).checked()
    with restored:
        assert '"Count" : 20' in Etcdctl.of(restored)("get", "k", "--prefix", "--count-only", "-w", "fields")


def _forced(member: EtcdServer) -> EtcdServer:
    """Returns the same member with --force-new-cluster."""
    return type(member)(
        member.folder,
        ["--force-new-cluster"],
        name=member.name,
        client_port=member.client_port,
        peer_port=member.peer_port,
    )
