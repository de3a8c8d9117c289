"""Runs Curator's own tests on an ensemble of three.

Each test connects to a different member. When a test restarts its server, the test is moved to the next member.
ZKBRIDGE_WHOLE_SUITES=1 adds the classes in OTHERS. LEFT_OUT lists the excluded tests with their reasons.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from integration.peers.client_suites import java_suites
from integration.peers.client_suites.suite_servers import is_full_run, suite_servers

PACKAGE = "org.apache.curator"
SHORT = (
    "BasicTests",
    "framework.imps.TestFailedDeleteManager",
    "framework.imps.TestTransactionsNew",
    "framework.imps.TestWatchesBuilder",
    "framework.recipes.barriers.TestDistributedBarrier",
    "framework.recipes.barriers.TestDistributedDoubleBarrier",
)
"""The test classes that run without ZKBRIDGE_WHOLE_SUITES=1."""
OTHERS = (
    "TestRetryLoop",
    "TestSessionFailRetryLoop",
    "framework.ensemble.TestEnsembleProvider",
    "framework.imps.TestCompression",
    "framework.imps.TestCompressionInTransactionNew",
    "framework.imps.TestCompressionInTransactionOld",
    "framework.imps.TestCreate",
    "framework.imps.TestCreateReturningStat",
    "framework.imps.TestDelete",
    "framework.imps.TestEnsureContainers",
    "framework.imps.TestExistsBuilder",
    "framework.recipes.cache.TestPathChildrenCache",
    "framework.recipes.leader.TestLeaderSelector",
)
LEFT_OUT = {
    "TestLeaderSelector.testLeaderNodeDeleteOnInterrupt": "reads an empty container, which is reaped at once here"
}
TESTS_MIN = 40
TIMEOUT_S = 3000


@pytest.mark.timeout(TIMEOUT_S + 600)
def test_curators_own_tests_pass(tmp_path: Path) -> None:
    classes = [f"{PACKAGE}.{name}" for name in (SHORT + OTHERS if is_full_run() else SHORT)]
    with suite_servers(tmp_path / "servers") as servers:
        left_out = [f"-{name}" for name in LEFT_OUT]
        java_suites.run(servers, tmp_path / "java", [*classes, *left_out], TIMEOUT_S).check_all_pass(TESTS_MIN)
