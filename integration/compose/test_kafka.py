"""Tests docker/compose/kafka.yaml, in which a Kafka broker uses zkbridge as its ZooKeeper.

The tests run Kafka's command-line tools, both in containers and on the host.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.compose.clients import TIMEOUT_S
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import CLIENT, KAFKA, provide
from integration.compose.harness.project import COMPOSE_FILES, Project, project
from integration.peers.kafka import KafkaCommands
from tests.waiting import wait_until

BIN = "/opt/kafka/bin"
INSIDE = ("--bootstrap-server", "kafka:9092")
# The broker advertises this address to clients on the host, so the test cannot choose the port.
OUTSIDE = "localhost:19092"
TOOL_TIMEOUT_S = 240
NODES = """
from kazoo.client import KazooClient
client = KazooClient("bridge:2181")
client.start(timeout=60)
print(client.get_children("/kafka/brokers/ids"), client.get_children("/kafka/brokers/topics"))
client.stop()
"""


@pytest.fixture(scope="module")
def kafka(engine: Engine, product: str) -> Iterator[Project]:
    environment = {"ZKBRIDGE_IMAGE": product, "KAFKA_IMAGE": provide(engine, KAFKA)}
    with project(engine, COMPOSE_FILES / "kafka.yaml", environment) as made:
        made.up()
        yield made


def _topic(kafka: Project, *words: str) -> str:
    return kafka.ask("kafka", f"{BIN}/kafka-topics.sh", *INSIDE, *words, timeout_s=TOOL_TIMEOUT_S)


def _produce(kafka: Project, topic: str, count: int) -> list[str]:
    """Sends records with Kafka's verifiable producer, and returns the acknowledged values."""
    words = [f"{BIN}/kafka-verifiable-producer.sh", *INSIDE, "--topic", topic, "--max-messages", str(count)]
    output = kafka.ask("kafka", *words, timeout_s=TOOL_TIMEOUT_S)
    return [line.split('"value":"')[1].split('"')[0] for line in output.splitlines() if "producer_send_success" in line]


def _consume(kafka: Project, topic: str, count: int) -> list[str]:
    words = [*INSIDE, "--topic", topic, "--from-beginning", "--max-messages", str(count), "--timeout-ms", "120000"]
    return kafka.ask("kafka", f"{BIN}/kafka-console-consumer.sh", *words, timeout_s=TOOL_TIMEOUT_S).split()


def test_the_broker_is_in_the_tree(engine: Engine, kafka: Project) -> None:
    _topic(kafka, "--create", "--topic", "seen")
    output = kafka.run_client(provide(engine, CLIENT), "python3", "-c", NODES)
    assert output == "['1'] ['seen']"


def test_topics_are_made_described_and_deleted(kafka: Project) -> None:
    _topic(kafka, "--create", "--topic", "made", "--partitions", "3")
    assert "PartitionCount: 3" in _topic(kafka, "--describe", "--topic", "made")
    _topic(kafka, "--delete", "--topic", "made")
    wait_until(lambda: "made" not in _topic(kafka, "--list").split(), TIMEOUT_S, "the topic is gone")


def test_records_go_through_the_broker_from_outside_of_docker(kafka: Project, tmp_path: Path) -> None:
    _topic(kafka, "--create", "--topic", "outside")
    tools = KafkaCommands(tmp_path)
    output = tools.produce(OUTSIDE, "outside", 10)
    assert output.count("producer_send_success") == 10
    assert tools.consume(OUTSIDE, "outside", 10) == [str(number) for number in range(10)]
    assert sorted(_consume(kafka, "outside", 10)) == sorted(str(number) for number in range(10))


def test_the_bridge_is_killed_and_no_record_and_no_topic_is_lost(engine: Engine, kafka: Project) -> None:
    _topic(kafka, "--create", "--topic", "killed")
    before = _produce(kafka, "killed", 100)
    engine("kill", kafka.container("bridge"))
    # Records need no ZooKeeper; topics do.
    during = _produce(kafka, "killed", 100)
    kafka.up("bridge")
    _topic(kafka, "--create", "--topic", "after-the-kill")
    after = _produce(kafka, "after-the-kill", 10)
    assert (len(before), len(during), len(after)) == (100, 100, 10)
    assert sorted(_consume(kafka, "killed", 200)) == sorted(before + during)
    assert _consume(kafka, "after-the-kill", 10) == after


def test_the_broker_is_replaced_and_finds_its_topics(kafka: Project) -> None:
    _topic(kafka, "--create", "--topic", "kept")
    sent = _produce(kafka, "kept", 10)
    kafka.compose("up -d --force-recreate --no-deps kafka")
    kafka.wait_healthy("kafka")
    assert "kept" in _topic(kafka, "--list").split()
    assert _consume(kafka, "kept", 10) == sent
