"""Runs the apiserver's own storage tests, changed only in which server they start."""

import json
from pathlib import Path

from integration.etcd import go_tests
from integration.peers.etcd import TARGETS

TIMEOUT_S = 600
TESTS_MIN = 40


def check_suite(target: str, suite: str, folder: Path) -> None:
    """Runs one package of tests, each of which starts its own server.

    A few tests wait for a fixed time and sometimes fail on a busy machine, such as TestDelayedWatchDelivery on the real
    etcd. Failures on the real etcd are therefore run once more. Failures on etcdcore are final.
    """
    binary = go_tests.apiserver_binary(suite)
    command = json.dumps(TARGETS[target](folder).program())
    found = go_tests.run(binary, {"ETCD_COMMAND": command}, TIMEOUT_S)
    failed = "|".join(sorted(found.named("FAIL")))
    if target == "etcd" and failed:
        go_tests.run(binary, {"ETCD_COMMAND": command}, TIMEOUT_S, f"-test.run=^({failed})$").check_all_pass()
    else:
        found.check_all_pass()
    assert len(found.named("PASS")) > TESTS_MIN
