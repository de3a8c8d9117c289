"""The base class of all seeded scenarios. It runs one seed, and attaches the event trace to any failure."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

import structlog

from tests.simulation.harness.environment import simulated_system
from tests.simulation.harness.world import World


@dataclass(frozen=True, slots=True)
class Summary:
    """The statistics of a run that passed. Two runs of one seed have equal summaries."""

    seed: int
    digest: str
    faults: tuple[str, ...]
    events: int
    writes: int
    snapshots: int = 0
    terms: int = 0


class SeededScenario:
    """One run of load and faults. A subclass fills `_faults`, sets `_faults_wanted` and implements `_run`."""

    def __init__(self, seed: int) -> None:
        self.world: Final = World(seed)
        self.world.in_flight = self._in_flight
        self._faults: Final[list[Callable[[], None]]] = []
        """The faults to draw from. A fault that is listed twice is twice as likely."""
        self._faults_wanted = 0
        """The number of faults to inject. The run's summary lists only the faults that had an effect."""
        self._is_loading = False

    def run(self) -> Summary:
        """Runs the seed. An error from a check or from the product is raised with the seed and the trace attached."""
        world = self.world
        with _quiet(), simulated_system(world):
            try:
                self._run()
            except BaseException as error:
                error.add_note(world.failure_report())
                raise
            finally:
                self._dispose()
        return Summary(world.seed, world.digest(), tuple(world.faults), world.event_count, **self._counts())

    def _run(self) -> None:
        """Starts the processes, runs the load, heals all faults and checks the result."""
        raise NotImplementedError

    def _dispose(self) -> None:
        """Kills all processes and frees their memory."""
        raise NotImplementedError

    def _counts(self) -> dict[str, int]:
        """Returns the statistics for the run's summary: `writes` and, for an ensemble, `snapshots` and `terms`."""
        raise NotImplementedError

    def _in_flight(self) -> int:
        """Returns the number of client requests that are in flight."""
        return 0

    def _run_with_faults(self, duration_s: float) -> None:
        """Runs for `duration_s`, and injects one fault at a random time in each of `_faults_wanted` equal intervals."""
        world = self.world
        for number in range(self._faults_wanted):
            world.after(duration_s * (number + world.rng.random()) / self._faults_wanted, self._inject)
        world.run_for(duration_s)

    def _inject(self) -> None:
        self.world.rng.choice(self._faults)()


@contextmanager
def _quiet() -> Iterator[None]:
    """Turns off the product's logging while the `with` block runs. The log would only repeat the simulation's trace."""
    before = structlog.get_config()
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    try:
        yield
    finally:
        structlog.configure(**before)
