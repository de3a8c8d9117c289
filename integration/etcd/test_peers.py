"""Tests the fixtures of the etcd suites: the servers and Go programs build, start, answer and stop."""

from __future__ import annotations

import subprocess

import pytest

from integration.peers import golang
from integration.peers.etcd import Etcdctl, EtcdServer, RealEtcd


def test_the_real_etcd_and_etcdctl_have_the_pinned_version(real_etcd: RealEtcd) -> None:
    etcdctl = Etcdctl.of(real_etcd)
    assert f'"version":"{golang.ETCD_VERSION}"' in etcdctl("endpoint", "status", "-w", "json")
    assert f"etcdctl version: {golang.ETCD_VERSION}" in etcdctl("version")


def test_a_server_keeps_its_data_over_a_kill_and_over_a_stop(etcd: EtcdServer) -> None:
    etcdctl = Etcdctl.of(etcd)
    etcdctl("put", "a", "1")
    etcd.kill()
    etcd.start()
    etcdctl("put", "b", "2")
    etcd.stop()
    etcd.start()
    assert etcdctl("get", "", "--from-key") == "a\n1\nb\n2\n"


@pytest.mark.parametrize("program", golang.PROGRAMS, ids=lambda program: program.name)
def test_every_go_program_is_built_and_runs(program: golang.GoProgram) -> None:
    """A broken build fails here, and not only in the suite that needs the program."""
    done = subprocess.run([golang.install(program), "--help"], capture_output=True, text=True, check=False)
    assert program.name in (done.stdout + done.stderr).lower()
