"""Tests how WAL segment files are listed, preallocated, recycled and removed."""

import errno
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdcore.storage.errors import DiskFull, WalCorrupted, WalWriteFailed
from etcdcore.storage.segments import SegmentFiles, SegmentName, SegmentWrite, list_segments, position_of
from etcdcore.types import LogIndex
from tests.unit.etcdcore.storage.fakes import FaultyFileOps

SEGMENT_BYTES = 4096


def name(sequence: int, first_index: int) -> SegmentName:
    return SegmentName(sequence, LogIndex(first_index), 0xABCD0000 + sequence)


def open_first(directory: Path, ops: FaultyFileOps) -> SegmentFiles:
    return SegmentFiles(directory, ops, SEGMENT_BYTES, name(0, 1), ops.create(directory / name(0, 1).text), 0)


def write_of(segment: SegmentName, offset: int = 0) -> SegmentWrite:
    return SegmentWrite(segment, offset)


def test_names_are_read_back_in_order(tmp_path: Path) -> None:
    written = [name(sequence, sequence * 100 + 1) for sequence in range(9, 13)]
    for each in reversed(written):
        (tmp_path / each.text).touch()
    (tmp_path / "spare.tmp").touch()
    found = list_segments(FaultyFileOps(), tmp_path)
    assert [(each.sequence, each.first_index, each.salt) for each in found] == [
        (each.sequence, each.first_index, each.salt) for each in written
    ]


def test_two_segments_with_the_same_sequence_number_are_refused(tmp_path: Path) -> None:
    (tmp_path / name(1, 1).text).touch()
    (tmp_path / name(1, 50).text).touch()
    with pytest.raises(WalCorrupted, match="segment 0x2 before it is missing or duplicated"):
        list_segments(FaultyFileOps(), tmp_path)


def test_reading_begins_in_the_last_segment_that_starts_at_or_before_the_index() -> None:
    # The fourth segment was started after the tail of the log had been overwritten from below index 250.
    segments = [name(0, 1), name(1, 101), name(2, 301), name(3, 250)]
    wanted = {1: 0, 100: 0, 101: 1, 249: 1, 250: 3, 300: 3, 301: 3, 999: 3}
    assert {index: position_of(segments, LogIndex(index)) for index in wanted} == wanted
    assert position_of(segments[1:], LogIndex(100)) == -1


def test_a_segment_is_allocated_before_it_is_renamed(tmp_path: Path) -> None:
    ops = FaultyFileOps()
    files = open_first(tmp_path, ops)
    ops.calls.clear()
    files.write(write_of(name(1, 5)), b"x" * 10)
    assert ops.calls == [
        "create",
        "allocate",
        "sync",
        "close",
        "rename",
        "sync_directory",
        "open",
        "close",
        "write_synced",
    ]
    assert (tmp_path / name(1, 5).text).stat().st_size == SEGMENT_BYTES


def test_a_failed_reservation_leaves_nothing_behind(tmp_path: Path) -> None:
    ops = FaultyFileOps()
    files = open_first(tmp_path, ops)
    ops.is_full = True
    with pytest.raises(DiskFull) as caught:
        files.reserve_spare()
    assert (caught.value.needed_bytes, caught.value.blocked) == (SEGMENT_BYTES, False)
    assert [path.name for path in tmp_path.iterdir()] == [name(0, 1).text]
    with pytest.raises(DiskFull) as caught:
        files.write(write_of(name(1, 5)), b"x" * 10)
    assert caught.value.blocked
    ops.is_full = False
    files.write(write_of(name(1, 5)), b"x" * 10)
    assert (tmp_path / name(1, 5).text).read_bytes()[:11] == b"x" * 10 + b"\0"


def test_a_reservation_error_other_than_a_full_disk_is_fatal(tmp_path: Path) -> None:
    ops = FaultyFileOps()
    files = open_first(tmp_path, ops)
    ops.errors["sync"] = 5
    with pytest.raises(WalWriteFailed):
        files.reserve_spare()


def test_dropping_segments_tolerates_one_that_is_already_missing(tmp_path: Path) -> None:
    ops = FaultyFileOps()
    files = open_first(tmp_path, ops)
    dropped = [name(sequence, sequence) for sequence in (1, 2, 3)]
    (tmp_path / dropped[0].text).touch()
    (tmp_path / dropped[2].text).touch()
    files.drop(dropped)
    assert ops.calls[-3:] == ["unlink", "unlink", "sync_directory"]
    assert [path.name for path in tmp_path.iterdir()] == [name(0, 1).text]


