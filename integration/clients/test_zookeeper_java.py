"""Runs the tests of ZooKeeper's own Java client on an ensemble of three.

Each test connects to a different member. When a test restarts its server, the test is moved to the next member.
ZKBRIDGE_WHOLE_SUITES=1 adds the tests in OTHERS and ISOLATED. LEFT_OUT lists the excluded tests with their reasons.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from integration.peers.client_suites import java_suites
from integration.peers.client_suites.suite_servers import is_full_run, suite_servers

PACKAGE = "org.apache.zookeeper"
SHORT = (
    "GetEphemeralsTest",
    "test.AuthTest",
    "test.ChrootTest",
    "test.CreateTest",
    "test.MultiOperationTest",
    "test.PersistentRecursiveWatcherTest",
    "test.PersistentWatcherTest",
    "test.SessionTimeoutTest",
    "test.WatcherFuncTest",
)
"""The test classes that run without ZKBRIDGE_WHOLE_SUITES=1."""
OTHERS = (
    "GetAllChildrenNumberTest",
    "RemoveWatchesCmdTest",
    "RemoveWatchesTest",
    "ZKUtilTest",
    "ZooKeeperTest",
    "server.CreateContainerTest",
    "server.CreateTTLTest",
    "test.ACLRootTest",
    "test.ACLTest",
    "test.AsyncOpsTest",
    "test.CheckTest",
    "test.ClientHammerTest",
    "test.ClientRetryTest",
    "test.ClientTest",
    "test.DisconnectedWatcherTest",
    "test.GetChildren2Test",
    "test.MultiAsyncTransactionTest",
    "test.NullDataTest",
    "test.PersistentWatcherACLTest",
    "test.SessionInvalidationTest",
    "test.SessionTest",
    "test.StatTest",
    "test.SyncCallTest",
    "test.WatcherTest",
    "test.ZooKeeperQuotaTest",
)
"""Further classes of the full run. UnsupportedAddWatcherTest and WatchEventWhenAutoResetTest are omitted, because they
start their own stub server and quorum.
"""
ISOLATED = ("AsyncOpsTest.testAsyncMultiSequential_NoSideEffect", "SessionTest.testSessionTimeoutAccess")
"""Tests that each need a fresh server: the first relies on the root's sequence numbers, the second on tickTime."""
QUORUM = "starts a quorum of ZooKeeper's in its own process"
SETTER = "changes a setting of the server in its own process while it runs"
INSIDE = "asks the server in its own process which watches it has"
REAPER = "runs the reaper of the server in its own process by hand, on a clock of its own"
METRICS = "counts the refusal in the metrics of the server in its own process"
LEFT_OUT = {
    "ACLTest.testAcls": "counts the ACLs of the server in its own process",
    "ACLTest.testAuthWithIPV6Server": "wants its client's address seen, and the stage relays from 127.0.0.1",
    "ACLTest.testNettyIpAuthDefault": "starts ZooKeeper's Netty server in its own process",
    "CheckTest.testCluster": QUORUM,
    "CheckTest.testClusterDatabaseReloadAfterCheck": QUORUM,
    "ClientTest.testPathValidation": "flips a switch in the server in its own process that makes it refuse a create",
    "CreateContainerTest.testCascadingDeletion": REAPER,
    "CreateContainerTest.testFalseEmpty": REAPER,
    "CreateContainerTest.testMaxNeverUsedInterval": REAPER,
    "CreateContainerTest.testMaxPerMinute": REAPER,
    "CreateContainerTest.testMultiWithContainer": REAPER,
    "CreateContainerTest.testMultiWithContainerSimple": REAPER,
    "CreateContainerTest.testSimpleDeletion": REAPER,
    "CreateContainerTest.testSimpleDeletionAsync": REAPER,
    "CreateContainerTest.testZeroMaxNeverUsedInterval": REAPER,
    "CreateTTLTest.testCreate": REAPER,
    "CreateTTLTest.testCreateAsync": REAPER,
    "CreateTTLTest.testCreateSequential": REAPER,
    "CreateTTLTest.testDisabled": "wants TTLs to be off, which the others want on",
    "CreateTTLTest.testModifying": REAPER,
    "CreateTTLTest.testMulti": REAPER,
    "RemoveWatchesTest.testRemoveAllChildWatchesOnAPath": INSIDE,
    "RemoveWatchesTest.testRemoveAllDataWatchesOnAPath": INSIDE,
    "RemoveWatchesTest.testRemoveAllPersistentRecursiveWatchesOnAPath": INSIDE,
    "RemoveWatchesTest.testRemoveAllPersistentWatchesOnAPath": INSIDE,
    "RemoveWatchesTest.testRemoveAllPersistentWatchesOnAPathPartially": INSIDE,
    "RemoveWatchesTest.testRemoveAllWatchesOnAPath": INSIDE,
    "RemoveWatchesTest.testRemovePersistentWatchesOnAPathPartially": INSIDE,
    "SessionTest.testMaximumCnxnPerIP": SETTER,
    "SessionTest.testMinMaxSessionTimeout": SETTER,
    "SessionTimeoutTest.testSessionExpirationWhenNoServerUp": "meets no server, and gives the client 3 s for 300 ms",
    "SessionTimeoutTest.testSessionRecoveredAfterMultipleFailedAttempts": "flaky on ZooKeeper too: the client waits "
    "5 s at each of five addresses that never answer, in any order, and may give its session up before ours",
    "WatcherTest.testWatcherCount": INSIDE,
    "ZKUtilTest.testUnreadableFileInput": "tests an unreadable file, and skips itself for root",
    "ZooKeeperQuotaTest.testDeleteBytesQuota": METRICS,
    "ZooKeeperQuotaTest.testDeleteCountQuota": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenCreateNodeExceedBytesQuota": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenExceedBothBytesAndCountHardQuota": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenExceedBytesHardQuota": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenExceedBytesHardQuotaExtend": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenExceedCountHardQuota": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenExceedCountHardQuotaExtend": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenSetChildDataExceedBytesQuota": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenSetQuotaLessThanExistBytes": METRICS,
    "ZooKeeperQuotaTest.testSetQuotaWhenSetQuotaLessThanExistCount": METRICS,
}
SETTINGS = {"enforceQuota": "true"}
TESTS_MIN = 90
TIMEOUT_S = 3000


@pytest.mark.timeout(TIMEOUT_S + 600)
def test_zookeepers_own_client_tests_pass(tmp_path: Path) -> None:
    classes = [f"{PACKAGE}.{name}" for name in (SHORT + OTHERS if is_full_run() else SHORT)]
    with suite_servers(tmp_path / "servers", SETTINGS) as servers:
        left_out = [f"-{name}" for name in (*LEFT_OUT, *ISOLATED)]
        java_suites.run(servers, tmp_path / "java", [*classes, *left_out], TIMEOUT_S).check_all_pass(TESTS_MIN)
        if is_full_run():
            chosen = [line for name in ISOLATED for line in (f"{PACKAGE}.test.{name.partition('.')[0]}", f"+{name}")]
            java_suites.run(servers.without_stage(), tmp_path / "alone", chosen, TIMEOUT_S).check_all_pass(
                len(ISOLATED)
            )
