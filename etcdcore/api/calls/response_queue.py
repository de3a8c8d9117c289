"""Builds large gRPC responses in small steps, so that they neither block the event loop nor exhaust the memory.

A job (`ResponseJob`) builds one response. A response that is complete after one small step is sent at once and never
enters the queue. The queued jobs get a limited share of the event loop's time (see `etcdcore.slicing`).

Invariants:
1. At most ACTIVE_JOBS_MAX jobs of one connection hold memory. The connection's other jobs wait in order.
2. A job pauses while its connection has too much unsent data, or while the server's memory limit for responses is
   reached (`rpc.response_memory`).
3. A job's resources are freed when the job leaves the queue, even if its call has failed or was cancelled.
"""

import asyncio
from abc import ABC, abstractmethod
from collections import deque
from typing import Final, final

from etcdcore.errors import INTERNAL, ServerStopped, TooManyRequests
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.calls import Call
from etcdcore.rpc.response_memory import Holder, ResponseMemory
from etcdcore.slicing import current_slicer

FIRST_STEP_BYTES: Final = 96 * 1024
"""How many bytes a request may read from the store and still be answered at once. A larger request is queued.

Each key counts as the size of its record plus a fixed overhead (`apply.scans`). The limit allows about 200 key-value
pairs of 256 bytes.
"""
STEP_BYTES: Final = 256 * 1024
ACTIVE_JOBS_MAX: Final = 4
WAITING_BYTES_MAX: Final = 64 << 20
"""The limit on the total size of one connection's requests whose responses wait to be built.

At the limit, further requests are refused. A write that has already been applied is exempt, because its client must
learn that the write succeeded.
"""
JOB_BYTES: Final = 1024
"""The overhead counted towards WAITING_BYTES_MAX for each queued request, in addition to the request's length."""
POLL_S: Final = 0.005
"""The interval at which the queue tries to resume building the responses that it paused to save memory."""

_log = get_logger()


class ResponseJob(ABC):
    """Builds and sends the response of one call, in bounded steps."""

    __slots__ = ("call",)

    def __init__(self, call: Call) -> None:
        self.call: Final = call

    @abstractmethod
    def step(self, budget: int) -> int:
        """Builds the next part of the response. `budget` is roughly the number of bytes to read and encode.

        Returns the bytes of memory that the job now holds. The last step sends the response.
        """

    @abstractmethod
    def reset(self) -> None:
        """Discards the partly built response and frees its resources. The next `step` starts from the beginning."""

    @abstractmethod
    def request_bytes(self) -> int:
        """Returns the size of the request, which counts towards WAITING_BYTES_MAX."""

    def is_done(self) -> bool:
        return self.call.is_done

    def is_applied(self) -> bool:
        """Returns whether this job answers a write that has already been applied to the store.

        Such a job is accepted even if the response queue is full, because it is too late to refuse the write.
        """
        return False

    def delays_compaction(self) -> bool:
        """Returns whether a compaction of the store has to wait, because this job still reads an old revision."""
        return False


@final
class _Entry:
    __slots__ = ("holder", "job", "request_bytes")

    def __init__(self, job: ResponseJob, holder: Holder) -> None:
        self.job: Final = job
        self.holder: Final = holder
        self.request_bytes: Final = JOB_BYTES + job.request_bytes()


@final
class _Lane:
    """The response jobs of one client connection: how many are running, and which ones wait to start."""

    __slots__ = ("active_count", "request_bytes", "waiting")

    def __init__(self) -> None:
        self.active_count = 0
        self.request_bytes = 0
        self.waiting: Final[deque[_Entry]] = deque()


