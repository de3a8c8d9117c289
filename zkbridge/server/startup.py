"""Starts a server: waits for the store, loads the tree, and waits until writes can be submitted or forwarded."""

from __future__ import annotations

import asyncio
import gc
import os
from pathlib import Path
from typing import Final

import structlog

from zkbridge.server.clock import monotonic_ms
from zkbridge.server.loading import load_tree
from zkbridge.server.mode import Mode
from zkbridge.server.start_report import WaitReport, report_wait
from zkbridge.server.stopping import unless_stopped

_log = structlog.get_logger()

STORE_CHECK_INTERVAL_S: Final = 2.0
"""How often startup checks why the store is not writable yet. Each new reason is logged."""


async def start(mode: Mode, stop: asyncio.Event) -> bool:
    """Runs the startup sequence. Returns True once clients can be served, or False if `stop` was set first."""
    state = mode.state
    if not await _wait_writable(mode, stop):
        return False
    if not mode.is_loaded:
        began_ms = monotonic_ms()
        loader = await load_tree(mode.backend, mode.feed, state.replica, state.keyspace, mode.subscribe(), stop)
        if loader is None:
            mode.feed.mark_shutting_down()
            return False
        mode.tree_loaded(loader, began_ms)
    mode.begin()
    while not (is_acquired := await unless_stopped(mode.role.acquire(), stop)):
        if is_acquired is None or not await _wait_writable(mode, stop):
            return False
    mode.touches.begin()
    was_read_only = state.availability.is_read_only
    state.availability.change("")
    if was_read_only:
        state.connections.disconnect_all()  # Read-only clients reconnect, and can then write.
    gc.collect()
    gc.freeze()
    return True


async def _wait_writable(mode: Mode, stop: asyncio.Event) -> bool:
    """Waits until the store accepts writes. Returns False if `stop` was set first."""
    backend = mode.backend
    logged: WaitReport | None = None
    started_ms = monotonic_ms()
    while not stop.is_set():
        try:
            async with asyncio.timeout(STORE_CHECK_INTERVAL_S):
                await unless_stopped(backend.wait_writable(), stop)
            if not stop.is_set():
                return True
        except asyncio.CancelledError:
            mode.feed.mark_shutting_down()
            raise
        except TimeoutError:
            unavailable_reason = backend.unavailable_reason()
            report = report_wait(
                is_out_of_space=backend.is_out_of_space(),
                unavailable_reason=unavailable_reason,
                is_catching_up=backend.is_catching_up(),
            )
            if report != logged:
                logged = report
                getattr(_log, report.level)(
                    report.event,
                    reason=report.reason,
                    cure=report.remedy,
                    waited_ms=monotonic_ms() - started_ms,
                    free_bytes=_free_bytes(mode.state.config.data_dir),
                )
            if unavailable_reason:
                mode.store_unreachable(unavailable_reason)
    mode.feed.mark_shutting_down()
    return False


def _free_bytes(directory: Path) -> int:
    """Returns the disk space available to an unprivileged user in the directory, or -1 if it is unknown."""
    try:
        disk = os.statvfs(directory)
    except OSError:
        return -1
    return disk.f_bavail * disk.f_frsize
