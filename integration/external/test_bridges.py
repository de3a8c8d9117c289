"""Tests two zkbridge servers on one real etcd: each shows the other's writes, also after crashes and restarts."""

from __future__ import annotations

import json
import signal
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.retry import KazooRetry

from integration.peers import golang
from integration.peers.etcd import Etcdctl, EtcdServer, RealEtcd
from integration.peers.external import ExternalBridge
from integration.peers.process import free_port
from tests.waiting import wait_until

LIMIT_S = 45.0


@pytest.fixture
def etcd(tmp_path: Path) -> Iterator[EtcdServer]:
    with RealEtcd(tmp_path / "etcd") as started:
        yield started


@pytest.fixture
def bridges(tmp_path: Path, etcd: EtcdServer) -> Iterator[list[ExternalBridge]]:
    with ExternalBridge(tmp_path / "one", etcd=[etcd]) as one, ExternalBridge(tmp_path / "two", etcd=[etcd]) as two:
        yield [one, two]


def connect(*bridges: ExternalBridge, timeout_s: float = 10.0) -> KazooClient:
    """Returns a client that tries the servers in the given order. Its `retry` never gives up."""
    hosts = ",".join(bridge.address for bridge in bridges)
    retry = KazooRetry(max_tries=-1, max_delay=1.0)
    client = KazooClient(hosts, timeout=timeout_s, randomize_hosts=False, command_retry=retry)
    client.start(LIMIT_S)
    return client


def test_a_client_of_a_killed_bridge_resumes_its_session_and_abandoned_sessions_expire(
    bridges: list[ExternalBridge],
) -> None:
    first, second = bridges
    moving, staying, observer = connect(first, second), connect(first), connect(second)
    moving.create("/moving", ephemeral=True)
    staying.create("/staying", ephemeral=True)
    observer.sync("/")
    session_id = moving.client_id[0]
    first.kill()
    # The client may not have noticed the crash yet. A retry is safe, since the dead server created nothing.
    moving.retry(moving.create, "/moving2", ephemeral=True)
    assert moving.client_id[0] == session_id
    wait_until(lambda: observer.exists("/staying") is None, LIMIT_S, "the abandoned session has expired")
    assert observer.exists("/moving").owner_session_id == session_id
    for client in (moving, observer):
        client.stop()
    staying.stop()


def test_etcd_restarts_under_a_client_and_nothing_is_lost(etcd: EtcdServer, bridges: list[ExternalBridge]) -> None:
    client = connect(bridges[0])
    client.create("/a", b"before")
    etcd.kill()
    etcd.child.spawn()
    client.retry(client.set, "/a", b"meanwhile")  # etcd is still starting.
    assert client.get("/a")[0] == b"meanwhile"
    other = connect(bridges[1])
    other.sync("/a")
    assert other.get("/a")[0] == b"meanwhile"
    client.stop()
    other.stop()


def test_a_bridge_whose_history_was_compacted_reloads_the_tree(etcd: EtcdServer, bridges: list[ExternalBridge]) -> None:
    """One server is paused and loses its etcd connection. Meanwhile the other server writes, and etcd is compacted."""
    # kazoo drops its watches when it disconnects, and disconnects after a third of the timeout.
    writer, reader = connect(bridges[0]), connect(bridges[1], timeout_s=40.0)
    for name in ("kept", "changed", "deleted"):
        writer.create(f"/{name}", b"old")
    reader.sync("/")
    events: list[str] = []
    reader.get("/changed", watch=lambda event: events.append(event.type))
    reader.exists("/deleted", watch=lambda event: events.append(event.type))
    bridges[1].child.process.send_signal(signal.SIGSTOP)  # type: ignore[union-attr]  # it runs
    etcd.restart()  # Restart before the writes, so that no event waits in the frozen server's socket.
    writer.set("/changed", b"new")
    writer.delete("/deleted")
    writer.create("/created", b"new")
    ctl = Etcdctl.of(etcd)
    status = json.loads(ctl("endpoint", "status", "-w", "json"))
    ctl("compact", str(status[0]["Status"]["header"]["revision"]))
    bridges[1].child.process.send_signal(signal.SIGCONT)  # type: ignore[union-attr]  # it runs
    wait_until(lambda: "tree_read_anew" in bridges[1].child.log_text(), LIMIT_S, "the tree is reloaded")
    wait_until(lambda: len(events) == 2, LIMIT_S, "the watches have fired")
    assert sorted(events) == ["CHANGED", "DELETED"]
    again = connect(bridges[1])
    assert sorted(again.get_children("/")) == ["changed", "created", "kept", "zookeeper"]
    assert again.get("/changed")[0] == b"new"
    for client in (writer, reader, again):
        client.stop()


def status_of(port: int, path: str) -> int:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=5) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return 0


def test_a_bridge_starts_while_etcd_is_down_and_is_alive_but_not_ready(tmp_path: Path) -> None:
    etcd = RealEtcd(tmp_path / "etcd")
    port = free_port()
    bridge = ExternalBridge(tmp_path / "bridge", etcd=[etcd], flags=("--metrics-addr", f"127.0.0.1:{port}"))
    bridge.child.spawn()
    try:
        wait_until(lambda: status_of(port, "/live") == 200, LIMIT_S, "it lives")
        assert status_of(port, "/ready") == 503
        wait_until(lambda: "store_unreachable" in bridge.child.log_text(), LIMIT_S, "the log says what is missing")
        with etcd:
            wait_until(lambda: status_of(port, "/ready") == 200, LIMIT_S, "it is ready")
            client = connect(bridge)
            client.create("/a", b"known")
            etcd.kill()
            assert client.get("/a")[0] == b"known", "clients read for as long as ZooKeeper's would"
            wait_until(lambda: status_of(port, "/ready") == 503, LIMIT_S, "it sends clients away")
            assert status_of(port, "/live") == 200
            wait_until(lambda: not client.connected, LIMIT_S, "the client is disconnected")
            etcd.start()
            wait_until(lambda: status_of(port, "/ready") == 200, LIMIT_S, "it is ready again")
            wait_until(lambda: client.connected, LIMIT_S, "the client is back")
            assert client.exists("/a")
            client.stop()
    finally:
        bridge.child.kill()


def test_a_restored_cluster_is_refused(tmp_path: Path, etcd: EtcdServer) -> None:
    """Restoring a snapshot lowers etcd's revision, so changes that ZooKeeper clients have seen may no longer exist."""
    snapshot = tmp_path / "snapshot.db"
    with ExternalBridge(tmp_path / "bridge", etcd=[etcd]) as bridge:
        client = connect(bridge)
        client.create("/a")
        Etcdctl.of(etcd)("snapshot", "save", str(snapshot))
        for _ in range(5):
            client.set("/a", b"later")
        etcd.kill()
        restored = str(tmp_path / "restored")
        command = [str(golang.install(golang.ETCDUTL)), "snapshot", "restore", str(snapshot), "--data-dir", restored]
        command += ["--name", etcd.name, "--initial-cluster", f"{etcd.name}={etcd.peer_url}"]
        subprocess.run([*command, "--initial-advertise-peer-urls", etcd.peer_url], check=True, capture_output=True)
        etcd.child.command = [restored if word == str(etcd.data_dir) else word for word in etcd.child.command]
        etcd.start()
        wait_until(lambda: not bridge.child.is_running(), LIMIT_S, "the bridge has ended")
        assert "a backup was restored" in bridge.child.log_text()
        client.stop()
