"""One member of an ensemble on its simulated machine, without a bridge."""

from __future__ import annotations

import random
from collections.abc import Coroutine
from pathlib import Path
from typing import Any, Final

from etcdcore.config.initial_cluster import InitialMember, JoinedCluster
from etcdcore.config.settings import MemberConfig
from etcdcore.member.inbox import PeerInbox
from etcdcore.member.member import Member
from etcdcore.member.ports import PeersPort
from etcdcore.types import MemberId
from tests.simulation.ensemble.judge import Judge
from tests.simulation.ensemble.links import Links, SimPeers
from tests.simulation.harness.disk import SimDisk, SimEngine, SimFileOps
from tests.simulation.harness.loop import SimLoop
from tests.simulation.harness.world import World

DATA_DIR: Final = Path("/nowhere/simulated")
TICK_MS: Final = 50


class MemberProcess:
    """From its start to its death or its end."""

    def __init__(self, machine: MemberMachine, number: int) -> None:
        self.machine: Final = machine
        self.loop: Final = SimLoop(machine.world, f"{machine.name}.{number}")  # type: ignore[abstract]  # the rest raises
        self.file_ops: Final = SimFileOps(machine.disk)
        self.engine: Final = SimEngine(machine.disk)
        self.member: Member | None = None
        self.outcome: BaseException | str | None = None
        self.loop.run(self._open)

    def _connect(self, member: Member) -> PeersPort:
        return SimPeers(self.machine.links, self)

    @property
    def inbox(self) -> PeerInbox:
        assert self.member is not None
        return self.member.inbox

    def _open(self) -> None:
        machine = self.machine
        config = MemberConfig(
            DATA_DIR,
            name=machine.name,
            founders=machine.founders,
            joined=machine.joined,
            tick_ms=TICK_MS,
            commit_interval_ms=machine.commit_interval_ms,
            segment_bytes=1 << 14,
            checkpoint_interval_s=machine.checkpoint_interval_s,
            kept_entries=machine.kept_entries,
        )
        rng = random.Random(machine.world.rng.random())
        self.member = Member.open(config, self.file_ops, self.engine, rng, self._connect)
        machine.links.processes[self.member.member_id] = self
        self.member.subscribe(machine.judge.witness(self.member))
        self.loop.create_task(self._serve(), name="serve")

    async def _serve(self) -> None:
        assert self.member is not None
        try:
            await self.member.serve()
        except BaseException as error:
            self.outcome = error
            raise
        self.outcome = "stopped"

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """A task on its loop."""
        self.loop.call_soon(self._spawn, work)

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        self.loop.create_task(work, name="work")

    def ask_to_stop(self) -> None:
        """SIGTERM."""
        assert self.member is not None
        self.spawn(self.member.stop())

    def kill(self) -> None:
        self.file_ops.is_dead = True
        self.engine.is_dead = True
        self.loop.kill()


class MemberMachine:
    """A disk and the process that runs on it."""

    process_type = MemberProcess
    data_dir = DATA_DIR

    def __init__(
        self, world: World, links: Links, judge: Judge, name: str, founders: tuple[InitialMember, ...]
    ) -> None:
        self.world: Final = world
        self.links: Final = links
        self.judge: Final = judge
        self.name: Final = name
        self.founders: Final = founders
        self.joined: JoinedCluster | None = None
        """The cluster that has a place for this machine, if it is no founder."""
        self.disk: Final = SimDisk(world)
        self.commit_interval_ms = world.rng.choice((20, 100, 400))
        self.checkpoint_interval_s = world.rng.choice((0.2, 1.0, 5.0))
        self.kept_entries = world.rng.choice((0, 4, 1000))
        self.process: MemberProcess | None = None
        self._number = 0
        self._dead: Final[list[MemberProcess]] = []

    def start(self) -> None:
        """A new process on what the disk holds."""
        assert self.process is None, "one process at a time"
        self._number += 1
        self.process = self.process_type(self, self._number)
        self.world.note(f"{self.name} starts")

    def end(self, is_power_lost: bool = False) -> None:
        """The process dies, unless it has ended before; without power, what was not synced is lost with it."""
        assert self.process is not None
        self.process.kill()
        self._dead.append(self.process)
        self.process = None
        if is_power_lost:
            self.disk.lose_power()
        else:
            self.disk.kill()

    def member(self) -> Member:
        """There must be one."""
        assert self.process is not None and self.process.member is not None
        return self.process.member

    @property
    def member_id(self) -> MemberId:
        return self.member().member_id

    def bury_all(self) -> None:
        """At the very end: see `SimLoop.bury`."""
        if self.process is not None:
            self.end()
        for process in self._dead:
            process.loop.run(process.loop.bury)
        self._dead.clear()
