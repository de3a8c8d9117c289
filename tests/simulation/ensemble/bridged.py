"""An ensemble as users run it: a bridge beside each member, ZooKeeper clients that go from one to the other, and
etcd's beside them.

Members, links and faults are those of `scenario`; clients, their history and its checkers those of the system's
simulator. A client that loses its server tries another one, as real ones do.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from typing import Final

from etcdcore.config.initial_cluster import InitialMember
from tests.simulation.ensemble.client import Client
from tests.simulation.ensemble.judge import Judge
from tests.simulation.ensemble.links import Links
from tests.simulation.ensemble.machine import MemberMachine, MemberProcess
from tests.simulation.ensemble.scenario import Scenario
from tests.simulation.harness.network import SimNetwork
from tests.simulation.harness.server import REAPING_MS, tree_of
from tests.simulation.harness.world import World
from tests.simulation.harness.zookeeper.checkers import check_all, check_final, check_refused, write_count
from tests.simulation.harness.zookeeper.client import SimClient
from tests.simulation.harness.zookeeper.conversations import Conversations
from tests.simulation.harness.zookeeper.history import History
from tests.simulation.harness.zookeeper.traffic import Traffic
from zkbridge.backend.embedded.store import EmbeddedBackend
from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.load import Config
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.records import decode_znode
from zkbridge.server.app import Bridge

CLIENTS: Final = 5
FIRST_PORT: Final = 2181
TICK_MS: Final = 200
ELECTION_MS: Final = 500
"""As the members have it."""
TIMEOUT_MS: Final = 3000
PENDING_MAX: Final = 8
SETTLE_LIMIT_S: Final = 120.0


class RoamingClient(SimClient):
    """Tries another server each time."""

    ports: Sequence[int] = ()

    def _connect(self) -> None:
        self.port = self._world.rng.choice(self.ports)
        super()._connect()


class BridgedProcess(MemberProcess):
    """A member with its bridge."""

    bridge: Bridge | None = None

    async def _serve(self) -> None:
        assert self.member is not None
        machine = self.machine
        assert isinstance(machine, BridgedMachine)
        self.loop.listen = machine.network.listen(self.loop)
        self.stop_wanted = asyncio.Event()
        self.bridge = Bridge(machine.config, EmbeddedBackend(self.member))
        try:
            await self.bridge.serve(self.stop_wanted)
        except BaseException as error:
            self.outcome = error
            raise
        self.outcome = "stopped"

    def ask_to_stop(self) -> None:
        self.loop.call_soon(lambda: self.stop_wanted.set())

    def kill(self) -> None:
        super().kill()
        machine = self.machine
        assert isinstance(machine, BridgedMachine)
        machine.network.process_died(self.loop)
        if self.member is not None:
            machine.links.streams.process_died(self.member.member_id)


class BridgedMachine(MemberMachine):
    """Its clients come in at `port`."""

    process_type = BridgedProcess

    def __init__(
        self,
        world: World,
        links: Links,
        judge: Judge,
        name: str,
        founders: tuple[InitialMember, ...],
        network: SimNetwork,
        port: int,
    ) -> None:
        super().__init__(world, links, judge, name, founders)
        self.network: Final = network
        self.port: Final = port
        settings = EnsembleSettings(name, "", "new", "", (f"http://{name}:2380",), (), TICK_MS, ELECTION_MS)
        self.config = Config(
            self.data_dir,
            extended_types=True,
            container_check_interval_ms=REAPING_MS,
            client_port=self.port,
            server_id=0,
            tick_time_ms=TICK_MS,
            min_session_timeout_ms=2 * TICK_MS,
            ensemble=settings,
        )

    def bridge(self) -> Bridge:
        """There must be one."""
        assert isinstance(self.process, BridgedProcess) and self.process.bridge is not None
        return self.process.bridge


class BridgedScenario(Scenario):
    """One run, of three or five servers unless `members` says how many."""

    pause_s_max = 0.3
    """The time goes to ZooKeeper's clients here; etcd's have seeds of their own."""

    def __init__(self, seed: int, faults_wanted: int | None = None, members: int | None = None) -> None:
        super().__init__(seed, faults_wanted, members)
        self.network: Final = SimNetwork(self.world)
        self.history: Final = History()
        self._traffic: Final = Traffic(self.world.rng)
        self._conversations: Final = Conversations(seed, self.network)
        self._ports: Final[list[int]] = []
        """Clients try all of these, also those of machines that are lost."""
        self.machines[:] = [self._new_machine(machine.name, machine.founders) for machine in self.machines]
        self._clients[:] = [Client(self.judge, server) for server in self.servers]
        self.roaming: Final[list[RoamingClient]] = []

    @property
    def servers(self) -> list[BridgedMachine]:
        """The machines that belong to the ensemble now."""
        return [machine for machine in self.machines if isinstance(machine, BridgedMachine)]

    def _new_machine(self, name: str, founders: tuple[InitialMember, ...] = ()) -> BridgedMachine:
        port = FIRST_PORT + len(self._ports)
        self._ports.append(port)
        return BridgedMachine(self.world, self.links, self.judge, name, founders, self.network, port)

    def _load(self) -> None:
        self.world.run_until(lambda: self._leader() is not None, 30, "there is a leader")
        first = self._add_client()
        self.world.run_until(lambda: first.is_connected, 30, "the first client connects")
        self._traffic.set_scene(first)
        self._conversations.set_scene(first)
        self.world.run_until(lambda: first.pending_count == 0, 30, "the scene is set")
        while len(self.roaming) < CLIENTS:
            self._add_client()
        super()._load()

    def _in_flight(self) -> int:
        return super()._in_flight() + sum(client.pending_count for client in self.roaming)

    def _add_client(self) -> RoamingClient:
        name = f"client{len(self.roaming) + 1}"
        RoamingClient.ports = self._ports
        client = RoamingClient(self.world, self.network, self.history, name, FIRST_PORT, TIMEOUT_MS)
        self.roaming.append(client)
        self.world.after(0.01, lambda: self._ask(client))
        return client

    def _ask(self, client: RoamingClient) -> None:
        if self._is_loading and client.is_connected and client.pending_count < PENDING_MAX:
            self._traffic.one_request(client)
            self._conversations.maybe_begin(client)
        self.world.after(self.world.rng.uniform(0.001, 0.04), lambda: self._ask(client))

    def _settle(self) -> None:
        super()._settle()
        world = self.world
        world.run_until(
            lambda: all(client.is_connected and client.pending_count == 0 for client in self.roaming),
            SETTLE_LIMIT_S,
            "clients are connected and answered",
        )
        for server in self.servers:
            self._write_at(server)

        def only_live_sessions() -> bool:
            # A client may still hear that its session has expired, and open another.
            wanted = {client.session.session_id for client in self.roaming if client.session is not None}
            return all(set(server.bridge().replica.sessions) == wanted for server in self.servers)

        world.run_until(only_live_sessions, SETTLE_LIMIT_S, "sessions without clients expire, on all alike")
        world.run_until(
            lambda: len({server.bridge().replica.zxid for server in self.servers}) == 1,
            SETTLE_LIMIT_S,
            "all are as far",
        )
        self._judge_clients()

    def _write_at(self, server: BridgedMachine) -> None:
        """Each server takes writes again: one that takes none is not noticed by clients that go to another one."""
        world, name = self.world, server.name
        client = SimClient(world, self.network, self.history, f"client of {name}", server.port, TIMEOUT_MS)
        world.run_until(lambda: client.is_connected, SETTLE_LIMIT_S, f"{name} opens a session")
        client.set(self._traffic.registers[0], f"last of {name}".encode())
        self._let_leave(client)

    def _let_leave(self, client: SimClient) -> None:
        """It waits for its answers, and ends its session."""
        client.close()
        self.world.run_until(lambda: client.pending_count == 0, SETTLE_LIMIT_S, f"{client.name} is answered")
        assert client.session is None, f"nobody has decided a write of {client.name}"
        client.stop()

    def _judge_clients(self) -> None:
        self.history.skipped += self.judge.skipped
        check_all(self.history)
        check_refused(self.history, self.stored_values())
        views = [self._view(server.bridge()) for server in self.servers]
        for server, view in zip(self.servers, views, strict=True):
            different = {
                path: (views[0].get(path), view.get(path))
                for path in sorted(views[0].keys() | view.keys())
                if views[0].get(path) != view.get(path)
            }
            assert not different, f"{self.servers[0].name} and {server.name} differ: {different}"
        first = self.servers[0].bridge()
        check_final(self.history, tree_of(first), set(first.replica.sessions))

    def stored_values(self) -> set[tuple[str, bytes | None]]:
        """Each path with each value that it ever had, as `check_refused` takes them."""
        prefix = Keyspace().znode_prefix
        return {
            (re.sub(r"\d{10}$", "", key.removeprefix(prefix).decode()), decode_znode(value).data)
            for pairs in self.judge.history.values()
            for key, value in pairs
            if key.startswith(prefix) and value
        }

    def _view(self, bridge: Bridge) -> dict[str, tuple[object, ...]]:
        """All that a client can see of each znode."""
        bridge.replica.check_invariants()
        bridge.watches.check_invariants()
        return {path: (node.stat().hex(), node.data) for path, node in bridge.replica.znodes.items()}

    @property
    def write_count(self) -> int:
        """Acknowledged writes of ZooKeeper's clients."""
        return write_count(self.history)
