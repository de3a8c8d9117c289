"""Virtual time and seeded randomness. Events run in order of their time, and in order of creation at equal times."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from heapq import heappop, heappush
from random import Random
from typing import Final

REPORT_LINES: Final = 60


class SimulationStuck(AssertionError):
    """An awaited condition did not become true in time, or no event is left that could make it true."""


class World:
    """The event queue, the random generator and the trace of one simulation run."""

    def __init__(self, seed: int) -> None:
        self.seed: Final = seed
        self.rng: Final = Random(seed)
        self.now_s = 1000.0
        self.event_count = 0
        self.faults: Final[list[str]] = []
        """The faults that had an effect while requests were in flight, each with its time."""
        self.in_flight: Callable[[], int] = lambda: 0
        """A function that returns the number of requests in flight. The scenario sets it."""
        self._events: Final[list[tuple[float, int, Callable[[], None]]]] = []
        self._number = 0
        self._lines: Final[list[str]] = []
        self._digest: Final = hashlib.sha256()

    def after(self, delay_s: float, act: Callable[[], None]) -> None:
        """Schedules `act`. With a delay of 0 it runs after all events that are already due."""
        self._number += 1
        heappush(self._events, (self.now_s + delay_s, self._number, act))

    def when(self, condition: Callable[[], bool], act: Callable[[], None], poll_s: float = 0.05) -> None:
        """Calls `act` once the condition holds. The condition is checked now and then every `poll_s`."""
        if condition():
            act()
        else:
            self.after(poll_s, lambda: self.when(condition, act, poll_s))

    def step(self) -> None:
        """Advances the time to the next event and runs that event."""
        if not self._events:
            raise SimulationStuck(f"seed {self.seed}: no event is left at {self.now_s:.6f}")
        self.now_s, _, act = heappop(self._events)
        self.event_count += 1
        act()

    def run_until(self, condition: Callable[[], bool], limit_s: float, what: str) -> None:
        """Runs events until the condition holds. Raises SimulationStuck after `limit_s` of virtual time."""
        end_s = self.now_s + limit_s
        while not condition():
            if self.now_s > end_s:
                raise SimulationStuck(f"seed {self.seed}: not within {limit_s} virtual seconds: {what}")
            self.step()

    def run_for(self, duration_s: float) -> None:
        """Runs events for `duration_s` of virtual time."""
        reached: list[bool] = []
        self.after(duration_s, lambda: reached.append(True))
        self.run_until(lambda: bool(reached), duration_s + 1, "time passes")

    def trace(self, line: str) -> None:
        """Appends a line to the trace."""
        text = f"{self.now_s:.6f} {line}"
        self._digest.update(text.encode())
        self._lines.append(text)

    def fault(self, line: str, effect: int = 1) -> None:
        """Records a fault that is about to happen.

        The fault is counted as effective only if requests are in flight and `effect` is not 0.
        """
        self._count_fault(line, self.in_flight(), effect)

    def lasting_fault(self, line: str, duration_s: float, heal: Callable[[], None], effect: Callable[[], int]) -> None:
        """Records a fault that begins now and that `heal` ends after `duration_s`.

        `effect` returns a counter, such as the number of delayed disk operations. The fault is counted as effective
        only if that counter has grown by the end.
        """
        in_flight, before = self.in_flight(), effect()

        def end() -> None:
            heal()
            self._count_fault(line, max(in_flight, self.in_flight()), effect() - before)

        self.after(duration_s, end)

    def _count_fault(self, line: str, in_flight: int, effect: int) -> None:
        if in_flight and effect:
            self.faults.append(f"{self.now_s:.3f} {line}, with {in_flight} requests in flight")
            self.trace(f"FAULT {line}")
        else:
            self.trace(f"without effect: {line}")

    def digest(self) -> str:
        """Returns a hash of the trace so far. Two runs with equal digests have behaved the same."""
        return self._digest.hexdigest()[:16]

    def failure_report(self) -> str:
        """Returns the text for a failure: the command that replays the seed, all faults, and the end of the trace."""
        again = f"replay: make simulate SEEDS=1 FIRST={self.seed}"
        lines = [f"seed {self.seed} at {self.now_s:.3f} ({again})", *self.faults, "...", *self._lines[-REPORT_LINES:]]
        return "\n".join(lines)
