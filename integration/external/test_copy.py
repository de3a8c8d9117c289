"""Tests `zkbridge copy`, which copies all znodes from a data directory to a real etcd and back."""

from __future__ import annotations

import subprocess
from pathlib import Path

from kazoo.client import KazooClient
from kazoo.security import make_digest_acl

from integration.peers.build import our_python
from integration.peers.etcd import Etcdctl, RealEtcd
from integration.peers.external import ExternalBridge
from integration.peers.servers import Bridge, ZooKeeperServer

LIMIT_S = 60


def copy(source: str, target: str, *flags: str) -> subprocess.CompletedProcess[str]:
    command = [*our_python(), "-m", "zkbridge", "copy", "--from", source, "--to", target, *flags]
    return subprocess.run(command, capture_output=True, text=True, timeout=LIMIT_S, check=False)


def fill(server: ZooKeeperServer) -> None:
    client = KazooClient(server.address)
    client.start(LIMIT_S)
    client.create("/a", b"one")
    client.set("/a", b"two")
    for _ in range(3):
        client.create("/a/x-", b"", sequence=True)
    client.delete("/a/x-0000000002")
    client.create("/guarded", b"", acl=[make_digest_acl("user", "secret", all=True)])
    client.set_acls("/a/x-0000000000", [make_digest_acl("user", "secret", read=True)])
    client.create("/gone", ephemeral=True)
    client.stop()


def image(server: ZooKeeperServer) -> dict[str, object]:
    """Returns the tree as a client sees it, except for zxids."""
    client = KazooClient(server.address, auth_data=[("digest", "user:secret")])
    client.start(LIMIT_S)
    seen: dict[str, object] = {}
    for path in ("/a", "/guarded", "/a/x-0000000000", "/a/x-0000000001"):
        stat = client.exists(path)
        figures = (stat.version, stat.cversion, stat.aversion, stat.ctime, stat.mtime, stat.numChildren)
        seen[path] = (client.get_acls(path)[0], figures)
    seen["data"] = client.get("/a")[0]
    seen["root"] = sorted(client.get_children("/"))
    client.stop()
    return seen


def test_the_directory_of_a_real_etcd_is_named_and_left_as_it_is(tmp_path: Path) -> None:
    with RealEtcd(tmp_path / "etcd") as etcd:
        Etcdctl.of(etcd)("put", "/zk/format", "x")
    before = sorted(etcd.data_dir.rglob("*"))
    refused = copy(str(etcd.data_dir), str(tmp_path / "target"))
    assert refused.returncode == 1 and "a real etcd" in refused.stderr and "Traceback" not in refused.stderr
    assert sorted(etcd.data_dir.rglob("*")) == before and not (tmp_path / "target").exists()


def test_a_tree_goes_to_etcd_and_back_and_clients_see_no_difference(tmp_path: Path) -> None:
    with Bridge(tmp_path / "first") as server:
        fill(server)
        expected = image(server)
        assert server.stop() == 0
    with RealEtcd(tmp_path / "etcd") as etcd:
        first, last = tmp_path / "first" / "data", tmp_path / "last" / "data"
        there = copy(str(first), etcd.address)
        assert there.returncode == 0 and "copied and compared" in there.stdout, there
        again = copy(str(first), etcd.address)
        assert again.returncode == 1 and "already" in again.stderr
        with ExternalBridge(tmp_path / "external", etcd=[etcd]) as server:
            assert image(server) == expected
            refused = copy(etcd.address, str(last))
            assert refused.returncode == 1 and "still serve the tree" in refused.stderr
            assert server.stop() == 0
        back = copy(etcd.address, str(last))
        assert back.returncode == 0, back
    with Bridge(tmp_path / "last") as server:
        assert image(server) == expected
        client = KazooClient(server.address)
        client.start(LIMIT_S)
        assert client.create("/a/x-", sequence=True) == "/a/x-0000000003"
        client.stop()
