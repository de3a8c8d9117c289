"""Loading the tree while the store keeps applying writes."""

import asyncio
from pathlib import Path

from structlog.testing import capture_logs

from tests.simulation.bridge.memory_backend import MemoryBackend
from tests.unit.etcdcore.member.fakes import on_loop
from tests.unit.zkbridge.server.test_feed import znode
from tests.waiting import until
from zkbridge.config.load import Config
from zkbridge.keyspace.keys import Keyspace
from zkbridge.server.app import Bridge
from zkbridge.server.loading import load_tree
from zkbridge.server.standalone import StandaloneMode

KEYSPACE = Keyspace()


@on_loop
async def test_the_load_restarts_when_its_revision_is_compacted(tmp_path: Path) -> None:
    backend = MemoryBackend()
    bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path), backend))

    def begins() -> None:
        """Simulates another server that creates three znodes."""
        for revision, path in enumerate(("/a", "/b", "/c"), 2):
            backend.put(znode(path, revision))

    def goes_on() -> None:
        """Simulates further writes that happen while the tree is being loaded."""
        backend.delete(KEYSPACE.znode_key("/a"))
        backend.put(znode("/d", 6))

    backend.meanwhile = [begins, goes_on]
    with capture_logs() as lines:
        found = await load_tree(
            backend, bridge.mode.feed, bridge.replica, KEYSPACE, bridge.mode.subscribe(), asyncio.Event()
        )
        assert found is not None
        bridge.mode.feed.loaded(found.fence_value)
    assert [line["event"] for line in lines] == ["tree_loaded_anew"] * 2
    bridge.replica.check_invariants()
    assert {path for path in bridge.replica.znodes if len(path) == 2} == {"/b", "/c", "/d"}
    assert bridge.replica.zxid == backend.revision() == 6


@on_loop
async def test_a_start_that_waits_to_reload_the_tree_can_be_stopped(tmp_path: Path) -> None:
    backend = MemoryBackend()
    backend.late_barriers = []
    backend.meanwhile = [lambda: None]
    stop = asyncio.Event()
    async with asyncio.TaskGroup() as group:
        start = group.create_task(Bridge(StandaloneMode(Config(data_dir=tmp_path), backend)).start(stop))
        await until(lambda: bool(backend.late_barriers))
        stop.set()
        assert not await start
