"""Checks the overflow of sequence numbers, cversion and versions on zkbridge and on ZooKeeper.

Source: ZooKeeper PrepRequestProcessor.pRequest2TxnCreate (the pending parent's cversion wraps around) and
DataTree.createNode (the stored cversion never decreases, so it stays at its maximum).
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from integration.conformance.client import wire
from integration.conformance.client.raw_client import (
    SEQUENTIAL,
    RawClient,
    create_body,
    set_data_body,
)
from integration.conformance.protocol.aged import AgedBridge, AgedServer, AgedZooKeeper

LAST = 2**31 - 1
FIRST = -(2**31)
KINDS: dict[str, type[AgedBridge] | type[AgedZooKeeper]] = {"bridge": AgedBridge, "zookeeper": AgedZooKeeper}
SEQUENTIAL_CREATE = (wire.CREATE, create_body("/c/n-", flags=SEQUENTIAL))


@pytest.fixture(
    scope="module",
    params=[pytest.param(kind, marks=pytest.mark.xdist_group(f"aged-{kind}")) for kind in KINDS],
)
def aged(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[AgedServer]:
    """A server whose znode counters a test can set. Each test runs on zkbridge and on ZooKeeper."""
    server = KINDS[request.param](tmp_path_factory.mktemp("aged") / "server")
    yield server
    server.stop()


@pytest.fixture
def client(aged: AgedServer) -> Iterator[RawClient]:
    """A client with a session. The znode `/c` exists for the duration of the test."""
    client = RawClient(aged.port)
    client.connect()
    client.create("/c")
    yield client
    for name in client.children("/c"):
        client.delete(f"/c/{name}")
    client.delete("/c")
    client.close_session()
    client.drop()


@pytest.mark.parametrize(
    ("start", "numbers", "cversion"),
    [
        (LAST - 1, ["2147483646", "2147483647", "-2147483648"], -5),
        (LAST, ["2147483647", "-2147483648", "-2147483647"], -5),
        (-5, ["-000000005", "-000000004", "-000000003"], -7),
        (FIRST, ["-2147483648", "-2147483647", "-2147483646"], 3),
    ],
)
def test_sequence_numbers_wrap_around_within_a_multi(
    client: RawClient, aged: AgedServer, start: int, numbers: list[str], cversion: int
) -> None:
    """If the counter has reached its maximum, the next sequential create collides with an existing name."""
    aged.age("/c", start)
    results = client.multi(*[SEQUENTIAL_CREATE] * 3)
    assert [result.path for result in results] == [f"/c/n-{number}" for number in numbers]
    assert client.stat("/c").cversion == cversion
    assert client.error(*SEQUENTIAL_CREATE) == (-110 if start > 0 else 0)


def test_a_counter_at_its_maximum_stays_there_and_creates_still_succeed(client: RawClient, aged: AgedServer) -> None:
    """The pzxid is not checked, because the servers differ.

    ZooKeeper stops advancing the parent's pzxid once the cversion is at its maximum. zkbridge still advances the pzxid,
    because setWatches needs it.
    """
    aged.age("/c", LAST)
    assert client.stat("/c").cversion == -2
    client.create("/c/plain")
    assert client.stat("/c").cversion == -3
    before = client.last_zxid
    client.delete("/c/plain")
    stat = client.stat("/c")
    assert stat.cversion == -2 and stat.pzxid > before
    assert client.create("/c/n-", flags=SEQUENTIAL) == "/c/n-2147483647"
    assert client.error(*SEQUENTIAL_CREATE) == -110


@pytest.mark.parametrize(("version", "following"), [(LAST, FIRST), (-2, -1), (FIRST, FIRST + 1)])
def test_versions_of_data_and_acl_wrap_around(
    client: RawClient, aged: AgedServer, version: int, following: int
) -> None:
    aged.age("/c", 0, version, version)
    assert client.error(wire.SET_DATA, set_data_body("/c", b"", version)) == 0
    assert client.error(wire.SET_DATA, set_data_body("/c", b"", version)) == -103
    assert client.set_acl("/c", [(31, b"world", b"anyone")]).aversion == following
    assert client.stat("/c").version == following
