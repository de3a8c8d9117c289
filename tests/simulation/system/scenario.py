"""A standalone server under load and faults from one seed.

The phases are: setup, load with faults, healing, expiry of dead sessions, checks, and a restart that must load the
same tree.
"""

from __future__ import annotations

from typing import Final

from etcdcore.errors import EngineError
from etcdcore.storage.errors import StorageError
from tests.simulation.harness import faults
from tests.simulation.harness.disk import LATENCY_S
from tests.simulation.harness.network import SimNetwork
from tests.simulation.harness.server import FIRST_PORT, Machine, ServerProcess, bridge_config, differences, tree_of
from tests.simulation.harness.world import World
from tests.simulation.harness.zookeeper.checkers import check_acknowledged, check_all, write_count
from tests.simulation.harness.zookeeper.client import SimClient
from tests.simulation.harness.zookeeper.scenario import SETTLE_LIMIT_S, ZooKeeperScenario

TICK_MS: Final = 100
TIMEOUT_MS: Final = 900
LOAD_S: Final = 6.0
INJECTION_TRIES: Final = 50
INJECTION_STEP_S: Final = 0.001
HOUR_S: Final = 3600.0
START_LIMIT_S: Final = 60.0


class StandaloneMachine(Machine):
    """A machine that runs a standalone server."""

    process_type = ServerProcess

    def __init__(self, world: World, network: SimNetwork) -> None:
        super().__init__(world, "one")
        self.network: Final = network
        self.config: Final = bridge_config(FIRST_PORT, TICK_MS)
        self.wall_clock_offset_s = 1_700_000_000.0