def fill(directory: Path, segment: SegmentName, length: int = SEGMENT_BYTES) -> int:
    """Creates a segment filled with non-zero bytes and returns its inode number."""
    path = directory / segment.text
    path.write_bytes(b"x" * length)
    return path.stat().st_ino


def test_one_dropped_segment_is_zeroed_and_recycled_as_the_next(tmp_path: Path) -> None:
    """The recycled file is zeroed only after its rename is synced.

    A dropped segment is deleted instead if it has another size, or if a recycled file already exists.
    """
    ops = FaultyFileOps()
    files = open_first(tmp_path, ops)
    fill(tmp_path, name(1, 1), SEGMENT_BYTES + 1)
    inode = fill(tmp_path, name(2, 2))
    fill(tmp_path, name(3, 3))
    files.drop([name(1, 1), name(2, 2), name(3, 3)])
    assert ops.calls[-5:] == ["unlink", "rename", "unlink", "sync_directory", "clear"]
    fill(tmp_path, name(4, 4))
    files.drop([name(4, 4)])
    assert ops.calls[-2:] == ["unlink", "sync_directory"]
    ops.calls.clear()
    files.write(write_of(name(5, 5)), b"y" * 10)
    assert ops.calls == ["rename", "rename", "sync_directory", "open", "close", "write_synced"]
    path = tmp_path / name(5, 5).text
    assert path.stat().st_ino == inode
    assert path.read_bytes() == b"y" * 10 + bytes(SEGMENT_BYTES - 10)
    inode = fill(tmp_path, name(6, 6))
    files.drop([name(6, 6)])
    files.reserve_spare()
    fill(tmp_path, name(7, 7))
    files.drop([name(7, 7)])
    assert sorted(path.name for path in tmp_path.glob("*.tmp")) == ["recycled.tmp", "spare.tmp"]
    files.close()
    assert not list(tmp_path.glob("*.tmp"))


class RemovalBetween(FaultyFileOps):
    """File operations that call `between` just before a file is renamed to be the spare segment."""

    def __init__(self) -> None:
        super().__init__()
        self.between: Callable[[], None] | None = None

    def rename(self, source: Path, target: Path) -> None:
        if target.name == "spare.tmp" and self.between is not None:
            self.between()
        super().rename(source, target)


def test_a_concurrent_drop_does_not_replace_the_recycled_segment_that_is_being_taken(tmp_path: Path) -> None:
    """One thread removes old segments while another preallocates the next segment. The test interleaves the two."""
    ops = RemovalBetween()
    files = open_first(tmp_path, ops)
    inode = fill(tmp_path, name(1, 1))
    files.drop([name(1, 1)])
    fill(tmp_path, name(2, 2))
    ops.between = lambda: files.drop([name(2, 2)])
    files.reserve_spare()
    assert (tmp_path / "spare.tmp").stat().st_ino == inode


def test_no_segment_is_recycled_when_disk_space_is_low(tmp_path: Path) -> None:
    ops = FaultyFileOps()
    files = open_first(tmp_path, ops)
    fill(tmp_path, name(1, 1))
    ops.is_full = True
    files.drop([name(1, 1)])
    assert [path.name for path in tmp_path.iterdir()] == [name(0, 1).text]


def test_a_segment_that_cannot_be_zeroed_for_lack_of_space_is_deleted(tmp_path: Path) -> None:
    ops = FaultyFileOps()
    files = open_first(tmp_path, ops)
    fill(tmp_path, name(1, 1))
    ops.errors["clear"] = errno.ENOSPC
    files.drop([name(1, 1)])
    assert [path.name for path in tmp_path.iterdir()] == [name(0, 1).text]
    files.reserve_spare()
    assert "allocate" in ops.calls


@pytest.mark.parametrize("operation", ["unlink", "rename", "sync_directory", "clear"])
def test_any_other_removal_error_is_fatal(tmp_path: Path, operation: str) -> None:
    ops = FaultyFileOps()
    files = open_first(tmp_path, ops)
    fill(tmp_path, name(1, 1))
    fill(tmp_path, name(2, 2))
    ops.errors[operation] = errno.EIO
    with pytest.raises(WalWriteFailed, match="injected"):
        files.drop([name(1, 1), name(2, 2)])
