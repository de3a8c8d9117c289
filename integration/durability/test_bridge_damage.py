"""Tests the exit status, log and data of a server that starts on a damaged or locked data directory."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path
from typing import Final

import lmdb
import pytest

from etcdcore.mvcc.engine import TABLE_NAMES
from etcdcore.storage.synced_state import SYNCED_FILE_NAME
from integration.abuse.connection import RawConnection, create, get_data, request
from integration.conformance.client import wire
from integration.peers.servers import Bridge
from tests.waiting import wait_until

NODES: Final = 12
STARTS: Final = 12
REFUSED_S_MAX: Final = 120.0


def _write_nodes(port: int) -> None:
    with RawConnection(port) as connection:
        connection.open_session()
        for number in range(NODES):
            assert connection.call(create(number + 1, b"/node%02d" % number, b"value %02d" % number))[0] == 0


def _is_committed(folder: Path, value: bytes) -> bool:
    """Returns whether `value` is in the server's LMDB database. The server commits to LMDB every 100 ms."""
    with (
        lmdb.open(str(folder / "data" / "member" / "db"), readonly=True, max_dbs=len(TABLE_NAMES)) as environment,
        environment.begin() as view,
    ):
        tables = [environment.open_db(name, view, create=False) for name in TABLE_NAMES]
        return any(value in found for table in tables for _, found in view.cursor(table))


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder of a server that was killed after all its acknowledged writes had reached the LMDB database."""
    folder = tmp_path_factory.mktemp("image")
    with Bridge(folder) as bridge:
        _write_nodes(bridge.port)
        wait_until(lambda: _is_committed(folder, b"value %02d" % (NODES - 1)), 60, "the store has every node")
        bridge.kill()
    # A checkpoint would also mark the log as unnecessary. Without this file, all commits count as synced.
    (folder / "data" / "member" / "db" / SYNCED_FILE_NAME).unlink()
    return folder


def _bridge_on_copy(image: Path, folder: Path) -> Bridge:
    # A log segment is mostly preallocated zeros, so the copy is sparse.
    shutil.copytree(image / "data", folder / "data", copy_function=_copy_sparse)
    return Bridge(folder)


def _copy_sparse(source: str, target: str) -> str:
    data = Path(source).read_bytes()
    written = data.rstrip(b"\0")
    with open(target, "wb") as file:
        file.write(written)
        file.truncate(len(data))
    return target


def _segment(folder: Path) -> Path:
    (segment,) = (folder / "data" / "member" / "wal").glob("*.wal")
    return segment


def _events(bridge: Bridge, name: str) -> list[dict[str, object]]:
    lines = [json.loads(line) for line in bridge.child.log_text().splitlines() if line.startswith("{")]
    return [line for line in lines if line["event"] == name]


def _failed_start_status(bridge: Bridge) -> int:
    """Starts a server that must refuse to start, and returns its exit status."""
    bridge.child.spawn()
    assert bridge.child.process is not None
    try:
        return bridge.child.process.wait(REFUSED_S_MAX)
    except subprocess.TimeoutExpired:
        bridge.kill()
        raise AssertionError(f"it did not refuse:\n{bridge.child.log_tail()}") from None


@pytest.mark.timeout(240)
def test_a_bridge_with_a_torn_log_starts_with_every_znode_and_logs_the_truncation(image: Path, tmp_path: Path) -> None:
    """Tears the log at evenly spaced offsets. test_damage.py covers every byte offset of the last records."""
    intact = _segment(image).read_bytes()
    end = len(intact.rstrip(b"\0"))
    first = intact.index(b"value %02d" % (NODES - 2))
    step = max((end - first) // STARTS, 1)
    reported = lost = 0
    for torn_at in range(first, end, step):
        folder = tmp_path / f"torn{torn_at}"
        folder.mkdir()
        bridge = _bridge_on_copy(image, folder)
        segment = _segment(folder)
        with segment.open("r+b") as file:
            file.truncate(torn_at)
            file.truncate(len(intact))
        with bridge, RawConnection(bridge.port) as connection:
            connection.open_session()
            # The store has applied and synced all writes, so the torn log loses no data.
            for number in range(NODES):
                code, body = connection.call(get_data(number + 1, b"/node%02d" % number))
                assert code == 0 and wire.Cursor(body).buffer() == b"value %02d" % number, (torn_at, number)
            assert connection.call(create(99, b"/later"))[0] == 0
        truncations = _events(bridge, "wal_tail_cut")
        for event in truncations:
            assert event["path"] == str(segment) and int(str(event["offset"])) <= torn_at
            assert int(str(event["size_bytes"])) > 0 and event["level"] == "warning"
        reported += len(truncations)
        lost += len(_events(bridge, "wal_entries_lost"))
        assert "Traceback" not in bridge.child.log_text()
        shutil.rmtree(folder)
    assert reported >= STARTS // 2 and lost >= STARTS // 2, "a tear after the last entry loses only the commit index"


def test_a_flipped_bit_in_the_middle_ends_the_start_and_names_file_and_offset(image: Path, tmp_path: Path) -> None:
    bridge = _bridge_on_copy(image, tmp_path)
    segment = _segment(tmp_path)
    intact = bytearray(segment.read_bytes())
    offset = intact.index(b"value %02d" % (NODES // 2))
    intact[offset] ^= 0x10
    segment.write_bytes(intact)
    assert _failed_start_status(bridge) == 1
    log = bridge.child.log_text()
    (failed,) = _events(bridge, "server_failed")
    reason = str(failed["reason"])
    assert str(segment) in reason and "at offset " in reason and failed["level"] == "error"
    named = int(reason.split("at offset ")[1].split(":")[0])
    assert offset - 256 < named <= offset
    assert "Traceback" not in log
    assert segment.read_bytes() == intact, "the log is not truncated"


def test_a_second_process_on_the_directory_is_refused_with_the_pid_of_the_first(tmp_path: Path) -> None:
    with Bridge(tmp_path) as owner:
        second = Bridge(tmp_path)
        second.child.log_path = tmp_path / "second.log"
        assert _failed_start_status(second) == 1
        (failed,) = _events(second, "server_failed")
        assert f"process {owner.child.pid}" in str(failed["reason"])
        assert "Traceback" not in second.child.log_text()
        with RawConnection(owner.port) as connection:
            connection.open_session()
            assert connection.call(request(1, wire.PING))[0] == 0, "the first process is unaffected"
