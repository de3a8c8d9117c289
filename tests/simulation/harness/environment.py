"""Patches the product's sources of time, threads and randomness, so that a run depends only on its seed."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any
from unittest.mock import patch

from tests.simulation.harness.loop import SimLoop
from tests.simulation.harness.threads import SimExecutor, SimpleQueue, SimThread, SimThreads
from tests.simulation.harness.world import World


@contextmanager
def simulated_system(world: World) -> Iterator[None]:
    """Replaces the product's clocks, threads and randomness with simulated ones while the `with` block runs.

    The running event loop identifies the calling process. `patch` raises if a patched name no longer exists.
    """

    def now_s() -> float:
        return world.now_s

    def monotonic_ns() -> int:
        return int(world.now_s * 1e9)

    def time_ns() -> int:
        loop = _loop()
        return int((world.now_s + (loop.wall_clock_offset_s if loop is not None else 0.0)) * 1e9)

    def thread(*, target: Any, name: str, daemon: bool) -> SimThread:
        return SimThread(_threads(), target)

    replaced: dict[str, object] = {
        "etcdcore.member.clock.monotonic": now_s,
        "etcdcore.slicing.monotonic": now_s,
        "etcdcore.member.state.applied_state.perf_counter": now_s,
        "etcdcore.member.state.checkpoint.perf_counter": now_s,
        "etcdcore.member.periodic.perf_counter": now_s,
        "etcdcore.member.periodic.thread_time": now_s,
        "etcdcore.storage.wal_writer.perf_counter": now_s,
        "etcdcore.storage.wal_writer.threading.Thread": thread,
        "etcdcore.storage.wal_writer.SimpleQueue": lambda: SimpleQueue(_threads()),
        "etcdcore.storage.wal_writer.ThreadPoolExecutor": lambda count, name: SimExecutor(_threads()),
        "etcdcore.storage.datadir._lock": lambda path: -1,
        "etcdcore.storage.datadir.DataDir.close": lambda self: None,
        "zkbridge.server.clock._monotonic_ns": monotonic_ns,
        "zkbridge.server.clock._wall_clock_ns": time_ns,
        # The product freezes its tree for the rest of its life. Here each seed's memory must be freed for the next one.
        "gc.freeze": lambda: None,
        "gc.collect": lambda: 0,
        "os.urandom": lambda count: world.rng.randbytes(count),
    }
    with ExitStack() as stack:
        for name, value in replaced.items():
            stack.enter_context(patch(name, value))
        yield


def _loop() -> SimLoop | None:
    loop = asyncio._get_running_loop()
    return loop if isinstance(loop, SimLoop) else None


def _threads() -> SimThreads:
    loop = _loop()
    assert loop is not None, "a thread is started by a process's loop"
    return loop.threads
