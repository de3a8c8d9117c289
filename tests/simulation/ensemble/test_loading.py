"""A server that is still loading its tree leaves the leadership to a server that can write immediately."""

from __future__ import annotations

import asyncio
from typing import Any
from unittest.mock import patch

import pytest

from tests.simulation.ensemble.bridged import BridgedScenario
from zkbridge.keyspace.changes import ReplicaLoader
from zkbridge.server.loading import load_tree

LOAD_S = 3.0
LIMIT_S = 30.0


async def load_slowly(*arguments: Any) -> ReplicaLoader | None:
    found = await load_tree(*arguments)
    await asyncio.sleep(LOAD_S)
    return found


class RollingRestart(BridgedScenario):
    """Restarts the followers with the given indexes, and stops or kills the leader while they load their trees."""

    def __init__(self, indexes: tuple[int, ...], is_killed: bool) -> None:
        super().__init__(1, faults_wanted=0, members=3)
        self._indexes = indexes
        self._is_killed = is_killed
        self.successor = -1

    def _load(self) -> None:
        world = self.world
        client = self._add_client()
        world.run_until(lambda: client.is_connected, LIMIT_S, "a client connects")
        self._traffic.create_znodes(client)
        world.run_until(lambda: not client.pending_count, LIMIT_S, "the initial znodes are created")
        self._close_client(self.clients.pop())
        leader = self._leader()
        assert leader is not None and leader.process is not None
        followers = [machine for machine in self.machines if machine is not leader]
        with patch("zkbridge.server.startup.load_tree", load_slowly):
            for index in self._indexes:
                self.checker.member_died(followers[index].member_id)
                followers[index].end()
                followers[index].start()
            world.run_for(LOAD_S / 3)
        if self._is_killed:
            self.checker.member_died(leader.member_id)
            leader.end()
        else:
            leader.process.ask_to_stop()
        world.run_until(lambda: self._leader() in followers, LOAD_S / 2, "another server leads")
        self.successor = [one is self._leader() for one in followers].index(True)
        world.run_for(LOAD_S)


@pytest.mark.parametrize("is_killed", [False, True], ids=["stopped", "killed"])
@pytest.mark.parametrize(("loading", "successors"), [((0,), {1}), ((1,), {0}), ((0, 1), {0, 1})])
def test_a_server_that_loads_leads_only_if_no_other_can(
    loading: tuple[int, ...], successors: set[int], is_killed: bool
) -> None:
    scenario = RollingRestart(loading, is_killed)
    scenario.run()
    assert scenario.successor in successors
