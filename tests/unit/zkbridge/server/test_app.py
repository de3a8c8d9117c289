"""Startup on a store that accepts no writes yet, and shutdown during that wait."""

import asyncio
import errno
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from etcdcore import Member
from tests.simulation.bridge.memory_backend import MemoryBackend
from tests.simulation.bridge.world import World, run_world
from tests.unit.etcdcore.member.fakes import on_loop, quick_config
from tests.unit.etcdcore.storage.fakes import FaultyFileOps
from zkbridge.backend.embedded.store import EmbeddedBackend
from zkbridge.backend.interface import REFUSED_NO_SPACE, BackendError
from zkbridge.commit.ordered import TakeOver
from zkbridge.config.load import Config
from zkbridge.server import app
from zkbridge.server.app import Bridge
from zkbridge.server.standalone import StandaloneMode


async def _run_iterations() -> None:
    for _ in range(30):
        await asyncio.sleep(0)


@on_loop
async def test_a_take_over_that_the_store_drops_is_tried_again(tmp_path: Path) -> None:
    backend = MemoryBackend(is_automatic=False)
    bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path), backend))
    async with asyncio.TaskGroup() as group:
        start = group.create_task(bridge.start(asyncio.Event()))
        await _run_iterations()
        backend.drop_newest()
        bridge.mode.feed.write_dropped(TakeOver(), REFUSED_NO_SPACE, True)
        await _run_iterations()
        assert not start.done()
        backend.apply_all()
        await _run_iterations()
        assert await start and bridge.committer.can_submit


@on_loop
async def test_a_start_that_waits_for_the_store_ends_when_it_is_asked_to_stop(tmp_path: Path) -> None:
    backend = MemoryBackend(is_automatic=False)
    bridge = Bridge(StandaloneMode(Config(data_dir=tmp_path), backend))
    stop = asyncio.Event()
    stop.set()
    assert not await bridge.start(stop)
    assert not backend.apply_one(), "nothing was asked of the store"


@on_loop
async def test_a_start_without_a_leader_ends_at_once_when_it_is_asked_to_stop(tmp_path: Path) -> None:
    member, stop = Member.open(quick_config(tmp_path / "data")), asyncio.Event()
    async with asyncio.TaskGroup() as group:
        start = group.create_task(
            Bridge(StandaloneMode(Config(data_dir=tmp_path), EmbeddedBackend(member))).start(stop)
        )
        await _run_iterations()
        stop.set()
        await _run_iterations()
        assert start.done() and not start.result()
    await member.stop()


@on_loop
async def test_a_store_that_fails_before_it_takes_writes_ends_the_server_with_the_reason(tmp_path: Path) -> None:
    file_ops = FaultyFileOps()
    member = Member.open(quick_config(tmp_path / "data"), file_ops)
    file_ops.errors["write_synced"] = errno.EIO
    with pytest.raises(ExceptionGroup) as raised:
        await Bridge(StandaloneMode(Config(data_dir=tmp_path), EmbeddedBackend(member))).serve(asyncio.Event())
    (error,) = raised.value.exceptions
    assert isinstance(error, BackendError) and "cannot be written" in str(error)


def test_a_shutdown_that_times_out_logs_the_undecided_writes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(app, "DRAIN_TIMEOUT_S", 0.01)

    async def script(world: World) -> None:
        world.open_session().create("/a")
        with capture_logs() as lines:
            await world.bridge._drain()
        assert {"event": "writes_left_undecided", "count": 1, "log_level": "warning"} in lines

    run_world(script, tmp_path)
