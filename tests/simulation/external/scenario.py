"""Simulates three servers on one external etcd, under load and faults that one seed determines.

Each server exchanges messages with etcd at random times and in random order. A dead server stays registered as alive
for a while, as it does in a real etcd until its lease expires.
"""

from __future__ import annotations

import asyncio
from typing import Final

from tests.simulation.external.store import SimulatedEtcd, StepBackend
from tests.simulation.harness import faults
from tests.simulation.harness.loop import SimLoop
from tests.simulation.harness.network import SimNetwork
from tests.simulation.harness.server import FIRST_PORT, BridgeProcess, bridge_config
from tests.simulation.harness.zookeeper.checkers import check_all, write_count
from tests.simulation.harness.zookeeper.scenario import SETTLE_LIMIT_S, TICK_MS, ZooKeeperScenario
from zkbridge.backend.external.batches import Limits
from zkbridge.backend.interface import RevisionSink
from zkbridge.server.external.mode import ExternalMode

BRIDGES: Final = 3
LOAD_S: Final = 4.0
START_LIMIT_S: Final = 60.0
STEP_S: Final = (0.0002, 0.004)
NAME_S: Final = (0.5, 3.0)
"""How long the other servers still consider a dead server alive: minimum and maximum."""


class TimedBackend(StepBackend):
    """A simulated connection to etcd that delivers messages at random times and loses the fraction `loss` of responses.

    Writes are never merged into one transaction, so each write has its own revision and zxid.
    """

    def __init__(self, store: SimulatedEtcd, loop: SimLoop) -> None:
        super().__init__(store, Limits(128, 1 << 20, False))
        self._loop: Final = loop
        self._ended: Final = asyncio.Event()
        self._is_step_due = False
        self.loss = 0.0
        self.lost_count = 0

    async def serve(self) -> None:
        await self._ended.wait()

    async def stop(self) -> None:
        self.die()
        self._ended.set()

    def subscribe(self, sink: RevisionSink, listener, prefix: bytes) -> int:
        revision = super().subscribe(sink, listener, prefix)
        self._step_later()
        return revision

    def notify_live_bridges(self, live: frozenset[str]) -> None:
        self._loop.call_soon(self.listener.bridges_changed, live)

    def _step_later(self) -> None:
        world = self._loop.world

        def due() -> None:
            if not self._is_step_due:
                self._is_step_due = True
                self._loop.call_soon(self._step)
            if not self._loop.is_dead and not self._ended.is_set():
                self._step_later()

        world.after(world.rng.uniform(*STEP_S), due)

    def _step(self) -> None:
        self._is_step_due = False
        rng = self._loop.world.rng
        if self.loss and rng.random() < self.loss and self.lose_answer():
            self.lost_count += 1
        steps = [self.send, self.answer, self.watch]
        rng.shuffle(steps)
        for step in steps:
            while rng.random() < 0.7 and step():
                pass


class ExternalProcess(BridgeProcess):
    """A simulated process that runs a server on the external etcd."""

    def __init__(self, name: str, network: SimNetwork, store: SimulatedEtcd, port: int) -> None:
        self._network = network
        self._store: Final = store
        self._port: Final = port
        super().__init__(network.world, name)

    def _open(self) -> None:
        self.backend = TimedBackend(self._store, self.loop)
        self._open_bridge(self._network, ExternalMode(bridge_config(self._port, TICK_MS), self.backend))


