"""Options and fixtures of all integration suites. Servers get free ports and keep their data in temporary folders."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.peers.process import keep_given_ports
from integration.peers.servers import RealZooKeeper, ZooKeeperServer
from integration.peers.target import target_class


def pytest_addoption(parser: pytest.Parser) -> None:
    """Adds the options of the differential tests."""
    group = parser.getgroup("zkbridge integration")
    group.addoption("--seed", type=int, default=None, help="replay only this seed of the differential test")
    group.addoption("--operations", type=int, default=None, help="total number of operations in the differential test")
    group.addoption(
        "--differences", type=int, default=None, help="differing scripts that the test shows before it stops"
    )


def pytest_configure() -> None:
    """Restores the default handling of SIGINT.

    A shell's background job ignores SIGINT. Child processes would inherit that, and tests could not interrupt them.
    """
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_collection_finish() -> None:
    """Reserves the ports that test modules took at import, so that they are not handed out again."""
    keep_given_ports()


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ZooKeeperServer]:
    """A fresh server of the kind that ZKBRIDGE_TEST_TARGET selects."""
    with target_class()(tmp_path / "server") as started:
        yield started


@pytest.fixture
def real_zookeeper(tmp_path: Path) -> Iterator[RealZooKeeper]:
    """A fresh real ZooKeeper."""
    with RealZooKeeper(tmp_path / "zookeeper") as started:
        yield started
