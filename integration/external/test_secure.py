"""Tests a zkbridge server whose external etcd requires a client certificate and a login, also after they expire."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.external.test_bridges import LIMIT_S, connect
from integration.external.test_copy import copy, fill
from integration.external.test_endpoints import set_up
from integration.peers.build import our_python
from integration.peers.etcd import Certificates, Etcdctl, RealEtcd
from integration.peers.external import ExternalBridge
from integration.peers.process import ask_four_letters
from integration.peers.servers import Bridge
from tests.certificates import Authority, Pair
from tests.waiting import wait_until

PASSWORD = "a-secret"


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("certificates"))


@pytest.fixture(scope="module")
def pair(authority: Authority) -> Pair:
    return authority.issue("bridge", "a bridge")


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory, authority: Authority, pair: Pair) -> Iterator[RealEtcd]:
    """Yields an etcd with authentication, and a user that `zkbridge etcd-setup` created."""
    server = authority.issue("server")
    names = (authority.ca_file, server.cert_file, server.key_file, pair.cert_file, pair.key_file)
    files = Certificates(*map(Path, names))
    with RealEtcd(tmp_path_factory.mktemp("etcd"), certificates=files) as started:
        ctl = Etcdctl.of(started)
        ctl("user", "add", "root:root")
        ctl("user", "grant-role", "root", "root")
        ctl("auth", "enable")
        command = [*our_python(), "-m", "zkbridge", "etcd-setup", "--etcd-endpoints", started.client_url]
        command += [*tls_flags(authority, pair), "--etcd-user", "root", "--etcd-password", "root"]
        done = subprocess.run([*command, "--bridge-password", PASSWORD], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done
        yield started


def tls_flags(authority: Authority, pair: Pair) -> tuple[str, ...]:
    return ("--etcd-cacert", authority.ca_file, "--etcd-cert", pair.cert_file, "--etcd-key", pair.key_file)


def test_a_session_outlives_the_bridges_auth_token_and_certificate(
    tmp_path: Path, etcd: RealEtcd, authority: Authority, pair: Pair
) -> None:
    flags = (*tls_flags(authority, pair), "--etcd-user", "zkbridge", "--etcd-password", PASSWORD)
    with ExternalBridge(tmp_path / "bridge", etcd=[etcd], flags=flags) as bridge:
        client = connect(bridge)
        client.create("/a", b"secure")
        client.create("/a/e", ephemeral=True)
        assert client.get("/a")[0] == b"secure"
        # Setting a password, even the same one, invalidates the user's tokens.
        Etcdctl.of(etcd, "--user=root:root")("user", "passwd", "zkbridge", "--interactive=false", stdin=PASSWORD)
        client.set("/a", b"with a new token")
        authority.issue("bridge", "a bridge", days=(-2, -1))
        wait_until(lambda: "certificate has expired" in etcd.child.log_text(), LIMIT_S, "etcd refuses the certificate")
        authority.issue("bridge", "a bridge")
        client.retry(client.set, "/a", b"with a new certificate")
        etcd.restart()  # Every connection has to be made again.
        client.retry(client.set, "/a", b"again")
        client.retry(client.sync, "/a")
        assert client.exists("/a/e")
        client.stop()


def test_the_bridges_user_reaches_the_tree_and_nothing_else(etcd: RealEtcd) -> None:
    ctl = Etcdctl.of(etcd, f"--user=zkbridge:{PASSWORD}")
    assert ctl("put", "/zk/of/another/client", "x") == "OK\n"
    assert ctl("del", "/zk/of/another/client") == "1\n"
    for words in (["put", "/elsewhere", "x"], ["put", "/zk0", "x"], ["get", "/", "--prefix"], ["user", "list"]):
        assert "permission denied" in ctl.run(*words).errors


def test_the_bridges_user_copies_a_tree_in_and_out(
    tmp_path: Path, etcd: RealEtcd, authority: Authority, pair: Pair
) -> None:
    with Bridge(tmp_path / "first") as server:
        fill(server)
        assert server.stop() == 0
    flags = (*tls_flags(authority, pair), "--etcd-user", "zkbridge", "--etcd-password", PASSWORD)
    first = str(tmp_path / "first" / "data")
    denied = copy(first, etcd.client_url, *flags, "--to-prefix", "/elsewhere/")
    assert "nothing was copied" in denied.stderr and "permission denied" in denied.stderr
    there = copy(first, etcd.client_url, *flags, "--to-prefix", "/zk/copy/")
    assert there.returncode == 0 and "copied and compared" in there.stdout, there
    again = copy(first, etcd.client_url, *flags, "--to-prefix", "/zk/copy/")
    assert "a complete tree" in again.stderr and "delete" not in again.stderr
    back = copy(etcd.client_url, str(tmp_path / "last"), *flags, "--from-prefix", "/zk/copy/")
    assert back.returncode == 0 and "copied and compared" in back.stdout, back


def test_a_failed_login_and_a_wrong_certificate_are_named(
    tmp_path: Path, etcd: RealEtcd, authority: Authority, pair: Pair
) -> None:
    stranger = Authority(tmp_path / "stranger", "another authority").issue("bridge", "a bridge")
    for flags, cause in (
        (tls_flags(authority, stranger), "certificate"),
        (("--etcd-cacert", authority.ca_file), "certificate"),
        ((*tls_flags(authority, pair), "--etcd-user", "root", "--etcd-password", "wrong"), "authentication failed"),
    ):
        done = set_up([etcd.address], *flags)
        assert done.returncode == 1 and cause in done.stderr, done


def test_a_wrong_password_is_logged(tmp_path: Path, etcd: RealEtcd, authority: Authority, pair: Pair) -> None:
    flags = (*tls_flags(authority, pair), "--etcd-user", "zkbridge", "--etcd-password", "wrong")
    bridge = ExternalBridge(tmp_path / "bridge", etcd=[etcd], flags=flags)
    bridge.child.spawn()
    try:
        wait_until(lambda: "authentication failed" in bridge.child.log_text(), LIMIT_S, "the log says what is wrong")
        assert "Mode:" not in ask_four_letters(bridge.port, "srvr"), "no client is served"
    finally:
        bridge.kill()
