"""Runs two Kafka brokers on an ensemble of three during a rolling restart of its servers."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path

import pytest

from integration.peers.kafka import KafkaBroker, KafkaCommands, acknowledged
from integration.peers.kazoo_session import connected
from integration.peers.quorum import OurMember, Quorum
from tests.waiting import wait_until

CHROOT = "/kafka"
RECORDS_PER_SECOND = 50


@pytest.mark.timeout(900)
def test_no_broker_loses_its_session_and_no_record_is_lost(tmp_path: Path) -> None:
    """A producer runs throughout. While each server is down, a new topic proves that the others accept writes."""
    commands = KafkaCommands(tmp_path / "commands")
    with Quorum(OurMember, tmp_path / "servers") as quorum, ExitStack() as running:
        connect = quorum.addresses + CHROOT
        brokers = [KafkaBroker(tmp_path / f"broker{number}", number, connect) for number in range(2)]
        for broker in brokers:
            running.callback(broker.child.kill)
            broker.start()
        both = ",".join(broker.address for broker in brokers)
        make = ("--create", "--partitions", "2", "--replication-factor", "2")
        commands.topics(both, *make, "--topic", "records", "--config", "min.insync.replicas=2")
        before = registrations(connect)
        producer = commands.producer(both, "records", RECORDS_PER_SECOND)
        running.callback(producer.kill)
        producer.spawn()
        wait_until(lambda: len(acknowledged(producer.log_text())) > RECORDS_PER_SECOND, 120, "records flow")
        # The leader restarts last, so that the leadership is certain to change.
        leader = quorum.leader()
        for member in sorted(quorum.members, key=lambda member: member is leader):
            assert member.stop() == 0
            commands.topics(both, *make, "--topic", f"without-{member.server_id}")
            member.start()
            wait_until(lambda: quorum.leader().monitor().get("synced_followers") == "2", 120, "all three are back")
        producer.terminate()
        # The acknowledgements of two partitions interleave in any order.
        sent = sorted(acknowledged(producer.log_text()), key=int)
        assert registrations(connect) == before
        assert commands.topics(both, "--list").split() == ["records", *(f"without-{number}" for number in (1, 2, 3))]
        assert sorted(commands.consume(both, "records", len(sent)), key=int) == sent


def registrations(connect: str) -> dict[str, tuple[int, int]]:
    """Returns the session id and mzxid of each broker's registration and of the controller's znode."""
    with connected(connect, timeout=20) as client:
        client.sync("/")
        paths = [*(f"/brokers/ids/{name}" for name in client.get_children("/brokers/ids")), "/controller"]
        stats = {path: client.exists(path) for path in paths}
        return {path: (stat.ephemeralOwner, stat.mzxid) for path, stat in stats.items() if stat is not None}
