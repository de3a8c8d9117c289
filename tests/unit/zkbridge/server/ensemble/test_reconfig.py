"""Tests membership changes by reconfig or through etcd's API, and how /zookeeper/config shows them."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from etcdcore.apply.admin_commands import member_attributes
from etcdcore.errors import RequestTimedOut, UnhealthyCluster
from etcdcore.member.admin.administration import Administration
from tests.unit.etcdcore.member.ensemble import SLOW_ELECTIONS
from tests.unit.etcdcore.member.fakes import on_loop
from tests.unit.zkbridge.server.ensemble.harness import LONG_ELECTION_MS, Bridges, Client, three_bridges
from tests.waiting import until
from zkbridge import opcodes
from zkbridge.errors import NEW_CONFIG_NO_QUORUM
from zkbridge.jute.records import (
    GetDataResponse,
    ReconfigRequest,
)
from zkbridge.plan.reconfig import read_config
from zkbridge.server.ensemble import reconfig
from zkbridge.server.ensemble.config_node import MISMATCH_CHECKS


@on_loop
async def test_a_member_added_through_etcds_api_is_in_every_servers_config(tmp_path: Path) -> None:
    def shown(three: Bridges) -> set[bytes | None]:
        return {bridge.replica.znodes["/zookeeper/config"].data for bridge in three.bridges.values()}

    async with three_bridges(tmp_path, has_quorum=True) as three:
        writer = three.leader()
        quorum = three.bridges[writer].mode
        quorum.record.check()
        await until(lambda: len(shown(three)) == 1 and shown(three) != {b""})
        (data,) = shown(three)
        assert data is not None and data.count(b":participant\n") == 3
        await three.members.members[writer].admin.add_member(["http://127.0.0.1:4001"], True, 1)
        for _ in range(MISMATCH_CHECKS):
            assert shown(three) == {data}, "a reconfig in flight could still correct it"
            quorum.record.check()
        await until(lambda: len(shown(three)) == 1 and shown(three) != {data})
        (changed,) = shown(three)
        assert changed is not None and b"\nserver.4=127.0.0.1:4001:5001:observer\nversion=" in changed


@on_loop
async def test_one_request_replaces_a_dead_server(tmp_path: Path) -> None:
    """ZooKeeper allows this reconfig, although etcd normally refuses to add a member while another member is down.

    The reconfig must keep a member that was just added through etcd's API and is not in /zookeeper/config yet.
    """
    async with three_bridges(tmp_path, has_quorum=True) as three:
        asked = three.bridges[three.leader()]
        dead = three.members.members[three.others()[0]]
        for member in three.members.members.values():
            await member.admin.publish()
        quorum = asked.mode
        quorum.record.check()
        config = asked.replica.znodes["/zookeeper/config"]
        await until(lambda: len(read_config(config.data).lines) == 3)
        host = dead.config.name
        gone = next(line for line in read_config(config.data).lines if line.addresses[0][0] == host)
        other = await three.members.members[three.leader()].admin.add_member(["http://127.0.0.1:5001"], True, 1)
        three.members.connected_s[dead.member_id] = -1
        three.members.isolated.add(host)
        client = Client(asked)
        await client.open()
        async with asyncio.TaskGroup() as group:
            serving = group.create_task(quorum.reconfiguration.serve())
            new = "server.7=127.0.0.1:4001:4002:participant;4003"
            client.send(opcodes.RECONFIG, ReconfigRequest(new, str(gone.server_id), None, -1).encode())
            (reply,) = await client.answers(1)
            serving.cancel()
        assert reply.code == 0
        kept = {line.server_id for line in read_config(GetDataResponse.decode(reply.body, 0).data).lines}
        assert {1, 2, 3, 7} - kept == {gone.server_id}
        admin = three.members.members[three.leader()].admin
        assert other in admin.members()
        # `member update` changes the address for the members, and nothing else of the line.
        quorum.record.check()
        added = next(one for one in admin.members() if one.peer_urls == ("http://127.0.0.1:4001",))
        await admin.update_member(added.member_id, ["http://moved:4005"])
        for _ in range(MISMATCH_CHECKS):
            quorum.record.check()
        await until(lambda: b"moved" in (config.data or b""))
        assert b"server.7=moved:4005:4002:participant;0.0.0.0:4003\n" in (config.data or b"")


@asynccontextmanager
async def _reconfiguring(three: Bridges, name: str) -> AsyncIterator[tuple[Client, dict[str, int]]]:
    """Yields a client of the named server and each host's server id, once /zookeeper/config lists all three servers."""
    async with asyncio.TaskGroup() as group:
        modes = [bridge.mode for bridge in three.bridges.values()]
        serving = [group.create_task(one.reconfiguration.serve()) for one in modes]
        config = three.bridges[name].replica.znodes["/zookeeper/config"]
        await until(lambda: len(read_config(config.data).lines) == 3)
        client = Client(three.bridges[name])
        await client.open()
        yield client, {line.addresses[0][0]: line.server_id for line in read_config(config.data).lines}
        for task in serving:
            task.cancel()


