"""A scenario that records what the followers' clients notice when the leader is lost during their pipelined writes."""

from __future__ import annotations

from collections.abc import Callable
from itertools import pairwise
from typing import Final

from tests.simulation.ensemble.bridged import BridgedMachine, BridgedScenario
from tests.simulation.ensemble.machine import MemberMachine
from tests.simulation.harness.zookeeper.client import SimClient
from tests.simulation.harness.zookeeper.history import Kind, Operation
from tests.simulation.harness.zookeeper.scenario import TIMEOUT_MS

CLIENTS: Final = 4
PAUSE_S: Final = 0.02
BEFORE_S: Final = 0.3
AFTER_S: Final = 2.0
BREAKS: Final = 5
LIMIT_S: Final = 30.0


class LostLeader(BridgedScenario):
    """Injects `fault` (`kill`, `stop` or `break_streams`) while every follower has requests pending at the leader."""

    def __init__(self, seed: int, fault: Callable[[LostLeader], None], members: int) -> None:
        super().__init__(seed, faults_wanted=0, members=members)
        self._fault: Final = fault
        self._led: MemberMachine | None = None
        self._writers: Final[list[SimClient]] = []
        self.at_s = 0.0
        self.connections: Final[list[int]] = []
        """The number of connections that each client has made."""

    def _random_server(self) -> MemberMachine | None:
        return self._led

    def kill(self) -> None:
        """Kills the leader, as kill -9 does."""
        self._kill()

    def stop(self) -> None:
        """Stops the leader, as SIGTERM does."""
        self._stop()

    def break_streams(self) -> None:
        """Breaks the connections between the servers several times. All servers keep running."""
        for number in range(BREAKS):
            self.world.after(number * PAUSE_S, self.links.streams.break_all)

    def _load(self) -> None:
        world = self.world
        world.run_until(lambda: self._leader() is not None, LIMIT_S, "there is a leader")
        self._led = self._leader()
        others = [server for server in self.servers if server is not self._led]
        for server in others * (CLIENTS // len(others)):
            name = f"client{len(self._writers) + 1}"
            self._writers.append(SimClient(world, self.network, self.history, name, server.port, TIMEOUT_MS))
        world.run_until(lambda: all(one.is_connected for one in self._writers), LIMIT_S, "all are connected")
        self._traffic.create_znodes(self._writers[0])
        world.run_until(lambda: not self._writers[0].pending_count, LIMIT_S, "the initial znodes are created")
        self._is_loading = True
        for client in self._writers:
            self._write(client, 0)
        world.run_for(BEFORE_S)
        world.run_until(
            lambda: all(map(_has_forwarded_requests, others)), LIMIT_S, "all followers have requests at the leader"
        )
        self.at_s = world.now_s
        self._fault(self)
        world.run_for(AFTER_S)
        self._is_loading = False
        self.connections.extend(client.connection for client in self._writers)
        for client in self._writers:
            self._close_client(client)

    def _write(self, client: SimClient, number: int) -> None:
        """Pipelines three writes, of which the second is invalid, and schedules the next three writes."""
        if self._is_loading:
            path = self._traffic.registers[number % 2]
            client.set(path, f"{client.name} {number}".encode())
            client.delete("/missing")
            client.set(path, f"{client.name} {number} again".encode())
            self.world.after(PAUSE_S, lambda: self._write(client, number + 1))

    def asked(self, kind: Kind) -> list[Operation]:
        """Returns the writing clients' requests of one kind, answered or not."""
        names = {client.name for client in self._writers}
        return [asked for asked in self.history.operations if asked.kind is kind and asked.client in names]

    def longest_gap_s(self) -> float:
        """Returns the longest time after the fault during which a client had no write answered."""
        answers_s = {client.name: [self.at_s] for client in self._writers}
        for write in self.asked(Kind.SET):
            if write.returned_s > self.at_s:
                answers_s[write.client].append(write.returned_s)
        return max(after - before for moments in answers_s.values() for before, after in pairwise(moments))


def _has_forwarded_requests(server: BridgedMachine) -> bool:
    link = server.bridge().mode.link
    return link is not None and link.undecided_count > 0
