"""Tests docker/compose/ensemble.yaml with kafka-brokers.yaml. Servers are killed, replaced and upgraded under load."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.compose import brokers
from integration.compose.clients import Writer, wait_serving, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.next_release import NUMBER
from integration.compose.harness.project import COMPOSE_FILES, Project, project
from integration.peers.process import free_port

SERVERS = ("zoo1", "zoo2", "zoo3")
PORTS = {name: free_port() for name in SERVERS}


@pytest.fixture(scope="module")
def ensemble(engine: Engine, product: str) -> Iterator[Project]:
    environment = {"ZKBRIDGE_IMAGE": product} | brokers.variables(engine)
    environment |= {f"ZKBRIDGE_PORT_{name[-1]}": str(port) for name, port in PORTS.items()}
    with project(engine, COMPOSE_FILES / "ensemble.yaml", environment, brokers.FILE) as made:
        made.up()
        yield made


def _modes(ensemble: Project) -> dict[str, str]:
    return {name: ensemble.ask(name, "zkServer.sh", "status").rsplit("Mode: ", 1)[1].split()[0] for name in SERVERS}


def test_one_leads_and_all_show_one_tree(ensemble: Project) -> None:
    assert sorted(_modes(ensemble).values()) == ["follower", "follower", "leader"]
    for name, port in PORTS.items():
        with zookeeper(port) as client:
            client.create(f"/from-{name}", name.encode())
    for port in PORTS.values():
        with zookeeper(port) as client:
            client.sync("/")
            assert [client.get(f"/from-{name}")[0].decode() for name in SERVERS] == list(SERVERS)


def test_each_is_killed_in_turn_and_nothing_is_lost(engine: Engine, ensemble: Project) -> None:
    """While one of the three servers is down, clients of the other two servers keep writing."""
    for killed in SERVERS:
        others = [name for name in SERVERS if name != killed]
        with Writer(PORTS[others[0]], f"/{killed}-1") as first, Writer(PORTS[others[1]], f"/{killed}-2") as second:
            engine("kill", ensemble.container(killed))
            first.wait_for_more(10)
            second.wait_for_more(10)
            ensemble.compose(f"start {killed}")
            wait_serving(PORTS[killed])
            first.wait_for_more(10)
        with zookeeper(PORTS[killed]) as client:
            client.sync("/")
            first.check(client)
            second.check(client)


def test_a_container_is_replaced_on_its_volume(ensemble: Project) -> None:
    with zookeeper(PORTS["zoo1"]) as client:
        client.create("/before-the-new-container", b"kept")
    ensemble.compose("up -d --force-recreate --no-deps zoo2")
    wait_serving(PORTS["zoo2"])
    with zookeeper(PORTS["zoo2"]) as client:
        client.sync("/")
        assert client.get("/before-the-new-container")[0] == b"kept"


def test_all_are_upgraded_one_by_one_and_no_record_is_lost(
    ensemble: Project, next_product: str, tmp_path: Path
) -> None:
    """Creating a topic during each upgrade proves that the other two servers accept writes."""
    with brokers.flowing_records(ensemble, tmp_path, "records") as records:
        for name in SERVERS:
            ensemble.compose(f"up -d --no-deps {name}", ZKBRIDGE_IMAGE=next_product)
            brokers.make_topic(ensemble, f"beside-{name}")
            wait_serving(PORTS[name], NUMBER)
            records.wait_for_more()
        with zookeeper(PORTS["zoo1"]) as client:
            client.sync("/")
            assert sorted(client.get_children("/kafka/brokers/ids")) == ["1", "2"]
