"""Runs the server tests of ZooKeeper's C client on an ensemble of three.

ZKBRIDGE_WHOLE_SUITES=1 runs all classes except TestReconfigServer. That class expects the first configuration to have
version 100000000, a zxid of ZooKeeper's first leader, while our versions are revisions. The suites of kazoo and
go-zookeeper and a zkCli test cover reconfig instead.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from integration.peers.client_suites import c_suite
from integration.peers.client_suites.suite_servers import is_full_run, suite_servers

TIMEOUT_S = 900
SHORT = {"Zookeeper_multi": 13}
"""The test classes that run without ZKBRIDGE_WHOLE_SUITES=1, with the number of tests in each."""
OTHERS = {"Zookeeper_simpleSystem": 25, "Zookeeper_clientretry": 1, "Zookeeper_readOnly": 1}


@pytest.mark.timeout(3 * TIMEOUT_S)
def test_the_c_clients_own_tests_pass(tmp_path: Path) -> None:
    with suite_servers(tmp_path / "servers") as servers:
        for name, count in (SHORT | OTHERS if is_full_run() else SHORT).items():
            found = c_suite.run(servers, tmp_path / name, name, TIMEOUT_S)
            assert (found.is_ok, found.passed) == (True, count), found.output[-8000:]
