"""Tests that followers forward writes to the leader, and that each server answers clients from its own copy of the
data.
"""

import asyncio
from pathlib import Path

from etcdcore import DeleteRange, Put
from tests.unit.etcdcore.member.fakes import on_loop, submit
from tests.unit.zkbridge.server.ensemble.harness import LONG_ELECTION_MS, Client, three_bridges
from tests.waiting import until
from zkbridge import opcodes
from zkbridge.errors import BAD_VERSION, NO_NODE, NODE_EXISTS
from zkbridge.jute.records import (
    ACL,
    DeleteRequest,
    ExistsRequest,
    Id,
    SetACLRequest,
)
from zkbridge.protocol.four_letter import monitor_values
from zkbridge.server.app import Bridge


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
    """`mntr` shows the server id of the server that commits all writes. That is the leader, also after an election."""

    def named(bridge: Bridge) -> bool:
        status = bridge.mode.quorum_status()
        return status.writer_id == status.leader_id != -1

    async with three_bridges(tmp_path, has_quorum=True) as three:
        first = three.leader()
        await until(lambda: all(named(bridge) for bridge in three.bridges.values()))
        three.members.isolated.add(first)
        rest = [bridge for name, bridge in three.bridges.items() if name != first]
        await until(lambda: any(bridge.committer.can_submit for bridge in rest))
        await until(lambda: all(named(bridge) for bridge in rest))


@on_loop
async def test_mntr_reports_the_count_and_lag_of_forwarded_requests(tmp_path: Path) -> None:
    def shown(name: str, key: str) -> int:
        """Returns the value of `key` in the `mntr` output of the named server."""
        return int(dict(monitor_values(three.bridges[name].ports.status.summary()))[f"zkbridge_{key}"])

    async with three_bridges(tmp_path, has_quorum=True, election_ms=LONG_ELECTION_MS) as three:
        writer, asking = three.leader(), three.others()[0]
        client = Client(three.bridges[asking])
        await client.open()
        client.create("/x")
        await client.answers(1)
        client.set_data("/x")
        # The ACL change waits until the previous write has a result.
        client.send(opcodes.SET_ACL, SetACLRequest("/x", [ACL(31, Id("world", "anyone"))], -1).encode())
        forwards, waiting = set(), set()
        while len(client.replies) < 2:
            client.replies += client.take()
            forwards.add(shown(asking, "forwards"))
            waiting.add(shown(writer, "forwards_waiting"))
            await asyncio.sleep(0)
        assert [reply.code for reply in await client.answers(2)] == [0, 0]
        assert (max(forwards), max(waiting)) == (2, 1)
        three.members.isolated.update(three.bridges)
        client.set_data("/x")
        await until(lambda: shown(asking, "forward_lag_ms") > 0)
        three.members.isolated.clear()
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
                three.members.isolated.add(writer)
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
        three.members.isolated.add(writer)
        for version in range(30):
            client.set_data("/x", b"", version)
        await until(lambda: any(three.bridges[name].committer.can_submit for name in three.bridges if name != writer))
        assert not client.take(), "the partitioned writer acknowledges nothing"
        three.members.isolated.clear()
        assert [reply.code for reply in await client.answers(30)] == [0] * 30


@on_loop
async def test_writes_continue_after_an_etcd_client_has_changed_the_fence(tmp_path: Path) -> None:
    """The fence is the key that names the only server that may write.

    The leader must notice the change of that key although it has no write of its own in flight that would fail.
    """
    async with three_bridges(tmp_path) as three:
        client = Client(three.bridges[three.others()[0]])
        await client.open()
        member = three.members.members[three.leader()]
        for touch in (Put(b"/zk/w", b"mine"), DeleteRange(b"/zk/w")):
            await submit(member, touch).future
            client.create("/n-", 2)
            assert [reply.code for reply in await client.answers(1)] == [0]


@on_loop
async def test_a_snapshot_on_a_running_server_is_applied_as_a_difference(tmp_path: Path) -> None:
    """Watches fire for the znodes that the snapshot changes, and most clients stay connected.

    A client is disconnected if the snapshot hides the outcome of its write, or an event for one of its watches.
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
        three.members.isolated.add(away)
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
        three.members.isolated.clear()
        await until(lambda: bool(three.members.recorders[away].replaced))
        events = await watcher.answers(2)
        assert [event.xid for event in events] == [-1, -1]
        assert (watcher.client.is_closing, waiting.client.is_closing) == (False, True)
        assert asking.transport.is_closed or [reply.code for reply in await asking.answers(1)] == [0]
        await until(lambda: three.bridges[away].replica.zxid == three.bridges[three.leader()].replica.zxid)
        three.bridges[away].replica.check_invariants()
        assert "/gone" not in three.bridges[away].replica.znodes


@on_loop
async def test_a_deposed_writer_learns_its_successor_from_a_snapshot(tmp_path: Path) -> None:
    """The snapshot contains the fence key, whose value names the server that may write now."""
    settings: dict[str, float] = {"kept_entries": 0, "checkpoint_interval_s": 0.02}
    async with three_bridges(tmp_path, settings) as three:
        deposed = three.leader()
        log = three.members.members[deposed]._log
        three.members.isolated.add(deposed)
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
        three.members.isolated.clear()
        await until(lambda: bool(three.members.recorders[deposed].replaced))
        client = Client(three.bridges[deposed])
        await client.open()
        client.create("/y")
        assert [reply.code for reply in await client.answers(1)] == [0]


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