class Scenario(ZooKeeperScenario):
    """One run of a standalone server. The number of faults is drawn from the seed unless `faults_wanted` is given."""

    client_count = 4

    def __init__(self, seed: int, faults_wanted: int | None = None) -> None:
        super().__init__(seed)
        self.machine: Final = StandaloneMachine(self.world, self.network)
        self._injected_count = 0
        self._faults_wanted = self.world.rng.randint(2, 6) if faults_wanted is None else faults_wanted
        self._faults[:] = [
            self._kill,
            self._kill,
            self._lose_power,
            self._lose_power,
            self._pause,
            self._stop,
            lambda: faults.slow_disk(self.machine),
            lambda: faults.stall_disk(self.machine),
            lambda: faults.fill_disk(self.machine, (0.1, 1.5), self._restart_if_ended),
            self._fail_disk,
            self._jump_clock,
            self._partition_client,
            self._reset_client,
            self._kill_client,
            self._pause_client,
        ]

    # --- the run ---

    def _run(self) -> None:
        self._start()
        self._start_clients()
        self._load()
        self._settle()
        self._check()
        self._restart_and_compare()

    def _dispose(self) -> None:
        self.machine.dispose()

    def _counts(self) -> dict[str, int]:
        return {"writes": write_count(self.history)}

    def _new_client(self, name: str) -> SimClient:
        return SimClient(self.world, self.network, self.history, name, FIRST_PORT, TIMEOUT_MS)

    def _send_requests(self, client: SimClient) -> None:
        for _ in range(self.world.rng.choice((1, 1, 1, 3))):
            super()._send_requests(client)

    def _load(self) -> None:
        world = self.world
        self._is_loading = True
        self._run_with_faults(LOAD_S)
        # The last fault may still wait for a request to hit, and must not be injected during the checks.
        world.run_until(lambda: self._injected_count == self._faults_wanted, LOAD_S, "all faults have begun")
        self._is_loading = False

    def _settle(self) -> None:
        """Heals all faults, and waits until live clients are idle and the sessions of dead clients have expired."""
        world, disk = self.world, self.machine.disk
        disk.is_full = disk.is_failing = False
        disk.latency_s, disk.stalled_until_s = LATENCY_S, 0.0
        for client in self.clients:
            if not client.is_dead:
                self.network.heal(client.name)
                client.is_paused = False
        self.keep_running()
        # Check this first. A server that lost a write refuses its client for ever, so the wait would only time out.
        check_acknowledged(self.history, self._tree())
        self._wait_clients_idle()

        def only_live_sessions() -> bool:
            wanted = self._live_session_ids()
            return len(wanted) == len(self._live_clients()) and set(self.machine.bridge().replica.sessions) == wanted

        world.run_until(only_live_sessions, SETTLE_LIMIT_S, "sessions without clients expire")
        world.run_until(lambda: not self._emptied_containers(), SETTLE_LIMIT_S, "emptied containers are deleted")

    def keep_running(self) -> None:
        """Restarts the server as often as necessary, until it serves."""
        world = self.world

        def serves() -> bool:
            self._restart_if_ended()
            return self.machine.process is not None and self.machine.process.is_serving

        world.run_until(serves, START_LIMIT_S, "the server serves")

    def _check(self) -> None:
        check_all(self.history)
        process = self.machine.running()
        assert not process.loop.errors, process.loop.errors[:3]
        process.member.store.check_invariants()
        self._check_trees([process.bridge])

    def _restart_and_compare(self) -> None:
        """Checks that a restart loads the same data, mzxids and owners."""
        process = self.machine.running()
        for client in self.clients:
            client.stop()
        process.ask_to_stop()
        self.world.run_until(lambda: process.outcome is not None, 30, "the server stops")
        assert process.outcome == "stopped", process.outcome
        tree = self._tree()
        self.machine.end()
        self._start()
        different = differences(tree, self._tree())
        assert not different, f"before and after a restart: {different}"

    def _emptied_containers(self) -> list[str]:
        replica = self.machine.bridge().replica
        znodes = {path: replica.znodes[path] for path in replica.containers}
        return [path for path, znode in znodes.items() if znode.created_count and not znode.children]

    def _tree(self) -> dict[str, tuple[bytes, int, int]]:
        return tree_of(self.machine.bridge())

    # --- faults ---

    def _inject(self, tries_left: int = INJECTION_TRIES) -> None:
        """Injects a fault as soon as a request is in flight, or after a short wait if no request is."""
        if tries_left and not self._in_flight():
            self.world.after(INJECTION_STEP_S, lambda: self._inject(tries_left - 1))
        else:
            self._injected_count += 1
            super()._inject()

    def _start(self) -> None:
        self.machine.start()
        self.world.run_until(lambda: self.machine.running().is_serving, START_LIMIT_S, "the server serves")

    def _restart_if_ended(self) -> None:
        machine = self.machine
        if machine.process is not None and machine.process.outcome is not None:
            machine.end()
        if machine.process is None:
            try:
                machine.start()
            except (OSError, StorageError, EngineError) as error:
                # A start may fail only while the disk is full or failing.
                assert machine.disk.is_full or machine.disk.is_failing, f"the start was refused: {error!r}"

    def _restart_later(self) -> None:
        self.world.after(self.world.rng.uniform(0.0, 0.6), self._restart_if_ended)

    def _kill(self) -> None:
        if self.machine.process is not None:
            self.world.fault("kill -9")
            self.machine.end()
            self._restart_later()

    def _lose_power(self) -> None:
        if self.machine.process is not None:
            self.world.fault("power failure")
            self.machine.end(is_power_lost=True)
            self._restart_later()

    def _pause(self) -> None:
        if self.machine.process is not None:
            faults.pause(self.machine.process, 1.8)

    def _stop(self) -> None:
        process = self.machine.process
        if process is not None:
            self.world.fault("SIGTERM")
            process.ask_to_stop()
            self._restart_when_ended()

    def _restart_when_ended(self) -> None:
        def has_ended() -> bool:
            return self.machine.process is None or self.machine.process.outcome is not None

        self.world.after(0.05, lambda: self.world.when(has_ended, self._restart_if_ended))

    def _fail_disk(self) -> None:
        disk = self.machine.disk
        disk.is_failing = True

        def heal() -> None:
            disk.is_failing = False
            self._restart_when_ended()

        duration_s = self.world.rng.uniform(0.02, 0.2)
        self.world.lasting_fault("a sync failed", duration_s, heal, lambda: disk.refused_count)

    def _jump_clock(self) -> None:
        process = self.machine.process
        jump_s = self.world.rng.choice((-1.0, 1.0)) * self.world.rng.uniform(1.0, 5 * HOUR_S)
        self.machine.wall_clock_offset_s += jump_s
        if process is not None:
            process.loop.wall_clock_offset_s = self.machine.wall_clock_offset_s
            self.world.fault(f"the wall clock jumps by {jump_s:.0f} s")

    def _random_client(self) -> SimClient | None:
        alive = self._live_clients()
        waiting = [client for client in alive if client.pending_count]
        return self.world.rng.choice(waiting or alive) if alive else None

    def _partition_client(self) -> None:
        client = self._random_client()
        if client is not None and self.network.partition(client.name):
            self.world.fault(f"{client.name} is partitioned", client.pending_count)
            self.world.after(self.world.rng.uniform(0.1, 3.0), lambda: self.network.heal(client.name))

    def _reset_client(self) -> None:
        client = self._random_client()
        if client is not None and client.is_connected:
            self.world.fault(f"{client.name}'s connection is reset", client.pending_count)
            self.network.reset(client.name)

    def _kill_client(self) -> None:
        client = self._random_client()
        if client is not None:
            self.world.fault(f"{client.name} dies", client.pending_count)
            if self.world.rng.random() < 0.5:
                client.stop()
            else:
                client.leave()
            self._add_client()

    def _pause_client(self) -> None:
        client = self._random_client()
        if client is not None:
            self.world.fault(f"{client.name} sends nothing", client.pending_count)
            client.is_paused = True
            self.world.after(self.world.rng.uniform(0.1, 3.0), lambda: setattr(client, "is_paused", False))
