"""The threads of a simulated process, implemented as greenlets.

The product's thread code runs unchanged. A thread sleeps at every disk operation, and the other threads and the event
loop run meanwhile. So every interleaving that disk latency can cause occurs with some seed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from queue import Empty
from typing import Any, Final

from greenlet import GreenletExit, getcurrent, greenlet

from tests.simulation.harness.world import World

START_S: Final = (5e-6, 200e-6)
"""The scheduling delay between a thread becoming runnable and running: minimum and maximum."""
_current: list[SimThreads | None] = [None]


def current_threads() -> SimThreads | None:
    """Returns the thread set of the process to which the calling thread belongs, or None outside a simulated thread."""
    return _current[0]


class SimThreads:
    """All threads of one process."""

    def __init__(self, world: World) -> None:
        self.world: Final = world
        self._main: Final = getcurrent()
        self._begun: Final[list[greenlet]] = []
        self._is_paused = False
        self._is_dead = False
        self._held: Final[list[greenlet]] = []

    def spawn(self, work: Callable[[], None]) -> greenlet:
        """Starts a thread."""
        thread = greenlet(work, parent=self._main)
        self._begun[:] = [other for other in self._begun if not other.dead]
        self._begun.append(thread)
        self._schedule(thread)
        return thread

    def sleep(self, duration_s: float) -> None:
        """Suspends the calling thread for `duration_s` of virtual time."""
        thread = getcurrent()
        self.world.after(duration_s, lambda: self._enter(thread))
        self._leave()

    def wait(self) -> None:
        """Suspends the calling thread until `wake` is called for it."""
        self._leave()

    def wake(self, thread: greenlet) -> None:
        """Makes a waiting thread runnable."""
        self._schedule(thread)

    def pause(self) -> None:
        """Keeps all threads from running until `resume` is called."""
        self._is_paused = True

    def resume(self) -> None:
        """Lets the threads run again after `pause`."""
        self._is_paused = False
        held, self._held[:] = list(self._held), []
        for thread in held:
            self._schedule(thread)

    def kill(self) -> None:
        """Keeps all threads from ever running again."""
        self._is_dead = True

    def dispose(self) -> None:
        """Unwinds the dead process's threads.

        Python's garbage collector skips a suspended greenlet, so its frames would keep the whole process in memory.
        """
        assert self._is_dead, "only a dead process can be disposed of"
        for thread in self._begun:
            thread.parent = getcurrent()
            with suppress(BaseException):  # Errors while a dead process unwinds mean nothing.
                thread.throw(GreenletExit)
        self._begun.clear()
        self._held.clear()

    def _schedule(self, thread: greenlet) -> None:
        self.world.after(self.world.rng.uniform(*START_S), lambda: self._enter(thread))

    def _enter(self, thread: greenlet) -> None:
        if self._is_dead or thread.dead:
            return
        if self._is_paused:
            self._held.append(thread)
            return
        _current[0] = self
        thread.parent = getcurrent()
        try:
            thread.switch()
        finally:
            _current[0] = None

    def _leave(self) -> None:
        if self._is_dead:
            raise GreenletExit
        _current[0] = None
        thread = getcurrent()
        assert thread.parent is not None
        thread.parent.switch()
        if self._is_dead:
            raise GreenletExit


class SimThread:
    """Replaces `threading.Thread`."""

    def __init__(self, threads: SimThreads, target: Callable[[], None]) -> None:
        self._threads: Final = threads
        self._target: Final = target

    def start(self) -> None:
        self._threads.spawn(self._target)

    def join(self) -> None:
        """Returns at once, because the product joins a thread only after the thread has finished its work."""


class SimpleQueue:
    """Replaces `queue.SimpleQueue`, for one consumer thread."""

    def __init__(self, threads: SimThreads) -> None:
        self._threads: Final = threads
        self._items: Final[deque[object]] = deque()
        self._waiting: greenlet | None = None

    def put(self, item: object) -> None:
        self._items.append(item)
        waiting, self._waiting = self._waiting, None
        if waiting is not None:
            self._threads.wake(waiting)

    def get(self, timeout: float | None = None) -> object:
        if not self._items:
            mine = self._waiting = getcurrent()
            if timeout is not None:

                def time_is_up() -> None:
                    if self._waiting is mine:
                        self._waiting = None
                        self._threads.wake(mine)

                self._threads.world.after(timeout, time_is_up)
            self._threads.wait()
        if not self._items:
            raise Empty
        return self._items.popleft()


class SimExecutor:
    """Replaces `ThreadPoolExecutor(1)`: runs the submitted functions one after another."""

    def __init__(self, threads: SimThreads) -> None:
        self._threads: Final = threads
        self._work: Final[deque[Callable[[], None]]] = deque()
        self._is_busy = False

    def submit(self, work: Callable[..., Any], *arguments: Any) -> None:
        self._work.append(lambda: work(*arguments))
        if not self._is_busy:
            self._is_busy = True
            self._threads.spawn(self._run)

    def _run(self) -> None:
        while self._work:
            self._work.popleft()()
        self._is_busy = False

    def shutdown(self, wait: bool = True, cancel_futures: bool = False) -> None:
        """Does nothing. Functions that were already submitted still run, as the product expects."""
