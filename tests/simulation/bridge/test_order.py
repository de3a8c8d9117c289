"""Order of answers, errors, events and reads while writes are in flight. Source: docs/zookeeper-protocol.md#order."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.simulation.bridge.world import World, run_world
from tests.simulation.harness.zookeeper.client import OPEN
from tests.simulation.harness.zookeeper.peer import Peer
from zkbridge import opcodes
from zkbridge.backend.interface import WriteToken
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.errors import NODE_EXISTS, OK, SYSTEM_ERROR, UNIMPLEMENTED
from zkbridge.jute.records import ACL, AuthPacket, CreateRequest, DeleteRequest, Id, SetACLRequest, SyncRequest
from zkbridge.plan.plan import Plan

EVENT_XID = -1


def test_a_read_waits_only_for_its_own_sessions_writes(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        writer, reader = world.open_session(), world.open_session()
        created = writer.create("/a")
        read = writer.get_data("/a")
        other = reader.get_data("/a")
        assert writer.codes() == []
        assert reader.codes() == [(other, -101)]
        world.backend.apply_all()
        assert writer.codes() == [(created, OK), (read, OK)]

    run_world(script, tmp_path)


def test_a_reconnecting_client_sees_the_writes_of_its_previous_connection(tmp_path: Path) -> None:
    """Otherwise the client would repeat its create and get two ephemerals.

    ZooKeeper has one request queue for the old and the new connection.
    """

    async def script(world: World) -> None:
        last = world.open_session()
        last.create("/a")
        session = last.client.session
        assert session is not None
        back = Peer(world.bridge)
        back.connect(session.session_id, session.password)
        read = back.get_data("/a")
        world.backend.apply_all()
        assert back.codes() == [(read, OK)]
        assert last.client.is_closing

    run_world(script, tmp_path)


def test_a_client_can_reconnect_after_abandoning_a_handshake_that_waited_for_its_writes(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        last = world.open_session()
        last.create("/a")
        session = last.client.session
        assert session is not None
        gone = Peer(world.bridge)
        gone.connect(session.session_id, session.password)
        gone.client.connection_lost(None)
        world.backend.apply_all()
        assert session.holder is None
        back = Peer(world.bridge)
        back.connect(session.session_id, session.password)
        read = back.get_data("/a")
        assert back.codes() == [(read, OK)]

    run_world(script, tmp_path)


def test_an_error_about_a_write_in_flight_is_answered_only_when_that_write_is_decided(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        first, second = world.open_session(), world.open_session()
        first.create("/a")
        refused = second.create("/a")
        assert second.codes() == []
        world.backend.apply_all()
        assert second.codes() == [(refused, NODE_EXISTS)]

    run_world(script, tmp_path)


def test_a_read_after_a_sync_does_not_show_later_writes(tmp_path: Path) -> None:
    """A sync may take longer than a write. ZooKeeper executes a client's requests in the order in which they came."""

    async def script(world: World) -> None:
        peer = world.open_session()
        peer.create("/a")
        world.backend.apply_all()
        peer.take()
        world.backend.late_barriers = []
        for path in ("/a", "/b"):
            peer.send(opcodes.SYNC, SyncRequest(path).encode())
            peer.get_data("/a")
            peer.set_data("/a", b"new")
            peer.create("/a/child")
        world.backend.apply_all()
        assert peer.take() == []
        world.backend.reach_barriers()
        world.backend.apply_all()
        replies = peer.take()
        assert [reply.code for reply in replies] == [OK, OK, OK, OK, OK, OK, OK, NODE_EXISTS]
        assert [reply.body[:4] for reply in replies[1::4]] == [bytes(4), b"\0\0\0\3"]

    run_world(script, tmp_path)


