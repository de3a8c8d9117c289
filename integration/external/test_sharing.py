"""Tests which state is shared between zkbridge servers that use the same etcd. No test in this file stops a server."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.external.test_bridges import LIMIT_S, connect
from integration.peers.etcd import EtcdServer, RealEtcd
from integration.peers.external import ExternalBridge
from tests.waiting import wait_until

CLIENTS_EACH = 50
NODES_EACH = 3
EPHEMERALS = 300
"""The number of ephemerals in one session. It exceeds the 128 operations that etcd allows in one transaction."""
TOGETHER = 50


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdServer]:
    with RealEtcd(tmp_path_factory.mktemp("etcd")) as started:
        yield started


@pytest.fixture(scope="module")
def bridges(tmp_path_factory: pytest.TempPathFactory, etcd: EtcdServer) -> Iterator[list[ExternalBridge]]:
    folder = tmp_path_factory.mktemp("bridges")
    with ExternalBridge(folder / "one", etcd=[etcd]) as one, ExternalBridge(folder / "two", etcd=[etcd]) as two:
        yield [one, two]


def test_sequential_nodes_of_fifty_clients_on_each_of_two_bridges(bridges: list[ExternalBridge]) -> None:
    # The reply to a ping waits for the client's earlier writes, and kazoo disconnects after a third of the timeout.
    clients = [connect(bridge, timeout_s=40.0) for _ in range(CLIENTS_EACH) for bridge in bridges]
    clients[0].create("/p")
    made = [client.create_async("/p/x-", sequence=True) for _ in range(NODES_EACH) for client in clients]
    names = [one.get(timeout=LIMIT_S) for one in made]
    assert sorted(names) == [f"/p/x-{number:010d}" for number in range(len(made))]
    for client in clients[:2]:
        client.sync("/p")
        assert len(client.get_children("/p")) == len(names)
    for client in clients:
        client.stop()
        client.close()


def test_a_session_ends_with_more_ephemerals_than_etcd_changes_at_once(bridges: list[ExternalBridge]) -> None:
    owner, observer = map(connect, bridges)
    owner.create("/many")
    for first in range(0, EPHEMERALS, TOGETHER):
        transaction = owner.transaction()
        for number in range(first, first + TOGETHER):
            transaction.create(f"/many/{number}", ephemeral=True)
        assert not any(isinstance(result, Exception) for result in transaction.commit())
    observer.sync("/many")
    assert len(observer.get_children("/many")) == EPHEMERALS
    owner.stop()
    wait_until(lambda: not observer.get_children("/many"), LIMIT_S, "they are gone")
    observer.stop()


def test_trees_under_different_prefixes_do_not_see_each_other(
    tmp_path: Path, etcd: EtcdServer, bridges: list[ExternalBridge]
) -> None:
    with ExternalBridge(tmp_path / "other", etcd=[etcd], flags=("--prefix", "/other/")) as other:
        here, there = connect(bridges[0]), connect(other)
        here.create("/a", b"here")
        here.create("/only-here", ephemeral=True)
        there.create("/a", b"there")
        here.sync("/")
        there.sync("/")
        assert (here.get("/a")[0], there.get("/a")[0]) == (b"here", b"there")
        assert sorted(there.get_children("/")) == ["a", "zookeeper"]
        there.delete("/a")
        here.sync("/")
        assert here.get("/a")[0] == b"here"
        here.stop()
        there.stop()
