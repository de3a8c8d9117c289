"""Tests an etcd watch that loses events but keeps reporting progress.

No write may succeed on the basis of the stale in-memory tree, and the server must reload the tree.
"""

from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.scale import scaled
from tests.simulation.external.clients import (
    COUNTED,
    EPHEMERAL,
    SEQUENTIAL,
    WRITES,
    make_due_container,
    start_two_bridges,
)
from tests.simulation.external.world import ExternalWorld, run_shared
from tests.simulation.harness.zookeeper.client import OPEN
from tests.simulation.harness.zookeeper.peer import Peer
from zkbridge import opcodes
from zkbridge.errors import BAD_VERSION, NO_AUTH, NO_NODE, NODE_EXISTS, NOT_EMPTY
from zkbridge.jute.multi import MultiRequest
from zkbridge.jute.records import ACL, CheckVersionRequest, Id, SetACLRequest, SetDataRequest
from zkbridge.keyspace.keys import Keyspace

READ_ONLY = [ACL(1, Id("world", "anyone"))]


class TwoBridges:
    """Two servers with a client each. `here` uses the server that misses events, and `there` uses the other."""

    def __init__(self, world):
        self.world = world
        self.stale = world.backends[0]
        self.here, self.there = [world.open_session(bridge) for bridge in world.bridges]

    def seen(self, write):
        write()
        self.world.settle()
        self.here.take()

    def missed(self, write):
        self.stale.is_dropping_events = True
        self.seen(write)
        self.stale.is_dropping_events = False

    def replies(self):
        self.world.settle()
        return self.here.take()

    def codes(self):
        return [reply.code for reply in self.replies()]


def run_two(tmp_path, steps, reload_count=1):
    """Runs `steps` on two servers. Checks that the tree is reloaded `reload_count` times and ends up equal on both."""

    async def script(world):
        for _ in range(2):
            await world.start_bridge(tmp_path)
        two = TwoBridges(world)
        two.seen(lambda: two.there.create("/p"))
        with capture_logs() as lines:
            steps(two)
            world.settle()
        assert [line["event"] for line in lines].count("tree_read_anew") == reload_count
        await world.start_bridge(tmp_path)  # The store still holds a tree that loads.

    run_shared(script)


def set_acl(peer: Peer, path, acl):
    peer.send(opcodes.SET_ACL, SetACLRequest(path, acl, -1).encode())


def multi_codes(reply):
    """Returns the error code of each operation in the reply to a failed multi."""
    return [
        int.from_bytes(reply.body[at + 9 : at + 13], "big", signed=True) for at in range(0, len(reply.body) - 9, 13)
    ]


@pytest.mark.parametrize("has_acl", [False, True])
def test_a_set_with_an_outdated_version_is_refused(tmp_path, has_acl):
    def steps(two):
        if has_acl:
            two.seen(lambda: set_acl(two.there, "/p", OPEN))
        two.missed(lambda: two.there.set_data("/p"))
        two.here.set_data("/p", version=0)
        assert two.codes() == [BAD_VERSION]

    run_two(tmp_path, steps)


def test_a_set_with_the_current_version_succeeds(tmp_path):
    def steps(two):
        two.missed(lambda: two.there.set_data("/p"))
        two.here.set_data("/p", version=1)
        assert two.codes() == [0]

    run_two(tmp_path, steps)


@pytest.mark.parametrize("path", ["/", "/p"])
def test_a_missed_acl_is_enforced(tmp_path, path):
    def steps(two):
        two.missed(lambda: set_acl(two.there, path, READ_ONLY))
        two.here.create(f"{path.rstrip('/')}/child")
        assert two.codes() == [NO_AUTH]

    run_two(tmp_path, steps)


def test_a_missed_znode_is_not_overwritten(tmp_path):
    def steps(two):
        two.missed(lambda: two.there.create("/p/lock"))
        two.here.create("/p/lock")
        assert two.codes() == [NODE_EXISTS]

    run_two(tmp_path, steps)


