"""Tests that a log entry that takes seconds to apply causes no election, and makes no session or lease expire."""

import asyncio

import pytest

from etcdcore.apply.commands import LeaseGrant
from etcdcore.member.clock import MonotonicClock
from etcdcore.member.driver import grace
from etcdcore.member.driver.committed_entries import CommittedEntries
from etcdcore.member.leader_calls import RENEW, LeaderReply, pack_numbers
from tests.scale import scaled
from tests.simulation.ensemble.bridged import ELECTION_MS, BridgedScenario
from tests.simulation.harness.zookeeper.client import SimClient

ELECTION_S = ELECTION_MS / 1000
SESSION_MS = 1500
TTL_S = 1
LIMIT_S = 60
SEEDS = range(1, 1 + scaled(3))
ABANDONED_LEASE = 99


class LongSteps(BridgedScenario):
    """Gives each server a client with a short session and a task that renews a short lease, and then runs `script`."""

    def __init__(self, seed, monkeypatch, script, members=3):
        super().__init__(seed, faults_wanted=0, members=members)
        self._script = script
        self._busy_until_s = {}
        self._next_step_s = {}
        apply_entry = CommittedEntries._apply_entry

        def apply_slowly(committed, entry):
            apply_entry(committed, entry)
            loop = asyncio.get_running_loop()
            if entry.index >= self._long_index and loop in self._next_step_s:
                step_s = self._next_step_s.pop(loop)
                self._busy_until_s[loop] = self.world.now_s + step_s
                loop.pause()
                self.world.after(step_s, loop.resume)

        def now_s(clock):
            return max(self.world.now_s, self._busy_until_s.get(asyncio._get_running_loop(), 0))

        self._long_index = 0
        self._patches = monkeypatch, apply_slowly, now_s

    def run(self):
        monkeypatch, apply_slowly, now_s = self._patches
        with monkeypatch.context() as patch:
            patch.setattr(CommittedEntries, "_apply_entry", apply_slowly)
            patch.setattr(MonotonicClock, "now_s", now_s)
            return super().run()

    def _load(self):
        world = self.world
        world.run_until(lambda: self._leader() is not None, LIMIT_S, "there is a leader")
        self.ranked = sorted(self.servers, key=lambda server: server is not self._leader())
        self.pinned_clients = [
            SimClient(world, self.network, self.history, one.name, one.port, SESSION_MS) for one in self.ranked
        ]
        world.run_until(
            lambda: all(client.is_connected for client in self.pinned_clients), LIMIT_S, "all are connected"
        )
        self._traffic.create_znodes(self.pinned_clients[0])
        world.run_until(lambda: not self.pinned_clients[0].pending_count, LIMIT_S, "the initial znodes are created")
        self._is_loading = True
        for lease_id, server in enumerate(self.ranked, 1):
            self.grant(lease_id)
            server.process.spawn(self._renew(server.member(), lease_id))
        world.run_for(world.rng.uniform(1, 2))
        self._script(self)
        self._is_loading = False
        self.links.heal()
        for client in self.pinned_clients:
            world.run_until(lambda client=client: client.is_connected, LIMIT_S, "the client is served again")
            self._close_client(client)

    async def _renew(self, member, lease_id):
        while self._is_loading:
            await asyncio.sleep(TTL_S / 3)
            reply = LeaderReply()
            member.leader_calls.ask(RENEW, pack_numbers([lease_id]), reply)
            await asyncio.gather(reply.future, return_exceptions=True)

    def grant(self, lease_id):
        leader = self.ranked[0]
        leader.process.loop.call_soon(leader.member()._driver.submit, LeaseGrant(lease_id, TTL_S), None)

    def take_long(self, steps_s):
        """Makes applying the next log entry slow. `steps_s` has the duration for each server, leader first."""
        self._long_index = self.ranked[0].member()._state.applied_index + 1
        self._next_step_s = {one.process.loop: step_s for one, step_s in zip(self.ranked, steps_s, strict=True)}
        self.grant(ABANDONED_LEASE)

    def leases(self):
        return set(self._leader().member()._state.lessor.leases)

    def sessions(self):
        return set(self._leader().bridge().replica.sessions)


@pytest.mark.parametrize(
    ("steps_s", "lag_s"),
    [([4], 0), ([4, 4, 4], 0), ([2, 6, 7], 0), ([6, 2, 2], 0), ([3, 3, 9], 0), ([3, 3, 3], 4), ([5, 2, 2, 2, 6], 0)],
    ids=["alone", "all alike", "slow followers", "slow leader", "one slow follower", "one applies later", "five"],
)
def test_leader_sessions_and_leases_outlast_a_long_step(monkeypatch, steps_s, lag_s):
    def script(scenario):
        world, late = scenario.world, scenario.ranked[-1]
        term, sessions, leases = late.member().term, scenario.sessions(), scenario.leases()
        if lag_s:
            late.member()._state.is_paused = True

            def resume():
                late.member()._state.is_paused = False
                late.member()._driver.work_resumed()

            world.after(lag_s, lambda: late.process.loop.call_soon(resume))
        scenario.take_long(steps_s)
        world.run_for(lag_s + max(steps_s) + (grace.MARGIN_ELECTIONS_MAX + 4) * ELECTION_S)
        assert {server.member().term for server in scenario.ranked} == {term}
        assert scenario.sessions() == sessions
        assert scenario.leases() == leases, "the renewed leases live, and the abandoned one has expired"

    for seed in SEEDS:
        LongSteps(seed, monkeypatch, script, len(steps_s)).run()


def test_a_series_of_long_steps_does_not_stop_expiry(monkeypatch):
    def script(scenario):
        gone = scenario.pinned_clients.pop()
        session_id = gone.session.session_id
        gone.stop()
        scenario.grant(ABANDONED_LEASE + 1)
        for _ in range(40):
            scenario.take_long([0.3] * 3)
            scenario.world.run_for(0.45)
        assert session_id not in scenario.sessions()
        assert ABANDONED_LEASE + 1 not in scenario.leases() and {1, 2, 3} <= scenario.leases()

    LongSteps(1, monkeypatch, script).run()


def test_a_leader_that_is_partitioned_during_a_long_step_is_replaced(monkeypatch):
    def script(scenario):
        step_s, old = 1, scenario.ranked[0]
        scenario.pinned_clients.pop(0).stop()
        scenario.take_long([step_s] * 3)
        scenario.world.run_for(step_s / 2)
        scenario.links.isolate({old.member_id}, False)
        scenario.world.run_for((1 + grace.WAIT_STEPS + grace.MARGIN_STEPS) * step_s + 6 * ELECTION_S)
        assert [server.member()._raft.is_leader for server in scenario.ranked].count(True) == 1
        assert not old.member()._raft.is_leader

    LongSteps(1, monkeypatch, script).run()
