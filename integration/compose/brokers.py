"""Sends a steady flow of records through the two brokers of kafka-brokers.yaml while ZooKeeper servers fail."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from integration.compose.clients import TIMEOUT_S
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import KAFKA, provide
from integration.compose.harness.project import COMPOSE_FILES, Project
from integration.peers.kafka import acknowledged
from integration.peers.process import ChildProcess, free_port
from tests.waiting import wait_until

FILE = COMPOSE_FILES / "kafka-brokers.yaml"
BIN = "/opt/kafka/bin"
BOTH = ("--bootstrap-server", "kafka1:9092,kafka2:9092")
TOOL_TIMEOUT_S = 240
RECORDS_A_SECOND = 50


def variables(engine: Engine) -> dict[str, str]:
    """Returns values for the variables of kafka-brokers.yaml."""
    return {"KAFKA_IMAGE": provide(engine, KAFKA), "KAFKA_PORT_1": str(free_port()), "KAFKA_PORT_2": str(free_port())}


def make_topic(made: Project, name: str) -> None:
    """Creates a topic that needs both brokers to acknowledge a record. Creating a topic writes to ZooKeeper."""
    copies = ("--partitions", "2", "--replication-factor", "2", "--config", "min.insync.replicas=2")
    create = (f"{BIN}/kafka-topics.sh", *BOTH, "--create", "--topic", name)
    made.ask("kafka1", *create, *copies, timeout_s=TOOL_TIMEOUT_S)


class Records:
    """A running producer and consumer of one topic, each in its own container."""

    def __init__(self, producer: ChildProcess, consumer: ChildProcess) -> None:
        self._producer = producer
        self._consumer = consumer

    def sent(self) -> set[str]:
        """Returns the records that the brokers have acknowledged."""
        return set(acknowledged(self._producer.log_text()))

    def arrived(self) -> set[str]:
        """Returns the records that the consumer has received."""
        return set(self._consumer.log_text().split())

    def wait_for_more(self) -> None:
        """Waits until a new record is acknowledged and received."""
        before = self.sent()
        wait_until(lambda: bool((self.sent() - before) & self.arrived()), TIMEOUT_S, "more records arrive")

    def end(self) -> None:
        """Stops the producer, and waits until the consumer has received every acknowledged record."""
        self._producer.terminate()
        sent = self.sent()
        wait_until(lambda: sent <= self.arrived(), TIMEOUT_S, f"each of {len(sent)} acknowledged records arrives")


@contextmanager
def flowing_records(made: Project, folder: Path, topic: str) -> Iterator[Records]:
    """Keeps records flowing during the block, and checks afterwards that every acknowledged record arrived."""
    make_topic(made, topic)

    def run(program: str, *words: str) -> ChildProcess:
        words = (f"{BIN}/{program}.sh", *BOTH, "--topic", topic, *words)
        docker_run, *rest = made.client_arguments(made.environment["KAFKA_IMAGE"], *words)
        # Only stdout is attached, because a log message could split a record's line.
        child = ChildProcess([made.engine.docker, docker_run, "--attach", "stdout", *rest], folder / f"{program}.log")
        running.callback(child.terminate)
        child.spawn()
        return child

    with ExitStack() as running:
        throughput = ("--acks", "-1", "--throughput", str(RECORDS_A_SECOND))
        producer = run("kafka-verifiable-producer", *throughput)
        records = Records(producer, run("kafka-console-consumer", "--from-beginning"))
        records.wait_for_more()
        yield records
        records.end()