def test_a_sequential_name_is_not_given_twice(tmp_path):
    def steps(two):
        two.missed(lambda: (two.there.create("/p/a-", SEQUENTIAL), two.there.delete("/p/a-0000000000")))
        two.here.create("/p/a-", SEQUENTIAL)
        assert [reply.body[4:] for reply in two.replies()] == [b"/p/a-0000000001"]

    run_two(tmp_path, steps)


def test_a_deleted_znode_gets_no_child(tmp_path):
    def steps(two):
        two.missed(lambda: two.there.delete("/p"))
        two.here.create("/p/child")
        assert two.codes() == [NO_NODE]

    run_two(tmp_path, steps)


@pytest.mark.parametrize("sees_sibling", [False, True])
def test_a_znode_with_a_missed_child_is_not_deleted(tmp_path, sees_sibling):
    """The server has missed the creation of a child.

    With `sees_sibling` the server receives later changes of the parent's children, so the mod_revision that it knows
    for the parent's child metadata is current.
    """

    def steps(two):
        two.missed(lambda: two.there.create("/p/child"))
        if sees_sibling:
            two.seen(lambda: (two.there.create("/p/sibling"), two.there.delete("/p/sibling")))
        two.here.delete("/p")
        assert two.codes() == [NOT_EMPTY]

    run_two(tmp_path, steps)


def test_a_znode_with_an_ephemeral_of_a_missed_session_is_not_deleted(tmp_path):
    def steps(two):
        owner = Peer(two.world.bridges[1])
        two.missed(owner.connect)
        two.seen(lambda: owner.create("/p/child", EPHEMERAL))
        two.here.delete("/p")
        assert two.codes() == [NOT_EMPTY]

    run_two(tmp_path, steps)


def test_a_znode_is_deleted_although_the_revocation_of_its_childs_lease_was_missed(tmp_path):
    def steps(two):
        two.seen(lambda: two.there.create("/p/child", EPHEMERAL))
        two.missed(lambda: two.world.store.revoke(two.there.session_id))
        two.here.delete("/p")
        assert two.codes() == [0]

    run_two(tmp_path, steps)


def test_a_container_with_a_missed_child_is_not_reaped(tmp_path):
    def steps(two):
        two.seen(lambda: make_due_container(two.there, "/c"))
        two.missed(lambda: two.there.create("/c/child"))
        two.seen(lambda: two.world.bridges[0].mode.reaper.reap("/c"))
        assert Keyspace().znode_key("/c") in two.world.store.keys

    run_two(tmp_path, steps)


@pytest.mark.parametrize("writes", [False, True])
def test_a_check_of_an_outdated_version_fails_its_multi(tmp_path, writes):
    def steps(two):
        others = [f"/other{number}" for number in range(20)]
        two.seen(lambda: [two.there.create(path) for path in others])
        two.missed(lambda: two.there.set_data("/p"))
        operations = [(opcodes.CHECK, CheckVersionRequest(path, 0)) for path in ("/p", *others)]
        if writes:
            operations.append((opcodes.SET_DATA, SetDataRequest(others[0], b"", -1)))
        two.here.send(opcodes.MULTI, MultiRequest(operations).encode())
        assert [multi_codes(reply)[0] for reply in two.replies()] == [BAD_VERSION]

    run_two(tmp_path, steps)


def test_a_race_on_one_key_does_not_hide_a_missed_event_of_another(tmp_path):
    def steps(two):
        two.seen(lambda: two.there.create("/busy"))
        two.missed(lambda: two.there.set_data("/p"))
        two.there.set_data("/busy")
        assert two.world.backends[1].send()
        checks = [CheckVersionRequest("/p", 0), CheckVersionRequest("/busy", -1)]
        two.here.send(opcodes.MULTI, MultiRequest([(opcodes.CHECK, check) for check in checks]).encode())
        assert [multi_codes(reply)[0] for reply in two.replies()] == [BAD_VERSION]

    run_two(tmp_path, steps)


