"""Detects pauses of the server by measuring how late the event loop runs a timer.

ZooKeeper's JvmPauseMonitor does the same with a thread. Causes of a pause are garbage collections, long requests, a
busy machine and a stopped process.
"""

import asyncio
from typing import Final

from zkbridge.server.clock import monotonic_ms
from zkbridge.summary import Summary

SLEEP_MS: Final = 500
"""The sampling interval, equal to the default of ZooKeeper's `jvm.pause.sleep.time.ms`."""


async def record_pauses(pauses_ms: Summary) -> None:
    """Sleeps repeatedly, and records by how much each sleep overran."""
    while True:
        began_ms = monotonic_ms()
        await asyncio.sleep(SLEEP_MS / 1000)
        pauses_ms.observe(max(monotonic_ms() - began_ms - SLEEP_MS, 0))
