"""The part of a seeded scenario that runs ZooKeeper clients and checks the servers' trees against their history."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from tests.simulation.harness.network import SimNetwork
from tests.simulation.harness.scenario import SeededScenario
from tests.simulation.harness.server import differences, tree_of
from tests.simulation.harness.zookeeper.checkers import check_final
from tests.simulation.harness.zookeeper.client import RoamingClient, SimClient
from tests.simulation.harness.zookeeper.conversations import Conversations
from tests.simulation.harness.zookeeper.history import History
from tests.simulation.harness.zookeeper.traffic import Traffic
from zkbridge.server.app import Bridge

TICK_MS: Final = 200
TIMEOUT_MS: Final = 3000
"""The servers' tickTime and the clients' session timeout in runs with several servers."""
PENDING_MAX: Final = 8
"""The maximum number of unanswered requests of one client."""
SETUP_LIMIT_S: Final = 30.0
SETTLE_LIMIT_S: Final = 120.0


class ZooKeeperScenario(SeededScenario):
    """A scenario whose ZooKeeper clients send random and scripted requests while `_is_loading` is set."""

    client_count = 5

    def __init__(self, seed: int, *arguments: Any) -> None:
        super().__init__(seed, *arguments)
        self.network: Final = SimNetwork(self.world)
        self.history: Final = History()
        self.clients: Final[list[SimClient]] = []
        self._ports: Final[list[int]] = []
        """The ports that clients try, including those of servers that are down or lost."""
        self._traffic: Final = Traffic(self.world.rng)
        self._conversations: Final = Conversations(seed, self.network)

    def _in_flight(self) -> int:
        return super()._in_flight() + sum(client.pending_count for client in self.clients)

    def _start_clients(self) -> None:
        """Lets one client create the znodes that the load needs, and then starts the other clients."""
        first = self._add_client()
        self.world.run_until(lambda: first.is_connected, SETUP_LIMIT_S, "the first client connects")
        self._traffic.create_znodes(first)
        self._conversations.create_znodes(first)
        self.world.run_until(lambda: first.pending_count == 0, SETUP_LIMIT_S, "the initial znodes are created")
        while len(self.clients) < self.client_count:
            self._add_client()

    def _add_client(self) -> SimClient:
        client = self._new_client(f"client{len(self.clients) + 1}")
        self.clients.append(client)
        self.world.after(0.01, lambda: self._drive_client(client))
        return client

    def _new_client(self, name: str) -> SimClient:
        return RoamingClient(self.world, self.network, self.history, name, self._ports, TIMEOUT_MS)

    def _drive_client(self, client: SimClient) -> None:
        if client.is_dead:
            return
        if self._is_loading and client.is_connected and not client.is_paused and client.pending_count < PENDING_MAX:
            self._send_requests(client)
            self._conversations.maybe_begin(client)
        self.world.after(self.world.rng.uniform(0.001, 0.04), lambda: self._drive_client(client))

    def _send_requests(self, client: SimClient) -> None:
        self._traffic.one_request(client)

    def _live_clients(self) -> list[SimClient]:
        return [client for client in self.clients if not client.is_dead]

    def _live_session_ids(self) -> set[int]:
        """Returns the ids of the sessions that the clients consider open. Some may have expired on the server."""
        return {client.session.session_id for client in self._live_clients() if client.session is not None}

    def _wait_clients_idle(self) -> None:
        self.world.run_until(
            lambda: all(client.is_connected and client.pending_count == 0 for client in self._live_clients()),
            SETTLE_LIMIT_S,
            "all clients are connected and answered",
        )

    def _check_trees(self, bridges: Sequence[Bridge]) -> None:
        """Checks the servers' invariants, that their trees are equal, and that the tree agrees with the history."""
        views = []
        for bridge in bridges:
            bridge.replica.check_invariants()
            bridge.watches.check_invariants()
            views.append({path: (znode.stat().hex(), znode.data) for path, znode in bridge.replica.znodes.items()})
        for number, view in enumerate(views[1:], 2):
            assert view == views[0], f"the trees of servers 1 and {number} differ: {differences(views[0], view)}"
        check_final(self.history, tree_of(bridges[0]), set(bridges[0].replica.sessions))
