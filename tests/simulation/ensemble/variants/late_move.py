"""A client moves its session to another server just before the timeout, while no write can commit."""

from __future__ import annotations

from typing import Final

from tests.simulation.ensemble.bridged import BridgedScenario
from tests.simulation.harness.zookeeper.client import SimClient
from tests.simulation.harness.zookeeper.scenario import TIMEOUT_MS

LIMIT_S: Final = 30.0
EARLY_S: Final = 0.4
"""How long before its session would expire the client reconnects."""
STALL_S: Final = 1.5
"""How long the followers' disks block after the client reconnects. The session's timeout passes in this time."""


class LateMove(BridgedScenario):
    """Moves a client from a follower to the leader, or to the other follower."""

    def __init__(self, seed: int, goes_to_leader: bool) -> None:
        super().__init__(seed, faults_wanted=0, members=3)
        self._goes_to_leader: Final = goes_to_leader
        self.has_kept_session = False

    def _load(self) -> None:
        world = self.world
        world.run_until(lambda: self._leader() is not None, LIMIT_S, "there is a leader")
        (leader,) = [server for server in self.servers if server is self._leader()]
        followers = [server for server in self.servers if server is not leader]
        client = SimClient(world, self.network, self.history, "mover", followers[0].port, TIMEOUT_MS)
        world.run_until(lambda: client.is_connected, LIMIT_S, "the client is connected")
        session = client.session
        self._traffic.create_znodes(client)
        world.run_until(lambda: not client.pending_count, LIMIT_S, "the initial znodes are created")
        client.is_paused = True
        world.run_for(TIMEOUT_MS / 1000 - EARLY_S)
        for follower in followers:
            follower.disk.stalled_until_s = world.now_s + STALL_S
        client.port = leader.port if self._goes_to_leader else followers[1].port
        client.is_paused = False
        client._drop()
        world.run_for(STALL_S + TIMEOUT_MS / 1000)
        self.has_kept_session = client.session is session
        self._close_client(client)
