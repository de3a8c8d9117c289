"""Tests sessions on several servers that share an etcd: which server owns a session, and which server expires it."""

from pathlib import Path

import pytest

from tests.simulation.external.clients import (
    EPHEMERAL,
    EPHEMERAL_SEQUENTIAL,
)
from tests.simulation.external.world import ExternalWorld, run_shared
from tests.simulation.harness.zookeeper.peer import Peer
from zkbridge import opcodes
from zkbridge.jute.records import DeleteRequest
from zkbridge.server.app import Bridge
from zkbridge.server.clock import monotonic_ms

TIMEOUT_MS = 10_000
TICK_MS = 2_000


def password_of(bridge: Bridge, session_id: int) -> bytes:
    return bridge.replica.sessions[session_id].password


def pass_time(bridge: Bridge, from_ms: int, ms: int) -> None:
    """Advances the server's session clock by `ms`, without any client activity."""
    for now_ms in range(from_ms, from_ms + ms + 1, TICK_MS // 2):
        bridge.mode.expirer.expire(now_ms)


def test_a_session_moves_with_its_client_to_another_bridge(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        first, second = [await world.start_bridge(tmp_path) for _ in range(2)]
        old = world.open_session(first)
        old.create("/e", EPHEMERAL)
        world.settle()
        new = Peer(second)
        new.connect(old.session_id, password_of(first, old.session_id))
        # The old connection's last write comes too late, because the session's key has moved by then.
        assert world.backends[1].send()
        old.create("/late")
        world.settle()
        new.take()
        assert new.session_id == old.session_id
        assert old.transport.is_closed and not new.transport.is_closed
        assert "/late" not in second.replica.znodes
        new.create("/f", EPHEMERAL)
        world.settle()
        assert [code for _, code in new.codes()] == [0]
        assert {second.replica.znodes[path].owner for path in ("/e", "/f")} == {new.session_id}

    run_shared(script)


def test_a_reconnecting_client_sees_the_writes_of_its_previous_connection(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path)
        last = world.open_session(bridge)
        last.create("/e", EPHEMERAL)
        back = Peer(bridge)
        back.connect(last.session_id, password_of(bridge, last.session_id))
        back.get_data("/e")
        world.settle()
        assert [code for _, code in back.codes()] == [0]

    run_shared(script)


def test_a_new_session_is_found_by_a_bridge_whose_replica_does_not_have_it_yet(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        first, second = [await world.start_bridge(tmp_path) for _ in range(2)]
        near = world.backends[0]
        old = Peer(first)
        old.connect()
        while near.send() or near.answer() or near.watch():
            pass
        old.take()
        assert old.session_id not in second.replica.sessions
        new = Peer(second)
        new.connect(old.session_id, password_of(first, old.session_id))
        world.settle()
        new.take()
        assert new.session_id == old.session_id

    run_shared(script)


def test_a_wrong_password_moves_nothing(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        first, second = [await world.start_bridge(tmp_path) for _ in range(2)]
        old = world.open_session(first)
        thief = Peer(second)
        thief.connect(old.session_id, b"\x55" * 16)
        world.settle()
        thief.take()
        assert thief.session_id == 0 and thief.transport.is_closed
        assert not old.transport.is_closed

    run_shared(script)


def test_only_the_bridge_that_holds_a_session_expires_it(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        first, second = [await world.start_bridge(tmp_path) for _ in range(2)]
        peer = world.open_session(first)
        now_ms = monotonic_ms()
        pass_time(second, now_ms, 5 * TIMEOUT_MS)
        world.settle()
        assert peer.session_id in first.replica.sessions
        pass_time(first, now_ms, TIMEOUT_MS + 2 * TICK_MS)
        world.settle()
        assert peer.session_id not in second.replica.sessions
        assert peer.transport.is_closed

    run_shared(script)


def test_one_bridge_adopts_a_dead_bridges_sessions_and_grants_a_full_timeout(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        first, second, third = [await world.start_bridge(tmp_path) for _ in range(3)]
        peer = world.open_session(first)
        peer.create("/e", EPHEMERAL)
        world.settle()
        world.backends[0].die()
        now_ms = monotonic_ms()
        pass_time(third, now_ms, 5 * TIMEOUT_MS)
        pass_time(second, now_ms, TIMEOUT_MS - TICK_MS)
        world.settle()
        assert "/e" in third.replica.znodes
        pass_time(second, now_ms + TIMEOUT_MS, 3 * TICK_MS)
        world.settle()
        assert "/e" not in third.replica.znodes
        assert peer.session_id not in third.replica.sessions

    run_shared(script)


def test_a_lease_outlives_the_longest_silence_that_its_session_can_survive(tmp_path: Path) -> None:
    """The lease's TTL must cover three periods in a row.

    The last renewal may be a third of the session timeout before the client's server dies. The other servers notice the
    death after 12 s. Then the session gets a full timeout, which a reconnect may have increased.
    """

    async def script(world: ExternalWorld) -> None:
        first, second = [await world.start_bridge(tmp_path) for _ in range(2)]
        old = Peer(first)
        old.timeout_ms = 2 * TICK_MS
        old.connect()
        world.settle()
        old.take()
        new = Peer(second)
        new.timeout_ms = 20 * TICK_MS
        new.connect(old.session_id, password_of(first, old.session_id))
        world.settle()
        timeout_ms = first.replica.sessions[old.session_id].timeout_ms
        assert timeout_ms == new.timeout_ms
        assert 1000 * world.store.ttls_s[old.session_id] > timeout_ms // 3 + 12_000 + timeout_ms + TICK_MS

    run_shared(script)


def test_a_session_that_moved_to_another_bridge_is_not_expired(tmp_path: Path) -> None:
    """The old server is partitioned from etcd for a full timeout. It learns of the move only when its expiry fails."""

    async def script(world: ExternalWorld) -> None:
        first, second = [await world.start_bridge(tmp_path) for _ in range(2)]
        old = world.open_session(first)
        now_ms = monotonic_ms()
        new = Peer(second)
        new.connect(old.session_id, password_of(first, old.session_id))
        there = world.backends[1]
        while there.send() or there.answer() or there.watch():
            pass
        for _ in range(2):
            pass_time(first, now_ms, TIMEOUT_MS + 2 * TICK_MS)
            world.settle()
        assert old.session_id in second.replica.sessions
        assert not new.transport.is_closed

    run_shared(script)


def test_silent_sessions_end_together_though_they_have_one_busy_parent(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path)
        silent = [world.open_session(bridge) for _ in range(10)]
        silent[0].create("/p")
        world.settle()
        for peer in silent:
            peer.create("/p/e-", EPHEMERAL_SEQUENTIAL)
        world.settle()
        now_ms = monotonic_ms()
        busy = world.open_session(bridge)
        busy.create("/p/x")
        bridge.mode.expirer.expire(now_ms + TIMEOUT_MS + TICK_MS)
        bridge.mode.expirer.expire(now_ms + TIMEOUT_MS + 2 * TICK_MS)
        world.settle()
        assert bridge.replica.znodes["/p"].children == {"x"}

    run_shared(script)


@pytest.mark.parametrize("loses_race", [False, True])
def test_a_client_that_closes_its_session_need_not_wait_for_the_reply(tmp_path: Path, loses_race: bool) -> None:
    """ZooKeeper's C client sends the request and closes the socket at once. Another client writes to the same parent
    meanwhile.
    """

    async def script(world: ExternalWorld) -> None:
        bridges = [await world.start_bridge(tmp_path) for _ in range(2)]
        leaver = world.open_session(bridges[0])
        other = world.open_session(bridges[loses_race])
        leaver.create("/p")
        world.settle()
        leaver.create("/p/e", EPHEMERAL)
        world.settle()
        other.create("/p/x")
        assert world.backends[loses_race].send()
        leaver.send(opcodes.CLOSE_SESSION)
        leaver.client.connection_lost(None)
        world.settle()
        assert bridges[0].replica.znodes["/p"].children == {"x"}

    run_shared(script)


@pytest.mark.parametrize("is_made_again", [False, True])
def test_a_session_ends_though_another_client_has_just_deleted_its_ephemeral_and_the_parent(
    tmp_path: Path, is_made_again: bool
) -> None:
    """The server that closes the session has not seen the two deletes yet, so its first transaction must fail."""

    async def script(world: ExternalWorld) -> None:
        bridges = [await world.start_bridge(tmp_path) for _ in range(2)]
        leaver, other = [world.open_session(bridge) for bridge in bridges]
        leaver.create("/p")
        world.settle()
        leaver.create("/p/e", EPHEMERAL)
        world.settle()
        near, there = world.backends
        for path in ("/p/e", "/p"):
            other.send(opcodes.DELETE, DeleteRequest(path, -1).encode())
            while there.send() or there.answer():
                pass
        if is_made_again:
            other.create("/p")
            assert there.send()
        leaver.send(opcodes.CLOSE_SESSION)
        assert near.send()
        world.settle()
        assert leaver.session_id not in bridges[1].replica.sessions
        assert b"/zk/c/p" not in world.store.keys

    run_shared(script)


def test_a_session_ends_though_an_etcd_client_has_just_deleted_its_ephemeral(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path)
        leaver = world.open_session(bridge)
        leaver.create("/e", EPHEMERAL)
        world.settle()
        world.store.change((), [b"/zk/n/e"])
        leaver.send(opcodes.CLOSE_SESSION)
        assert world.backends[0].send()
        world.settle()
        assert leaver.session_id not in bridge.replica.sessions

    run_shared(script)
