"""Whole bridges on one store to which all of them write, from one seed on virtual time.

Clients, their traffic and the checkers are the system simulator's; the store is `store.SharedStore`, whose steps each
bridge takes by itself, late and in any order. A dead bridge keeps its name for a while, as with a lease.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from tests.simulation.ensemble.bridged import CLIENTS, FIRST_PORT, PENDING_MAX, TICK_MS, TIMEOUT_MS, RoamingClient
from tests.simulation.external.store import SharedStore, StepBackend
from tests.simulation.harness.loop import SimLoop
from tests.simulation.harness.network import SimNetwork
from tests.simulation.harness.server import DATA_DIR, REAPING_MS, START_LIMIT_S, simulated_system, tree_of
from tests.simulation.harness.world import World
from tests.simulation.harness.zookeeper.checkers import check_all, check_final, write_count
from tests.simulation.harness.zookeeper.conversations import Conversations
from tests.simulation.harness.zookeeper.history import History
from tests.simulation.harness.zookeeper.traffic import Traffic
from tests.simulation.system.scenario import SETTLE_LIMIT_S, Summary
from zkbridge.backend.external.batches import Limits
from zkbridge.backend.interface import RevisionSink
from zkbridge.config.load import Config
from zkbridge.server.app import Bridge

BRIDGES: Final = 3
LOAD_S: Final = 4.0
STEP_S: Final = (0.0002, 0.004)
NAME_S: Final = (0.5, 3.0)
"""For how long a dead bridge is taken for alive."""


class TimedBackend(StepBackend):
    """`loss` is the share of answers that get lost. Each write has a revision, and so a zxid, of its own."""

    def __init__(self, store: SharedStore, loop: SimLoop) -> None:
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

    def subscribe(self, sink: RevisionSink, prefix: bytes) -> int:
        revision = super().subscribe(sink, prefix)
        self._step_later()
        return revision

    def hear_bridges(self, live: frozenset[str]) -> None:
        self._loop.call_soon(self.sink.bridges_changed, live)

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


class BridgeProcess:
    """From its start to its death or its end."""

    def __init__(self, name: str, world: World, network: SimNetwork, store: SharedStore, port: int) -> None:
        self.name: Final = name
        self.loop: Final = SimLoop(world, name)  # type: ignore[abstract]  # the rest raises
        self.loop.listen = network.listen(self.loop)
        self._network: Final = network
        self._config: Final = Config(
            DATA_DIR,
            client_port=port,
            tick_time_ms=TICK_MS,
            min_session_timeout_ms=2 * TICK_MS,
            extended_types=True,
            container_check_interval_ms=REAPING_MS,
        )
        self.outcome: BaseException | str | None = None
        self.backend: Final = TimedBackend(store, self.loop)
        self.bridge: Bridge
        self.stop_wanted: asyncio.Event
        self.loop.run(self._open)

    def _open(self) -> None:
        self.bridge = Bridge(self._config, self.backend)
        self.stop_wanted = asyncio.Event()
        self.loop.create_task(self._serve(), name="serve")

    async def _serve(self) -> None:
        try:
            await self.bridge.serve(self.stop_wanted)
        except BaseException as error:
            self.outcome = error
            raise
        self.outcome = "stopped"

    @property
    def is_serving(self) -> bool:
        """Whether clients can connect."""
        return self.bridge.connections.port > 0 and self.outcome is None

    def kill(self) -> None:
        """kill -9."""
        self.loop.kill()
        self._network.process_died(self.loop)


class SharedScenario:
    """One run. `faults_wanted` is how many are tried; those without an effect are not counted."""

    def __init__(self, seed: int, faults_wanted: int | None = None) -> None:
        self.world: Final = World(seed)
        self.network: Final = SimNetwork(self.world)
        self.history: Final = History()
        self.clients: Final[list[RoamingClient]] = []
        self._store: Final = SharedStore()
        self._bridges: Final[list[BridgeProcess]] = []
        self._dead: Final[list[BridgeProcess]] = []
        self._traffic: Final = Traffic(self.world.rng)
        self._conversations: Final = Conversations(seed, self.network)
        self._is_loading = False
        self._faults_wanted: Final = self.world.rng.randint(2, 6) if faults_wanted is None else faults_wanted
        self._faults: Final[list[Callable[[], None]]] = [
            self._kill,
            self._kill,
            self._stop,
            self._pause,
            self._lose_answers,
            self._lose_answers,
            self._cut_client,
            self._reset_client,
        ]
        self.world.in_flight = lambda: sum(client.pending_count for client in self.clients)

    def run(self) -> Summary:
        """Raises what a checker, an invariant or an assertion of the product raises; the message has the seed."""
        world = self.world
        with simulated_system(world):
            try:
                for number in range(BRIDGES):
                    self._bridges.append(self._start(number))
                self._load()
                self._settle()
                self._judge()
            except BaseException as error:
                error.add_note(world.story())
                raise
            finally:
                for process in (*self._bridges, *self._dead):
                    process.kill()
                    process.loop.run(process.loop.bury)
        return Summary(world.seed, world.digest(), tuple(world.faults), write_count(self.history), world.event_count)

    def _start(self, number: int) -> BridgeProcess:
        name = f"bridge{number + 1}"
        self.world.note(f"{name} starts")
        return BridgeProcess(name, self.world, self.network, self._store, FIRST_PORT + number)

    # --- load ---

    def _load(self) -> None:
        world = self.world
        world.run_until(lambda: all(one.is_serving for one in self._bridges), START_LIMIT_S, "all bridges serve")
        first = self._add_client()
        world.run_until(lambda: first.is_connected, SETTLE_LIMIT_S, "the first client connects")
        self._traffic.set_scene(first)
        self._conversations.set_scene(first)
        world.run_until(lambda: first.pending_count == 0, SETTLE_LIMIT_S, "the scene is set")
        while len(self.clients) < CLIENTS:
            self._add_client()
        self._is_loading = True
        for number in range(self._faults_wanted):
            begins_s = LOAD_S * (number + world.rng.random()) / self._faults_wanted
            world.after(begins_s, lambda: world.rng.choice(self._faults)())
        world.run_for(LOAD_S)
        self._is_loading = False

    def _add_client(self) -> RoamingClient:
        RoamingClient.ports = tuple(range(FIRST_PORT, FIRST_PORT + BRIDGES))
        name = f"client{len(self.clients) + 1}"
        client = RoamingClient(self.world, self.network, self.history, name, FIRST_PORT, TIMEOUT_MS)
        self.clients.append(client)
        self.world.after(0.01, lambda: self._act(client))
        return client

    def _act(self, client: RoamingClient) -> None:
        if self._is_loading and client.is_connected and client.pending_count < PENDING_MAX:
            self._traffic.one_request(client)
            self._conversations.maybe_begin(client)
        self.world.after(self.world.rng.uniform(0.001, 0.04), lambda: self._act(client))

    # --- the end ---

    def _settle(self) -> None:
        world = self.world

        def are_whole() -> bool:
            return all(process.is_serving and not process.loop.is_dead for process in self._bridges)

        def are_answered() -> bool:
            return all(client.is_connected and client.pending_count == 0 for client in self.clients)

        def agree() -> bool:
            wanted = {client.session.session_id for client in self.clients if client.session is not None}
            replicas = [process.bridge.replica for process in self._bridges]
            return all(set(replica.sessions) == wanted and replica.zxid == replicas[0].zxid for replica in replicas)

        world.run_until(are_whole, SETTLE_LIMIT_S, "all bridges serve again")
        world.run_until(are_answered, SETTLE_LIMIT_S, "clients are connected and answered")
        world.run_until(agree, SETTLE_LIMIT_S, "sessions without clients expire, on all alike")

    def _judge(self) -> None:
        check_all(self.history)
        views = []
        for process in self._bridges:
            assert not process.loop.errors, process.loop.errors[:3]
            assert process.backend.reload_count == 0, "a lost race was taken for a missed event"
            replica = process.bridge.replica
            replica.check_invariants()
            process.bridge.watches.check_invariants()
            views.append({path: (znode.stat().hex(), znode.data) for path, znode in replica.znodes.items()})
        assert all(view == views[0] for view in views), "the bridges' trees differ"
        first = self._bridges[0].bridge
        check_final(self.history, tree_of(first), set(first.replica.sessions))

    # --- faults ---

    def _replace(self, process: BridgeProcess) -> None:
        """Another process takes the place of one that has ended."""
        number = self._bridges.index(process)
        self._dead.append(process)
        self._bridges[number] = self._start(number)

    def _some(self) -> BridgeProcess | None:
        alive = [process for process in self._bridges if process.is_serving and not process.loop.is_dead]
        return self.world.rng.choice(alive) if alive else None

    def _kill(self) -> None:
        process, rng = self._some(), self.world.rng
        if process is not None:
            self.world.fault(f"kill -9 of {process.name}")
            process.kill()
            self.world.after(rng.uniform(*NAME_S), process.backend.die)
            self.world.after(rng.uniform(0.0, 1.0), lambda: self._replace(process))

    def _stop(self) -> None:
        process = self._some()
        if process is None:
            return
        self.world.fault(f"SIGTERM to {process.name}")
        process.loop.call_soon(process.stop_wanted.set)

        def look() -> None:
            if process.outcome is None and not process.loop.is_dead:
                self.world.after(0.05, look)
            elif process in self._bridges and not process.loop.is_dead:
                assert process.outcome == "stopped", process.outcome
                process.kill()
                self._replace(process)

        look()

    def _pause(self) -> None:
        process = self._some()
        if process is not None:
            self.world.fault(f"{process.name} stands still")
            process.loop.pause()
            self.world.after(self.world.rng.uniform(0.05, 1.0), process.loop.resume)

    def _lose_answers(self) -> None:
        process = self._some()
        if process is not None:
            backend = process.backend
            backend.loss = 0.3
            self.world.lasting_fault(
                f"answers to {process.name} were lost",
                self.world.rng.uniform(0.1, 1.0),
                lambda: setattr(backend, "loss", 0.0),
                lambda: backend.lost_count,
            )

    def _cut_client(self) -> None:
        client = self.world.rng.choice(self.clients)
        if self.network.cut(client.name):
            self.world.fault(f"{client.name} is cut off", client.pending_count)
        self.world.after(self.world.rng.uniform(0.1, 3.0), lambda: self.network.heal(client.name))

    def _reset_client(self) -> None:
        client = self.world.rng.choice(self.clients)
        self.world.fault(f"{client.name}'s connection is reset", client.pending_count)
        self.network.reset(client.name)
