"""Tests that a compose file written for ZooKeeper's official image behaves the same with our image."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from integration.compose.clients import TIMEOUT_S, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import KAFKA, ZOOKEEPER, provide
from integration.compose.harness.project import TEST_FILES, Project, project
from integration.peers.process import ask_four_letters, free_port
from tests.waiting import wait_until

PORT = free_port()
TOPICS = ("/opt/kafka/bin/kafka-topics.sh", "--bootstrap-server", "kafka:9092")


@pytest.fixture(scope="module", params=["zookeeper", "ours"])
def official(request: pytest.FixtureRequest, engine: Engine, product: str) -> Iterator[Project]:
    image = product if request.param == "ours" else provide(engine, ZOOKEEPER)
    environment = {"IMAGE": image, "KAFKA_IMAGE": provide(engine, KAFKA), "PORT": str(PORT)}
    with project(engine, TEST_FILES / "official_zookeeper.yaml", environment) as made:
        made.up()
        wait_until(lambda: "tickTime" in ask_four_letters(PORT, "conf"), TIMEOUT_S, "ZooKeeper's port answers")
        yield made


def test_the_environments_settings_hold(official: Project) -> None:
    output = dict(line.partition("=")[::2] for line in ask_four_letters(PORT, "conf").splitlines() if "=" in line)
    assert output["tickTime"] == "1500"
    assert output["minSessionTimeout"] == "3000"
    assert "Mode: standalone" in ask_four_letters(PORT, "srvr")
    assert "not in the whitelist" in ask_four_letters(PORT, "mntr")


def test_kafka_registers_and_creates_topics(official: Project) -> None:
    with zookeeper(PORT) as client:
        wait_until(lambda: client.exists("/brokers/ids/7") is not None, TIMEOUT_S, "the broker is in the tree")
        official.ask("kafka", *TOPICS, "--create", "--topic", "first", timeout_s=240)
        assert client.get_children("/brokers/topics") == ["first"]


def test_a_recreated_container_finds_the_tree_on_its_volume(official: Project) -> None:
    with zookeeper(PORT) as client:
        client.create("/kept", b"value")
    official.compose("rm --force --stop zookeeper")
    official.compose("up -d --no-deps zookeeper")
    with zookeeper(PORT) as client:
        assert client.retry(client.get, "/kept")[0] == b"value"
        wait_until(lambda: client.exists("/brokers/ids/7") is not None, TIMEOUT_S, "the broker is back in the tree")
