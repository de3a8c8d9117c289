"""Simulated machines and processes that run the product: a Raft member, a ZooKeeper server, or both."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Coroutine, Mapping
from pathlib import Path
from typing import Any, Final

from etcdcore.config.settings import MemberConfig
from etcdcore.member.member import Member
from etcdcore.member.ports import PeersPort
from tests.simulation.harness.disk import SimDisk, SimEngine, SimFileOps
from tests.simulation.harness.loop import SimLoop
from tests.simulation.harness.network import SimNetwork
from tests.simulation.harness.world import World
from zkbridge.backend.embedded.store import EmbeddedBackend
from zkbridge.config.load import Config
from zkbridge.server.app import Bridge
from zkbridge.server.ensemble.mode import EnsembleMode
from zkbridge.server.mode import Mode
from zkbridge.server.standalone import StandaloneMode
from zkbridge.tree.znode import is_session_owner

DATA_DIR: Final = Path("/nowhere/simulated")
FIRST_PORT: Final = 2181
MEMBER_TICK_MS: Final = 50
REAPING_MS: Final = 500


class Process:
    """A process with its own event loop. A subclass builds the product in `_open` and runs it in `_serve`."""

    def __init__(self, world: World, name: str) -> None:
        self.name: Final = name
        self.loop: Final = SimLoop(world, name)  # type: ignore[abstract]  # The unimplemented methods raise.
        self.outcome: BaseException | str | None = None
        """None until the process exits by itself. Then "stopped", or the exception that ended it."""
        self.loop.run(self._start)

    def _start(self) -> None:
        self._open()
        self.loop.create_task(self._record_outcome(), name="serve")

    def _open(self) -> None:
        raise NotImplementedError

    async def _serve(self) -> None:
        raise NotImplementedError

    async def _record_outcome(self) -> None:
        try:
            await self._serve()
        except BaseException as error:
            self.outcome = error
            raise
        self.outcome = "stopped"

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Runs the coroutine as a task of this process."""
        self.loop.call_soon(lambda: self.loop.create_task(work, name="work"))

    def kill(self) -> None:
        """Ends the process immediately, as kill -9 does."""
        self.loop.kill()

    def dispose(self) -> None:
        """Frees the memory of a killed process at the end of a run."""
        self.loop.run(self.loop.dispose)


class MemberProcess(Process):
    """A simulated process that runs a Raft member on its machine's disk."""

    def __init__(self, machine: Machine, name: str) -> None:
        self.machine: Final = machine
        self.file_ops: Final = SimFileOps(machine.disk)
        self.engine: Final = SimEngine(machine.disk)
        super().__init__(machine.world, name)

    def _open(self) -> None:
        self.loop.wall_clock_offset_s = self.machine.wall_clock_offset_s
        self.member = self.machine.open_member(self)

    async def _serve(self) -> None:
        await self.member.serve()

    def ask_to_stop(self) -> None:
        """Begins a graceful shutdown, as SIGTERM does."""
        self.spawn(self.member.stop())

    def kill(self) -> None:
        self.file_ops.is_dead = True
        self.engine.is_dead = True
        super().kill()


class BridgeProcess(Process):
    """A simulated process that serves ZooKeeper clients. A subclass chooses the store and calls `_open_bridge`."""

    def _open_bridge(self, network: SimNetwork, mode: Mode) -> None:
        self._network = network
        self.loop.listen = network.listen(self.loop)
        self.bridge = Bridge(mode)
        self._stop_wanted = asyncio.Event()

    async def _serve(self) -> None:
        await self.bridge.serve(self._stop_wanted)

    @property
    def is_serving(self) -> bool:
        """True if clients can connect."""
        return self.bridge.connections.port > 0 and self.outcome is None and not self.loop.is_dead

    def ask_to_stop(self) -> None:
        """Begins a graceful shutdown, as SIGTERM does."""
        self.loop.call_soon(self._stop_wanted.set)

    def kill(self) -> None:
        super().kill()
        self._network.process_died(self.loop)


