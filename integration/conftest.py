"""Fixtures of the suites: servers on free ports with their data in temporary folders on disk."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.peers.process import keep_given_ports
from integration.peers.servers import RealZooKeeper, ZooKeeperServer
from integration.peers.target import target_class


def pytest_addoption(parser: pytest.Parser) -> None:
    """Options of the differential test."""
    group = parser.getgroup("zkbridge integration")
    group.addoption("--seed", type=int, default=None, help="replay this seed of the differential test alone")
    group.addoption("--operations", type=int, default=None, help="operations of the differential test, in all")
    group.addoption(
        "--differences", type=int, default=None, help="differing scripts that the test shows before it stops"
    )


def pytest_configure() -> None:
    """A shell's background job ignores interrupts, and so would every program that its tests start and interrupt."""
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_collection_finish() -> None:
    """Modules took ports at their import, and may use them long after a worker has been through all the others."""
    keep_given_ports()


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ZooKeeperServer]:
    """A fresh server of the target under test."""
    with target_class()(tmp_path / "server") as started:
        yield started


@pytest.fixture
def real_zookeeper(tmp_path: Path) -> Iterator[RealZooKeeper]:
    """A fresh real ZooKeeper."""
    with RealZooKeeper(tmp_path / "zookeeper") as started:
        yield started
