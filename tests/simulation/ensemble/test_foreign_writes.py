"""Tests an etcd client that changes the tree's keys while ZooKeeper clients write to the same znodes.

A ZooKeeper write that was validated before the etcd client's change must not take effect after that change.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import pytest

from etcdcore import Command, DeleteRange, LeaseRevoke, Txn
from tests.scale import scaled
from tests.simulation.ensemble.bridged import BridgedMachine, BridgedScenario
from tests.simulation.harness.zookeeper.client import SimClient
from tests.simulation.harness.zookeeper.history import OK, Kind
from tests.simulation.harness.zookeeper.scenario import TIMEOUT_MS
from zkbridge.backend.embedded.pages import state_pages
from zkbridge.errors import NO_NODE
from zkbridge.keyspace.changes import ReplicaLoader
from zkbridge.keyspace.keys import Keyspace
from zkbridge.tree.replica import Replica

KEYSPACE: Final = Keyspace()
ROUNDS: Final = 3
WRITES: Final = 20
PAUSE_S: Final = 0.001
LIMIT_S: Final = 30.0

Removal = Callable[[bytes, int], Command]
"""A function that builds the etcd command that deletes a znode, given the znode's key and its owner's session id."""


class ForeignWrites(BridgedScenario):
    """A scenario in which clients of all servers repeatedly write to an ephemeral while an etcd client deletes it."""

    def __init__(self, members: int, removal: Removal) -> None:
        super().__init__(1, faults_wanted=0, members=members)
        self._removal: Final = removal

    def _connect(self, name: str, server: BridgedMachine) -> SimClient:
        client = SimClient(self.world, self.network, self.history, name, server.port, TIMEOUT_MS)
        self.world.run_until(lambda: client.is_connected, LIMIT_S, f"{name} is connected")
        return client

    def _wait_answered(self, clients: list[SimClient]) -> None:
        self.world.run_until(lambda: not any(one.pending_count for one in clients), LIMIT_S, "all are answered")

    def _load(self) -> None:
        writers = [self._connect(f"writer at {server.name}", server) for server in self.servers]
        self._traffic.create_znodes(writers[0])
        for number in range(ROUNDS):
            self._remove_under(writers, f"/gone{number}", self.servers[number % len(self.servers)])
        assert {writer.connection for writer in writers} == {1}, "no client had to reconnect"
        for writer in writers:
            self._close_client(writer)

    def _remove_under(self, writers: list[SimClient], path: str, server: BridgedMachine) -> None:
        owner = self._connect(f"owner of {path}", server)
        owner.create_ephemeral(path, b"")
        self._wait_answered([owner])
        assert owner.session is not None
        for number in range(WRITES):
            for writer in writers:
                writer.set(path, b"%d" % number)
            if number == WRITES // 2:
                server.member().submit(self._removal(KEYSPACE.znode_key(path), owner.session.session_id), None)
            self.world.run_for(PAUSE_S)
        self._wait_answered(writers)
        owner.stop()

    def _check_clients(self) -> None:
        """Checks that each server has the tree that a restart would load.

        The usual checks of the clients' history are skipped, because they do not model writes by etcd clients.
        """
        for server in self.servers:
            loaded = Replica()
            loader = ReplicaLoader(loaded, KEYSPACE)
            for page in state_pages(server.member(), KEYSPACE.prefix, server.member().revision()):
                loader.add(page)
            assert loaded.znodes.keys() == server.bridge().replica.znodes.keys()
            assert not [path for path in loaded.znodes if path.startswith("/gone")]


@pytest.mark.parametrize("members", [1, 3])
@pytest.mark.parametrize(
    "removal",
    [
        lambda key, session_id: DeleteRange(key),
        lambda key, session_id: Txn((), (DeleteRange(key[:-1], key + b"z"),), ()),
        lambda key, session_id: LeaseRevoke(session_id),
    ],
    ids=["key", "interval", "lease"],
)
def test_writes_to_a_znode_that_an_etcd_client_removes_succeed_or_find_no_node(members: int, removal: Removal) -> None:
    scenario = ForeignWrites(members, removal)
    scenario.run()
    assert {write.code for write in scenario.history.operations if write.kind is Kind.SET} == {OK, NO_NODE}


class NoOpForeignWrites(BridgedScenario):
    """A normal run with all faults and checks, in which an etcd client also deletes a missing key of the tree.

    Such a delete changes nothing, but it delays the leader's ZooKeeper writes.
    """

    def _drive_client(self, client: SimClient) -> None:
        machine = self._random_server()
        if self._is_loading and machine is not None and self.world.rng.random() < 0.1:
            machine.member().submit(DeleteRange(KEYSPACE.znode_key("/nothing")), None)
        super()._drive_client(client)


@pytest.mark.parametrize("seed", range(1, 1 + scaled(4)))
def test_writes_that_wait_for_foreign_writes_keep_their_guarantees_under_faults(seed: int) -> None:
    scenario = NoOpForeignWrites(seed, members=3)
    scenario.run()
    assert scenario.write_count > 0
