"""Runs jetcd, the Java client, on both servers: KV, leases, watches, locks, elections, maintenance and auth."""

import subprocess
from pathlib import Path

import pytest

from integration.etcd import go_tests
from integration.peers import maven
from integration.peers.etcd import EtcdServer
from integration.peers.requirements import require_program

COORDINATES = ("io.etcd:jetcd-core:0.8.5", "org.slf4j:slf4j-nop:2.0.16")
TIMEOUT_S = 480
CHECKS = 13


@pytest.mark.timeout(TIMEOUT_S + 300)
def test_the_jetcd_checks_pass(etcd: EtcdServer) -> None:
    check_by_jetcd(etcd)


def check_by_jetcd(etcd: EtcdServer, member_count: int = 1) -> None:
    """Runs JetcdCheck.java against one server, and fails unless every check passes."""
    java = require_program("java", "default-jdk-headless")
    jars = maven.install_jars("jetcd", COORDINATES)
    source = Path(__file__).with_name("JetcdCheck.java")
    with go_tests.control(etcd) as control_url:
        command = [java, "-cp", maven.classpath(jars), str(source), etcd.client_url, control_url, str(member_count)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-2000:]
    assert done.stdout.count("ok ") == CHECKS