class ServerProcess(BridgeProcess, MemberProcess):
    """A simulated process that serves ZooKeeper clients from its own Raft member.

    The process's machine must have a `network` and a server `config`.
    """

    def _open(self) -> None:
        super()._open()
        config, backend = self.machine.config, EmbeddedBackend(self.member)
        settings = config.ensemble
        mode = StandaloneMode(config, backend) if settings is None else EnsembleMode(config, settings, backend)
        self._open_bridge(self.machine.network, mode)


class Machine:
    """A simulated machine: a disk, a wall clock and at most one running process.

    The seed determines the intervals in the configuration of the machine's Raft member.
    """

    process_type: type[MemberProcess] = MemberProcess

    def __init__(self, world: World, name: str) -> None:
        self.world: Final = world
        self.name: Final = name
        self.disk: Final = SimDisk(world)
        self.wall_clock_offset_s = 0.0
        self.commit_interval_ms = world.rng.choice((20, 100, 400))
        self.checkpoint_interval_s = world.rng.choice((0.2, 1.0, 5.0))
        self.kept_entries = 4
        self.process: MemberProcess | None = None
        self._start_count = 0
        self._dead: Final[list[MemberProcess]] = []

    def start(self) -> None:
        """Starts a new process on the disk's current content. The process begins to serve some time later."""
        assert self.process is None, "a machine runs one process at a time"
        self._start_count += 1
        self.process = self.process_type(self, f"{self.name}.{self._start_count}")
        self.world.trace(f"{self.name} starts")

    def open_member(self, process: MemberProcess, *connect: Callable[[Member], PeersPort], **settings: Any) -> Member:
        """Opens the Raft member of a starting process. In an ensemble, `connect` creates the transport to the peers.

        `settings` are additional fields of `MemberConfig`.
        """
        config = MemberConfig(
            DATA_DIR,
            tick_ms=MEMBER_TICK_MS,
            commit_interval_ms=self.commit_interval_ms,
            segment_bytes=1 << 14,
            checkpoint_interval_s=self.checkpoint_interval_s,
            kept_entries=self.kept_entries,
            **settings,
        )
        return Member.open(config, process.file_ops, process.engine, random.Random(self.world.rng.random()), *connect)

    def end(self, is_power_lost: bool = False) -> None:
        """Kills the machine's process, or removes it if it has exited. A power failure also loses the unsynced data."""
        self._kill_process()
        if is_power_lost:
            self.disk.lose_power()
        else:
            self.disk.kill()

    def _kill_process(self) -> None:
        self.running().kill()
        self._dead.append(self.running())
        self.process = None

    def running(self) -> MemberProcess:
        """Returns the current process, which must exist."""
        assert self.process is not None
        return self.process

    def member(self) -> Member:
        """Returns the Raft member of the running process."""
        return self.running().member

    def bridge(self) -> Bridge:
        """Returns the ZooKeeper server of the running process."""
        return self.running().bridge

    def dispose(self) -> None:
        """Kills the process and frees the memory of all processes at the end of a run."""
        if self.process is not None:
            self._kill_process()
        for process in self._dead:
            process.dispose()
        self._dead.clear()


def bridge_config(port: int, tick_ms: int, **settings: Any) -> Config:
    """Returns the configuration of a simulated server. `settings` are additional fields."""
    return Config(
        DATA_DIR,
        client_port=port,
        tick_time_ms=tick_ms,
        min_session_timeout_ms=2 * tick_ms,
        extended_types=True,
        container_check_interval_ms=REAPING_MS,
        **settings,
    )


def tree_of(bridge: Bridge) -> dict[str, tuple[bytes, int, int]]:
    """Maps each path to its data, its mzxid and its ephemeral owner (0 if it has none)."""
    return {
        path: (bytes(znode.data or b""), znode.mzxid, znode.owner if is_session_owner(znode.owner) else 0)
        for path, znode in bridge.replica.znodes.items()
    }


def differences(first: Mapping[str, object], second: Mapping[str, object]) -> dict[str, tuple[object, object]]:
    """Maps each path at which the two trees differ to its value in the first tree and its value in the second."""
    paths = sorted(first.keys() | second.keys())
    return {path: (first.get(path), second.get(path)) for path in paths if first.get(path) != second.get(path)}