@final
class ResponseQueue:
    """Schedules the jobs that build a member's large responses. The running jobs take one step each, round-robin."""

    __slots__ = ("_blocked", "_is_serving", "_lanes", "_memory", "_poll", "_ready")

    def __init__(self, memory: ResponseMemory) -> None:
        self._memory: Final = memory
        self._lanes: Final[dict[int, _Lane]] = {}
        self._ready: Final[deque[_Entry]] = deque()
        self._blocked: Final[list[_Entry]] = []
        self._is_serving = False
        self._poll: asyncio.TimerHandle | None = None

    def answer(self, job: ResponseJob) -> None:
        """Builds and sends the job's response at once if the response is small. Otherwise queues the job."""
        if not job.call.is_backlogged():
            _step(job, FIRST_STEP_BYTES)
            job.reset()
        if not job.is_done():
            self._add(_Entry(job, Holder(self._memory)))

    def _add(self, entry: _Entry) -> None:
        job = entry.job
        lane = self._lanes.setdefault(job.call.connection_id(), _Lane())
        if job.is_applied():
            _step(job, 0)  # This pins its revision.
        elif lane.request_bytes >= WAITING_BYTES_MAX:
            job.call.refuse(TooManyRequests())
            return
        lane.request_bytes += entry.request_bytes
        if lane.active_count == ACTIVE_JOBS_MAX:  # Invariant 1.
            lane.waiting.append(entry)
            return
        lane.active_count += 1
        self._ready.append(entry)
        self._serve_soon()

    def _serve_soon(self) -> None:
        if not self._is_serving:
            self._is_serving = True
            current_slicer().defer(self._serve)

    def _serve(self) -> None:
        slicer = current_slicer()
        ready = self._ready
        while ready:
            if not slicer.has_time():
                slicer.defer(self._serve)
                return
            entry = ready.popleft()
            if not entry.job.is_done():
                if not self._may_step(entry):
                    self._blocked.append(entry)
                    self._poll_soon()
                    continue
                entry.holder.hold(_step(entry.job, STEP_BYTES))
            if entry.job.is_done():
                self._remove(entry)
            else:
                ready.append(entry)
        self._is_serving = False

    def _may_step(self, entry: _Entry) -> bool:
        return not entry.job.call.is_backlogged() and self._memory.may_grow(entry.holder)  # Invariant 2.

    def _remove(self, entry: _Entry) -> None:
        entry.job.reset()  # Invariant 3.
        entry.holder.close()
        connection_id = entry.job.call.connection_id()
        lane = self._lanes[connection_id]
        lane.request_bytes -= entry.request_bytes
        if lane.waiting:
            self._ready.append(lane.waiting.popleft())
            return
        lane.active_count -= 1
        if not lane.active_count:
            del self._lanes[connection_id]

    def _poll_soon(self) -> None:
        if self._poll is None:
            self._poll = asyncio.get_running_loop().call_later(POLL_S, self._check_blocked)

    def _check_blocked(self) -> None:
        self._poll = None
        if self._memory.is_full or any(self._delays_compaction(entry) for entry in self._blocked):
            self._memory.relieve(asyncio.get_running_loop().time())
        self._ready.extend(self._blocked)
        self._blocked.clear()
        self._serve_soon()

    def _delays_compaction(self, entry: _Entry) -> bool:
        """Returns whether the paused response job `entry` is blocking a compaction of the store.

        It is if the compaction would remove a revision that the job needs, or that a job queued behind it on the same
        connection needs.
        """
        if entry.job.delays_compaction():
            return True
        # A job that has not started pins a revision only if it answers an applied write. The first such job pins the
        # oldest revision, so the later ones need no check.
        for waiting in self._lanes[entry.job.call.connection_id()].waiting:
            if waiting.job.is_applied():
                return waiting.job.delays_compaction()
        return False

    def close(self) -> None:
        """Fails all queued calls with ServerStopped."""
        if self._poll is not None:
            self._poll.cancel()
            self._poll = None
        self._ready.extend(self._blocked)
        self._blocked.clear()
        while self._ready:
            entry = self._ready.popleft()
            entry.job.call.refuse(ServerStopped())
            self._remove(entry)


def _step(job: ResponseJob, budget: int) -> int:
    try:
        return job.step(budget)
    except Exception:  # This is the outer boundary of a call, as in the transports.
        _log.exception("call_failed", peer=job.call.peer)
        job.call.fail(INTERNAL, "internal error")
        return 0


async def wait_for_memory(memory: ResponseMemory) -> None:
    """Waits until the memory used by unsent responses is below the server's limit.

    While waiting, it frees memory by disconnecting clients that have stopped reading their responses.
    """
    while memory.is_full:
        memory.relieve(asyncio.get_running_loop().time())
        await asyncio.sleep(10 * POLL_S)
