"""Simulates a complete ensemble, in which each Raft member also serves ZooKeeper clients, as well as etcd clients.

The members, links and faults are those of `scenario`. A client that loses its server tries another server, as real
clients do.
"""

from __future__ import annotations

import re
from typing import Final

from etcdcore.config.initial_cluster import InitialMember
from tests.simulation.ensemble.checker import EnsembleChecker
from tests.simulation.ensemble.client import Client
from tests.simulation.ensemble.links import Links
from tests.simulation.ensemble.machine import MemberMachine
from tests.simulation.ensemble.scenario import Scenario
from tests.simulation.harness.network import SimNetwork
from tests.simulation.harness.server import FIRST_PORT, ServerProcess, bridge_config
from tests.simulation.harness.world import World
from tests.simulation.harness.zookeeper.checkers import check_all, check_refused, write_count
from tests.simulation.harness.zookeeper.client import SimClient
from tests.simulation.harness.zookeeper.scenario import SETTLE_LIMIT_S, TICK_MS, TIMEOUT_MS, ZooKeeperScenario
from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.records import decode_znode

ELECTION_MS: Final = 500
"""The Raft election timeout, which is ten ticks."""


class BridgedMachine(MemberMachine):
    """A simulated machine that runs a Raft member and a ZooKeeper server, whose client port is `port`."""

    process_type = ServerProcess

    def __init__(
        self,
        world: World,
        links: Links,
        checker: EnsembleChecker,
        name: str,
        initial_members: tuple[InitialMember, ...],
        network: SimNetwork,
        port: int,
    ) -> None:
        super().__init__(world, links, checker, name, initial_members)
        self.network: Final = network
        self.port: Final = port
        settings = EnsembleSettings(name, "", "new", "", (f"http://{name}:2380",), (), TICK_MS, ELECTION_MS)
        self.config = bridge_config(port, TICK_MS, server_id=0, ensemble=settings)

    def _kill_process(self) -> None:
        member_id = self.member_id
        super()._kill_process()
        self.links.streams.process_died(member_id)


class BridgedScenario(ZooKeeperScenario, Scenario):
    """One run of three or five servers, or of `members` servers if that is given."""

    pause_s_max = 0.3
    """The longest pause between an etcd client's requests. It is long to save CPU time: the base class tests etcd."""

    def __init__(self, seed: int, faults_wanted: int | None = None, members: int | None = None) -> None:
        super().__init__(seed, faults_wanted, members)
        self.machines[:] = [self._new_machine(machine.name, machine.initial_members) for machine in self.machines]
        self._etcd_clients[:] = [Client(self.checker, server) for server in self.servers]

    @property
    def servers(self) -> list[BridgedMachine]:
        """The machines that belong to the ensemble now."""
        return [machine for machine in self.machines if isinstance(machine, BridgedMachine)]

    def _new_machine(self, name: str, initial_members: tuple[InitialMember, ...] = ()) -> BridgedMachine:
        port = FIRST_PORT + len(self._ports)
        self._ports.append(port)
        return BridgedMachine(self.world, self.links, self.checker, name, initial_members, self.network, port)

    def _load(self) -> None:
        self.world.run_until(lambda: self._leader() is not None, 30, "there is a leader")
        self._start_clients()
        super()._load()

    def _settle(self) -> None:
        super()._settle()
        world = self.world
        self._wait_clients_idle()
        for server in self.servers:
            self._write_at(server)

        def only_live_sessions() -> bool:
            wanted = self._live_session_ids()
            return all(set(server.bridge().replica.sessions) == wanted for server in self.servers)

        world.run_until(only_live_sessions, SETTLE_LIMIT_S, "sessions without clients expire on all servers")
        world.run_until(
            lambda: len({server.bridge().replica.zxid for server in self.servers}) == 1,
            SETTLE_LIMIT_S,
            "all servers are at the same zxid",
        )
        self._check_clients()

    def _write_at(self, server: BridgedMachine) -> None:
        """Checks that this server accepts writes again, using a client that cannot fail over to another server."""
        world, name = self.world, server.name
        client = SimClient(world, self.network, self.history, f"client of {name}", server.port, TIMEOUT_MS)
        world.run_until(lambda: client.is_connected, SETTLE_LIMIT_S, f"{name} opens a session")
        client.set(self._traffic.registers[0], f"last of {name}".encode())
        self._close_client(client)

    def _close_client(self, client: SimClient) -> None:
        """Waits for the client's replies, closes its session and stops the client."""
        client.close()
        self.world.run_until(lambda: client.pending_count == 0, SETTLE_LIMIT_S, f"{client.name} is answered")
        assert client.session is None, f"a write of {client.name} was never decided"
        client.stop()

    def _check_clients(self) -> None:
        self.history.skipped += self.checker.skipped
        check_all(self.history)
        check_refused(self.history, self.stored_values())
        self._check_trees([server.bridge() for server in self.servers])

    def stored_values(self) -> set[tuple[str, bytes | None]]:
        """Returns every (path, data) pair that the store has ever held, for `check_refused`."""
        prefix = Keyspace().znode_prefix
        return {
            (re.sub(r"\d{10}$", "", key.removeprefix(prefix).decode()), decode_znode(value).data)
            for pairs in self.checker.history.values()
            for key, value in pairs
            if key.startswith(prefix) and value
        }

    @property
    def write_count(self) -> int:
        """The number of acknowledged writes of the ZooKeeper clients."""
        return write_count(self.history)
