"""Scenarios in which members repeatedly fall behind the others' logs, and die while they receive a snapshot.

Meanwhile logs are truncated early, history is compacted, engines are defragmented and disks fill up.
"""

from __future__ import annotations

from typing import Final

from etcdcore import Compaction, Member
from tests.simulation.ensemble.bridged import BridgedScenario
from tests.simulation.ensemble.machine import MemberMachine
from tests.simulation.ensemble.scenario import LOAD_S, Scenario
from tests.simulation.harness import faults

FAULTS: Final = 10
WATCH_S: Final = 2.0
"""How long the scenario waits for a snapshot transfer to interrupt."""
WATCH_STEP_S: Final = 0.0002
COMPACTION_S: Final = 0.3
RECEIVING, READY, INSTALLING = "is being received", "is being loaded", "is being installed"


def stage_of(member: Member) -> str:
    """Returns the stage of the snapshot that the member is receiving, or an empty string if there is none."""
    snapshots = member.snapshots
    if snapshots.is_installing:
        return INSTALLING
    if snapshots.is_complete:
        return READY
    return RECEIVING if snapshots.is_receiving else ""


class FarBehind(Scenario):
    """An ensemble run whose faults force snapshot transfers and interrupt them."""

    def __init__(self, seed: int, faults_wanted: int | None = None) -> None:
        super().__init__(seed, FAULTS if faults_wanted is None else faults_wanted)
        rng = self.world.rng
        self.hits: Final[list[str]] = []
        """The stage that the snapshot transfer had reached, for each time that a receiving member was killed."""
        for machine in self.machines:
            machine.checkpoint_interval_s = rng.choice((0.05, 0.2))
            machine.kept_entries = rng.choice((0, 0, 4))
        self._faults[:] = [
            *[self._isolate] * 4,
            *[self._kill_receiver] * 4,
            self._isolate_leader,
            self._kill,
            self._kill_leader,
            self._lose_power,
            self._stop,
            self._stop,
            self._fill_disk,
            self._defragment,
            self._stall_disk,
            self._disturb,
            self._pause,
        ]
        self.world.after(COMPACTION_S, self._compact_often)

    def _compact_often(self) -> None:
        leader = self._leader()
        if leader is not None:
            revision = leader.member().revision() - self.world.rng.randint(0, 30)
            if revision > 1:
                leader.member().submit(Compaction(revision), None)
        if self.world.now_s < 2 * LOAD_S:
            self.world.after(COMPACTION_S, self._compact_often)

    def _kill_receiver(self) -> None:
        rng = self.world.rng
        wanted, is_power_lost = rng.choice((RECEIVING, READY, INSTALLING, INSTALLING)), rng.random() < 0.5
        until_s = self.world.now_s + WATCH_S

        def poll() -> None:
            for machine in self.machines:
                if machine.process is None or machine.process.outcome is not None:
                    continue
                if stage_of(machine.member()) == wanted:
                    self.hits.append(wanted)
                    self._end(machine, f"dies while a snapshot {wanted},", is_power_lost)
                    return
            if self.world.now_s < until_s:
                self.world.after(WATCH_STEP_S, poll)

        poll()

    def _fill_disk(self) -> None:
        machine = self._random_server()
        if machine is not None:
            faults.fill_disk(machine, (0.2, 2.0))

    def _settle(self) -> None:
        for machine in self.machines:
            machine.disk.is_full = False
        super()._settle()


class BridgedFarBehind(FarBehind, BridgedScenario):
    """`FarBehind` with ZooKeeper clients. A snapshot can replace log entries for which a server's requests wait."""


class FullLeader(Scenario):
    """A scenario that fills the leader's disk after the load has ended, so that no client's write is blocked.

    `successor` is the leader some time later. `has_noticed` is True if the old leader tried to write to the full disk.
    Otherwise the old leader cannot notice the full disk and keeps leading.
    """

    def __init__(self, seed: int) -> None:
        super().__init__(seed, faults_wanted=0, members=3)
        self.full: MemberMachine | None = None
        self.successor: MemberMachine | None = None
        self.has_noticed = False

    def _settle(self) -> None:
        self.full = self._leader()
        assert self.full is not None
        self.world.fault(f"{self.full.name}'s disk is full")
        self.full.disk.is_full = True
        self.world.run_for(LOAD_S)
        self.successor = self._leader()
        self.has_noticed = self.full.member().is_out_of_room
        self.full.disk.is_full = False
        super()._settle()
