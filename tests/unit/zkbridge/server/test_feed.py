"""Tests how a server follows its store through snapshots, writes by etcd clients, expired leases and dropped writes."""

import asyncio
from pathlib import Path

from structlog.testing import capture_logs

from tests.simulation.bridge.memory_backend import MemoryBackend
from tests.simulation.bridge.world import World, run_world
from zkbridge.backend.interface import StoreEvent
from zkbridge.commit.ordered import TakeOver
from zkbridge.config.load import Config
from zkbridge.errors import NO_NODE
from zkbridge.keyspace.changes import ReplicaLoader
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.records import encode_children, encode_znode
from zkbridge.server.app import Bridge
from zkbridge.server.standalone import StandaloneMode
from zkbridge.tree.acl import OPEN_ACL

KEYSPACE = Keyspace()


def znode(path: str, revision: int) -> StoreEvent:
    """Returns the store event of a znode that was created at `revision`."""
    return StoreEvent(True, KEYSPACE.znode_key(path), encode_znode(1, 1, 0, b"", 0, 0, OPEN_ACL), revision, revision, 0)


def test_a_snapshot_that_comes_while_the_tree_is_loaded_is_compared_with_the_whole_tree(tmp_path: Path) -> None:
    """The initial load reads an older revision, so its remaining pages may contain znodes that the snapshot lacks."""

    async def main() -> None:
        bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path), MemoryBackend()))
        loader = ReplicaLoader(bridge.replica, KEYSPACE)
        loader.add([znode("/a", 2)])
        bridge.mode.feed.state_read([znode("/a", 2), znode("/c", 9)])
        bridge.mode.feed.state_replaced(9)
        loader.add([znode("/b", 3)])
        loader.finish(3)
        bridge.mode.feed.loaded(b"")
        bridge.replica.check_invariants()
        assert {path for path in bridge.replica.znodes if len(path) == 2} == {"/a", "/c"}
        assert bridge.replica.zxid == 9

    asyncio.run(main())


def test_the_first_foreign_key_is_logged_and_its_revision_counts(tmp_path: Path) -> None:
    async def main() -> None:
        bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path), MemoryBackend()))
        bridge.mode.feed.loaded(b"")
        with capture_logs() as lines:
            for revision in (2, 3):
                bridge.mode.feed.revision_applied(revision, [StoreEvent(True, b"/zk/notes", b"hello", 2, revision, 0)])
        assert [(line["event"], line["key"]) for line in lines] == [("foreign_key_left_alone", "b'/zk/notes'")]
        assert bridge.replica.zxid == 3

    asyncio.run(main())


def test_no_session_ends_with_its_lease_while_the_tree_is_loaded(tmp_path: Path) -> None:
    """Loading a large tree can take longer than a lease's TTL, and no client can renew its session during the load."""

    async def main() -> None:
        bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path), MemoryBackend()))
        assert bridge.mode.store_listener.leases_expired([7]) == [7], "the store reports them again"
        bridge.mode.feed.loaded(b"")
        assert bridge.mode.store_listener.leases_expired([7]) == [], "no session has this lease"

    asyncio.run(main())


def test_an_unreadable_key_is_skipped_when_the_tree_is_reloaded(tmp_path: Path) -> None:
    """An etcd client wrote the key. The server also ignores such a key when it arrives as an ordinary event."""

    async def main() -> None:
        bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path), MemoryBackend()))
        bridge.mode.feed.loaded(b"")
        bridge.mode.feed.revision_applied(2, [znode("/a", 2)])
        keys = (b"/zk/c/a", b"/zk/n/a", b"/zk/n/\xff", b"/zk/s0000000000000007")
        with capture_logs() as lines:
            bridge.mode.feed.state_read(
                [*(StoreEvent(True, key, b"\x09\x00", 5, 5, 0) for key in keys), znode("/b", 6)]
            )
            bridge.mode.feed.state_replaced(9)
        assert [line["event"] for line in lines].count("foreign_write_ignored") == len(keys)
        assert {path for path in bridge.replica.znodes if len(path) == 2} == {"/a", "/b"}
        bridge.replica.check_invariants()

    asyncio.run(main())


def test_znodes_from_a_snapshot_need_no_parent_repair(tmp_path: Path) -> None:
    """Otherwise the server would needlessly write child metadata for each of these znodes once it became the leader."""

    async def script(world: World) -> None:
        feed, backend = world.bridge.mode.feed, world.backend
        revision = backend.revision() + 1
        known = [StoreEvent(True, key, *record) for key, record in backend.keys.items()]
        root = StoreEvent(True, KEYSPACE.children_key("/"), encode_children(1), revision, revision, 0)
        feed.state_read([*known, root, znode("/new", revision)])
        feed.state_replaced(revision + 1)
        written = len(backend.tokens)
        world.bridge.mode.parents.repair()
        assert len(backend.tokens) == written

    run_world(script, tmp_path)


def test_a_take_over_that_a_busy_store_dropped_is_retried_after_progress(tmp_path: Path) -> None:
    """A server can write only after its take-over transaction is applied.

    Without a retry, no server could write until the next leader change.
    """

    async def main() -> None:
        backend = MemoryBackend(is_automatic=False)
        bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path), backend))
        bridge.mode.subscribe()
        bridge.mode.feed.loaded(b"")
        bridge.mode.begin()
        backend.drop_newest()
        bridge.mode.feed.write_dropped(TakeOver(), "etcdserver: too many requests", True)
        bridge.mode.feed.batch_applied()
        backend.apply_all()
        assert bridge.committer.can_submit

    asyncio.run(main())


def test_writes_wait_for_a_foreign_one_also_if_the_store_drops_the_empty_transaction_behind_it(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        feed, backend, peer = world.bridge.mode.feed, world.backend, world.open_session()
        created = peer.create("/a")
        backend.apply_all()
        world.bridge.mode.store_listener.foreign_write_submitted([(KEYSPACE.znode_key("/a"), b"")])
        backend.drop_newest()
        feed.write_dropped(backend.tokens[-1], "etcdserver: too many requests", True)
        late = peer.set_data("/a")
        backend.delete(KEYSPACE.znode_key("/a"))
        feed.batch_applied()
        backend.apply_all()
        assert peer.codes() == [(created, 0), (late, NO_NODE)]

    run_world(script, tmp_path)
