"""Fixtures: a shared server of each kind per file, a key prefix per test, and `fresh` for a private server."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.etcd.behaviour.client import Client
from integration.peers.etcd import TARGETS, EtcdServer, OurEtcd, target_names

GRPCIO = "etcdcore on grpcio"


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Runs each test that uses the `shared` server on etcd, on etcdcore, and on etcdcore with grpcio."""
    if "shared" in metafunc.fixturenames:
        names = target_names()
        if OurEtcd.kind in names:
            names.append(GRPCIO)
        metafunc.parametrize("shared", names, indirect=True, scope="module")


@pytest.fixture(scope="module")
def shared(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdServer]:
    """A server that all tests of a file share."""
    flags = ["--watch-progress-notify-interval", "300ms"]
    folder: Path = tmp_path_factory.mktemp("shared")
    kind = TARGETS.get(request.param, OurEtcd)
    if request.param == GRPCIO:
        flags += ["--grpc-server", "grpcio"]
    with kind(folder / "etcd", flags) as started:
        yield started


@pytest.fixture
def client(shared: EtcdServer) -> Iterator[Client]:
    """This test's own connection to the shared server."""
    client = Client(shared)
    yield client
    client.close()


@pytest.fixture
def prefix(request: pytest.FixtureRequest) -> bytes:
    """A key prefix that no other test uses. It ends in a slash."""
    return f"/{request.node.name}/".encode()


@pytest.fixture
def fresh(etcd: EtcdServer) -> Iterator[Client]:
    """A client of a new server that only this test uses, so revisions start at 1."""
    client = Client(etcd)
    yield client
    client.close()