def test_a_session_that_moved_away_writes_nothing_here(tmp_path):
    def steps(two):
        session = two.world.bridges[0].replica.sessions[two.here.session_id]
        two.missed(lambda: Peer(two.world.bridges[1]).connect(session.session_id, session.password))
        two.here.set_data("/p")
        assert two.codes() == [] and two.here.transport.is_closed
        assert two.world.bridges[1].replica.znodes["/p"].version == 0

    run_two(tmp_path, steps)


def test_a_close_spares_the_znode_that_replaced_its_ephemeral(tmp_path):
    def steps(two):
        two.seen(lambda: two.here.create("/p/e", EPHEMERAL))
        two.missed(lambda: (two.there.delete("/p/e"), two.there.create("/p/e")))
        two.here.send(opcodes.CLOSE_SESSION)
        assert two.codes() == [0]
        assert "/p/e" in two.world.bridges[1].replica.znodes

    run_two(tmp_path, steps)


def test_only_the_stale_write_of_a_merged_transaction_loses(tmp_path):
    def steps(two):
        other = two.world.open_session(two.world.bridges[0])
        two.missed(lambda: two.there.set_data("/p"))
        two.here.set_data("/p", version=0)
        other.create("/unrelated")
        assert two.codes() == [BAD_VERSION]
        assert 2 in two.stale.batch_sizes and [code for _, code in other.codes()] == [0]

    run_two(tmp_path, steps)


def test_progress_that_overtakes_the_bridges_own_write_causes_a_reload(tmp_path):
    def steps(two):
        two.here.set_data("/p")
        assert two.stale.send()
        two.stale.is_dropping_events = True
        assert two.stale.watch()
        two.stale.is_dropping_events = False

    run_two(tmp_path, steps)


def test_the_reload_fires_the_watches_of_missed_changes_only(tmp_path):
    def steps(two):
        two.seen(lambda: two.there.create("/quiet"))
        two.seen(lambda: [two.here.get_data(path, watch=True) for path in ("/p", "/quiet")])
        two.missed(lambda: two.there.set_data("/p"))
        two.there.set_data("/p")
        assert [reply.body[12:] for reply in two.replies()] == [b"/p"]

    run_two(tmp_path, steps)


def test_a_race_lost_to_a_znode_that_is_gone_again_causes_no_reload(tmp_path):
    def steps(two):
        away = two.world.backends[1]
        two.there.create("/p/lock")
        assert away.send() and away.answer()
        two.here.set_data("/p/lock")
        assert two.stale.send()
        two.there.delete("/p/lock")
        assert away.send()
        while two.stale.watch():
            pass
        assert two.codes() == [NO_NODE]

    run_two(tmp_path, steps, reload_count=0)


@pytest.mark.parametrize("seed", range(scaled(40)))
def test_no_acknowledged_write_is_lost_whichever_events_are_missed(tmp_path: Path, seed: int) -> None:
    async def script(world: ExternalWorld) -> None:
        clients = await start_two_bridges(world, tmp_path)
        for _ in range(WRITES):
            clients.write()
            for backend in world.backends:
                backend.is_dropping_events = world.random.random() < 0.1
            for _ in range(world.random.randrange(8)):
                world.step()
            clients.read()
        for backend in world.backends:
            backend.is_dropping_events = False
        for _ in range(2):
            world.settle()
            clients.read()
        assert clients.all_answered()
        assert sum(backend.reload_count for backend in world.backends) > 0
        # A server may still lack a change that no later write or event has touched.
        for backend in world.backends:
            backend.reload("the test compares the replicas")
        for bridge in world.bridges * 3:
            world.settle()
            bridge.mode.parents.repair()
        world.settle()
        loaded = await world.start_bridge(tmp_path)
        assert 0 < clients.done <= loaded.replica.znodes[COUNTED].version <= clients.done + clients.unknown

    run_shared(script, seed)
