"""In an ensemble of three, followers forward writes, and each server answers its clients from its own member."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from etcdcore import DeleteRange, Put
from etcdcore.apply.admin_commands import member_attributes
from etcdcore.errors import RequestTimedOut, UnhealthyCluster
from etcdcore.member.admin.administration import Administration
from tests.unit.etcdcore.member.ensemble import PATIENT
from tests.unit.etcdcore.member.fakes import on_loop, submit
from tests.unit.zkbridge.server.ensemble.harness import TICK_MS, Bridges, Client, three_bridges
from tests.waiting import until
from zkbridge import opcodes
from zkbridge.errors import BAD_VERSION, NEW_CONFIG_NO_QUORUM, NO_NODE, NODE_EXISTS, NOT_READ_ONLY
from zkbridge.jute.records import (
    ACL,
    DeleteRequest,
    ExistsRequest,
    GetDataResponse,
    Id,
    ReconfigRequest,
    SetACLRequest,
)
from zkbridge.plan.reconfig import read_config
from zkbridge.protocol.four_letter import monitor_values
from zkbridge.server.app import Bridge
from zkbridge.server.ensemble import lease_close, reconfig
from zkbridge.server.ensemble.config_node import MISMATCH_CHECKS

PATIENT_MS = 60_000
"""An election timeout so long that no server disconnects its clients during a test."""


@on_loop
async def test_a_write_through_any_bridge_is_seen_by_all(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        for name, bridge in three.bridges.items():
            client = Client(bridge)
            await client.open()
            client.create(f"/{name}")
            client.set_data(f"/{name}", b"first")
            client.get_data(f"/{name}")
            codes = [reply.code for reply in await client.answers(3)]
            assert codes == [0, 0, 0]
        for bridge in three.bridges.values():
            await until(lambda seen=bridge: {"/a", "/b", "/c"} <= seen.replica.znodes.keys())  # type: ignore[misc]
            bridge.replica.check_invariants()


@on_loop
async def test_errors_are_decided_by_the_writer_in_order(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        client = Client(three.bridges[three.others()[0]])
        await client.open()
        client.set_data("/x")
        client.create("/x")
        client.create("/x")
        client.set_data("/x", b"", 7)
        client.set_data("/x", b"", 0)
        assert [reply.code for reply in await client.answers(5)] == [NO_NODE, 0, NODE_EXISTS, BAD_VERSION, 0]


@on_loop
async def test_every_server_reports_the_writers_id(tmp_path: Path) -> None:
    """The writer is named by its server id in `mntr`, also after a change of leader."""

    def named(bridge: Bridge) -> bool:
        status = bridge.mode.quorum_status()
        return status.writer_id == status.leader_id != -1

    async with three_bridges(tmp_path, has_quorum=True) as three:
        first = three.leader()
        await until(lambda: all(named(bridge) for bridge in three.bridges.values()))
        three.members.cut.add(first)
        rest = [bridge for name, bridge in three.bridges.items() if name != first]
        await until(lambda: any(bridge.committer.can_submit for bridge in rest))
        await until(lambda: all(named(bridge) for bridge in rest))


@on_loop
async def test_mntr_reports_the_count_and_lag_of_forwarded_requests(tmp_path: Path) -> None:
    def shown(name: str, key: str) -> int:
        """Returns a value from the `mntr` of that member's server."""
        return int(dict(monitor_values(three.bridges[name].ports.status.summary()))[f"zkbridge_{key}"])

    async with three_bridges(tmp_path, has_quorum=True, election_ms=PATIENT_MS) as three:
        writer, asking = three.leader(), three.others()[0]
        client = Client(three.bridges[asking])
        await client.open()
        client.create("/x")
        await client.answers(1)
        client.set_data("/x")
        # The ACL change waits until the previous write is decided.
        client.send(opcodes.SET_ACL, SetACLRequest("/x", [ACL(31, Id("world", "anyone"))], -1).encode())
        forwards, waiting = set(), set()
        while len(client.replies) < 2:
            client.replies += client.take()
            forwards.add(shown(asking, "forwards"))
            waiting.add(shown(writer, "forwards_waiting"))
            await asyncio.sleep(0)
        assert [reply.code for reply in await client.answers(2)] == [0, 0]
        assert (max(forwards), max(waiting)) == (2, 1)
        three.members.cut.update(three.bridges)
        client.set_data("/x")
        await until(lambda: shown(asking, "forward_lag_ms") > 0)
        three.members.cut.clear()
        assert [reply.code for reply in await client.answers(1)] == [0]
        assert [shown(asking, key) for key in ("forwards", "forward_lag_ms")] == [0, 0]


