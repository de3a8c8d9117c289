"""Runs unmodified clients against a zkbridge ensemble, for the features that only an ensemble has.

`integration.conformance.ensemble` compares errors and four-letter words with ZooKeeper's.
`integration.faults` checks kazoo's recipes under many more faults.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import TypeVar

import pytest
from kazoo.client import KazooClient

from etcdcore.client import EtcdError, connect
from etcdcore.client.admin import Members
from integration.conformance.client import wire
from integration.conformance.client.raw_client import EPHEMERAL, RawClient
from integration.peers.client_suites import kazoo_suite
from integration.peers.client_suites.suite_servers import is_full_run
from integration.peers.kazoo_session import connected
from integration.peers.process import free_port
from integration.peers.quorum import OurMember, Quorum, server_line
from integration.peers.servers import Bridge, ZooKeeperServer
from integration.zkcli.transcript import ZkCli
from tests.waiting import wait_until

SUITE_TIMEOUT_S = 1200
ANSWER_TIMEOUT_S = 120.0
Answer = TypeVar("Answer")
KAZOO_TESTS = (
    "test_client.py::TestReconfig",
    "test_client.py::TestClient::test_update_host_list",
    "test_client.py::TestSSLClient",
    "test_connection.py::TestReadOnlyMode",
)
"""The kazoo tests that need an ensemble."""
SETTINGS = {
    "reconfigEnabled": "true",
    "DigestAuthenticationProvider.superDigest": "super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
}


@pytest.mark.timeout(SUITE_TIMEOUT_S + 60)
def test_kazoos_own_ensemble_tests_pass(tmp_path: Path) -> None:
    """ZKBRIDGE_WHOLE_SUITES=1 runs all of kazoo's tests on the three servers."""
    selection = () if is_full_run() else KAZOO_TESTS
    outcomes = kazoo_suite.run("bridge", tmp_path / "suite", selection, SUITE_TIMEOUT_S, 3)
    failed = {one.name: one.message for one in outcomes if one.status in ("failure", "error")}
    assert failed == {}
    assert sum(outcome.status == "passed" for outcome in outcomes) >= 5


def test_a_server_joins_by_zkcli_and_another_leaves(tmp_path: Path) -> None:
    """The joining server starts first, as in ZooKeeper's guide, and waits until it is added."""
    with Quorum(OurMember, tmp_path, settings=SETTINGS) as quorum:
        port = free_port()
        line = server_line(4, port)
        joiner = OurMember(tmp_path / "s4", 4, [*quorum.lines, line], quorum.settings, port)
        client = KazooClient(quorum.addresses, timeout=20)
        try:
            joiner.child.spawn()
            wait_until(lambda: "member_unknown" in joiner.child.log_text(), 60, "the new server waits to be added")
            client.start(timeout=60)
            client.create("/before", b"x", ephemeral=True)
            leader = quorum.leader()
            cli = ZkCli(tmp_path / "cli", leader.address)
            leaving = quorum.with_mode("follower")
            outputs = cli.converse(
                [
                    "addauth digest super:test",
                    "config",
                    f"reconfig -add {line}",
                    f"reconfig -remove {leaving.server_id}",
                    "config -c",
                ]
            ).outputs
            texts = [one.text.replace("ADDRESS", leader.address) for one in outputs[1:4]]
            assert [text.split("version=")[0].split() for text in texts] == [
                quorum.lines,
                ["Committed", "new", "configuration:", *quorum.lines, line],
                ["Committed", "new", "configuration:", *lines_without(quorum, leaving.server_id), line],
            ]
            joiner.wait_serving()
            assert joiner.mode() == "follower"
            wait_until(lambda: not leaving.child.is_running(), 60, "the server that was removed ends")
            leader.kill()
            # Two of three servers are left, one of them new. The client may not know yet that its server is dead.
            client.retry(client.create, "/after", b"y")
            beside = KazooClient(joiner.address)
            beside.start(timeout=60)
            beside.sync("/")
            assert beside.get("/after")[0] == b"y" and beside.exists("/before") is not None
            beside.stop()
        finally:
            client.stop()
            client.close()
            joiner.kill()


@pytest.mark.parametrize("mode", ["leader", "follower"])
def test_a_server_answers_the_reconfig_that_removes_it_before_it_ends(mode: str, tmp_path: Path) -> None:
    with Quorum(OurMember, tmp_path, settings={**SETTINGS, "skipACL": "yes"}) as quorum:
        leaving = quorum.with_mode(mode)
        client = KazooClient(leaving.address, timeout=20)
        try:
            client.start(timeout=60)
            config, _ = client.reconfig(None, str(leaving.server_id), None)
            assert config.decode().split("version=")[0].split() == lines_without(quorum, leaving.server_id)
            wait_until(partial(has_exited, leaving), 60, "the server that was removed ends")
        finally:
            client.stop()
            client.close()


