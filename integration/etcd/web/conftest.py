"""Fixtures: both servers for a whole module, and an HTTP client of each."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from integration.etcd.web.http_client import HttpClient
from integration.peers.etcd import EtcdServer, OurEtcd, RealEtcd


@dataclass(frozen=True, slots=True)
class Pair:
    ours: HttpClient
    real: HttpClient

    def same(self, method: str, path: str, body: bytes | str = b"", headers: dict[str, str] | None = None) -> object:
        """Sends a request to both servers, asserts that the responses are equal, and returns the comparable form."""
        ours = self.ours.request(method, path, body, headers).comparable()
        real = self.real.request(method, path, body, headers).comparable()
        assert ours == real, f"{method} {path} {body!r}"
        return real


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    """etcdcore and the real etcd, shared by a module's tests. Each test must leave both with the same data."""
    folder = tmp_path_factory.mktemp("pair")
    with OurEtcd(folder / "ours") as ours, RealEtcd(folder / "real") as real:
        yield Pair(HttpClient(ours), HttpClient(real))


@pytest.fixture
def http(etcd: EtcdServer) -> HttpClient:
    """An HTTP client of a fresh server. The test runs once on etcdcore and once on the real etcd."""
    return HttpClient(etcd)
