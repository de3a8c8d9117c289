"""Scenarios that replace members under load: one is lost for good and removed, and an empty one joins."""

from __future__ import annotations

from typing import Final

from etcdcore.config.initial_cluster import JoinedCluster, KnownMember
from etcdcore.errors import CoreError
from tests.simulation.ensemble.bridged import BridgedScenario
from tests.simulation.ensemble.client import Client
from tests.simulation.ensemble.machine import MemberMachine
from tests.simulation.ensemble.scenario import Scenario

REPLACED_MAX: Final = 2
"""The maximum number of member replacements in one run.

If the reply to an addition is lost, the new voter never starts. The running members must still be a quorum.
"""


class ReplacingScenario(Scenario):
    """An ensemble run that also replaces members. `replaced_count` is the number of new members that were started."""

    def __init__(self, seed: int, faults_wanted: int | None = None) -> None:
        super().__init__(seed, faults_wanted, members=5)
        self._tried_count = 0
        self.replaced_count = 0
        self._faults.extend([self._replace] * 8)

    def _replace(self) -> None:
        leader = self._leader()
        others = [machine for machine in self.machines if machine is not leader and machine.process is not None]
        if leader is None or leader.process is None or not others or self._tried_count == REPLACED_MAX:
            return
        self._tried_count += 1
        lost = self.world.rng.choice(others)
        member_id = lost.member_id
        self.world.fault(f"{lost.name} is lost for good, and replaced")
        self.checker.member_died(member_id)
        lost.end()
        self.machines.remove(lost)
        self._lost.append(lost)
        leader.process.spawn(self._operate(leader, member_id, f"{lost.name}{self._tried_count}"))

    async def _operate(self, leader: MemberMachine, lost_id: int, name: str) -> None:
        """Removes the lost member and adds a new one, as an operator would."""
        admin = leader.member().admin
        url = f"http://{name}:2380"
        try:
            await admin.remove_member(lost_id)
            added = await admin.add_member([url], False, int(self.world.now_s))
        except CoreError as error:
            self.world.trace(f"{name} could not be added: {error.text}")
            return
        known = tuple(
            KnownMember(one.member_id, one.name, one.peer_urls, one.client_urls, one.is_learner)
            for one in admin.members()
        )
        machine = self._new_machine(name)
        machine.joined = JoinedCluster(leader.member().cluster_id, added.member_id, known)
        self.world.after(self.world.rng.uniform(0.0, 0.5), lambda: self._join(machine))

    def _join(self, machine: MemberMachine) -> None:
        machine.start()
        self.machines.append(machine)
        client = Client(self.checker, machine)
        self._etcd_clients.append(client)
        self._act(client)
        self.replaced_count += 1


class BridgedReplacing(ReplacingScenario, BridgedScenario):
    """`ReplacingScenario` with ZooKeeper clients.

    The clients of a lost server fail over, and the new server loads its tree from a snapshot.
    """