@on_loop
async def test_a_request_does_not_restore_a_member_removed_through_etcds_api(tmp_path: Path) -> None:
    async with three_bridges(tmp_path, SLOW_ELECTIONS, has_quorum=True, election_ms=LONG_ELECTION_MS) as three:
        asked, (kept, gone) = three.leader(), three.others()
        admin = three.members.members[asked].admin
        async with _reconfiguring(three, asked) as (client, _):
            await admin.remove_member(three.members.members[gone].member_id)
            new = "server.7=new:4001:4002:observer;4003"
            client.send(opcodes.RECONFIG, ReconfigRequest(new, None, None, -1).encode())
            (reply,) = await client.answers(1)
        assert reply.code == 0
        shown = read_config(GetDataResponse.decode(reply.body, 0).data).lines
        assert {line.addresses[0][0] for line in shown} == {asked, kept, "new"}
        assert len(admin.members()) == 3


@on_loop
async def test_a_second_address_in_a_line_reaches_the_members(tmp_path: Path) -> None:
    async with three_bridges(tmp_path, SLOW_ELECTIONS, has_quorum=True, election_ms=LONG_ELECTION_MS) as three:
        asked, changed = three.leader(), three.others()[0]
        async with _reconfiguring(three, asked) as (client, numbers):
            line = f"server.{numbers[changed]}={changed}:2380:3380|second:2380:3380;2181"
            client.send(opcodes.RECONFIG, ReconfigRequest(line, None, None, -1).encode())
            assert [reply.code for reply in await client.answers(1)] == [0]
        urls = [tuple(one.peer_urls) for one in three.members.members[asked].admin.members()]
        assert (f"http://{changed}:2380", "http://second:2380") in urls


@on_loop
async def test_a_record_that_cannot_be_read_is_not_written_again_and_again(tmp_path: Path) -> None:
    async with three_bridges(tmp_path, SLOW_ELECTIONS, has_quorum=True, election_ms=LONG_ELECTION_MS) as three:
        writer = three.bridges[three.leader()]
        admin = three.members.members[three.leader()].admin
        odd = await admin.add_member(["http://z;b:7"], True, 1)
        await admin.decide(member_attributes(odd.member_id, "z", ()))  # Its line is the last one.
        writer.mode.record.check()
        await until(lambda: not writer.committer.in_flight_count)
        for _ in range(MISMATCH_CHECKS):
            writer.mode.record.check()
        assert not writer.committer.in_flight_count
        await admin.remove_member(odd.member_id)
        writer.mode.record.check()
        await until(lambda: not writer.committer.in_flight_count)
        assert writer.mode.record.is_current()


@on_loop
async def test_a_server_that_may_not_leave_yet_stays_in_the_record(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The server stays in /zookeeper/config while its removal from the Raft cluster is refused.

    Otherwise the leader would add the server's line again, after the reply that confirmed the server's removal.
    """
    monkeypatch.setattr(reconfig, "RETRY_TIMEOUT_S", 0.3)
    async with three_bridges(tmp_path, SLOW_ELECTIONS, has_quorum=True, election_ms=LONG_ELECTION_MS) as three:
        asked = three.others()[0]
        config = three.bridges[asked].replica.znodes["/zookeeper/config"]
        async with _reconfiguring(three, asked) as (client, numbers):
            before = config.data
            three.members.connected_s.update({one.member_id: 0.0 for one in three.members.members.values()})
            client.send(opcodes.RECONFIG, ReconfigRequest(None, str(numbers[asked]), None, -1).encode())
            (reply,) = await client.answers(1)
        assert (reply.code, config.data) == (NEW_CONFIG_NO_QUORUM, before)


@on_loop
async def test_a_reconfig_whose_outcome_is_unknown_gets_no_error_code(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first attempt times out and may still be applied, so the errors of later attempts prove nothing."""
    errors = [RequestTimedOut()]

    async def remove_member(admin: Administration, member_id: int) -> None:
        raise errors.pop() if errors else UnhealthyCluster()

    monkeypatch.setattr(reconfig, "RETRY_TIMEOUT_S", 0.3)
    monkeypatch.setattr(Administration, "remove_member", remove_member)
    async with three_bridges(tmp_path, SLOW_ELECTIONS, has_quorum=True, election_ms=LONG_ELECTION_MS) as three:
        asked, leaving = three.others()
        async with _reconfiguring(three, asked) as (client, numbers):
            client.send(opcodes.RECONFIG, ReconfigRequest(None, str(numbers[leaving]), None, -1).encode())
            await until(lambda: client.transport.is_closed or bool(client.transport.written))
        assert not errors and not client.transport.written
