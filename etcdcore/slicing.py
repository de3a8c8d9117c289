"""Shares an event loop between long work and everything else, by time.

Long work is any work whose cost a client chooses: a large range, a deep pipeline, the clean-up after a million watches.
It runs in steps and asks the loop's `Slicer` before each step. Heartbeats and small requests do not ask.

    def serve(self):                              async def serve(self):
        while self.has_steps():                       while has_steps():
            if not slicer.has_time():                     result = await slicer.run(step)
                slicer.defer(self.serve)
                return
            self.step()

Invariants:
1. In one event-loop iteration, all long work together runs for `SLICE_S` plus one step, however many jobs there are.
2. Deferred jobs run in the order in which they were deferred, and new long work queues behind them.
3. A deferred job is granted at least one step each time it is called.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from time import monotonic
from typing import Final, TypeVar, final
from weakref import WeakKeyDictionary

SLICE_S: Final = 0.005
"""A small write takes about five event-loop iterations, so long work delays it by some 25 ms."""

REST_SHARE: Final = 0.25
"""After a step overruns its slice, long work pauses for this fraction of the overrun.

Without the pause, a small write would wait for such a step in each of its event-loop iterations.
"""

REST_S_MIN: Final = 0.001
"""The resolution of the loop's timers. A shorter pause is skipped."""

_Result = TypeVar("_Result")


@final
class Slicer:
    """The time budget of one event loop for long work, and the queue of the jobs that wait for it."""

    __slots__ = ("_deadline_s", "_is_granted", "_is_in_job", "_is_scheduled", "_jobs", "_rest_s")

    def __init__(self) -> None:
        self._jobs: Final[deque[Callable[[], None]]] = deque()
        self._deadline_s = 0.0
        self._is_scheduled = False
        """True while a slice or a pause is running and its end is scheduled."""
        self._is_in_job = False
        self._is_granted = False
        self._rest_s = 0.0

    def has_time(self) -> bool:
        """Returns True if the caller may run one step now. Otherwise the caller passes its continuation to `defer`."""
        if self._is_granted:  # I3
            self._is_granted = False
            return True
        if not self._is_scheduled:
            self._begin_slice()
            return True
        return (self._is_in_job or not self._jobs) and monotonic() < self._deadline_s

    def defer(self, job: Callable[[], None]) -> None:
        """Calls `job` once, in a later event-loop iteration."""
        self._jobs.append(job)
        if not self._is_scheduled:
            self._begin_slice()

    async def run(self, step: Callable[[], _Result]) -> _Result:
        """Calls `step` now or in a later slice, and returns its result or raises its exception.

        If the waiting task is cancelled, `step` is not called.
        """
        if self.has_time():
            return step()
        future: asyncio.Future[_Result] = asyncio.get_running_loop().create_future()

        def job() -> None:
            if future.cancelled():
                return
            try:
                future.set_result(step())
            except Exception as error:  # The waiting task raises it.
                future.set_exception(error)

        self.defer(job)
        return await future

    def _begin_slice(self) -> None:
        self._is_scheduled = True
        self._deadline_s = monotonic() + SLICE_S
        asyncio.get_running_loop().call_soon(self._end_slice)

    def _end_slice(self) -> None:
        rest_s, self._rest_s = self._rest_s, 0.0
        if self._jobs and rest_s >= REST_S_MIN:
            asyncio.get_running_loop().call_later(rest_s, self._begin_next_slice)
        else:
            self._begin_next_slice()

    def _begin_next_slice(self) -> None:
        self._is_scheduled = False
        jobs = self._jobs
        if not jobs:
            return
        self._begin_slice()
        self._is_in_job = True
        try:
            for _ in range(len(jobs)):
                self._is_granted = True
                jobs.popleft()()
                overrun_s = monotonic() - self._deadline_s
                if overrun_s >= 0:
                    self._rest_s = overrun_s * REST_SHARE
                    break
        finally:
            self._is_in_job = self._is_granted = False


_slicers: Final[WeakKeyDictionary[asyncio.AbstractEventLoop, Slicer]] = WeakKeyDictionary()


def current_slicer() -> Slicer:
    """Returns the slicer of the running event loop. A bridge and its embedded member share it."""
    loop = asyncio.get_running_loop()
    slicer = _slicers.get(loop)
    if slicer is None:
        slicer = _slicers[loop] = Slicer()
    return slicer
