"""Tests loading the in-memory tree from the store, and applying revisions that this server did not write."""

import pytest

from etcdcore.varint import encode_varint
from tests.property.plan.world import KEYSPACE
from tests.unit.zkbridge.plan.worlds import NOW_MS, SESSION, World, create
from zkbridge.backend.interface import StoreEvent
from zkbridge.jute.records import DeleteRequest
from zkbridge.keyspace.changes import ReplicaLoader, changes_from_events, unsettled_parents
from zkbridge.keyspace.records import KeyspaceError, encode_format, encode_znode
from zkbridge.keyspace.replacement import Replacement
from zkbridge.plan.plan import MUST_WAIT, Plan
from zkbridge.plan.session import plan_settle_parents
from zkbridge.tree.acl import AclEntry
from zkbridge.tree.changes import (
    Change,
    CreatedCountSet,
    DataSet,
    RecordSet,
    SessionClosed,
    ZnodeCreated,
    ZnodeDeleted,
)
from zkbridge.tree.replica import Replica


def lease_ended(world: World) -> tuple[list[Change], list[str]]:
    """Expires the session's lease in the store, and applies the resulting events to the in-memory tree.

    Returns the tree changes, and the parents whose stored child metadata is now out of date.
    """
    store = world.store
    store.revision += 1
    keys = [key for key, record in store.records.items() if record.lease == SESSION]
    events = [StoreEvent(False, key, b"", 0, store.revision, 0) for key in keys]
    for key in keys:
        del store.records[key]
    changes = changes_from_events(events, world.replica, KEYSPACE)
    unsettled = unsettled_parents(changes, world.replica)
    world.replica.apply(store.revision, changes)
    return changes, unsettled


def test_the_end_of_a_lease_is_the_close_of_its_session() -> None:
    world = World()
    world.create("/p")
    world.create("/p/e", flags=1)
    changes, _ = lease_ended(world)
    assert [type(change) for change in changes] == [ZnodeDeleted, SessionClosed]
    assert world.replica.znodes["/p"].pzxid == world.store.revision
    assert world.replica.sessions == {}
    world.replica.check_invariants()


def test_the_pzxid_that_a_lease_moved_is_settled_by_one_plan() -> None:
    world = World()
    world.create("/p")
    world.create("/p/e", flags=1)
    _, parents = lease_ended(world)
    ended = world.store.revision
    assert parents == ["/p"]
    assert world.store.load().znodes["/p"].pzxid != ended
    plan = plan_settle_parents(parents, world.overlay, world.context)
    assert isinstance(plan, Plan)
    world.done(plan)
    assert world.store.revision > ended
    assert world.replica.znodes["/p"].pzxid == ended
    assert world.store.load().znodes["/p"].stat() == world.replica.znodes["/p"].stat()


def test_settling_waits_for_plans_in_flight() -> None:
    world = World()
    world.create("/p")
    world.hold = True
    world.create("/p/x")
    assert plan_settle_parents(["/p"], world.overlay, world.context) == MUST_WAIT


def test_a_planned_delete_leaves_nothing_to_settle() -> None:
    world = World()
    world.create("/p")
    plan = world.multi((2, DeleteRequest("/p", -1)), create("/q"))
    assert isinstance(plan, Plan)
    assert unsettled_parents([ZnodeDeleted("/p"), CreatedCountSet("/", 2)], Replica()) == []
    assert unsettled_parents([ZnodeDeleted("/p/x"), ZnodeDeleted("/p")], Replica()) == ["/"]


def test_foreign_deletes_go_children_first_and_creates_parents_first() -> None:
    world = World()
    world.create("/a")
    world.create("/a/b")
    revision = world.store.revision + 1
    events = [
        StoreEvent(False, b"/zk/n/a", b"", 0, revision, 0),
        StoreEvent(False, b"/zk/n/a/b", b"", 0, revision, 0),
        StoreEvent(True, b"/zk/n/c/d", encode_znode(1, 1, 0, None), revision, revision, 0),
        StoreEvent(True, b"/zk/n/c", encode_znode(1, 1, 0, None), revision, revision, 0),
    ]
    changes = changes_from_events(events, world.replica, KEYSPACE)
    assert [(type(change), change.path) for change in changes if isinstance(change, (ZnodeCreated, ZnodeDeleted))] == [
        (ZnodeDeleted, "/a/b"),
        (ZnodeDeleted, "/a"),
        (ZnodeCreated, "/c"),
        (ZnodeCreated, "/c/d"),
    ]


def test_keys_outside_the_tree_are_ignored() -> None:
    foreign = [StoreEvent(True, key, b"\xff", 1, 1, 0) for key in (b"/zk/w", b"/zk/b1", b"/zk", b"/other/n/a")]
    assert changes_from_events(foreign, Replica(), KEYSPACE) == []


@pytest.mark.parametrize("name", [b"new/n/a", b"config", b"staging/format", b"seed", b"n", b"n\xff", b"other"])
@pytest.mark.parametrize("value", [b"", b"hello"])
def test_a_key_that_only_begins_like_one_of_the_trees_is_left_alone(name: bytes, value: bytes) -> None:
    """A key such as /zk/new/n/a resembles the tree's keys, such as /zk/n/a, but may belong to another tree.

    Such a key must be ignored in a watch event, in the initial load and in a reload.
    """
    event = StoreEvent(True, b"/zk/" + name, value, 5, 5, 0)
    assert changes_from_events([event], Replica(), KEYSPACE) == []
    loader = ReplicaLoader(Replica(), KEYSPACE)
    loader.add([event])
    loader.finish(5)
    assert (loader.foreign_count, loader.foreign_key) == (1, event.key)
    replacement = Replacement(Replica(), KEYSPACE)
    replacement.add([event, StoreEvent(True, b"/zk/", value, 5, 5, 0)])
    assert replacement.finish(5) == []


