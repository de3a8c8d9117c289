"""A scripted setup of several servers on one store. The test starts the servers and runs their steps."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from random import Random
from typing import Final
from unittest.mock import patch

from tests.simulation.external.store import LIMITS, SimulatedEtcd, StepBackend
from tests.simulation.harness.zookeeper.peer import Peer
from zkbridge.backend.external.batches import Limits
from zkbridge.config.load import Config
from zkbridge.server.app import Bridge
from zkbridge.server.external.mode import ExternalMode


class ExternalWorld:
    """Several servers on one `SimulatedEtcd`. The seed decides the order of their steps."""

    def __init__(self, seed: int) -> None:
        self.random: Final = Random(seed)
        self.store: Final = SimulatedEtcd()
        self.bridges: Final[list[Bridge]] = []
        self.backends: Final[list[StepBackend]] = []

    async def start_bridge(self, folder: Path, limits: Limits = LIMITS) -> Bridge:
        backend = StepBackend(self.store, limits)
        server_id = len(self.bridges) + 1
        bridge = Bridge(ExternalMode(Config(data_dir=folder, server_id=server_id), backend))
        assert await bridge.start(asyncio.Event())
        self.bridges.append(bridge)
        self.backends.append(backend)
        self.settle()
        return bridge

    def step(self) -> bool:
        """Delivers one randomly chosen message between a server and etcd. Returns False if there is none to deliver."""
        steps = [step for backend in self.backends for step in (backend.send, backend.answer, backend.watch)]
        self.random.shuffle(steps)
        return any(step() for step in steps)

    def settle(self) -> None:
        """Delivers messages between the servers and etcd until no transaction, response or event is in flight."""
        while self.step():
            pass

    def open_session(self, bridge: Bridge) -> Peer:
        peer = Peer(bridge)
        peer.connect()
        self.settle()
        peer.take()
        assert peer.session_id
        return peer

    def check(self) -> None:
        """Checks the invariants of every server's in-memory tree, and that all these trees are equal."""
        for bridge in self.bridges:
            bridge.replica.check_invariants()
            assert bridge.committer.in_flight_count == 0
        trees = [
            {path: (znode.data, znode.stat()) for path, znode in bridge.replica.znodes.items()}
            for bridge in self.bridges
        ]
        assert all(tree == trees[0] for tree in trees)


def run_shared(script: Callable[[ExternalWorld], Awaitable[None]], seed: int = 0) -> None:
    """Runs the script, delivers all messages that are still in flight, and checks the servers' in-memory trees."""

    async def main() -> None:
        world = ExternalWorld(seed)
        await script(world)
        world.settle()
        world.check()

    with patch("etcdcore.slicing.monotonic", return_value=0.0):
        asyncio.run(main())
