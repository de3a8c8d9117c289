"""A volume without room: writes are refused with a reason, reads go on, and with room again all goes on by itself."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from kazoo.client import KazooClient

from integration.compose.clients import PATIENCE_S, Writer, is_taken, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.project import TEST_FILES, Project, project
from integration.peers.process import free_port
from tests.waiting import wait_until

PORT = free_port()
SIZE_MIB = 400
PYTHON = "/opt/zkbridge/bin/python"
# In pieces of a block at the end, so that nothing is left.
FILL = """
with open("/data/ballast", "ab", buffering=0) as file:
    for size in (1 << 20, 1 << 12):
        try:
            while file.write(bytes(size)):
                pass
        except OSError as error:
            print(error.strerror)
"""
FREE = "import os; os.unlink('/data/ballast')"


@pytest.fixture
def small(engine: Engine, product: str) -> Iterator[Project]:
    environment = {"IMAGE": product, "PORT": str(PORT), "SIZE_MIB": str(SIZE_MIB)}
    with project(engine, TEST_FILES / "full_volume.yaml", environment) as made:
        made.up()
        yield made


def _is_refused(client: KazooClient, number: int) -> bool:
    return not is_taken(client, f"/big/n{number}", bytes(500_000))


def test_a_full_volume_refuses_writes_and_loses_nothing(small: Project) -> None:
    with zookeeper(PORT) as client, Writer(PORT, "/before") as writer:
        client.ensure_path("/big")
        small.ask("bridge", PYTHON, "-c", FILL)
        numbers = iter(range(1_000_000))
        # What the log has room for already is still taken; fill again what was given back meanwhile.
        wait_until(lambda: _is_refused(client, next(numbers)), PATIENCE_S, "a write is refused")
        wait_until(lambda: "writes_refused" in small.logs("bridge"), PATIENCE_S, "the log names the reason")
        assert small.state("bridge")["Status"] == "running"
        kept = writer.acknowledged[0]
        assert client.retry(client.get, f"/before/{kept}")[0] == kept.encode()
        small.ask("bridge", PYTHON, "-c", FREE)
        writer.wait_for_more(10)
        wait_until(lambda: is_taken(client, "/room-again", b""), PATIENCE_S, "writes are taken again")
    with zookeeper(PORT) as client:
        writer.check(client)