class ExternalScenario(ZooKeeperScenario):
    """One run of three servers on an external etcd. The seed sets the number of faults unless `faults_wanted` does."""

    def __init__(self, seed: int, faults_wanted: int | None = None) -> None:
        super().__init__(seed)
        self._ports.extend(range(FIRST_PORT, FIRST_PORT + BRIDGES))
        self._store: Final = SimulatedEtcd()
        self._bridges: Final[list[ExternalProcess]] = []
        self._dead: Final[list[ExternalProcess]] = []
        self._faults_wanted = self.world.rng.randint(2, 6) if faults_wanted is None else faults_wanted
        self._faults[:] = [
            self._kill,
            self._kill,
            self._stop,
            self._pause,
            self._lose_answers,
            self._lose_answers,
            self._partition_client,
            self._reset_client,
        ]

    def _run(self) -> None:
        for number in range(BRIDGES):
            self._bridges.append(self._start(number))
        self.world.run_until(self._all_serve, START_LIMIT_S, "all bridges serve")
        self._start_clients()
        self._is_loading = True
        self._run_with_faults(LOAD_S)
        self._is_loading = False
        self._settle()
        self._check()

    def _dispose(self) -> None:
        for process in (*self._bridges, *self._dead):
            process.kill()
            process.dispose()

    def _counts(self) -> dict[str, int]:
        return {"writes": write_count(self.history)}

    def _start(self, number: int) -> ExternalProcess:
        name = f"bridge{number + 1}"
        self.world.trace(f"{name} starts")
        return ExternalProcess(name, self.network, self._store, FIRST_PORT + number)

    def _all_serve(self) -> bool:
        return all(process.is_serving for process in self._bridges)

    def _settle(self) -> None:
        def agree() -> bool:
            wanted = self._live_session_ids()
            replicas = [process.bridge.replica for process in self._bridges]
            return all(set(replica.sessions) == wanted and replica.zxid == replicas[0].zxid for replica in replicas)

        self.world.run_until(self._all_serve, SETTLE_LIMIT_S, "all bridges serve again")
        self._wait_clients_idle()
        self.world.run_until(agree, SETTLE_LIMIT_S, "sessions without clients expire on all bridges")

    def _check(self) -> None:
        check_all(self.history)
        for process in self._bridges:
            assert not process.loop.errors, process.loop.errors[:3]
            assert process.backend.reload_count == 0, "a lost race was taken for a missed event"
        self._check_trees([process.bridge for process in self._bridges])

    # --- faults ---

    def _replace(self, process: ExternalProcess) -> None:
        """Starts a new server process in place of a process that has ended."""
        number = self._bridges.index(process)
        self._dead.append(process)
        self._bridges[number] = self._start(number)

    def _random_server(self) -> ExternalProcess | None:
        alive = [process for process in self._bridges if process.is_serving]
        return self.world.rng.choice(alive) if alive else None

    def _kill(self) -> None:
        process, rng = self._random_server(), self.world.rng
        if process is not None:
            self.world.fault(f"kill -9 of {process.name}")
            process.kill()
            self.world.after(rng.uniform(*NAME_S), process.backend.die)
            self.world.after(rng.uniform(0.0, 1.0), lambda: self._replace(process))

    def _stop(self) -> None:
        process = self._random_server()
        if process is None:
            return
        self.world.fault(f"SIGTERM to {process.name}")
        process.ask_to_stop()

        def restart() -> None:
            if process in self._bridges and not process.loop.is_dead:
                assert process.outcome == "stopped", process.outcome
                process.kill()
                self._replace(process)

        self.world.when(lambda: process.outcome is not None or process.loop.is_dead, restart)

    def _pause(self) -> None:
        process = self._random_server()
        if process is not None:
            faults.pause(process, 1.0)

    def _lose_answers(self) -> None:
        process = self._random_server()
        if process is not None:
            backend = process.backend
            backend.loss = 0.3
            self.world.lasting_fault(
                f"answers to {process.name} were lost",
                self.world.rng.uniform(0.1, 1.0),
                lambda: setattr(backend, "loss", 0.0),
                lambda: backend.lost_count,
            )

    def _partition_client(self) -> None:
        client = self.world.rng.choice(self.clients)
        if self.network.partition(client.name):
            self.world.fault(f"{client.name} is partitioned", client.pending_count)
        self.world.after(self.world.rng.uniform(0.1, 3.0), lambda: self.network.heal(client.name))

    def _reset_client(self) -> None:
        client = self.world.rng.choice(self.clients)
        self.world.fault(f"{client.name}'s connection is reset", client.pending_count)
        self.network.reset(client.name)
