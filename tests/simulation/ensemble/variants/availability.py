"""A scenario that records when, during a fault, each server refuses new connections and disconnects its client."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tests.simulation.ensemble.bridged import ELECTION_MS, BridgedMachine, BridgedScenario
from tests.simulation.ensemble.variants.stale_reads import LIMIT_S, SESSION_MS
from tests.simulation.harness.zookeeper.client import SimClient

ELECTION_S: Final = ELECTION_MS / 1000
WRITE_PAUSE_S: Final = ELECTION_S / 2
POLL_S: Final = ELECTION_S / 100


class Availability(BridgedScenario):
    """Runs one writing client on each server, and calls `fault` with the list of servers, leader first.

    The results identify a server by its index in that list. All times are in election timeouts since the fault.
    """

    def __init__(self, seed: int, members: int, fault: Callable[[list[BridgedMachine]], None], duration: int) -> None:
        super().__init__(seed, faults_wanted=0, members=members)
        self._fault: Final = fault
        self._duration: Final = duration
        self.refused: Final[dict[int, float]] = {}
        self.disconnected: Final[dict[int, float]] = {}
        self.writing: Final[set[int]] = set()
        """The servers that have acknowledged a write that was sent after the fault began."""

    def _load(self) -> None:
        world = self.world
        world.run_until(lambda: self._leader() is not None, LIMIT_S, "there is a leader")
        servers = sorted(self.servers, key=lambda server: server is not self._leader())
        clients = [SimClient(world, self.network, self.history, one.name, one.port, SESSION_MS) for one in servers]
        world.run_until(lambda: all(client.is_connected for client in clients), LIMIT_S, "all are connected")
        self._traffic.create_znodes(clients[0])
        world.run_until(lambda: not clients[0].pending_count, LIMIT_S, "the initial znodes are created")
        self._is_loading = True
        for client in clients:
            self._write(client, 0)
        world.run_for(world.rng.uniform(0, ELECTION_S))
        self._fault(servers)
        self._watch(servers, clients)
        self._is_loading = False
        self.links.heal()
        for server in servers:
            self._restart(server)
        world.run_for(POLL_S)
        for client in clients:
            self._wait_served(client)
            self._close_client(client)

    def _wait_served(self, client: SimClient) -> None:
        self.world.run_until(
            lambda: client.is_connected and not client.pending_count, LIMIT_S, "the client is served again"
        )

    def _write(self, client: SimClient, number: int) -> None:
        if self._is_loading:
            if client.is_connected:
                client.set(self._traffic.registers[0], f"{client.name} {number}".encode())
            self.world.after(WRITE_PAUSE_S, lambda: self._write(client, number + 1))

    def _watch(self, servers: list[BridgedMachine], clients: list[SimClient]) -> None:
        began_s = self.world.now_s
        while (passed := (self.world.now_s - began_s) / ELECTION_S) < self._duration:
            for index, (server, client) in enumerate(zip(servers, clients, strict=True)):
                if server.process is None:
                    continue
                if server.bridge().mode.state.availability.new_connections_reason:
                    self.refused.setdefault(index, passed)
                if not client.is_connected or client.connection > 1:
                    self.disconnected.setdefault(index, passed)
            self.world.run_for(POLL_S)
        names = {write.client for write in self.history.acknowledged_writes() if write.called_s > began_s}
        self.writing.update(index for index, client in enumerate(clients) if client.name in names)
