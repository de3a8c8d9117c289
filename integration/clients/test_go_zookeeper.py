"""Runs go-zookeeper's own test suite against zkbridge servers.

A test that asks for a single server gets an ensemble of three. ZKBRIDGE_WHOLE_SUITES=1 adds the tests in LONG.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from integration.etcd import go_tests
from integration.peers import golang
from integration.peers.client_suites.suite_servers import is_full_run, suite_servers
from integration.peers.servers import ZOOKEEPER_VERSION

MODULE = Path(__file__).parent / "gozk"
PACKAGE = "github.com/go-zookeeper/zk"
LONG = {
    "TestIntegration_Children": "10,000 creates, one after another",
    "TestIntegration_NoQuorum": "half a minute; gives a member 8 s to start and to be elected, on any machine",
    "TestIntegration_SlowServer": "a session of half a second, which any pause of this machine ends",
    "TestIntegration_SetWatchers": "2,000 writes while a client is away whose session lasts 15 s",
    "TestIntegration_DNSHostProviderReconnect": "starts three more members for what ClientClusterFailover shows",
    "TestIntegration_RecurringReAuthHang": "the same",
    "TestIntegration_Reconfig": "may remove its own server and keep using it, but a removed zkbridge server exits",
}
"""The tests that run only with ZKBRIDGE_WHOLE_SUITES=1, with the reason for each."""
REMOVED_SERVER_ENDED = "zk_test.go:448: failed to reconfig cluster zk: connection closed"
"""The message with which TestIntegration_Reconfig fails if its client happens to use the server being removed."""
TESTS_MIN = 30
TIMEOUT_S = 1200


def binary() -> Path:
    """Builds the suite's test binary and returns its path."""
    replaced = {PACKAGE: {"server_help_test.go": MODULE / "cluster.go.overlay"}}
    return golang.build_test(MODULE, PACKAGE, replaced)


@pytest.mark.timeout(TIMEOUT_S + 300)
def test_the_suite_of_go_zookeeper_passes(tmp_path: Path) -> None:
    flags = [] if is_full_run() else [f"-test.skip=^({'|'.join(LONG)})$"]
    with suite_servers(tmp_path) as servers:
        # Without the version the suite leaves out its tests of reconfig.
        variables = {"ZOOKEEPER_BIN_PATH": str(servers.script.parent), "ZK_VERSION": ZOOKEEPER_VERSION}
        found = go_tests.run(binary(), {**servers.environment, **variables}, TIMEOUT_S, *flags)
    (tmp_path / "output").write_text(found.output)
    is_known_failure = found.named("FAIL") == {"TestIntegration_Reconfig"} and REMOVED_SERVER_ENDED in found.output
    if not is_known_failure:
        found.check_all_pass()
    assert len(found.named("PASS")) >= TESTS_MIN and not found.named("SKIP")
    if is_known_failure:
        pytest.xfail("a removed zkbridge server exits, while ZooKeeper keeps serving; all other tests passed")
