"""Which server the suites of clients run on."""

import os

import pytest

from integration.peers.external import ExternalBridge
from integration.peers.servers import Bridge, RealZooKeeper, ZooKeeperServer


def target_class() -> type[ZooKeeperServer]:
    """The server that the suites run on: ours, with ZKBRIDGE_TEST_TARGET=external ours on a cluster of etcd, with
    zookeeper the real one."""
    target = os.environ.get("ZKBRIDGE_TEST_TARGET", "bridge")
    if target == "zookeeper":
        return RealZooKeeper
    if target == "external":
        return ExternalBridge
    if target != "bridge":
        pytest.fail(f"ZKBRIDGE_TEST_TARGET is {target!r}, expected bridge, external or zookeeper", pytrace=False)
    return Bridge
