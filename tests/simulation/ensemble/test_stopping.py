"""Tests that a member stops promptly on SIGTERM when the other members are stopping too or are already dead."""

import pytest

from tests.scale import scaled
from tests.simulation.ensemble.bridged import ELECTION_MS, BridgedScenario
from tests.simulation.ensemble.scenario import Scenario
from tests.simulation.ensemble.variants.lost_leader import AFTER_S, LostLeader

SEEDS = range(1, 1 + scaled(20, minimum=2))
SKEW_S = 0.005
"""The longest time between the SIGTERMs to different members."""
ELECTION_S = ELECTION_MS / 1000


class Shutdown(Scenario):
    """A scenario that sends SIGTERM to the members that `who` selects, and kills the other members, under load.

    `took_s` is measured in virtual time.
    """

    who = "all"
    took_s = None

    def _inject(self):
        world, leader = self.world, self._leader()
        follower = next(machine for machine in self.machines if machine is not leader)
        chosen = {"all": self.machines, "leader": [leader], "follower": [follower]}[self.who]
        processes = [machine.process for machine in chosen]
        for machine in self.machines:
            if machine not in chosen:
                self.checker.member_died(machine.member_id)
                machine.end()
        for process in processes:
            world.after(SKEW_S + world.rng.uniform(0, SKEW_S), process.ask_to_stop)
        began_s = world.now_s

        def poll():
            if all(process.outcome is not None for process in processes):
                self.took_s = world.now_s - began_s
                for machine in self.machines:
                    if machine in chosen:
                        self.checker.member_died(machine.member_id)
                    self._restart(machine)
            else:
                world.after(SKEW_S, poll)

        poll()

    def _settle(self):
        self.world.run_until(lambda: self.took_s is not None, 60, "all have stopped")
        super()._settle()


class BridgedShutdown(Shutdown, BridgedScenario):
    """`Shutdown` for members that also serve ZooKeeper clients."""


@pytest.mark.parametrize("who", ["all", "leader", "follower"])
@pytest.mark.parametrize("kind", [Shutdown, BridgedShutdown])
def test_members_without_a_quorum_stop_within_an_election_timeout(kind, who):
    """The run also checks that no acknowledged write is lost and that no refused write is applied."""
    for seed in SEEDS:
        scenario = kind(seed, faults_wanted=1)
        scenario.who = who
        scenario.run()
        assert scenario.took_s < ELECTION_S, f"seed {seed}"


def test_a_leader_that_stops_alone_is_not_held_up_by_the_writes_of_the_others():
    """With slow disks some forwarded write is always in flight, so the leader must not wait for all writes to end."""
    has_stopped = []

    def stop(scenario):
        leader = scenario._leader().process
        for machine in scenario.machines:
            machine.disk.latency_s = (0.02, 0.03)
        scenario.world.after(0.2, leader.ask_to_stop)
        scenario.world.after(AFTER_S, lambda: has_stopped.append(leader.outcome))

    scenario = LostLeader(1, stop, 3)
    scenario.run()
    assert has_stopped == ["stopped"], "before the load has ended"
    assert set(scenario.connections) == {1}
