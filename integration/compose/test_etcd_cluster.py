"""Tests docker/compose/etcd-cluster.yaml with the two Kafka brokers of kafka-brokers.yaml.

The brokers use three zkbridge servers, which store their data in a three-member etcd cluster.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.compose import brokers
from integration.compose.clients import TIMEOUT_S, wait_serving, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import ETCD, provide
from integration.compose.harness.project import COMPOSE_FILES, Project, project
from integration.peers.kafka import KafkaCommands, acknowledged
from integration.peers.process import free_port
from tests.waiting import wait_until

PORTS = {number: free_port() for number in (1, 2, 3)}
ETCDCTL = "/usr/local/bin/etcdctl"


@pytest.fixture(scope="module")
def cluster(engine: Engine, product: str) -> Iterator[Project]:
    environment = {"ZKBRIDGE_IMAGE": product, "ETCD_IMAGE": provide(engine, ETCD)} | brokers.variables(engine)
    environment |= {f"ZKBRIDGE_PORT_{number}": str(port) for number, port in PORTS.items()}
    with project(engine, COMPOSE_FILES / "etcd-cluster.yaml", environment, brokers.FILE) as made:
        made.up()
        yield made


def _wait_recovered(cluster: Project, number: int) -> None:
    """Waits until the zkbridge server with this number serves, and the etcd member with this number is healthy."""
    wait_serving(PORTS[number])
    health = ("exec", cluster.container(f"etcd{number}"), ETCDCTL, "endpoint", "health")
    wait_until(lambda: cluster.engine.run(*health).returncode == 0, TIMEOUT_S, f"etcd{number} is healthy")


def test_every_bridge_shows_both_brokers(cluster: Project) -> None:
    for port in PORTS.values():
        with zookeeper(port) as client:
            client.sync("/")
            assert sorted(client.get_children("/kafka/brokers/ids")) == ["1", "2"]


def test_the_host_reaches_each_broker_at_its_advertised_address(cluster: Project, tmp_path: Path) -> None:
    """Each broker leads one of the two partitions."""
    brokers.make_topic(cluster, "outside")
    first = f"localhost:{cluster.environment['KAFKA_PORT_1']}"
    assert len(acknowledged(KafkaCommands(tmp_path).produce(first, "outside", 10))) == 10


def test_bridges_and_members_of_etcd_are_killed_and_no_record_is_lost(
    engine: Engine, cluster: Project, tmp_path: Path
) -> None:
    """Kills each zkbridge server in turn, together with one etcd member, so that every broker has to reconnect."""
    with brokers.flowing_records(cluster, tmp_path, "records") as records:
        for number in PORTS:
            engine("kill", cluster.container(f"zoo{number}"), cluster.container(f"etcd{number}"))
            brokers.make_topic(cluster, f"without-{number}")
            records.wait_for_more()
            cluster.compose(f"start etcd{number} zoo{number}")
            _wait_recovered(cluster, number)
    with zookeeper(PORTS[1]) as client:
        client.sync("/")
        made = {"records", *(f"without-{number}" for number in PORTS)}
        assert made <= set(client.get_children("/kafka/brokers/topics"))


def test_one_bridge_is_enough_for_both_brokers(cluster: Project) -> None:
    cluster.compose("stop zoo2 zoo3")
    brokers.make_topic(cluster, "by-one-bridge")
    with zookeeper(PORTS[1]) as client:
        assert "by-one-bridge" in client.get_children("/kafka/brokers/topics")
