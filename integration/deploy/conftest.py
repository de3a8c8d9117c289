"""One Kubernetes API server for all tests of this folder."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from integration.etcd.kubernetes.api_server import ApiServer, started_api_server
from integration.peers.etcd import RealEtcd


@pytest.fixture(scope="session")
def api(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    folder = tmp_path_factory.mktemp("kubernetes")
    with RealEtcd(folder / "etcd") as etcd, started_api_server(etcd, folder) as server:
        yield server
