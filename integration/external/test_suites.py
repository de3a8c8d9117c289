"""Runs shortened client test suites against a zkbridge server whose data is in a separate etcd or etcdcore.

Each suite runs in its own pytest process. `make test-external` runs the suites at full size.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from integration.peers.client_suites import java_suites
from integration.peers.client_suites.suite_servers import suite_servers

ROOT = Path(__file__).parents[2]
RECIPES = "integration/clients/test_kazoo_recipes.py::test_"
KAFKA = "integration/kafka/test_kafka.py::test_"
SUITES = {
    "differential": [
        "integration/conformance/differential/test_differential.py",
        "--operations",
        "600",
        "-k",
        "same_script",
    ],
    "kazoo": [
        f"{RECIPES}a_lock_is_held_across_a_restart_and_then_passes_on",
        f"{RECIPES}queues_keep_their_entries_and_their_order",
        f"{RECIPES}data_and_children_watches_fire_before_and_after_a_restart",
        f"{RECIPES}transactions_are_all_or_nothing",
        f"{RECIPES}an_ephemeral_node_outlives_kill_9_but_not_its_session",
    ],
    "zkcli": ["integration/zkcli/test_zkcli.py"],
    "kafka": [
        f"{KAFKA}a_topic_with_three_partitions_carries_ten_thousand_records",
        f"{KAFKA}a_broker_keeps_its_session_across_a_server_restart",
    ],
}
TIMEOUT_S = 1200
CURATOR_TESTS_MIN = 5

pytestmark = [
    pytest.mark.timeout(TIMEOUT_S + 60),
    pytest.mark.parametrize("store", ["etcd", "etcdcore"]),
]


@pytest.fixture(autouse=True)
def on_the_store(store: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes tests in this process and in child processes start zkbridge servers that keep their data in `store`."""
    monkeypatch.setenv("ZKBRIDGE_TEST_TARGET", "external")
    monkeypatch.setenv("ZKBRIDGE_TEST_ETCD", store)


@pytest.mark.parametrize("suite", SUITES)
def test_a_suite_passes_as_on_the_embedded_store(suite: str, tmp_path: Path) -> None:
    environment = {key: value for key, value in os.environ.items() if not key.startswith("PYTEST")}
    # The differential test compares the order of zxids, which unrelated writes share when they are merged.
    environment["ZKBRIDGE_ETCD_MERGE"] = "false" if suite == "differential" else "true"
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--basetemp", str(tmp_path / "suite")]
    done = subprocess.run(
        [*command, *SUITES[suite]],
        cwd=ROOT,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.returncode == 0, done.stdout[-8000:]
    assert " passed" in done.stdout


def test_curators_basic_tests_pass(tmp_path: Path) -> None:
    with suite_servers(tmp_path / "servers") as servers:
        found = java_suites.run(servers, tmp_path / "java", ["org.apache.curator.BasicTests"], TIMEOUT_S)
    found.check_all_pass(CURATOR_TESTS_MIN)