def test_a_follower_closes_a_session_even_if_the_client_disconnects_without_waiting(tmp_path: Path) -> None:
    """ZooKeeper's C client does not wait for the reply to closeSession.

    In this test the closeSession is still queued behind a sync when the connection ends.
    """
    with Quorum(OurMember, tmp_path, settings={"maxSessionTimeout": "600000"}) as quorum:
        port = quorum.with_mode("follower").port
        watcher, leaving = RawClient(port), RawClient(port)
        for client in (watcher, leaving):
            client.connect(600_000)
        leaving.create("/mine", flags=EPHEMERAL)
        sync = wire.frame(wire.i32(5) + wire.i32(wire.SYNC) + wire.buffer(b"/"))
        leaving.send_bytes(sync + wire.frame(wire.i32(6) + wire.i32(wire.CLOSE_SESSION)))
        leaving.drop()
        wait_until(lambda: not watcher.exists("/mine"), 60, "its ephemeral goes long before its timeout")
        watcher.drop()


def test_force_new_cluster_recovers_one_survivor_and_another_server_rejoins(tmp_path: Path) -> None:
    """`--force-new-cluster` is needed for one start only. The original configuration and a reconfig then suffice."""
    with Quorum(OurMember, tmp_path, settings={**SETTINGS, "skipACL": "yes"}) as quorum:
        client = KazooClient(quorum.addresses)
        client.start(timeout=60)
        client.create("/kept", b"x")
        client.stop()
        client.close()
        last, lost, _ = quorum.members
        quorum.kill()
        last.child.command.append("--force-new-cluster")
        last.start()
        last.child.terminate()
        last.child.command.remove("--force-new-cluster")
        last.start()
        with connected(last.address, timeout=20) as client:
            assert client.get("/kept")[0] == b"x"
            wait_until(lambda: client.get("/zookeeper/config")[0].count(b"server.") == 1, 60, "it knows no others")
            shutil.rmtree(lost.folder / "data" / "member")
            lost.child.spawn()
            wait_until(lambda: "member_unknown" in lost.child.log_text(), 60, "the new one waits to be added")
            client.reconfig(quorum.lines[1], None, None)
            lost.wait_serving()
            assert (last.mode(), lost.mode()) == ("leader", "follower")


def test_a_standalone_server_grows_to_three_members_and_shrinks_again(tmp_path: Path) -> None:
    """The data and the session survive. Only the restart that opens the peer port disconnects the client."""
    peer_urls = [f"http://127.0.0.1:{free_port()}" for _ in range(3)]
    first, *joining = servers = [Bridge(tmp_path / f"s{number}") for number in range(3)]
    etcd = f"127.0.0.1:{free_port()}"
    first.child.command += ["--etcd-addr", etcd]
    client = KazooClient(first.address, timeout=60)
    try:
        first.start()
        client.start(timeout=60)
        client.create("/mine", b"alone", ephemeral=True)
        first.stop()
        # Long timeouts keep a slow member on a busy machine from being considered dead.
        timeouts = ["--heartbeat-interval", "500", "--election-timeout", "10000"]
        first.child.command += ["--listen-peer-urls", peer_urls[0], *timeouts]
        first.start()
        client.retry(client.set, "/mine", b"restarted")
        states: list[str] = []
        client.add_listener(states.append)
        cluster, ids = f"default={peer_urls[0]}", []
        for server, url in zip(joining, peer_urls[1:], strict=True):
            # A voter that has not started yet would block writes. A learner does not.
            ids.append(ask_members(etcd, partial(Members.add, peer_urls=[url], is_learner=True)).member.ID)
            cluster += f",{server.folder.name}={url}"
            server.child.command += ["--name", server.folder.name, "--initial-cluster", cluster, *timeouts]
            server.child.command += ["--initial-cluster-state", "existing"]
            server.start()
            ask_members(etcd, partial(Members.promote, member_id=ids[-1]))
            client.set("/mine", server.folder.name.encode())
            assert read_through(server) == server.folder.name.encode()
        for server, member_id in zip(joining, ids, strict=True):
            ask_members(etcd, partial(Members.remove, member_id=member_id))
            wait_until(partial(has_exited, server), 60, "a server that was removed ends")
            client.set("/mine", b"without " + server.folder.name.encode())
        assert [one.name for one in ask_members(etcd, Members.list).members] == ["default"]
        assert read_through(first) == b"without s2"
        assert states == []
    finally:
        client.stop()
        client.close()
        for server in servers:
            server.kill()


def lines_without(quorum: Quorum, server_id: int) -> list[str]:
    """Returns the server lines of all members except one."""
    return [line for line in quorum.lines if not line.startswith(f"server.{server_id}=")]


def ask_members(address: str, ask: Callable[[Members], Awaitable[Answer]]) -> Answer:
    """Runs a membership call on an etcd port, and retries while the cluster refuses the call.

    The cluster refuses a membership change until its members have been connected for a few seconds.
    """

    async def until_answered() -> Answer:
        async with connect(address) as client, asyncio.timeout(ANSWER_TIMEOUT_S):
            while True:
                try:
                    return await ask(client.members)
                except EtcdError:
                    await asyncio.sleep(0.1)

    return asyncio.run(until_answered())


def has_exited(server: ZooKeeperServer) -> bool:
    return not server.child.is_running()


def read_through(server: Bridge) -> bytes:
    """Reads `/mine` through a new client of this server."""
    with connected(server.address, timeout=60) as client:
        client.sync("/")
        return bytes(client.get("/mine")[0])
