"""Tests that on a full Docker volume the server refuses writes, serves reads, and recovers when space is freed."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from kazoo.client import KazooClient

from integration.compose.clients import TIMEOUT_S, Writer, try_create, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.project import TEST_FILES, Project, project
from integration.peers.process import free_port
from tests.waiting import wait_until

PORT = free_port()
SIZE_MIB = 400
PYTHON = "/opt/zkbridge/bin/python"
# Fills the volume. The last writes are single blocks, so that no space remains.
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
    return not try_create(client, f"/big/n{number}", bytes(500_000))


def test_a_full_volume_refuses_writes_and_loses_nothing(small: Project) -> None:
    with zookeeper(PORT) as client, Writer(PORT, "/before") as writer:
        client.ensure_path("/big")
        small.ask("bridge", PYTHON, "-c", FILL)
        numbers = iter(range(1_000_000))
        # Writes succeed until the log's preallocated space is used up.
        wait_until(lambda: _is_refused(client, next(numbers)), TIMEOUT_S, "a write is refused")
        wait_until(lambda: "writes_refused" in small.logs("bridge"), TIMEOUT_S, "the log names the reason")
        assert small.state("bridge")["Status"] == "running"
        kept = writer.acknowledged[0]
        assert client.retry(client.get, f"/before/{kept}")[0] == kept.encode()
        small.ask("bridge", PYTHON, "-c", FREE)
        writer.wait_for_more(10)
        wait_until(lambda: try_create(client, "/space-again", b""), TIMEOUT_S, "writes are accepted again")
    with zookeeper(PORT) as client:
        writer.check(client)
