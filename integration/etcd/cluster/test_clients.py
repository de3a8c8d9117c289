"""Runs etcd's own clients, unchanged, against a follower, which forwards their writes to the leader."""

from __future__ import annotations

from pathlib import Path

import pytest

from integration.etcd import go_tests
from integration.etcd.jetcd.test_jetcd import check_by_jetcd
from integration.peers.etcd import OurEtcd
from integration.peers.etcd_cluster import EtcdCluster

TIMEOUT_S = 480
LEADER_ONLY_TEST = "TestKeepaliveSurvivesDisconnectsAndARestart"
"""A Go test that cannot run against a follower.

The test expects a server restart to reset all lease TTLs, which only a restart of the leader does.
"""


@pytest.mark.timeout(TIMEOUT_S + 300)
def test_the_go_client_tests_pass_on_a_follower(tmp_path: Path) -> None:
    binary = go_tests.clientv3_binary()
    with EtcdCluster(OurEtcd, tmp_path) as cluster:
        follower = cluster.followers()[0]
        with go_tests.control(follower) as control_url:
            environment = {"ETCD_ENDPOINT": follower.client_url, "CONTROL_URL": control_url}
            go_tests.run(binary, environment, TIMEOUT_S, f"-test.skip={LEADER_ONLY_TEST}").check_all_pass()


@pytest.mark.timeout(TIMEOUT_S + 300)
def test_the_java_client_checks_pass_on_a_follower(tmp_path: Path) -> None:
    with EtcdCluster(OurEtcd, tmp_path) as cluster:
        check_by_jetcd(cluster.followers()[0], len(cluster.members))


@pytest.mark.timeout(TIMEOUT_S + 300)
def test_the_kubernetes_store_tests_pass_on_a_follower(tmp_path: Path) -> None:
    binary = go_tests.store_binary()
    with EtcdCluster(OurEtcd, tmp_path) as cluster:
        go_tests.run(binary, {"ETCD_ENDPOINT": cluster.followers()[0].client_url}, TIMEOUT_S).check_all_pass()