def test_an_older_childrens_key_does_not_count_for_a_newer_znode() -> None:
    world = World()
    world.create("/a")
    world.create("/a/b")
    stale = world.store.records[b"/zk/c/a"]
    world.delete("/a/b")
    world.delete("/a")
    world.create("/a")
    world.store.records[b"/zk/c/a"] = stale
    assert world.store.load().znodes["/a"].stat() == world.replica.znodes["/a"].stat()


def test_a_store_that_cannot_be_understood_is_refused() -> None:
    loader = ReplicaLoader(Replica(), KEYSPACE)
    with pytest.raises(KeyspaceError, match="no parent"):
        loader.add([StoreEvent(True, b"/zk/n/a/b", encode_znode(1, 1, 0, None), 5, 5, 0)])
    with pytest.raises(KeyspaceError, match="schema version 9"):
        loader.add([StoreEvent(True, b"/zk/format", encode_format(9), 5, 5, 0)])
    with pytest.raises(KeyspaceError, match="ends beyond"):
        loader.add([StoreEvent(True, b"/zk/n/a", b"\x09\x00", 5, 5, 0)])


# Foreign puts that change metadata


def foreign_put(world: World, path: str, value: bytes) -> tuple[list[Change], list[str]]:
    """Simulates an etcd client's put of a znode's key. Returns the changes and the reported problems."""
    old = world.store.records.get(KEYSPACE.znode_key(path))
    revision = world.store.revision + 1
    created = revision if old is None else old.create_revision
    problems: list[str] = []
    event = StoreEvent(True, KEYSPACE.znode_key(path), value, created, revision, 0)
    return changes_from_events([event], world.replica, KEYSPACE, problems), problems


def test_a_foreign_acl_is_taken_at_once_and_fires_no_data_watch_if_it_leaves_mzxid_alone() -> None:
    world = World()
    world.create("/a", data=b"d")
    znode = world.replica.znodes["/a"]
    acl = (AclEntry(1, "digest", "u:h"),)
    value = encode_znode(NOW_MS, NOW_MS, 0, b"d", 4, 0, acl, mzxid=znode.mzxid)
    changes, _ = foreign_put(world, "/a", value)
    assert [type(change) for change in changes] == [RecordSet]
    world.replica.apply(world.store.revision + 1, changes)
    assert (znode.acl, znode.aversion, znode.mzxid) == (acl, 4, znode.czxid)
    changes, _ = foreign_put(world, "/a", encode_znode(NOW_MS, NOW_MS, 0, b"d", 4, 0, acl))
    assert [type(change) for change in changes] == [DataSet]


def test_a_foreign_owner_makes_an_ephemeral_of_an_open_session_only() -> None:
    world = World()
    world.create("/a")
    world.create("/a/b")
    changes, problems = foreign_put(world, "/a/b", encode_znode(1, 1, 0, None, owner=SESSION))
    assert problems == []
    world.replica.apply(world.store.revision + 1, changes)
    assert world.replica.ephemerals[SESSION].ordered() == ["/a/b"]
    for path, owner, reason in (
        ("/a", SESSION, "cannot become an ephemeral"),
        ("/c", 77, "not an open session"),
        ("/a/b/c", 0, "its parent is an ephemeral"),
    ):
        changes, problems = foreign_put(world, path, encode_znode(1, 1, 0, None, owner=owner))
        assert changes == [] and reason in problems[0]


def test_deleting_the_key_of_a_system_znode_resets_it() -> None:
    world = World()
    world.set_data("/zookeeper/config", b"ours")
    events = [StoreEvent(False, KEYSPACE.znode_key("/zookeeper/config"), b"", 0, world.store.revision + 1, 0)]
    world.replica.apply(world.store.revision + 1, changes_from_events(events, world.replica, KEYSPACE))
    fresh, znode = Replica().znodes["/zookeeper/config"], world.replica.znodes["/zookeeper/config"]
    assert (znode.stat(), znode.data, znode.acl) == (fresh.stat(), b"", fresh.acl)


@pytest.mark.parametrize(
    "value",
    [
        b"\x18" + encode_varint(2**31),  # version
        b"\x28" + encode_varint(2**31),  # aversion
        b"\x08" + encode_varint(2**63),  # ctime
        b"\x30" + encode_varint(2**64 - 1),  # owner
        b"\x41" + (-2).to_bytes(8, "little", signed=True),  # mzxid
        b"\x49" + (-1).to_bytes(8, "little", signed=True),  # czxid
    ],
)
def test_numbers_that_do_not_fit_a_stat_are_ignored_and_reported(value: bytes) -> None:
    changes, problems = foreign_put(World(), "/a", value)
    assert changes == [] and len(problems) == 1


def test_a_tree_with_children_under_an_ephemeral_is_refused_at_load() -> None:
    loader = ReplicaLoader(Replica(), KEYSPACE)
    loader.add([StoreEvent(True, b"/zk/n/e", encode_znode(1, 1, 0, None, owner=SESSION), 5, 5, 0)])
    loader.add([StoreEvent(True, b"/zk/n/e/child", encode_znode(1, 1, 0, None), 5, 5, 0)])
    with pytest.raises(KeyspaceError, match="ephemeral and has children"):
        loader.finish(5)