def test_the_event_of_a_write_is_sent_before_its_reply(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        peer = world.open_session()
        peer.create("/a")
        world.backend.apply_all()
        peer.get_data("/a", watch=True)
        peer.take()
        write = peer.set_data("/a")
        world.backend.apply_all()
        assert [xid for xid, _ in peer.codes()] == [EVENT_XID, write]

    run_world(script, tmp_path)


def test_a_write_of_a_session_whose_key_is_gone_fails_and_those_behind_it_are_planned_again(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        dead, alive = world.open_session(), world.open_session()
        # The store revokes the lease without the server knowing, as it does when it has lost contact with a server.
        world.backend.revoke_lease(dead.session_id)
        dead.create("/a")
        child = alive.create("/a/b")
        other = alive.create("/c")
        world.backend.apply_all()
        assert dead.codes() == [] and dead.transport.is_closed
        world.backend.apply_all()
        # The create of /a/b was validated against /a, whose own create was never applied.
        assert alive.codes() == [(child, -101), (other, OK)]
        assert "/a" not in world.bridge.replica.znodes

    run_world(script, tmp_path)


def test_an_error_that_depends_on_a_rejected_write_is_not_sent(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        dead, alive, other = world.open_session(), world.open_session(), world.open_session()
        world.backend.revoke_lease(dead.session_id)
        dead.create("/a")
        # Both replies depend on the pending create of /a: one is an error about /a, and the other waits for that
        # create.
        exists = alive.create("/a")
        missing = other.set_data("/none")
        behind = other.get_data("/a")
        world.backend.apply_all()
        world.backend.apply_all()
        assert alive.codes() == [(exists, OK)], "no other client created /a"
        assert other.codes()[0] == (missing, -101)
        assert behind > missing

    run_world(script, tmp_path)


def test_a_reply_that_waits_for_a_write_is_sent_even_if_that_write_is_rejected(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        dead, alive = world.open_session(), world.open_session()
        world.backend.revoke_lease(dead.session_id)
        dead.create("/a")
        missing = alive.set_data("/none")
        world.backend.apply_all()
        # No later write follows that could trigger the reply.
        assert alive.codes() == [(missing, -101)]

    run_world(script, tmp_path)


def test_an_acl_change_of_a_node_in_flight_waits_until_its_revision_is_known(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        writer, admin = world.open_session(), world.open_session()
        writer.create("/a")
        world.backend.apply_all()
        writer.set_data("/a")
        request = SetACLRequest("/a", [ACL(1, Id("world", "anyone"))], -1).encode()
        changed = admin.send(opcodes.SET_ACL, request)
        behind = admin.create("/b")
        assert admin.codes() == []
        world.backend.apply_one()
        # Both are planned and submitted now, and no answer comes before they are applied.
        assert world.bridge.committer.in_flight_count == 2
        assert admin.codes() == []
        world.backend.apply_all()
        assert admin.codes() == [(changed, OK), (behind, OK)]
        znode = world.bridge.replica.znodes["/a"]
        assert znode.aversion == 1
        assert znode.mzxid < world.bridge.replica.zxid - 1

    run_world(script, tmp_path)


def test_an_error_is_not_sent_early_to_a_client_that_waited_for_an_older_write(tmp_path: Path) -> None:
    """The error depends on a pending write. The client's own older write completes first, which must not release the
    error.
    """

    async def script(world: World) -> None:
        admin, other, dead = world.open_session(), world.open_session(), world.open_session()
        admin.create("/a")
        world.backend.apply_all()
        admin.take()
        written = admin.set_data("/a")
        other.create("/b")
        changed = admin.send(opcodes.SET_ACL, SetACLRequest("/a", OPEN, -1).encode())
        world.backend.revoke_lease(dead.session_id)
        dead.send(opcodes.DELETE, DeleteRequest("/a", -1).encode())
        world.backend.apply_all()
        assert admin.codes() == [(written, OK), (changed, OK)], "/a was never deleted"

    run_world(script, tmp_path)


@pytest.mark.parametrize("opcode", [opcodes.SET_DATA, opcodes.CREATE])
def test_an_acl_change_is_not_starved_by_continuous_writes_to_its_znode(tmp_path: Path, opcode: int) -> None:
    async def script(world: World) -> None:
        busy, admin = world.open_session(), world.open_session()
        busy.create("/a")
        world.backend.apply_all()
        busy.set_data("/a")
        changed = admin.send(opcodes.SET_ACL, SetACLRequest("/a", OPEN, -1).encode())
        count = 0
        while count < 20 and not world.bridge.replica.znodes["/a"].aversion:
            count += 1
            if opcode == opcodes.SET_DATA:
                busy.set_data("/a")
            else:
                busy.create("/a/n-", 2)
            world.backend.apply_one()
        assert count < 5
        world.backend.apply_all()
        assert admin.codes() == [(changed, OK)]
        assert [code for _, code in busy.codes()] == [OK] * (count + 2)

    run_world(script, tmp_path)


def test_a_connection_whose_request_cannot_be_planned_yet_is_woken_once(tmp_path: Path) -> None:
    """Otherwise every failed attempt to process the waiting request would register one more wake-up call."""

    async def script(world: World) -> None:
        busy, admin = world.open_session(), world.open_session()
        busy.create("/a")
        admin.send(opcodes.SET_ACL, SetACLRequest("/a", OPEN, -1).encode())
        admin.send(77)
        admin.send(78)
        create = _last_token(world)
        assert isinstance(create, Plan)
        assert len(create.waiters or ()) == 1
        world.backend.apply_all()

    run_world(script, tmp_path)


def test_a_sync_is_answered_in_request_order(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        peer = world.open_session()
        sync = peer.send(opcodes.SYNC, SyncRequest("/").encode())
        read = peer.get_data("/")
        assert peer.codes() == []
        world.backend.apply_all()
        assert peer.codes() == [(sync, OK), (read, OK)]

    run_world(script, tmp_path)


def test_auth_is_answered_at_once_and_applies_only_to_later_requests(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        peer = world.open_session()
        before = peer.send(opcodes.CREATE, _create_for_auth("/before"))
        auth = peer.send(opcodes.AUTH, AuthPacket(0, "digest", b"user:secret").encode(), xid=-4)
        write = peer.create("/a")
        after = peer.send(opcodes.CREATE, _create_for_auth("/after"))
        assert peer.codes()[-1:] == [(auth, OK)]
        world.backend.apply_all()
        answers = dict(peer.codes())
        assert answers[write] == OK and answers[after] == OK
        assert before not in answers  # It was refused at once, because the client had no identity yet.

    run_world(script, tmp_path)


def test_an_unknown_opcode_is_answered_in_order_and_closes_the_connection(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        peer = world.open_session()
        write = peer.create("/a")
        unknown = peer.send(99)
        peer.create("/never")
        world.backend.apply_all()
        assert peer.codes() == [(write, OK), (unknown, UNIMPLEMENTED)]
        assert peer.transport.is_closed

    run_world(script, tmp_path)


def test_while_the_store_is_unwritable_writes_are_refused_and_reads_are_served(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        peer = world.open_session()
        world.bridge.mode.store_listener.write_state_changed("disk full")
        refused = peer.create("/a")
        read = peer.get_data("/")
        assert peer.codes() == [(refused, SYSTEM_ERROR), (read, OK)]
        world.bridge.mode.store_listener.write_state_changed(None)
        taken = peer.create("/a")
        world.backend.apply_all()
        assert peer.codes() == [(taken, OK)]

    run_world(script, tmp_path)


def test_a_lost_fence_is_retaken_when_the_store_is_writable_again(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        peer = world.open_session()
        committer = world.bridge.committer
        assert isinstance(committer, OrderedCommitter)
        fence_key = committer.fence_key
        value, created, modified, lease = world.backend.keys[fence_key]
        # An etcd client has overwritten the fence key, and the disk is full when the server tries to restore the key.
        world.backend.keys[fence_key] = (value, created, modified + 1, lease)
        waiting = peer.create("/a")
        world.backend.apply_one()
        take_over = committer.take_over_token
        world.backend.drop_newest()
        world.backend.sink.write_dropped(take_over, "disk full", True)
        world.backend.apply_all()
        assert peer.codes() == []
        world.bridge.mode.store_listener.write_state_changed("disk full")
        world.bridge.mode.store_listener.write_state_changed(None)
        world.backend.apply_all()
        world.backend.apply_all()
        assert peer.codes() == [(waiting, OK)]

    run_world(script, tmp_path)


def test_a_dropped_write_leaves_nothing_on_the_overlay(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        peer, other = world.open_session(), world.open_session()
        dropped = peer.create("/a")
        token = _last_token(world)
        world.backend.drop_newest()
        world.backend.sink.write_dropped(token, "disk full", True)
        assert peer.codes() == [(dropped, SYSTEM_ERROR)]
        orphan = other.create("/a/b")
        world.backend.apply_all()
        assert other.codes() == [(orphan, -101)]

    run_world(script, tmp_path)


def test_a_write_with_an_unknown_outcome_closes_its_connection(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        peer = world.open_session()
        peer.create("/a")
        token = _last_token(world)
        world.backend.drop_newest()
        world.backend.sink.write_dropped(token, "stopping", False)
        assert peer.codes() == []
        assert peer.transport.is_closed

    run_world(script, tmp_path)


def _create_for_auth(path: str) -> bytes:
    return CreateRequest(path, b"", [ACL(31, Id("auth", ""))], 0).encode()


def _last_token(world: World) -> WriteToken:
    return world.backend.tokens[-1]
