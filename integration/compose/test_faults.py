"""A container that is killed, paused, cut off and replaced under load: nothing that was acknowledged is lost."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from integration.compose.clients import PATIENCE_S, STAYING, Writer, zookeeper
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
    """The session of a client that stays in its container, once it has its znode."""

    def created() -> list[str]:
        return [line for line in engine("logs", container).splitlines() if line.startswith("created ")]

    wait_until(lambda: len(created()) == 1, PATIENCE_S, "the client in the container has its znode")
    return int(created()[0].split()[1])


def test_killed_again_and_again_it_loses_nothing(engine: Engine, bridge: Project) -> None:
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


def test_paused_for_longer_than_a_session_it_loses_nothing(engine: Engine, bridge: Project) -> None:
    container = bridge.container("bridge")
    with zookeeper(PORT, session_s=4) as client, Writer(PORT, "/paused") as writer:
        client.create("/ephemeral-over-a-pause", b"", ephemeral=True)
        states: list[str] = []
        client.add_listener(lambda state: states.append(str(state)))
        engine("pause", container)
        wait_until(lambda: bool(states), PATIENCE_S, "the client misses its server")
        engine("unpause", container)
        writer.wait_for_more(10)
        # The server was away, not the client: its session gets its whole time again.
        assert client.retry(client.get, "/ephemeral-over-a-pause")[1].ephemeralOwner == client.client_id[0]
    with zookeeper(PORT) as client:
        writer.check(client)


def test_a_client_whose_network_is_cut_for_a_moment_keeps_its_session(engine: Engine, bridge: Project) -> None:
    script = STAYING.format(hosts="bridge:2181", timeout_s=40.0, path="/cut/for-a-moment")
    with bridge.staying_beside(provide(engine, CLIENT), "python3", "-c", script) as staying, zookeeper(PORT) as client:
        session = _session_of(engine, staying)
        engine("network", "disconnect", bridge.network, staying)
        wait_until(lambda: "SUSPENDED" in engine("logs", staying), PATIENCE_S, "the client misses its server")
        engine("network", "connect", bridge.network, staying)
        wait_until(lambda: engine("logs", staying).split()[-1] == "CONNECTED", PATIENCE_S, "it is connected again")
        assert "LOST" not in engine("logs", staying)
        assert client.get("/cut/for-a-moment")[1].ephemeralOwner == session


def test_a_client_that_stays_cut_off_loses_its_ephemerals(engine: Engine, bridge: Project) -> None:
    script = STAYING.format(hosts="bridge:2181", timeout_s=4.0, path="/cut/for-good")
    with bridge.staying_beside(provide(engine, CLIENT), "python3", "-c", script) as staying, zookeeper(PORT) as client:
        _session_of(engine, staying)
        gone: list[str] = []
        assert client.exists("/cut/for-good", watch=lambda event: gone.append(event.type)) is not None
        engine("network", "disconnect", bridge.network, staying)
        wait_until(lambda: gone == ["DELETED"], PATIENCE_S, "the ephemeral goes with its session")
        engine("network", "connect", bridge.network, staying)
        wait_until(lambda: "LOST" in engine("logs", staying), PATIENCE_S, "the client is told that its session is over")


def test_the_bridge_is_cut_off_and_comes_back_with_everything(engine: Engine, bridge: Project) -> None:
    container = bridge.container("bridge")
    with Writer(PORT, "/cut-off") as writer:
        before = writer.interruptions
        engine("network", "disconnect", bridge.network, container)
        wait_until(lambda: writer.interruptions > before, PATIENCE_S, "the writer misses its server")
        engine("network", "connect", "--alias", "bridge", bridge.network, container)
        writer.wait_for_more(10)
    with zookeeper(PORT) as client:
        writer.check(client)


def test_replaced_under_load_by_the_same_image_it_loses_nothing(bridge: Project) -> None:
    with Writer(PORT, "/replaced") as writer:
        for _ in range(2):
            bridge.compose("up -d --force-recreate bridge")
            bridge.wait_healthy("bridge")
            writer.wait_for_more(10)
    with zookeeper(PORT) as client:
        writer.check(client)
