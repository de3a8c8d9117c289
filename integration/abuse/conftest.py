"""Fixtures of the abuse tests. A module's tests share one server, which must stay healthy through all of them."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from integration.peers.servers import RealZooKeeper, ZooKeeperServer
from integration.peers.target import target_class

SESSIONLESS_TIMEOUT_MS = 3000
SETTINGS = {"tickTime": "500", "nio.sessionlessCnxnTimeout": str(SESSIONLESS_TIMEOUT_MS), "maxSessionTimeout": "60000"}


@pytest.fixture(scope="module")
def abused(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ZooKeeperServer]:
    """The server under test."""
    with target_class()(tmp_path_factory.mktemp("abuse") / "target", SETTINGS) as started:
        yield started


@pytest.fixture(scope="module")
def oracle(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealZooKeeper]:
    """A real ZooKeeper that receives the same input, for comparison."""
    with RealZooKeeper(tmp_path_factory.mktemp("oracle") / "zookeeper", SETTINGS) as started:
        yield started
