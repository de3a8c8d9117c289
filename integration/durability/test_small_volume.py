"""Tests that a server with default settings serves on a small disk, or exits and reports how much space it needs."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import Final

import pytest

from integration.abuse.connection import RawConnection, create, get_data, set_data
from integration.conformance.client import wire
from integration.durability.small_disk import mounted
from integration.etcd.snapshot.tools import etcdcore, restore_flags
from integration.peers.etcd import Etcdctl, OurEtcd
from integration.peers.quorum import OurMember, Quorum
from integration.peers.servers import Bridge
from tests.waiting import wait_until

WAIT_S_MAX: Final = 120.0


def _bridge(folder: Path, disk: Path) -> Bridge:
    bridge = Bridge(folder)
    command = bridge.child.command
    command[command.index("--data-dir") + 1] = str(disk / "data")
    return bridge


@pytest.mark.parametrize(("disk_mib", "value_bytes", "depth"), [(100, 1_000_000, 8), (100, 50_000, 1), (16, 5000, 200)])
def test_a_small_volume_takes_writes_of_twice_its_size(
    tmp_path: Path, disk_mib: int, value_bytes: int, depth: int
) -> None:
    with mounted(tmp_path / "disk", disk_mib) as disk, _bridge(tmp_path, disk) as bridge:
        with RawConnection(bridge.port) as connection:
            connection.open_session()
            assert connection.call(create(1, b"/a"))[0] == 0
            for number in range(2 * (disk_mib << 20) // (value_bytes * depth)):
                value = b"%d" % number + bytes(value_bytes)
                connection.send_bytes(set_data(1, b"/a", value) * depth)
                for _ in range(depth):
                    assert connection.read_frame()[12:16] == bytes(4), bridge.child.log_tail()
        assert "history is compacted early" in bridge.child.log_text()
        bridge.kill()
        bridge.start()
        with RawConnection(bridge.port) as connection:
            connection.open_session()
            assert wire.Cursor(connection.call(get_data(1, b"/a"))[1]).buffer() == value


def test_three_members_on_volumes_of_100_mib_take_twice_that_and_catch_up_by_snapshot(tmp_path: Path) -> None:
    with ExitStack() as stack:
        for number in (1, 2, 3):
            stack.enter_context(mounted(tmp_path / f"s{number}" / "data", 100))
        quorum = stack.enter_context(Quorum(OurMember, tmp_path))
        leader = quorum.leader()
        present, absent = (member for member in quorum.members if member is not leader)
        absent.kill()
        with RawConnection(present.port) as connection:
            connection.open_session()
            assert connection.call(create(1, b"/a"))[0] == 0
            for number in range(420):
                value = b"%d" % number + bytes(500_000)
                assert connection.call(set_data(1, b"/a", value))[0] == 0, present.child.log_tail()
        absent.start()
        wait_until(lambda: absent.mode() == "follower", WAIT_S_MAX, "the member serves")
        with RawConnection(absent.port) as connection:
            connection.open_session()
            assert wire.Cursor(connection.call(get_data(1, b"/a"))[1]).buffer() == value
        assert "applied snapshot" in absent.child.log_text()


def test_a_log_with_a_segment_of_64_mib_serves_on_a_volume_of_100_mib(tmp_path: Path) -> None:
    """An earlier release could leave a 64 MiB WAL segment on so small a disk, and then had no space to serve."""
    with mounted(tmp_path / "disk", 100) as disk, _bridge(tmp_path, disk) as bridge:
        assert bridge.stop() == 0
        (segment,) = (disk / "data" / "member" / "wal").glob("*.wal")
        segment.write_bytes(segment.read_bytes().ljust(64 << 20, b"\0"))
        bridge.start()
        with RawConnection(bridge.port) as connection:
            connection.open_session()
            assert connection.call(create(1, b"/a"))[0] == 0
        assert segment.stat().st_size == 4 << 20


def test_a_volume_that_is_too_small_ends_the_start(tmp_path: Path) -> None:
    with mounted(tmp_path / "disk", 4) as disk:
        bridge = _bridge(tmp_path, disk)
        bridge.child.spawn()
        wait_until(lambda: not bridge.child.is_running(), WAIT_S_MAX, "the server ends")
        assert bridge.stop() == 1
        assert "8 MiB are needed" in bridge.child.log_text() and "Traceback" not in bridge.child.log_text()


def test_a_backup_is_saved_and_restored_on_a_small_volume_for_the_owner_only(tmp_path: Path) -> None:
    with mounted(tmp_path / "disk", 60) as disk:
        snapshot = disk / "backup.db"
        (disk / "backup.db.part").touch(mode=0o644)
        with OurEtcd(tmp_path / "first", data_dir=disk / "first") as first:
            Etcdctl.of(first)("put", "key", "value")
            etcdcore("snapshot", "save", str(snapshot), "--endpoints", first.client_url).checked()
        second = OurEtcd(tmp_path / "second", data_dir=disk / "second")
        etcdcore("snapshot", "restore", str(snapshot), *restore_flags(second)).checked()
        assert [path for path in disk.rglob("*") if path.stat().st_mode & 0o077] == []
        with second:
            assert Etcdctl.of(second)("get", "key").split() == ["key", "value"]
