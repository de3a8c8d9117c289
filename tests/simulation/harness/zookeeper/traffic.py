"""The random workload: writes, reads, watches and session closes, on a few znodes that all clients share."""

from __future__ import annotations

from collections import deque
from random import Random
from typing import Final

from tests.simulation.harness.zookeeper.client import SimClient


class Traffic:
    """Generates random requests below `root`, which must exist. Every write has a unique value."""

    def __init__(self, rng: Random, root: str = "") -> None:
        self._rng: Final = rng
        self.root: Final = root
        self.registers: Final = tuple(f"{root}/r{number}" for number in range(4))
        self._value = 0
        self._ephemerals: Final[deque[str]] = deque(maxlen=6)
        """The paths of the ephemerals that clients most recently asked to create."""

    def create_znodes(self, client: SimClient) -> None:
        """Creates the znodes that the requests need."""
        for path in (*self.registers, f"{self.root}/q", f"{self.root}/e"):
            client.create(path, b"")

    def one_request(self, client: SimClient) -> None:
        """Sends one random request, or a few that belong together."""
        rng = self._rng
        self._value += 1
        value = b"%d" % self._value
        path = rng.choice(self.registers)
        ephemerals = f"{self.root}/e"
        choice = rng.random()
        if client.session is None:
            return
        if choice < 0.28:
            client.set(path, value)
        elif choice < 0.46:
            client.get(path, rng.random() < 0.5)
        elif choice < 0.54:
            client.sync_get(path)
        elif choice < 0.61:
            client.set_all(dict.fromkeys(rng.sample(self.registers, 2), value))
        elif choice < 0.71:
            client.create_sequential(f"{self.root}/q/n-", value)
        elif choice < 0.81:
            self._ephemerals.append(f"{ephemerals}/{client.name}-{rng.randint(0, 2)}")
            client.create_ephemeral(self._ephemerals[-1], value)
        elif choice < 0.87:
            client.delete(f"{ephemerals}/{client.name}-{rng.randint(0, 2)}")
        elif choice < 0.93 and self._ephemerals:
            client.exists(rng.choice(self._ephemerals), rng.random() < 0.7)
        elif choice < 0.98:
            client.children(ephemerals, rng.random() < 0.7)
        else:
            for number in range(rng.randint(0, 2)):
                client.create_ephemeral(f"{ephemerals}/{client.name}-last{self._value}-{number}", value)
            client.close()
