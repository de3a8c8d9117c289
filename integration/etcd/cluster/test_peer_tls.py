"""Tests mutual TLS between members: allowed names, expired certificates and self-signed certificates."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

import pytest

from integration.peers.etcd import TARGETS, EtcdServer, OurEtcd, target_names
from integration.peers.etcd_cluster import EtcdCluster
from tests.certificates import Authority
from tests.waiting import wait_until

BAD_CERTIFICATE = "remote error: tls: bad certificate"


def _wait_line(member: EtcdServer, pattern: str) -> None:
    wait_until(lambda: re.search(pattern, member.child.log_text()) is not None, 60, f"{member.name} logs {pattern}")


@pytest.mark.parametrize("target", target_names())
def test_a_member_without_an_allowed_name_is_rejected_and_both_sides_log_it(target: str, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    hosts = ("127.0.0.1",)
    member, stranger = authority.issue("member", "member", hosts), authority.issue("stranger", "stranger", hosts)
    flags = [f"--peer-trusted-ca-file={authority.ca_file}", "--peer-client-cert-auth"]
    cluster = EtcdCluster(TARGETS[target], tmp_path / "cluster", flags=flags, peer_scheme="https")
    *two, third = cluster.members
    for one in two:
        one.child.command += [f"--peer-cert-file={member.cert_file}", f"--peer-key-file={member.key_file}"]
        one.child.command += ["--peer-cert-allowed-cn=member"]
    third.child.command += [f"--peer-cert-file={stranger.cert_file}", f"--peer-key-file={stranger.key_file}"]
    try:
        for one in cluster.members:
            one.child.spawn()
        for one in two:
            wait_until(lambda: cluster.etcdctl(one).run("put", "a", "b").status == 0, 60, f"{one.name} serves")  # noqa: B023
        for one in two:
            _wait_line(one, "rejected connection on peer endpoint.*client certificate authentication failed")
        assert "ready to serve client requests" not in third.child.log_text()
        _wait_line(third, f"remote-peer-id.*{BAD_CERTIFICATE}" if target == "etcdcore" else BAD_CERTIFICATE)
        # The member logs the rejection even if it also rejects the others.
        third.kill()
        third.child.log_path.unlink()
        third.child.command.append("--peer-cert-allowed-cn=stranger")
        third.child.spawn()
        _wait_line(third, f"rejected connection on peer endpoint.*{BAD_CERTIFICATE}")
        third.child.command.pop()
        # A joining member first requests the member list, and gets the same rejection.
        if target == "etcdcore":
            third.kill()
            shutil.rmtree(third.data_dir)
            third.child.log_path.unlink()
            third.child.command.append("--initial-cluster-state=existing")
            third.child.spawn()
            _wait_line(third, f"peer did not return its member list.*{BAD_CERTIFICATE}")
    finally:
        cluster.kill()


@pytest.mark.parametrize("target", target_names())
def test_expired_certificates_are_replaced_without_a_restart(target: str, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    hosts = ("127.0.0.1",)
    pair = authority.issue("member", "member", hosts, days=(-2, -1))
    flags = [f"--peer-trusted-ca-file={authority.ca_file}", "--peer-client-cert-auth"]
    flags += [f"--peer-cert-file={pair.cert_file}", f"--peer-key-file={pair.key_file}"]
    cluster = EtcdCluster(TARGETS[target], tmp_path / "cluster", flags=flags, peer_scheme="https")
    try:
        for one in cluster.members:
            one.child.spawn()
        for one in cluster.members:
            wait_until(lambda: "certificate has expired" in one.child.log_text(), 60, "the log says what is wrong")  # noqa: B023
        authority.issue("member", "member", hosts)
        for one in cluster.members:
            one.wait_serving()
        cluster.etcdctl(cluster.members[0])("put", "a", "b")
    finally:
        cluster.kill()


def test_members_can_use_self_signed_certificates(tmp_path: Path) -> None:
    with EtcdCluster(OurEtcd, tmp_path, flags=["--peer-auto-tls"], peer_scheme="https") as cluster:
        cluster.etcdctl(cluster.members[0])("put", "a", "b")
        assert cluster.etcdctl(cluster.members[1])("get", "a", "--print-value-only").strip() == "b"
