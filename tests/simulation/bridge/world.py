"""A scripted setup of one server without sockets or disk. The test decides when the store applies each write."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from pathlib import Path
from unittest.mock import patch

from tests.simulation.bridge.memory_backend import MemoryBackend
from tests.simulation.harness.zookeeper.peer import Peer
from zkbridge.config.load import Config
from zkbridge.server.app import Bridge
from zkbridge.server.standalone import StandaloneMode


class World:
    """A running server on an in-memory store. The test decides when the store applies each write."""

    def __init__(self, bridge: Bridge, backend: MemoryBackend) -> None:
        self.bridge = bridge
        self.backend = backend

    def open_session(self) -> Peer:
        peer = Peer(self.bridge)
        peer.connect()
        self.backend.apply_all()
        peer.take()
        assert peer.session_id
        return peer


def run_world(
    script: Callable[[World], Awaitable[None]], tmp_path: Path, outstanding_limit: int = 1000, step_s: float = 0.0
) -> None:
    """Starts a server, runs the script, and checks the invariants of the in-memory tree and of the watches.

    The clock that limits long work in one event-loop iteration advances by `step_s` each time it is read.
    """

    async def main() -> None:
        backend = MemoryBackend(is_automatic=False)
        bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path, global_outstanding_limit=outstanding_limit), backend))
        async with asyncio.TaskGroup() as group:
            started = group.create_task(bridge.start(asyncio.Event()))
            while not started.done():
                await asyncio.sleep(0)
                if hasattr(backend, "sink"):
                    backend.apply_all()
            await script(World(bridge, backend))
        backend.apply_all()
        bridge.replica.check_invariants()
        bridge.watches.check_invariants()
        assert bridge.committer.in_flight_count == 0

    with patch("etcdcore.slicing.monotonic", itertools.count(0.0, step_s).__next__):
        asyncio.run(main())
