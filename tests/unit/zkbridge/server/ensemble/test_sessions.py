"""Tests that sessions can move between the servers of an ensemble, and that the leader expires sessions."""

import asyncio
from pathlib import Path

from tests.unit.etcdcore.member.fakes import on_loop
from tests.unit.zkbridge.server.ensemble.harness import TICK_MS, Client, three_bridges
from tests.waiting import until
from zkbridge import opcodes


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


@on_loop
async def test_a_session_that_was_active_since_the_last_report_is_reported_again(tmp_path: Path) -> None:
    """A follower must report the session even if it already did so in the same tick.

    The leader's ticks are not aligned with the follower's, so the leader could otherwise expire the session early.
    """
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
    """The leader expires sessions, and it knows only the timeout that is in the store."""
    async with three_bridges(tmp_path) as three:
        bridge = three.bridges[three.others()[0]]
        client, again = Client(bridge), Client(bridge)
        client.timeout_ms, again.timeout_ms = 19 * TICK_MS, 20 * TICK_MS
        await client.open()
        await again.open(client.session_id, client.password)
        assert client.transport.is_closed
        assert bridge.replica.sessions[client.session_id].timeout_ms == 20 * TICK_MS


@on_loop
async def test_a_session_that_has_moved_is_not_ended_by_its_old_connection(tmp_path: Path) -> None:
    """The old server must not mark the session as closing, or it could not expire the session as a later leader."""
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
    """The leader is lost before it commits closeSession, and the client has disconnected.

    So the request is not sent to the next leader, and the session has to expire instead.
    """
    async with three_bridges(tmp_path) as three:
        deposed = three.leader()
        asked = [three.bridges[name] for name in three.others()]
        clients = [Client(bridge) for bridge in asked]
        for client in clients:
            await client.open()
        three.members.isolated.add(deposed)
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
async def test_a_reconnect_during_the_sessions_close_is_dropped_and_then_refused(tmp_path: Path) -> None:
    async with three_bridges(tmp_path) as three:
        writer = three.bridges[three.leader()]
        client = Client(three.bridges[three.others()[0]])
        await client.open()
        await until(lambda: client.session_id in writer.replica.sessions)
        writer.mode.expirer._to_close[client.session_id] = None
        writer.mode.expirer.write_close(client.session_id)
        again = Client(writer)
        again.connect(client.session_id, client.password)
        assert again.transport.is_closed and not again.transport.written
        await until(lambda: client.session_id not in writer.replica.sessions)
        late = Client(writer)
        late.connect(client.session_id, client.password)
        await until(lambda: bool(late.transport.written))
        assert late.transport.written[8:12] == bytes(4), "a timeout of 0: it has expired"
