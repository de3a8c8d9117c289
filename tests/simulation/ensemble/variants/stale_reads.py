"""A scenario that measures how stale a follower's reads get during a fault, while a client writes through another
server.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tests.simulation.ensemble.bridged import BridgedMachine, BridgedScenario
from tests.simulation.harness.zookeeper.client import SimClient
from tests.simulation.harness.zookeeper.history import Kind

SESSION_MS: Final = 20_000
"""The session timeout. It is so long that no client is disconnected for inactivity."""
PAUSE_S: Final = 0.1
BEFORE_S: Final = 1.0
LIMIT_S: Final = 30.0


class StaleReads(BridgedScenario):
    """A scenario that calls `fault` with the follower that serves the reads. The fault must end within `duration_s`."""

    def __init__(self, seed: int, fault: Callable[[BridgedMachine], None], duration_s: float) -> None:
        super().__init__(seed, faults_wanted=0, members=3)
        self._fault: Final = fault
        self._duration_s: Final = duration_s
        self.connections = 0
        """The number of connections that the reader has made."""

    def _load(self) -> None:
        world = self.world
        world.run_until(lambda: self._leader() is not None, LIMIT_S, "there is a leader")
        leader = self._leader()
        follower = next(server for server in self.servers if server is not leader)
        other = next(server for server in self.servers if server is not follower)
        writer = SimClient(world, self.network, self.history, "writer", other.port, SESSION_MS)
        reader = SimClient(world, self.network, self.history, "reader", follower.port, SESSION_MS)
        world.run_until(lambda: writer.is_connected and reader.is_connected, LIMIT_S, "both are connected")
        self._traffic.create_znodes(writer)
        world.run_until(lambda: writer.pending_count == 0, LIMIT_S, "the initial znodes are created")
        self._is_loading = True
        self._write_and_read(writer, reader, 1)
        world.run_for(BEFORE_S)
        self._fault(follower)
        world.run_for(self._duration_s)
        world.run_until(lambda: reader.is_connected, LIMIT_S, "the reader is served again")
        world.run_for(BEFORE_S)
        self._is_loading = False
        self.connections = reader.connection
        for client in (writer, reader):
            self._close_client(client)

    def _write_and_read(self, writer: SimClient, reader: SimClient, number: int) -> None:
        if self._is_loading:
            path = self._traffic.registers[0]
            writer.set(path, b"%d" % number)
            if reader.is_connected:
                reader.get(path, False)
            self.world.after(PAUSE_S, lambda: self._write_and_read(writer, reader, number + 1))

    def oldest_read_s(self) -> float:
        """Returns the age of the stalest read, measured from the acknowledgement of the oldest write that the read
        missed.
        """
        writes = [write for write in self.history.acknowledged_writes() if write.kind is Kind.SET]
        ages = [0.0]
        for read in self.history.operations:
            if read.kind is Kind.GET and read.is_acknowledged:
                unseen = [write.returned_s for write in writes if write.zxid > read.mzxid]
                ages.append(read.returned_s - min(unseen, default=read.returned_s))
        return max(ages)
