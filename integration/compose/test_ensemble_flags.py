"""Tests docker/compose/ensemble-flags.yaml with the two Kafka brokers of kafka-brokers.yaml.

The same zkbridge servers form both a ZooKeeper ensemble and an etcd cluster.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.compose import brokers
from integration.compose.clients import wait_serving, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import ETCD, provide
from integration.compose.harness.next_release import NUMBER
from integration.compose.harness.project import COMPOSE_FILES, Project, project
from integration.peers.process import free_port

PORTS = {name: free_port() for name in ("zoo1", "zoo2", "zoo3")}


@pytest.fixture(scope="module")
def ensemble(engine: Engine, product: str) -> Iterator[Project]:
    environment = {"ZKBRIDGE_IMAGE": product, "ETCD_IMAGE": provide(engine, ETCD)} | brokers.variables(engine)
    environment |= {f"ZKBRIDGE_PORT_{name[-1]}": str(port) for name, port in PORTS.items()}
    with project(engine, COMPOSE_FILES / "ensemble-flags.yaml", environment, brokers.FILE) as made:
        made.up()
        yield made


def _members(ensemble: Project) -> dict[str, str]:
    """Returns the member ids by name."""
    output = ensemble.compose("run --rm etcdctl member list")
    return {name: member for member, name in re.findall(r"^(\w+), started, (\w+),", output, re.MULTILINE)}


def test_its_servers_are_members_of_one_etcd_cluster(ensemble: Project) -> None:
    assert sorted(_members(ensemble)) == sorted(PORTS)
    assert "/kafka/brokers/ids/1" in ensemble.compose("run --rm etcdctl get --prefix /zk/ --keys-only")


def test_members_are_killed_replaced_and_upgraded_and_no_record_is_lost(
    engine: Engine, ensemble: Project, next_product: str, tmp_path: Path
) -> None:
    """Creating a topic while one server is down proves that the other two accept writes."""
    with brokers.flowing_records(ensemble, tmp_path, "records") as records:
        engine("kill", ensemble.container("zoo1"))
        brokers.make_topic(ensemble, "zoo1-is-killed")
        ensemble.compose("start zoo1")
        wait_serving(PORTS["zoo1"])
        records.wait_for_more()

        # Replace zoo3 with an empty member, following the comment at the top of the compose file.
        ensemble.compose("rm --stop --force zoo3")
        engine("volume", "rm", f"{ensemble.name}_data3")
        ensemble.compose(f"run --rm etcdctl member remove {_members(ensemble)['zoo3']}")
        ensemble.compose("run --rm etcdctl member add zoo3 --peer-urls=http://zoo3:2380")
        ensemble.compose("up -d --no-deps zoo3", CLUSTER_STATE="existing")
        wait_serving(PORTS["zoo3"])
        with zookeeper(PORTS["zoo3"]) as client:
            client.sync("/")
            assert "zoo1-is-killed" in client.get_children("/kafka/brokers/topics")
        records.wait_for_more()

        for name in PORTS:
            ensemble.compose(f"up -d --no-deps {name}", ZKBRIDGE_IMAGE=next_product)
            wait_serving(PORTS[name], NUMBER)
        brokers.make_topic(ensemble, "all-are-upgraded")
        records.wait_for_more()