@on_loop
async def test_pipelined_writes_outlive_their_writer_in_order_and_once(tmp_path: Path) -> None:
    """The followers' clients keep their connections and get every reply, from the old leader or the new one."""
    async with three_bridges(tmp_path) as three:
        writer = three.leader()
        answering = [three.bridges[name] for name in three.others()]
        clients = [Client(bridge) for bridge in answering]
        for client in clients:
            await client.open()
        clients[0].create("/q")
        await clients[0].answers(1)
        for round_ in range(40):
            for client in clients:
                client.create("/q/n-", 2)
                client.set_data("/missing", b"")
            if round_ == 20:
                three.members.cut.add(writer)
            await asyncio.sleep(0.001)
        for client in clients:
            replies = await client.answers(80)
            assert [reply.code for reply in replies] == [0, NO_NODE] * 40
            names = [reply.body[4:].decode() for reply in replies[::2]]
            assert names == sorted(names)
        await until(lambda: len(answering[0].replica.znodes["/q"].children or ()) == 80)


@on_loop
async def test_clients_of_a_deposed_writer_are_answered_by_the_next(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        writer = three.leader()
        client = Client(three.bridges[writer])
        await client.open()
        client.create("/x")
        await client.answers(1)
        three.members.cut.add(writer)
        for version in range(30):
            client.set_data("/x", b"", version)
        await until(lambda: any(three.bridges[name].committer.can_submit for name in three.bridges if name != writer))
        assert not client.take(), "the partitioned writer acknowledges nothing"
        three.members.cut.clear()
        assert [reply.code for reply in await client.answers(30)] == [0] * 30


@on_loop
async def test_writes_continue_after_an_etcd_client_has_changed_the_fence(tmp_path: Path) -> None:
    """The writer has no write of its own whose refusal would reveal the change."""
    async with three_bridges(tmp_path) as three:
        client = Client(three.bridges[three.others()[0]])
        await client.open()
        member = three.members.members[three.leader()]
        for touch in (Put(b"/zk/w", b"mine"), DeleteRange(b"/zk/w")):
            await submit(member, touch).future
            client.create("/n-", 2)
            assert [reply.code for reply in await client.answers(1)] == [0]


@on_loop
async def test_without_a_leader_new_connections_are_refused_before_old_ones_are_closed(tmp_path: Path) -> None:
    """Source: go-zookeeper TestIntegration_NoQuorum, which hung at its first request to the last server of three."""
    async with three_bridges(tmp_path, has_quorum=True, election_ms=1000) as three:
        bridge = three.bridges[three.others()[0]]
        client = Client(bridge)
        await client.open()
        three.members.cut.update(three.bridges)
        quorum = bridge.mode
        await until(lambda: quorum.ensemble.leader_id == 0)
        waiting, reader = Client(bridge), Client(bridge)
        waiting.connect()
        await until(lambda: waiting.transport.is_closed)
        assert not client.transport.is_closed and not waiting.transport.written
        reader.connect()
        assert reader.transport.is_closed, "a later connect request is refused at once"
        three.members.cut.clear()
        await until(lambda: not bridge.mode.state.availability.new_connections_reason)
        await Client(bridge).open()
        assert not client.transport.is_closed


@on_loop
async def test_a_session_moves_with_its_ephemerals_and_its_old_connection_is_closed(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        first, second = (three.bridges[name] for name in three.others())
        writer = three.bridges[three.leader()]
        old = Client(first)
        await old.open()
        old.create("/mine", 1)
        await old.answers(1)
        for bridge in (second, writer, first):
            new = Client(bridge)
            await new.open(old.session_id, old.password)
            assert new.session_id == old.session_id
            await until(lambda connection=old: connection.transport.is_closed)  # type: ignore[misc]
            new.set_data("/mine")
            assert [reply.code for reply in await new.answers(1)] == [0]
            old = new
        wrong = Client(second)
        await wrong.open(old.session_id, bytes(16))
        assert wrong.password == bytes(16) and wrong.transport.is_closed
        old.send(opcodes.CLOSE_SESSION)
        await until(lambda: all("/mine" not in bridge.replica.znodes for bridge in three.bridges.values()))


@on_loop
async def test_a_client_that_reconnects_to_its_server_sees_its_forwarded_writes(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        bridge = three.bridges[three.others()[0]]
        last, back = Client(bridge), Client(bridge)
        await last.open()
        last.create("/a")
        await asyncio.sleep(0)  # The request is sent at the end of this event-loop iteration.
        await back.open(last.session_id, last.password)
        back.get_data("/a")
        assert [reply.code for reply in await back.answers(1)] == [0]


@on_loop
async def test_a_silent_session_of_any_bridge_is_ended_by_the_writer(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        servers = list(three.bridges.values())
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(bridge.mode.tracker.serve()) for bridge in servers]
            tasks += [group.create_task(bridge.mode.serve_expiry()) for bridge in servers]
            silent, speaking = (Client(three.bridges[name]) for name in three.others())
            for client in (silent, speaking):
                client.timeout_ms = 3 * TICK_MS
                await client.open()
            silent.create("/silent", 1)
            speaking.create("/speaking", 1)
            await speaking.answers(1)

            def is_over() -> bool:
                speaking.send(opcodes.PING, xid=-2)
                return all("/silent" not in bridge.replica.znodes for bridge in servers)

            await silent.answers(1)
            await until(is_over)
            assert all("/speaking" in bridge.replica.znodes for bridge in servers)
            assert silent.transport.is_closed and not speaking.transport.is_closed
            for task in tasks:
                task.cancel()


@pytest.mark.parametrize("limit", ["PLANNED_EPHEMERALS_MAX", "PLANNED_PATHS_LENGTH_MAX"])
@pytest.mark.parametrize("end", ["by the expirer", "closes at the writer", "closes at a follower"])
@on_loop
async def test_a_large_session_ends_by_its_lease(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, end: str, limit: str
) -> None:
    """The next write recreates one of its znodes, so it must not be planned before the revocation is applied."""
    monkeypatch.setattr(lease_close, limit, 2)
    async with three_bridges(tmp_path, PATIENT) as three:
        writer = three.bridges[three.leader()]
        owner = Client(writer if end == "closes at the writer" else three.bridges[three.others()[0]])
        other = Client(writer)
        await owner.open()
        await other.open()
        owner.create("/p")
        for number in range(3):
            owner.create(f"/p/{number}", 1)
        assert [reply.code for reply in await owner.answers(4)] == [0] * 4
        await until(lambda: "/p/2" in writer.replica.znodes)
        with capture_logs() as logged:
            if end == "by the expirer":
                writer.mode.expirer.client_left(owner.session_id)
            else:
                owner.send(opcodes.CLOSE_SESSION)
            while not any(line["event"] == "session_ends_by_lease" for line in logged):  # noqa: ASYNC110  # no pause
                await asyncio.sleep(0)
        other.create("/p/0")
        (reply,) = await other.answers(1)
        assert reply.code == 0
        await until(lambda: owner.client.is_closing)
        assert [answer.code for answer in owner.take()] == ([] if end == "by the expirer" else [0])
        await until(lambda: all(bridge.replica.zxid >= reply.zxid for bridge in three.bridges.values()))
        for bridge in three.bridges.values():
            assert owner.session_id not in bridge.replica.sessions
            assert [path for path in bridge.replica.znodes if path.startswith("/p/")] == ["/p/0"]


@on_loop
async def test_sessions_that_are_large_together_are_closed_one_per_check(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lease_close, "PLANNED_EPHEMERALS_MAX", 3)
    async with three_bridges(tmp_path, PATIENT) as three:
        writer = three.bridges[three.leader()]
        for number in range(3):
            owner = Client(writer)
            await owner.open()
            owner.create(f"/a{number}", 1)
            owner.create(f"/b{number}", 1)
            await owner.answers(2)
        for session_id in writer.replica.sessions:
            writer.mode.tracker._table.closing(session_id)
            writer.mode.expirer._unwritten[session_id] = None
        for left in (2, 1, 0):
            writer.mode.expirer.expire(0)
            await until(lambda: not writer.committer.in_flight_count)
            assert len(writer.replica.sessions) == left


@on_loop
async def test_the_parents_of_a_large_session_are_repaired_without_waiting_for_ticks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Until the repair, a restarting server loads their old pzxid, and setWatches fires no child watch there."""
    monkeypatch.setattr(lease_close, "PLANNED_EPHEMERALS_MAX", 2)
    async with three_bridges(tmp_path, PATIENT) as three:
        writer = three.bridges[three.leader()]
        owner = Client(writer)
        await owner.open()
        for number in range(100):
            owner.create(f"/{number}")
            owner.create(f"/{number}/e", 1)
        await owner.answers(200)
        owner.send(opcodes.CLOSE_SESSION)
        await owner.answers(1)
        await until(lambda: not writer.committer.in_flight_count)
        restarted = three.others()[0]
        await until(lambda: three.bridges[restarted].replica.zxid == writer.replica.zxid)
        await three.members.stop(restarted)
        await three.members.start(restarted)
        loaded = await three.start(restarted)
        await until(lambda: loaded.replica.zxid == writer.replica.zxid)
        for number in range(100):
            assert loaded.replica.znodes[f"/{number}"].pzxid == writer.replica.znodes[f"/{number}"].pzxid


@on_loop
async def test_a_session_that_was_active_since_the_last_report_is_reported_again(tmp_path: Path) -> None:
    """This holds within one tick too. The writer's ticks have another phase, so it could expire the session early."""
    async with three_bridges(tmp_path) as three:
        bridge = three.bridges[three.others()[0]]
        client = Client(bridge)
        await client.open()
        touches = bridge.mode.touches
        for _ in range(3):
            touches.report()
            assert client.session_id not in touches._touched
            client.send(opcodes.PING, xid=-2)
            assert client.session_id in touches._touched


@on_loop
async def test_a_new_timeout_is_stored_when_a_client_reconnects_to_the_same_server(tmp_path: Path) -> None:
    """The writer expires the session, and knows only the stored timeout."""
    async with three_bridges(tmp_path) as three:
        bridge = three.bridges[three.others()[0]]
        client, again = Client(bridge), Client(bridge)
        client.timeout_ms, again.timeout_ms = 19 * TICK_MS, 20 * TICK_MS
        await client.open()
        await again.open(client.session_id, client.password)
        assert client.transport.is_closed
        assert bridge.replica.sessions[client.session_id].timeout_ms == 20 * TICK_MS


@on_loop
async def test_a_snapshot_on_a_running_server_is_applied_as_a_difference(tmp_path: Path) -> None:
    """Watches fire for the difference, and clients stay connected.

    A client is disconnected if its write's outcome was skipped, or if it has a watch that may have missed an event.
    """
    settings: dict[str, float] = {"kept_entries": 0, "checkpoint_interval_s": 0.02}
    async with three_bridges(tmp_path, settings) as three:
        away = three.others()[0]
        writer = Client(three.bridges[three.leader()])
        watcher, asking, waiting = (Client(three.bridges[away]) for _ in range(3))
        for client in (writer, watcher, asking, waiting):
            await client.open()
        writer.create("/seen")
        writer.create("/gone")
        await writer.answers(2)
        await until(lambda: "/gone" in three.bridges[away].replica.znodes)
        watcher.get_data("/seen", True)
        watcher.get_data("/gone", True)
        await watcher.answers(2)
        waiting.send(opcodes.EXISTS, ExistsRequest("/brief", True).encode())
        await waiting.answers(1)
        three.members.cut.add(away)
        writer.create("/brief")
        writer.send(opcodes.DELETE, DeleteRequest("/brief", -1).encode())
        await writer.answers(2)
        asking.create("/asked")
        writer.set_data("/seen", b"new")
        writer.send(opcodes.DELETE, DeleteRequest("/gone", -1).encode())
        await writer.answers(2)
        leading = three.members.members[three.leader()]
        # After that checkpoint, the entries that the other member lacks are truncated.
        await until(lambda: leading.counts.checkpoint_revision == leading.revision())
        three.members.cut.clear()
        await until(lambda: bool(three.members.witnesses[away].replaced))
        events = await watcher.answers(2)
        assert [event.xid for event in events] == [-1, -1]
        assert (watcher.client.is_closing, waiting.client.is_closing) == (False, True)
        assert asking.transport.is_closed or [reply.code for reply in await asking.answers(1)] == [0]
        await until(lambda: three.bridges[away].replica.zxid == three.bridges[three.leader()].replica.zxid)
        three.bridges[away].replica.check_invariants()
        assert "/gone" not in three.bridges[away].replica.znodes


@on_loop
async def test_a_deposed_writer_learns_its_successor_from_a_snapshot(tmp_path: Path) -> None:
    """The snapshot contains the fence, which names the writer."""
    settings: dict[str, float] = {"kept_entries": 0, "checkpoint_interval_s": 0.02}
    async with three_bridges(tmp_path, settings) as three:
        deposed = three.leader()
        log = three.members.members[deposed]._log
        three.members.cut.add(deposed)
        rest = [bridge for name, bridge in three.bridges.items() if name != deposed]
        await until(lambda: any(bridge.committer.can_submit for bridge in rest))
        elsewhere = Client(rest[0])
        await elsewhere.open()
        elsewhere.create("/x")
        await elsewhere.answers(1)
        logs = [member._log for name, member in three.members.members.items() if name != deposed]
        while not all(other.first_index() > log.last_index() + 1 for other in logs):
            elsewhere.set_data("/x")
            await elsewhere.answers(1)
        three.members.cut.clear()
        await until(lambda: bool(three.members.witnesses[deposed].replaced))
        client = Client(three.bridges[deposed])
        await client.open()
        client.create("/y")
        assert [reply.code for reply in await client.answers(1)] == [0]


@on_loop
async def test_a_session_that_has_moved_is_not_ended_by_its_old_connection(tmp_path: Path) -> None:
    """The old connection's server keeps the session as open, so that it can expire it if it becomes the writer."""
    async with three_bridges(tmp_path) as three:
        first, second = (three.bridges[name] for name in three.others())
        old, new = Client(first), Client(second)
        await old.open()
        await until(lambda: old.session_id in second.replica.sessions)
        new.connect(old.session_id, old.password)
        old.send(opcodes.CLOSE_SESSION)
        await until(lambda: bool(new.transport.written))
        link = first.mode.link
        await until(lambda: link is not None and not link.undecided_count)
        session = first.mode.tracker._table.get(old.session_id)
        assert session is not None and not session.is_closing


@on_loop
async def test_a_session_whose_close_was_not_decided_stays_open(tmp_path: Path) -> None:
    """Its client has disconnected, so the close is not sent to the next writer, and the session has to expire."""
    async with three_bridges(tmp_path) as three:
        deposed = three.leader()
        asked = [three.bridges[name] for name in three.others()]
        clients = [Client(bridge) for bridge in asked]
        for client in clients:
            await client.open()
        three.members.cut.add(deposed)
        for client in clients:
            client.send(opcodes.CLOSE_SESSION)
            client.client.connection_lost(None)
        await until(lambda: any(bridge.committer.can_submit for bridge in asked))
        links = [bridge.mode.link for bridge in asked]
        await until(lambda: not any(link is None or link.undecided_count for link in links))
        for bridge, client in zip(asked, clients, strict=True):
            session = bridge.mode.tracker._table.get(client.session_id)
            assert session is not None and not session.is_closing


@on_loop
async def test_forwarded_writes_go_to_the_next_writer_when_the_disk_is_full(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        full = three.leader()
        client = Client(three.bridges[three.others()[0]])
        await client.open()
        three.members.members[full]._driver.set_log_full(True)
        for number in range(30):
            client.create(f"/n{number}")
        assert [reply.code for reply in await client.answers(30)] == [0] * 30
        assert three.leader() != full
        three.members.members[full]._driver.set_log_full(False)


@on_loop
async def test_without_a_leader_only_read_only_clients_are_served(tmp_path: Path) -> None:
    async with three_bridges(tmp_path, has_quorum=True) as three:
        name, other = three.others()
        bridge = three.bridges[name]
        elsewhere, client = Client(three.bridges[other]), Client(bridge)
        await elsewhere.open()
        await client.open()
        client.create("/x")
        await client.answers(1)
        three.members.cut.add(name)
        await until(lambda: client.transport.is_closed)
        refused = Client(bridge)
        refused.connect()
        assert refused.transport.is_closed and not refused.transport.written
        for session_id, password in ((0, bytes(16)), (client.session_id, client.password)):
            reader = Client(bridge)
            reader.is_read_only = True
            await reader.open(session_id, password)
            reader.get_data("/x")
            reader.set_data("/x")
            reader.send(opcodes.SYNC, bytes(4))
            assert [reply.code for reply in await reader.answers(3)] == [0, NOT_READ_ONLY, NOT_READ_ONLY]
        assert reader.session_id == client.session_id
        elsewhere.set_data("/x", b"", 0)
        assert [reply.code for reply in await elsewhere.answers(1)] == [0], "the majority keeps serving its clients"
        three.members.cut.clear()
        await until(lambda: reader.transport.is_closed)
        again = Client(bridge)
        await again.open(client.session_id, client.password)
        again.set_data("/x", b"", 1)
        assert [reply.code for reply in await again.answers(1)] == [0]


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
    """ZooKeeper allows this, although the store adds no member while another is down.

    A member that was just added through etcd's API, and is not in the record yet, stays.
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
        three.members.cut.add(host)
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
    """Yields a client of that server, and each host's server id, once all three servers are in the record."""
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
    async with three_bridges(tmp_path, PATIENT, has_quorum=True, election_ms=PATIENT_MS) as three:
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
    async with three_bridges(tmp_path, PATIENT, has_quorum=True, election_ms=PATIENT_MS) as three:
        asked, changed = three.leader(), three.others()[0]
        async with _reconfiguring(three, asked) as (client, numbers):
            line = f"server.{numbers[changed]}={changed}:2380:3380|second:2380:3380;2181"
            client.send(opcodes.RECONFIG, ReconfigRequest(line, None, None, -1).encode())
            assert [reply.code for reply in await client.answers(1)] == [0]
        urls = [tuple(one.peer_urls) for one in three.members.members[asked].admin.members()]
        assert (f"http://{changed}:2380", "http://second:2380") in urls


@on_loop
async def test_a_record_that_cannot_be_read_is_not_written_again_and_again(tmp_path: Path) -> None:
    async with three_bridges(tmp_path, PATIENT, has_quorum=True, election_ms=PATIENT_MS) as three:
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
    """Otherwise the writer would add it to the record again, and it would be listed after the client's reply."""
    monkeypatch.setattr(reconfig, "RETRY_TIMEOUT_S", 0.3)
    async with three_bridges(tmp_path, PATIENT, has_quorum=True, election_ms=PATIENT_MS) as three:
        asked = three.others()[0]
        config = three.bridges[asked].replica.znodes["/zookeeper/config"]
        async with _reconfiguring(three, asked) as (client, numbers):
            before = config.data
            three.members.connected_s.update({one.member_id: 0.0 for one in three.members.members.values()})
            client.send(opcodes.RECONFIG, ReconfigRequest(None, str(numbers[asked]), None, -1).encode())
            (reply,) = await client.answers(1)
        assert (reply.code, config.data) == (NEW_CONFIG_NO_QUORUM, before)


@on_loop
async def test_a_reconnect_during_the_sessions_close_is_dropped_and_then_refused(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        writer = three.bridges[three.leader()]
        client = Client(three.bridges[three.others()[0]])
        await client.open()
        await until(lambda: client.session_id in writer.replica.sessions)
        writer.mode.expirer._unwritten[client.session_id] = None
        writer.mode.expirer.write_close(client.session_id)
        again = Client(writer)
        again.connect(client.session_id, client.password)
        assert again.transport.is_closed and not again.transport.written
        await until(lambda: client.session_id not in writer.replica.sessions)
        late = Client(writer)
        late.connect(client.session_id, client.password)
        await until(lambda: bool(late.transport.written))
        assert late.transport.written[8:12] == bytes(4), "a timeout of 0: it has expired"


@on_loop
async def test_a_reconfig_whose_outcome_is_unknown_gets_no_error_code(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first attempt times out and may still be applied, whatever errors the later ones get."""
    errors = [RequestTimedOut()]

    async def remove_member(admin: Administration, member_id: int) -> None:
        raise errors.pop() if errors else UnhealthyCluster()

    monkeypatch.setattr(reconfig, "RETRY_TIMEOUT_S", 0.3)
    monkeypatch.setattr(Administration, "remove_member", remove_member)
    async with three_bridges(tmp_path, PATIENT, has_quorum=True, election_ms=PATIENT_MS) as three:
        asked, leaving = three.others()
        async with _reconfiguring(three, asked) as (client, numbers):
            client.send(opcodes.RECONFIG, ReconfigRequest(None, str(numbers[leaving]), None, -1).encode())
            await until(lambda: client.transport.is_closed or bool(client.transport.written))
        assert not errors and not client.transport.written
