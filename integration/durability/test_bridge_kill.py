"""Tests that acknowledged writes and sessions survive when a server is repeatedly killed or stopped under load."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import pytest

from integration.durability.bridge_client import KilledServer, ShortSession, WritingClient
from integration.peers.process import free_port
from integration.peers.servers import Bridge
from tests.scale import scaled

KILLS: Final = scaled(100, minimum=10)
STOPS: Final = scaled(15, minimum=4)
CLIENTS: Final = 6
SEED: Final = 41
WORK_S_MAX: Final = 0.2
START_S_MAX: Final = 0.9
"""Every fifth kill comes within this time of the process start, so that some kills interrupt the log replay."""
VERIFY_S_MAX: Final = 120.0


class Restarts:
    """One server that is restarted repeatedly, and the clients that keep their sessions throughout."""

    def __init__(self, folder: Path, seed: int) -> None:
        self.bridge: Final = Bridge(folder, {"tickTime": "1000"}, free_port())
        self.server: Final = KilledServer(self.bridge.port)
        self.rng: Final = random.Random(seed)
        self.writers: Final = [WritingClient(number, self.server, seed) for number in range(CLIENTS)]
        self.short: Final = [ShortSession(number, self.server) for number in range(2)]
        self.starts_ms: Final[list[int]] = []

    async def run_once(self, work_s: float | None, end: Callable[[], None]) -> None:
        """Starts the server, runs the clients, and calls `end` to kill or stop the server.

        `end` is called `work_s` seconds after all clients have verified their data. If `work_s` is None, `end` is
        called at a random time after the start.
        """
        started = time.monotonic()
        self.bridge.child.spawn()
        self.server.started()
        async with asyncio.TaskGroup() as group:
            for writer in self.writers:
                writer.is_verified.clear()
            tasks = [group.create_task(writer.run()) for writer in self.writers]
            tasks += [group.create_task(short.run()) for short in self.short]
            if work_s is None:
                await asyncio.sleep(self.rng.uniform(0, START_S_MAX))
            else:
                async with asyncio.timeout(VERIFY_S_MAX):
                    for writer in self.writers:
                        await writer.is_verified.wait()
                self.starts_ms.append(int((time.monotonic() - started) * 1000))
                await asyncio.sleep(work_s)
                assert not [task for task in tasks if task.done()], "a client ended while the server was running"
            assert self.bridge.child.is_running(), f"the bridge ended by itself:\n{self.bridge.child.log_tail()}"
            # `end` blocks the event loop. Replies sent before the server ended stay in the socket buffers.
            end()
            self.server.is_down = True

    def report(self) -> str:
        """Returns a summary of the run."""
        ledgers = [writer.ledger for writer in self.writers]
        starts = sorted(self.starts_ms)
        return (
            f"{sum(ledger.acknowledged_count for ledger in ledgers)} requests acknowledged, "
            f"{sum(ledger.refused_count for ledger in ledgers)} of them as refused; "
            f"{sum(ledger.unanswered_count for ledger in ledgers)} unanswered, "
            f"{sum(ledger.effective_count for ledger in ledgers)} of them with effect; "
            f"{sum(len(short.closed) for short in self.short)} short sessions, "
            f"{sum(short.resumed_count for short in self.short)} resumed, "
            f"{sum(short.found_closed_count for short in self.short)} found closed; "
            f"checked after {starts[len(starts) // 2]} ms in the median, {starts[-1]} ms at most"
        )


@pytest.mark.timeout(1200)
def test_a_bridge_killed_repeatedly_has_every_acknowledged_write_and_every_session(tmp_path: Path) -> None:
    restarts = Restarts(tmp_path / "server", SEED)

    async def run() -> None:
        for number in range(KILLS):
            work_s = None if number % 5 == 4 else restarts.rng.uniform(0, WORK_S_MAX)
            await restarts.run_once(work_s, restarts.bridge.kill)
        await restarts.run_once(0.0, restarts.bridge.kill)

    try:
        asyncio.run(run())
    finally:
        restarts.bridge.child.kill()
    print(restarts.report())
    for writer in restarts.writers:
        assert writer.verified_count > KILLS // 4 and writer.ledger.acknowledged_count > KILLS, restarts.report()
        assert writer.ledger.unanswered_count > 0, "no kill came while requests were in flight"
        assert len(writer.sequential_names) > KILLS // 4
    assert sum(len(short.closed) for short in restarts.short) > KILLS // 2, restarts.report()


@pytest.mark.timeout(600)
def test_a_bridge_stopped_under_load_ends_with_status_0_and_starts_with_everything(tmp_path: Path) -> None:
    restarts = Restarts(tmp_path / "server", SEED + 1)
    stops_s: list[float] = []

    def stop() -> None:
        started = time.monotonic()
        assert restarts.bridge.stop() == 0, restarts.bridge.child.log_tail()
        stops_s.append(time.monotonic() - started)

    async def run() -> None:
        for _ in range(STOPS):
            await restarts.run_once(restarts.rng.uniform(0, WORK_S_MAX), stop)
        await restarts.run_once(0.0, stop)

    try:
        asyncio.run(run())
    finally:
        restarts.bridge.child.kill()
    print(restarts.report(), f"stopped within {max(stops_s):.2f} s")
    log = restarts.bridge.child.log_text()
    assert "Traceback" not in log and '"level": "error"' not in log, log[-4000:]
    assert log.count('"server_stopped"') == STOPS + 1
    assert log.count('"writes_left_undecided"') <= STOPS // 2, "too many stops timed out on writes in flight"
