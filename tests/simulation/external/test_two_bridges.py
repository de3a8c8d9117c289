"""Tests that the clients of two servers see consistent results when the servers write to one tree concurrently."""

from pathlib import Path

import pytest

from tests.scale import scaled
from tests.simulation.external.clients import (
    EPHEMERAL,
    EPHEMERAL_SEQUENTIAL,
    SEQUENTIAL,
    make_due_container,
)
from tests.simulation.external.store import LIMITS
from tests.simulation.external.world import ExternalWorld, run_shared
from tests.simulation.harness.zookeeper.client import OPEN
from zkbridge import opcodes
from zkbridge.backend.external.batches import Limits
from zkbridge.errors import NODE_EXISTS, NOT_EMPTY
from zkbridge.jute.multi import MultiOperation, MultiRequest
from zkbridge.jute.records import CreateRequest, DeleteRequest, SetACLRequest
from zkbridge.keyspace.keys import Keyspace

SEEDS = range(scaled(30))


@pytest.mark.parametrize("seed", SEEDS)
def test_sequential_names_of_two_bridges_are_all_there_and_none_twice(tmp_path: Path, seed: int) -> None:
    async def script(world: ExternalWorld) -> None:
        bridges = [await world.start_bridge(tmp_path) for _ in range(2)]
        peers = [world.open_session(bridge) for bridge in bridges for _ in range(3)]
        peers[0].create("/p")
        world.settle()
        names: list[bytes] = []
        for _ in range(4):
            for peer in peers:
                peer.create("/p/x-", SEQUENTIAL)
                for _ in range(world.random.randrange(6)):
                    world.step()
        world.settle()
        for peer in peers:
            replies = peer.take()
            own = [reply.body[4:] for reply in replies if reply.body.startswith(b"\0\0\0\x0f/p/x-")]
            assert own == sorted(own)
            names += own
        assert sorted(names) == [b"/p/x-%010d" % number for number in range(24)]

    run_shared(script, seed)


@pytest.mark.parametrize("seed", SEEDS)
def test_exactly_one_of_two_creates_of_a_znode_succeeds(tmp_path: Path, seed: int) -> None:
    async def script(world: ExternalWorld) -> None:
        peers = [world.open_session(await world.start_bridge(tmp_path)) for _ in range(2)]
        for number in range(10):
            for peer in peers:
                peer.create(f"/lock{number}")
                if world.random.random() < 0.5:
                    world.step()
        world.settle()
        codes = [[reply.code for reply in peer.take()] for peer in peers]
        assert [sorted(pair) for pair in zip(*codes, strict=True)] == [[NODE_EXISTS, 0]] * 10

    run_shared(script, seed)


@pytest.mark.parametrize("seed", SEEDS)
def test_a_sessions_writes_take_effect_in_their_order_over_lost_races(tmp_path: Path, seed: int) -> None:
    """One client sets /a and then /b to each number, so /b must never be ahead of /a.

    Meanwhile a client of the other server changes the ACL of /a, which forces retries of the writes to /a.
    """

    async def script(world: ExternalWorld) -> None:
        peers = [world.open_session(await world.start_bridge(tmp_path)) for _ in range(2)]
        for path in ("/a", "/b"):
            peers[0].create(path)
        world.settle()
        for peer in peers:
            peer.take()
        writer, rival = peers
        replica = world.bridges[1].replica
        for number in range(1, 30):
            for path in ("/a", "/b"):
                writer.set_data(path, b"%d" % number)
                if number % 3 == 0:
                    rival.send(opcodes.SET_ACL, SetACLRequest("/a", OPEN, -1).encode())
                for _ in range(world.random.randrange(5)):
                    world.step()
                    first, second = (int(replica.znodes[path].data or b"0") for path in ("/a", "/b"))
                    assert first >= second
        world.settle()
        replies = writer.take()
        assert [reply.xid for reply in replies] == sorted(reply.xid for reply in replies)
        assert {reply.code for reply in replies} == {0}
        assert replica.znodes["/b"].data == b"29"

    run_shared(script, seed)


