"""Tests that no acknowledged write is lost when the kernel's write-back fails on a full thin-provisioned volume.

The server restarts without a remount, so the page cache still holds the data that never reached the disk.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from etcdcore.errors import EngineError, EngineFull
from etcdcore.mvcc.engine import KEY
from etcdcore.storage.errors import WalWriteFailed
from etcdcore.storage.file_ops import UnsyncedFileOps
from etcdcore.storage.lmdb_engine import LmdbEngine
from etcdcore.storage.wal import Wal
from etcdcore.storage.write_back import check_write_back
from etcdcore.types import LogIndex
from integration.abuse.connection import RawConnection, create, get_data
from integration.conformance.client import wire
from integration.durability.small_disk import ThinDisk, mounted
from integration.peers.requirements import require_program
from integration.peers.servers import Bridge
from tests.unit.etcdcore.storage.fakes import append, entry
from tests.waiting import wait_until

DISK_MIB: Final = 64
WAIT_S_MAX: Final = 120.0


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[ThinDisk]:
    require_program("mkfs.ext4", "e2fsprogs")
    with (
        mounted(tmp_path / "pool", 2 * DISK_MIB) as pool,
        contextlib.closing(ThinDisk(pool, tmp_path / "disk", DISK_MIB)) as thin,
    ):
        yield thin


def _value(path: bytes) -> bytes:
    return path * 1000


def _create(bridge: Bridge, name: bytes, count: int) -> list[bytes]:
    paths = [b"/%s%d" % (name, number) for number in range(count)]
    with RawConnection(bridge.port) as connection:
        connection.open_session()
        for path in paths:
            assert connection.call(create(1, path, _value(path)))[0] == 0
    return paths


def _fail_the_log(bridge: Bridge, disk: ThinDisk) -> None:
    """Makes the write of a WAL entry fail, and then kills the server.

    Depending on whether the kernel reports EIO or ENOSPC, the server exits or waits for space.
    """
    with RawConnection(bridge.port) as connection:
        connection.open_session()
        disk.fill_pool()
        connection.send_bytes(create(1, b"/undecided", b"x" * 100_000))
        wait_until(
            lambda: not bridge.child.is_running() or "writes_refused" in bridge.child.log_text(),
            WAIT_S_MAX,
            "the write fails",
        )
    bridge.kill()


def _fail_the_checkpoint(bridge: Bridge, disk: ThinDisk) -> None:
    disk.fill_pool()
    wait_until(lambda: not bridge.child.is_running(), WAIT_S_MAX, "the server ends")
    assert "sync of the store" in bridge.child.log_text()


def _fail_after_a_kill(bridge: Bridge, disk: ThinDisk) -> None:
    """Kills the server, and makes an fsync of its database fail in the test's process.

    The kernel reports a write-back error only once, so the restarted server never sees the error.
    """
    bridge.kill()
    disk.fill_pool()
    with (disk.path / "data" / "member" / "db" / "data.mdb").open("rb") as file, pytest.raises(OSError):
        os.fsync(file.fileno())


@pytest.mark.parametrize("fail", [_fail_the_log, _fail_the_checkpoint, _fail_after_a_kill])
def test_acknowledged_writes_survive_a_failed_write_back_and_a_remount(tmp_path: Path, disk: ThinDisk, fail) -> None:
    bridge = Bridge(tmp_path)
    command = bridge.child.command
    command[command.index("--data-dir") + 1] = str(disk.path / "data")
    store = disk.path / "data" / "member" / "db"
    with bridge:
        # A checkpoint that came between the writes and the fault would leave nothing to fail: wait for one first.
        state = (store / "synced.meta").read_bytes()
        paths = _create(bridge, b"first", 5)
        wait_until(lambda: (store / "synced.meta").read_bytes() != state, WAIT_S_MAX, "a checkpoint")
        size = (store / "data.mdb").stat().st_size
        paths += _create(bridge, b"before", 40)
        wait_until(lambda: (store / "data.mdb").stat().st_size > size + 300_000, WAIT_S_MAX, "the engine commits")
        fail(bridge, disk)
        disk.free_pool()
        bridge.start()
        paths += _create(bridge, b"after", 40)
        if fail is _fail_the_log:
            bridge.kill()  # A checkpoint would make the log's tail unnecessary.
        else:
            assert bridge.stop() == 0
        disk.remount()
        bridge.start()
        with RawConnection(bridge.port) as connection:
            connection.open_session()
            for path in paths:
                code, body = connection.call(get_data(1, path))
                assert code == 0 and wire.Cursor(body).buffer() == _value(path), path


def test_a_log_does_not_append_after_a_tail_that_only_the_page_cache_has(disk: ThinDisk) -> None:
    """Imitates a process that dies between a WAL write and its fsync, after which the kernel's write-back fails."""
    directory, segment_bytes = disk.path / "wal", 1 << 20
    wal = Wal.create(directory, b"metadata", segment_bytes)
    append(wal, entry(1))
    wal.files.close()
    wal, _ = Wal.open(directory, LogIndex(0), segment_bytes, UnsyncedFileOps())
    append(wal, entry(2, data=b"x" * 100_000))
    wal.files.close()
    disk.fill_pool()
    with wal.files.path.open("rb") as file, pytest.raises(OSError):
        os.fsync(file.fileno())
    with pytest.raises(WalWriteFailed):
        Wal.open(directory, LogIndex(0), segment_bytes)
    disk.free_pool()
    wal, _ = Wal.open(directory, LogIndex(0), segment_bytes)
    for _ in range(2):
        append(wal, entry(wal.last_index + 1, data=b"acknowledged" * 1000))
    wal.files.close()
    disk.remount()
    wal, contents = Wal.open(directory, LogIndex(0), segment_bytes)
    wal.files.close()
    assert [found.data for found in contents.entries[-2:]] == [b"acknowledged" * 1000] * 2


def test_an_engine_never_reports_a_sync_after_one_that_failed(disk: ThinDisk) -> None:
    engine = LmdbEngine(str(disk.path / "db"))
    engine.append(KEY, b"lost", bytes(1 << 20))
    engine.commit()
    disk.fill_pool()
    with pytest.raises(EngineError):
        engine.sync()
    disk.free_pool()
    for _ in range(3):
        with pytest.raises(EngineError) as failed:
            engine.sync()
        assert not isinstance(failed.value, EngineFull), "EngineFull would cause a retry"
    engine.close()


def test_a_failed_write_back_of_a_file_that_is_never_synced_is_noticed(disk: ThinDisk) -> None:
    with (disk.path / "copy").open("wb", buffering=0) as file:
        file.write(b"x" * (1 << 20))
        check_write_back(file.fileno())
        disk.fill_pool()
        with (disk.path / "copy").open("rb") as other, pytest.raises(OSError):
            os.fsync(other.fileno())
        with pytest.raises(OSError):
            check_write_back(file.fileno())
