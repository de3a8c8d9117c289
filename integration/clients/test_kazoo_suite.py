"""kazoo's own test suite, unchanged, on the server under test.

Every failure is listed here with its reason, and the list is held to in both directions: what fails must be listed,
what is listed must fail, here and on ZooKeeper 3.9 set up in the same way (one server on its own).
What fails now and then on any server is in `kazoo_suite.LEFT_OUT`.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from integration.peers.client_suites import kazoo_suite

ONE_SERVER = "stops one server of three and goes on with the others: needs an ensemble"
RECONFIG = "reconfigures an ensemble, which ZooKeeper on its own refuses in the same way"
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


def test_the_whole_suite_passes_but_for_what_is_listed(tmp_path: Path) -> None:
    """All of kazoo/tests in one process, as kazoo's developers run it."""
    target = os.environ.get("ZKBRIDGE_TEST_TARGET", "bridge")
    outcomes = kazoo_suite.run(target, tmp_path / "suite", [], SUITE_TIMEOUT_S)
    failed = {outcome.name: outcome.message for outcome in outcomes if outcome.status in ("failure", "error")}
    skipped = [outcome.name for outcome in outcomes if outcome.status == "skipped"]
    assert {name: text for name, text in failed.items() if name not in EXPECTED_FAILURES} == {}
    assert sorted(EXPECTED_FAILURES.keys() - failed.keys()) == [], "listed as failing, but passing"
    assert [name for name in skipped if not name.startswith(EXPECTED_SKIPS)] == []
    assert sum(outcome.status == "passed" for outcome in outcomes) >= PASSED_MIN


def test_what_is_listed_fails_on_zookeeper_as_well(tmp_path: Path) -> None:
    """The proof for the list above, on ZooKeeper 3.9 itself."""
    selection = []
    for name in EXPECTED_FAILURES:
        module, case, test = name.split(".")
        selection.append(f"{module}.py::{case}::{test}")
    outcomes = kazoo_suite.run("zookeeper", tmp_path / "proof", selection, SUITE_TIMEOUT_S)
    assert sorted(outcome.name for outcome in outcomes) == sorted(EXPECTED_FAILURES)
    assert [outcome.name for outcome in outcomes if outcome.status not in ("failure", "error")] == []
