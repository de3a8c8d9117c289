"""Selects the kind of server that client tests run on."""

import os

import pytest

from integration.peers.external import ExternalBridge
from integration.peers.servers import Bridge, RealZooKeeper, ZooKeeperServer


def target_class() -> type[ZooKeeperServer]:
    """Returns the server class that ZKBRIDGE_TEST_TARGET names: `bridge` (the default), `external` or `zookeeper`."""
    target = os.environ.get("ZKBRIDGE_TEST_TARGET", "bridge")
    if target == "zookeeper":
        return RealZooKeeper
    if target == "external":
        return ExternalBridge
    if target != "bridge":
        pytest.fail(f"ZKBRIDGE_TEST_TARGET is {target!r}, expected bridge, external or zookeeper", pytrace=False)
    return Bridge
