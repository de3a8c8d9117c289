"""Tests that a file's dirty pages are flushed in pieces with pauses between them, and that failures are reported."""

import ctypes
import errno
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from etcdcore.storage.write_back import PIECE_BYTES, find_write_range, start_write_back, write_back


def make_file(directory: Path, size: int) -> Path:
    path = directory / "data"
    path.write_bytes(bytes(size))
    return path


def test_every_piece_of_the_file_is_written_in_order(tmp_path: Path) -> None:
    offsets = []

    def write_range(descriptor: int, offset: int, length: int, flags: int) -> int:
        offsets.append((offset, length))
        return 0

    write_back(make_file(tmp_path, 2 * PIECE_BYTES + 1), write_range)
    assert offsets == [(0, PIECE_BYTES), (PIECE_BYTES, PIECE_BYTES), (2 * PIECE_BYTES, PIECE_BYTES)]


def test_each_dirty_piece_is_followed_by_a_pause_as_long_as_its_write_up_to_a_limit(tmp_path, monkeypatch):
    durations_s = [0.01, 0.0, 0.005, 1.0]
    now_s = 0.0
    pauses_s = []

    def write_range(descriptor, offset, length, flags):
        nonlocal now_s
        now_s += durations_s[offset // PIECE_BYTES]
        return 0

    clock = SimpleNamespace(perf_counter=lambda: now_s, sleep=pauses_s.append)
    monkeypatch.setattr("etcdcore.storage.write_back.time", clock)
    write_back(make_file(tmp_path, len(durations_s) * PIECE_BYTES), write_range)
    assert pauses_s == pytest.approx([0.01, 0.005, 0.02])


def test_a_failure_names_the_file(tmp_path: Path) -> None:
    def write_range(descriptor: int, offset: int, length: int, flags: int) -> int:
        ctypes.set_errno(errno.EIO)
        return -1

    path = make_file(tmp_path, 1)
    for write in (write_back, start_write_back):
        with pytest.raises(OSError, match=str(path)) as caught:
            write(path, write_range)
        assert caught.value.errno == errno.EIO


def test_write_back_does_nothing_without_the_system_call(tmp_path: Path) -> None:
    write_back(tmp_path / "missing", None)


def test_the_system_call_is_found_exactly_on_linux_and_succeeds(tmp_path: Path) -> None:
    write_range = find_write_range()
    assert (write_range is not None) == (sys.platform == "linux")
    write_back(make_file(tmp_path, 3 * PIECE_BYTES), write_range)
