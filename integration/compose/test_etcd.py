"""Tests docker/compose/etcd.yaml, and that our image works in a compose file written for etcd's image."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator

import pytest

from integration.compose.clients import zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import ETCD, provide
from integration.compose.harness.project import COMPOSE_FILES, TEST_FILES, Project, project
from integration.peers import golang
from integration.peers.process import free_port

PORT = free_port()
ETCD_PORT = free_port()
INSTEAD_PORT = free_port()
COMMAND_TIMEOUT_S = 60


def _etcdctl(port: int, *words: str) -> str:
    """Runs etcdctl on the host against a published port."""
    command = [str(golang.install(golang.ETCDCTL)), f"--endpoints=127.0.0.1:{port}", *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def bridge(engine: Engine, product: str) -> Iterator[Project]:
    environment = {
        "ZKBRIDGE_IMAGE": product,
        "ETCD_IMAGE": provide(engine, ETCD),
        "ZKBRIDGE_PORT": str(PORT),
        "ETCD_PORT": str(ETCD_PORT),
    }
    with project(engine, COMPOSE_FILES / "etcd.yaml", environment) as made:
        made.up("bridge")
        yield made


def test_etcdctl_in_a_container_reads_what_zookeepers_client_wrote(bridge: Project) -> None:
    with zookeeper(PORT) as client:
        client.create("/seen by etcdctl", b"a value")
    output = bridge.compose("run --rm etcdctl get --prefix /zk/ --print-value-only=false")
    assert "/seen by etcdctl" in output
    assert "a value" in output


def test_etcdctl_on_this_machine_follows_a_change(bridge: Project) -> None:
    with zookeeper(PORT) as client:
        client.create("/followed", b"first")
        first = json.loads(_etcdctl(ETCD_PORT, "get", "--prefix", "/zk/", "--limit=1", "-w", "json"))
        client.set("/followed", b"second")
        then = json.loads(_etcdctl(ETCD_PORT, "get", "--prefix", "/zk/", "--limit=1", "-w", "json"))
    assert then["header"]["revision"] > first["header"]["revision"]
    assert "is healthy" in _etcdctl(ETCD_PORT, "endpoint", "health")


def test_a_snapshot_saved_to_a_volume_is_valid(bridge: Project) -> None:
    assert "Snapshot saved" in bridge.compose("run --rm etcdctl snapshot save /backup/tree.db")
    words = "run --rm --entrypoint /usr/local/bin/etcdutl etcdctl snapshot status /backup/tree.db -w json"
    status = json.loads(bridge.compose(words).splitlines()[-1])
    assert status["totalKey"] > 0
    assert status["revision"] > 1


@pytest.fixture(scope="module", params=["etcd", "ours"])
def instead(request: pytest.FixtureRequest, engine: Engine, product: str) -> Iterator[Project]:
    image = product if request.param == "ours" else provide(engine, ETCD)
    environment = {"IMAGE": image, "PORT": str(INSTEAD_PORT)}
    with project(engine, TEST_FILES / "official_etcd.yaml", environment) as made:
        made.up()
        yield made


def test_a_file_for_etcds_image_runs_with_ours(engine: Engine, instead: Project) -> None:
    _etcdctl(INSTEAD_PORT, "put", "key", "value", "--command-timeout=60s")
    assert _etcdctl(INSTEAD_PORT, "get", "key").split() == ["key", "value"]
    words = ["/usr/local/bin/etcdctl", "--endpoints=http://etcd:2379", "get", "key"]
    output = instead.run_client(provide(engine, ETCD), *words)
    assert output.split() == ["key", "value"]
    (member,) = json.loads(_etcdctl(INSTEAD_PORT, "member", "list", "-w", "json"))["members"]
    assert (member["name"], member["clientURLs"]) == ("from-the-environment", ["http://etcd:2379"])


def test_a_killed_and_replaced_etcd_has_what_it_acknowledged(engine: Engine, instead: Project) -> None:
    for number in range(20):
        _etcdctl(INSTEAD_PORT, "put", f"kept/{number:02d}", "value")
    engine("kill", instead.container("etcd"))
    instead.compose("rm --force etcd")
    instead.up("etcd")
    # The member must first elect itself again.
    _etcdctl(INSTEAD_PORT, "put", "after", "value", "--command-timeout=60s")
    found = _etcdctl(INSTEAD_PORT, "get", "--prefix", "kept/", "--keys-only").split()
    assert found == [f"kept/{number:02d}" for number in range(20)]


def test_sigterm_ends_it_with_zero(instead: Project) -> None:
    instead.compose("stop etcd")
    assert instead.state("etcd")["ExitCode"] == 0
    instead.up("etcd")
