"""Runs three servers and their Raft members on one event loop. Messages are delivered without sockets, or dropped."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from tests.simulation.harness.zookeeper.peer import Peer, Reply
from tests.unit.etcdcore.member.ensemble import Ensemble, ensemble
from tests.waiting import until
from zkbridge.backend.embedded.store import EmbeddedBackend
from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.load import Config
from zkbridge.server.app import Bridge
from zkbridge.server.ensemble.mode import EnsembleMode

TICK_MS = 200
ELECTION_MS = 100
"""The election timeout that the servers use to detect the loss of a quorum. Raft has a separate timeout."""
UNREACHED_ELECTION_MS = 3_600_000
LONG_ELECTION_MS = 60_000
"""An election timeout so long that no server disconnects its clients during a test."""


class Bridges:
    """The three servers of a test ensemble. `bridges` maps the name of each Raft member to the member's server."""

    def __init__(self, members: Ensemble, path: Path, has_quorum: bool, election_ms: int) -> None:
        self.members = members
        self._election_ms = election_ms if has_quorum else UNREACHED_ELECTION_MS
        self._has_quorum = has_quorum
        self._path = path
        self.bridges: dict[str, Bridge] = {}

    async def start(self, name: str) -> Bridge:
        """Starts the named server without opening its client port, and waits until the server knows the leader."""
        settings = EnsembleSettings(name, "", "new", "", ("http://127.0.0.1:1",), (), 10, self._election_ms)
        config = Config(
            self._path / name,
            server_id=0,
            tick_time_ms=TICK_MS,
            min_session_timeout_ms=2 * TICK_MS,
            ensemble=settings,
            offers_read_only=True,
            reconfig_enabled=self._has_quorum,
            skip_acl=self._has_quorum,
        )
        bridge = Bridge(EnsembleMode(config, config.ensemble, EmbeddedBackend(self.members.members[name])))
        assert await bridge.start(asyncio.Event())
        self.bridges[name] = bridge
        return bridge

    def leader(self) -> str:
        """Returns the name of the leader, which is the server that commits all writes."""
        return next(name for name, bridge in self.bridges.items() if bridge.committer.can_submit)

    def others(self) -> list[str]:
        leader = self.leader()
        return [name for name in self.bridges if name != leader]


class Client(Peer):
    """A client connection whose replies a test can await."""

    def __init__(self, bridge: Bridge) -> None:
        super().__init__(bridge)
        self.replies: list[Reply] = []
        self.is_read_only = False

    async def open(self, session_id: int = 0, password: bytes = bytes(16)) -> None:
        self.connect(session_id, password, is_read_only=self.is_read_only)
        await until(lambda: bool(self.transport.written))
        self.password = bytes(self.transport.written[24:40])
        self.take()

    async def answers(self, count: int) -> list[Reply]:
        """Waits for the next `count` frames and returns them."""

        def are_there() -> bool:
            self.replies += self.take()
            return len(self.replies) >= count

        await until(are_there)
        taken, self.replies = self.replies[:count], self.replies[count:]
        return taken


@asynccontextmanager
async def three_bridges(
    path: Path, settings: dict[str, float] | None = None, has_quorum: bool = False, election_ms: int = ELECTION_MS
) -> AsyncIterator[Bridges]:
    """Starts an ensemble of three servers and yields it.

    With `has_quorum`, the servers allow reconfig, and disconnect their clients while there is no leader.
    """
    async with ensemble(path, settings or {}) as members:
        bridges = Bridges(members, path, has_quorum, election_ms)
        await members.leader()
        for name in list(members.members):
            await bridges.start(name)
        yield bridges
