"""Compares the hash at a compacted revision between etcd and an etcdcore cluster."""

import json

from integration.peers.etcd import OurEtcd, RealEtcd
from integration.peers.etcd_cluster import EtcdCluster


def test_all_members_have_etcds_hash_right_after_a_physical_compaction(tmp_path):
    hashes = []
    for kind, count in ((RealEtcd, 1), (OurEtcd, 3)):
        with EtcdCluster(kind, tmp_path / kind.kind, count) as cluster:
            first = cluster.etcdctl(cluster.members[0])
            for value in "abcd":
                first("put", "k", value)
            for member in cluster.members:
                cluster.etcdctl(member)("get", "k")
            first("compact", "--physical", "4")
            answers = json.loads(cluster.etcdctl()("endpoint", "hashkv", "--rev", "4", "-w", "json"))
            hashes += [(one["HashKV"]["hash"], one["HashKV"]["compact_revision"]) for one in answers]
    assert hashes == [hashes[0]] * 4
