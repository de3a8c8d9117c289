"""Runs kazoo's own test suite, unmodified, on the server under test.

Exactly the tests in EXPECTED_FAILURES must fail, and they must also fail on a standalone ZooKeeper 3.9.
Tests that are flaky on any server are in `kazoo_suite.LEFT_OUT`.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from integration.peers.client_suites import kazoo_suite

ONE_SERVER = "stops one server of three and continues with the others: needs an ensemble"
RECONFIG = "reconfigures an ensemble, which a standalone ZooKeeper refuses too"
EXPECTED_FAILURES = {
    "test_client.TestClient.test_update_host_list": ONE_SERVER,
    "test_eventlet_handler.TestEventletClient.test_update_host_list": ONE_SERVER,
    "test_gevent_handler.TestGeventClient.test_update_host_list": ONE_SERVER,
    "test_connection.TestReadOnlyMode.test_read_only": ONE_SERVER,
    "test_client.TestReconfig.test_add_remove_observer": RECONFIG,
    "test_client.TestReconfig.test_bad_input": RECONFIG,
    "test_client.TestReconfig.test_no_super_auth": RECONFIG,
}
# The suite skips these by itself: there is no Kerberos, and the build test wants kazoo's own CI.
EXPECTED_SKIPS = ("test_sasl.TestSASLGSSAPIAuthentication.", "test_build.")
PASSED_MIN = 480
SUITE_TIMEOUT_S = 1200

pytestmark = pytest.mark.timeout(SUITE_TIMEOUT_S + 60)


def test_the_suite_passes_except_for_the_expected_failures(tmp_path: Path) -> None:
    """Runs all of kazoo/tests in one process, as kazoo's developers do."""
    target = os.environ.get("ZKBRIDGE_TEST_TARGET", "bridge")
    outcomes = kazoo_suite.run(target, tmp_path / "suite", [], SUITE_TIMEOUT_S)
    failed = {outcome.name: outcome.message for outcome in outcomes if outcome.status in ("failure", "error")}
    skipped = [outcome.name for outcome in outcomes if outcome.status == "skipped"]
    assert {name: text for name, text in failed.items() if name not in EXPECTED_FAILURES} == {}
    assert sorted(EXPECTED_FAILURES.keys() - failed.keys()) == [], "listed as failing, but passing"
    assert [name for name in skipped if not name.startswith(EXPECTED_SKIPS)] == []
    assert sum(outcome.status == "passed" for outcome in outcomes) >= PASSED_MIN


def test_the_expected_failures_also_fail_on_zookeeper(tmp_path: Path) -> None:
    selection = []
    for name in EXPECTED_FAILURES:
        module, case, test = name.split(".")
        selection.append(f"{module}.py::{case}::{test}")
    outcomes = kazoo_suite.run("zookeeper", tmp_path / "proof", selection, SUITE_TIMEOUT_S)
    assert sorted(outcome.name for outcome in outcomes) == sorted(EXPECTED_FAILURES)
    assert [outcome.name for outcome in outcomes if outcome.status not in ("failure", "error")] == []
