"""Tests that no acknowledged write is lost when a container is killed, paused, disconnected or replaced."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from integration.compose.clients import IDLE_CLIENT, TIMEOUT_S, Writer, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import CLIENT, provide
from integration.compose.harness.project import COMPOSE_FILES, Project, project
from integration.peers.process import free_port
from tests.scale import scaled
from tests.waiting import wait_until

PORT = free_port()
KILLS = scaled(5)


@pytest.fixture(scope="module")
def bridge(engine: Engine, product: str) -> Iterator[Project]:
    environment = {"ZKBRIDGE_IMAGE": product, "ZKBRIDGE_PORT": str(PORT)}
    with project(engine, COMPOSE_FILES / "bridge.yaml", environment) as made:
        made.up()
        yield made


def _session_of(engine: Engine, container: str) -> int:
    """Waits until the client in the container has created its znode, and returns its session id."""

    def created() -> list[str]:
        return [line for line in engine("logs", container).splitlines() if line.startswith("created ")]

    wait_until(lambda: len(created()) == 1, TIMEOUT_S, "the client in the container has its znode")
    return int(created()[0].split()[1])


def test_repeated_kills_lose_no_write(engine: Engine, bridge: Project) -> None:
    with Writer(PORT, "/killed") as first, Writer(PORT, "/killed-too") as second:
        for _ in range(KILLS):
            engine("kill", bridge.container("bridge"))
            bridge.compose("start bridge")
            first.wait_for_more(10)
            second.wait_for_more(10)
    assert first.unknown or second.unknown, "writes were in flight"
    with zookeeper(PORT) as client:
        first.check(client)
        second.check(client)


def test_a_pause_longer_than_the_session_timeout_loses_nothing(engine: Engine, bridge: Project) -> None:
    container = bridge.container("bridge")
    with zookeeper(PORT, session_s=4) as client, Writer(PORT, "/paused") as writer:
        client.create("/ephemeral-over-a-pause", b"", ephemeral=True)
        states: list[str] = []
        client.add_listener(lambda state: states.append(str(state)))
        engine("pause", container)
        wait_until(lambda: bool(states), TIMEOUT_S, "the client loses its connection")
        engine("unpause", container)
        writer.wait_for_more(10)
        # The server was paused, not the client, so the session gets its full timeout again.
        assert client.retry(client.get, "/ephemeral-over-a-pause")[1].ephemeralOwner == client.client_id[0]
    with zookeeper(PORT) as client:
        writer.check(client)


def test_a_briefly_disconnected_client_keeps_its_session(engine: Engine, bridge: Project) -> None:
    script = IDLE_CLIENT.format(hosts="bridge:2181", timeout_s=40.0, path="/disconnected/briefly")
    with (
        bridge.background_client(provide(engine, CLIENT), "python3", "-c", script) as idle_client,
        zookeeper(PORT) as client,
    ):
        session = _session_of(engine, idle_client)
        engine("network", "disconnect", bridge.network, idle_client)
        wait_until(lambda: "SUSPENDED" in engine("logs", idle_client), TIMEOUT_S, "the client loses its connection")
        engine("network", "connect", bridge.network, idle_client)
        wait_until(lambda: engine("logs", idle_client).split()[-1] == "CONNECTED", TIMEOUT_S, "it is connected again")
        assert "LOST" not in engine("logs", idle_client)
        assert client.get("/disconnected/briefly")[1].ephemeralOwner == session


def test_a_client_that_stays_disconnected_loses_its_ephemerals(engine: Engine, bridge: Project) -> None:
    script = IDLE_CLIENT.format(hosts="bridge:2181", timeout_s=4.0, path="/disconnected/permanently")
    with (
        bridge.background_client(provide(engine, CLIENT), "python3", "-c", script) as idle_client,
        zookeeper(PORT) as client,
    ):
        _session_of(engine, idle_client)
        gone: list[str] = []
        assert client.exists("/disconnected/permanently", watch=lambda event: gone.append(event.type)) is not None
        engine("network", "disconnect", bridge.network, idle_client)
        wait_until(lambda: gone == ["DELETED"], TIMEOUT_S, "the ephemeral is deleted with its session")
        engine("network", "connect", bridge.network, idle_client)
        wait_until(
            lambda: "LOST" in engine("logs", idle_client), TIMEOUT_S, "the client learns that its session expired"
        )


def test_disconnecting_the_server_loses_no_write(engine: Engine, bridge: Project) -> None:
    container = bridge.container("bridge")
    with Writer(PORT, "/disconnected-server") as writer:
        before = writer.interruptions
        engine("network", "disconnect", bridge.network, container)
        wait_until(lambda: writer.interruptions > before, TIMEOUT_S, "the writer loses its connection")
        engine("network", "connect", "--alias", "bridge", bridge.network, container)
        writer.wait_for_more(10)
    with zookeeper(PORT) as client:
        writer.check(client)


def test_replacing_the_container_under_load_loses_no_write(bridge: Project) -> None:
    with Writer(PORT, "/replaced") as writer:
        for _ in range(2):
            bridge.compose("up -d --force-recreate bridge")
            bridge.wait_healthy("bridge")
            writer.wait_for_more(10)
    with zookeeper(PORT) as client:
        writer.check(client)
