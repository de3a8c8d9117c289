"""Limits the time that long-running work takes from each event-loop iteration, so that other requests stay fast.

Long work is any work whose cost a client chooses: a large range, many pipelined requests, the clean-up after a million
watches. Such work runs in steps, and checks with the loop's `Slicer` before each step. Heartbeats and small requests
run without that check. The time that long work gets in one iteration is called a slice.

    def serve(self):                              async def serve(self):
        while self.has_steps():                       while has_steps():
            if not slicer.has_time():                     result = await slicer.run(step)
                slicer.defer(self.serve)
                return
            self.step()

Invariants:
1. In one event-loop iteration, all long work together runs for `SLICE_S` plus one step, however many jobs there are.
2. Deferred jobs run in the order in which they were deferred, and new long work queues behind them.
3. A deferred job may run at least one step each time it is called.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from time import monotonic
from typing import Final, TypeVar, final
from weakref import WeakKeyDictionary

SLICE_S: Final = 0.005
"""The time that all long-running work together may take in one event-loop iteration.

A small write needs about five iterations, so long-running work delays the write by about 25 ms.
"""

REST_SHARE: Final = 0.25
"""The length of the pause after long-running work exceeds SLICE_S, as a fraction of the excess time.

During the pause the event loop iterates quickly. That helps small writes, each of which needs several iterations.
"""

REST_S_MIN: Final = 0.001
"""A pause of long-running work is skipped if it is shorter than this, because the loop's timers are too coarse."""

_Result = TypeVar("_Result")


@final
class Slicer:
    """Limits the time that long-running jobs take in each event-loop iteration, and queues the jobs that must wait."""

    __slots__ = ("_deadline_s", "_is_granted", "_is_in_job", "_is_scheduled", "_jobs", "_rest_s")

    def __init__(self) -> None:
        self._jobs: Final[deque[Callable[[], None]]] = deque()
        self._deadline_s = 0.0
        self._is_scheduled = False
        """True while a callback is scheduled that will renew the time budget and run the waiting jobs."""
        self._is_in_job = False
        self._is_granted = False
        self._rest_s = 0.0

    def has_time(self) -> bool:
        """Returns True if long-running work may run one more step in this event-loop iteration.

        After False, the caller passes the rest of its work to `defer`.
        """
        if self._is_granted:  # Invariant 3.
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
        """Calls `step` as soon as an event-loop iteration has time left for long-running work, and returns the result.

        An exception from `step` is raised to the caller. If the waiting task is cancelled, `step` is not called.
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
    """Returns the running event loop's `Slicer`, which limits the time for long-running work in each iteration.

    All code on one loop shares the object, for example a zkbridge server and its embedded etcdcore member.
    """
    loop = asyncio.get_running_loop()
    slicer = _slicers.get(loop)
    if slicer is None:
        slicer = _slicers[loop] = Slicer()
    return slicer