def test_a_sessions_later_write_waits_for_the_retry_of_one_that_lost_a_race(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        writer, rival = [world.open_session(await world.start_bridge(tmp_path)) for _ in range(2)]
        for path in ("/a", "/b"):
            writer.create(path)
        world.settle()
        near, away = world.backends
        revision = world.store.revision
        rival.send(opcodes.SET_ACL, SetACLRequest("/a", OPEN, -1).encode())
        assert away.send()
        writer.set_data("/a")
        assert near.send()  # The other server's write commits first, so this write fails.
        writer.set_data("/b")
        assert not near.send()
        assert near.answer()
        assert not near.send()
        assert world.store.revision == revision + 1
        world.settle()
        assert [world.bridges[1].replica.znodes[path].mzxid for path in ("/a", "/b")] == [revision + 2] * 2

    run_shared(script)


def test_no_write_of_a_session_follows_one_with_an_unknown_outcome(tmp_path: Path) -> None:
    """A client writes a configuration and then a ready flag. The flag must never be set without the configuration."""

    async def script(world: ExternalWorld) -> None:
        writer, rival = [world.open_session(await world.start_bridge(tmp_path)) for _ in range(2)]
        for path in ("/config", "/ready"):
            writer.create(path)
        world.settle()
        near, away = world.backends
        rival.send(opcodes.SET_ACL, SetACLRequest("/config", OPEN, -1).encode())
        assert away.send()
        writer.set_data("/config", b"new")
        assert near.send()  # This write fails on a conflict, but etcd's response is lost.
        writer.set_data("/ready", b"yes")
        assert near.lose_answer()
        world.settle()
        assert writer.transport.is_closed
        assert [world.bridges[1].replica.znodes[path].data for path in ("/config", "/ready")] == [b"", b""]

    run_shared(script)


def test_no_write_of_a_session_follows_one_that_never_reached_the_store(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        writer = world.open_session(await world.start_bridge(tmp_path))
        for path in ("/config", "/ready"):
            writer.create(path)
        world.settle()
        outbox = world.backends[0].outbox
        writer.set_data("/config", b"new")
        (chain,) = outbox.take()
        writer.set_data("/ready", b"yes")
        outbox.failed(chain, "no endpoint answers", False)
        world.settle()
        assert writer.transport.is_closed
        assert [world.bridges[0].replica.znodes[path].data for path in ("/config", "/ready")] == [b"", b""]

    run_shared(script)


def test_concurrent_unrelated_writes_share_a_revision_and_siblings_never_do(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path)
        peers = [world.open_session(bridge) for _ in range(4)]
        for parent in ("/p", "/q"):
            peers[0].create(parent)
        world.settle()
        before = world.store.revision
        for peer, parent in zip(peers, ("/p", "/q", "/p", "/q"), strict=True):
            peer.create(f"{parent}/x-", SEQUENTIAL)
        world.settle()
        assert world.store.revision == before + 2
        for parent in ("/p", "/q"):
            czxids = [bridge.replica.znodes[f"{parent}/x-{number:010d}"].czxid for number in range(2)]
            assert czxids == [before + 1, before + 2]

    run_shared(script)


def test_an_error_is_confirmed_by_the_store_before_it_is_sent(tmp_path: Path) -> None:
    """The other server has already deleted the child, but the client's server has not received that event."""

    async def script(world: ExternalWorld) -> None:
        peers = [world.open_session(await world.start_bridge(tmp_path)) for _ in range(2)]
        here, there = peers
        here.create("/p")
        here.create("/p/child")
        world.settle()
        there.delete("/p/child")
        away, near = world.backends[1], world.backends[0]
        while away.send() or away.answer() or away.watch():
            pass
        here.take()
        here.delete("/p")
        near.send()
        near.answer()
        assert here.codes() == []
        world.settle()
        assert [code for _, code in here.codes()] == [0]
        here.create("/q")
        here.create("/q/child")
        here.delete("/q")
        world.settle()
        assert [code for _, code in here.codes()] == [0, 0, NOT_EMPTY]

    run_shared(script)


def test_a_create_of_a_znode_whose_key_an_etcd_client_deleted_is_answered(tmp_path: Path) -> None:
    """The znode stays in the tree because it has children, although its key is gone from the store."""

    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path)
        peer = world.open_session(bridge)
        for path in ("/a", "/a/b"):
            peer.create(path)
            world.settle()
        peer.take()
        world.store.change((), [Keyspace().znode_key("/a")])
        world.settle()
        peer.create("/a")
        assert sum(world.step() for _ in range(20)) < 20
        assert [code for _, code in peer.codes()] == [NODE_EXISTS]

    run_shared(script)


def test_a_failed_multi_that_read_more_than_a_transaction_compares_is_answered(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        here, there = [world.open_session(await world.start_bridge(tmp_path)) for _ in range(2)]
        there.create("/late")
        away = world.backends[1]
        while away.send() or away.answer() or away.watch():
            pass
        operations: list[tuple[int, MultiOperation]] = [
            (opcodes.CREATE, CreateRequest(f"/n{number}", b"", OPEN, 0)) for number in range(200)
        ]
        # This server has not received the creation of /late yet.
        operations.append((opcodes.CREATE, CreateRequest("/late", b"", OPEN, 0)))
        operations.append((opcodes.DELETE, DeleteRequest("/missing", -1)))
        xid = here.send(opcodes.MULTI, MultiRequest(operations).encode())
        world.settle()
        (reply,) = here.take()
        assert reply.xid == xid
        code_of_late = reply.body[201 * 13 - 4 : 201 * 13]
        assert int.from_bytes(code_of_late, "big", signed=True) == NODE_EXISTS

    run_shared(script)


@pytest.mark.parametrize("flags", [0, EPHEMERAL])
def test_a_multi_does_not_replace_a_znode_that_has_got_a_child_meanwhile(tmp_path: Path, flags: int) -> None:
    async def script(world: ExternalWorld) -> None:
        here, there = [world.open_session(await world.start_bridge(tmp_path)) for _ in range(2)]
        there.create("/a")
        world.settle()
        there.create("/a/child")
        assert world.backends[1].send()
        operations: list[tuple[int, MultiOperation]] = [
            (opcodes.DELETE, DeleteRequest("/a", -1)),
            (opcodes.CREATE, CreateRequest("/a", b"new", OPEN, flags)),
        ]
        here.send(opcodes.MULTI, MultiRequest(operations).encode())
        assert world.backends[0].send()
        world.settle()
        (reply,) = here.take()
        assert int.from_bytes(reply.body[9:13], "big", signed=True) == NOT_EMPTY
        assert all(bridge.replica.znodes["/a"].children == {"child"} for bridge in world.bridges)
        assert not any(backend.reload_count for backend in world.backends)

    run_shared(script)


def test_a_session_with_a_thousand_ephemerals_ends_in_one_revision(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        peers = [world.open_session(await world.start_bridge(tmp_path)) for _ in range(2)]
        owner, other = peers
        owner.create("/p")
        for _ in range(1000):
            owner.create("/p/x-", EPHEMERAL_SEQUENTIAL)
        world.settle()
        assert len(world.bridges[1].replica.znodes["/p"].children or ()) == 1000
        owner.take()
        xid = owner.send(opcodes.CLOSE_SESSION)
        world.settle()
        assert owner.codes() == [(xid, 0)]
        assert owner.session_id not in world.bridges[1].replica.sessions
        assert world.bridges[1].replica.znodes["/p"].children is None
        for bridge in world.bridges:
            bridge.mode.parents.repair()
        world.settle()
        other.take()

    run_shared(script)


def test_a_revoked_lease_updates_the_pzxid_of_all_parents_though_one_is_busy(tmp_path: Path) -> None:
    """A server that starts later must show the same Stat for each parent. `run_shared` compares the trees."""

    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path)
        owner, busy = [world.open_session(bridge) for _ in range(2)]
        for parent in ("/busy", "/quiet"):
            busy.create(parent)
            world.settle()
            owner.create(f"{parent}/e", EPHEMERAL)
        world.settle()
        world.store.revoke(owner.session_id)
        world.settle()
        busy.create("/busy/x")
        bridge.mode.parents.repair()
        world.settle()
        bridge.mode.parents.repair()
        world.settle()
        await world.start_bridge(tmp_path)

    run_shared(script)


def test_a_revoked_lease_updates_the_pzxid_of_many_parents_with_acls(tmp_path: Path) -> None:
    """A parent with an ACL needs more compares, and etcd limits the compares of one transaction."""

    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path)
        owner, other = [world.open_session(bridge) for _ in range(2)]
        parents = [f"/p{number}" for number in range(60)]
        for parent in parents:
            other.create(parent)
        world.settle()
        for parent in parents:
            other.send(opcodes.SET_ACL, SetACLRequest(parent, OPEN, -1).encode())
            owner.create(f"{parent}/e", EPHEMERAL)
        world.settle()
        world.store.revoke(owner.session_id)
        world.settle()
        for _ in range(3):
            bridge.mode.parents.repair()
            world.settle()
        await world.start_bridge(tmp_path)

    run_shared(script)


def test_a_session_ends_on_a_store_with_a_low_limit_of_operations(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path, Limits(16, 1 << 20, True))
        owner = world.open_session(bridge)
        for number in range(20):
            owner.create(f"/e{number}", EPHEMERAL)
        world.settle()
        owner.take()
        xid = owner.send(opcodes.CLOSE_SESSION)
        world.settle()
        assert owner.codes() == [(xid, 0)]
        assert not bridge.replica.sessions
        bridge.mode.parents.repair()

    run_shared(script)


def test_the_servers_own_reads_add_no_guards_to_the_next_write(tmp_path: Path) -> None:
    """The server's own cleanup reads more keys than one etcd transaction may compare.

    The keys belong to parents and containers that are already deleted. They must not become compares of the next client
    write.
    """

    async def script(world: ExternalWorld) -> None:
        first, second = [await world.start_bridge(tmp_path) for _ in range(2)]
        other, peer = world.open_session(first), world.open_session(second)
        for number in range(LIMITS.operations_max):
            make_due_container(other, f"/c{number}")
        world.settle()
        due = await second.mode.reaper.candidates()
        assert len(due) == LIMITS.operations_max
        for path in due:
            first.mode.reaper.reap(path)
            world.settle()
        for path in due:
            second.mode.reaper.reap(path)
        second.mode.parents.add(due)
        for _ in range(10):
            second.mode.parents.repair()
        peer.create("/new")
        world.settle()
        assert [code for _, code in peer.codes()] == [0]

    run_shared(script)


def test_a_container_is_reaped_though_its_parent_is_busy_but_a_znode_that_replaced_one_is_not(tmp_path: Path) -> None:
    async def script(world: ExternalWorld) -> None:
        bridge = await world.start_bridge(tmp_path)
        peer, busy = [world.open_session(bridge) for _ in range(2)]
        for path in ("/c", "/d"):
            make_due_container(peer, path)
        world.settle()
        peer.delete("/d")
        peer.create("/d")
        world.settle()
        busy.create("/x")
        for path in ("/c", "/d"):
            bridge.mode.reaper.reap(path)
        world.settle()
        assert "/c" not in bridge.replica.znodes and "/d" in bridge.replica.znodes

    run_shared(script)
