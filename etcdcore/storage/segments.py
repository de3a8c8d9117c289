"""The segment files of the WAL: naming, preallocation, writing and recycling.

    name: sequence (16 hex digits) `-` first log index (16) `-` salt (8) `.wal`

The first index is the index of the first entry that the segment may hold. The salt is random and seeds the checksums. A
`*.tmp` file is only preallocated space and may be deleted.

Writing into newly preallocated blocks changes file system metadata. Each sync then waits for the journal, including
what other processes wrote, which sometimes takes over 100 ms. So an obsolete segment is filled with zeros and reused.

Invariants:
1. A segment gets its name only after all earlier segments are durable. The name is synced before any record in the
   segment counts as durable.
2. All bytes after the last record are zeros. A torn tail is truncated, never overwritten, and the zeros of a recycled
   segment are synced before it is reused.
"""

import errno
import os
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final, final
from zlib import crc32

from etcdcore.storage.errors import DiskFull, WalCorrupted, WalWriteFailed
from etcdcore.storage.file_ops import FileOps
from etcdcore.storage.gil_free_writes import GilFreeWrites
from etcdcore.types import LogIndex

SEGMENT_BYTES: Final = 64 << 20
RECYCLING_FREE_SEGMENTS_MIN: Final = 4
"""A segment is recycled only if the disk has free space for this many segments."""
TEMPORARY_SUFFIX: Final = ".tmp"
_SPARE_NAME: Final = "spare" + TEMPORARY_SUFFIX
_RECYCLED_NAME: Final = "recycled" + TEMPORARY_SUFFIX
_NAME: Final = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})-([0-9a-f]{8})\.wal")
_OUT_OF_SPACE: Final[tuple[int, ...]] = (errno.ENOSPC, errno.EDQUOT)


def is_out_of_space(error: OSError) -> bool:
    return error.errno in _OUT_OF_SPACE


@final
class SegmentName:
    __slots__ = ("first_index", "salt", "sequence", "text")

    def __init__(self, sequence: int, first_index: LogIndex, salt: int) -> None:
        self.sequence: Final = sequence
        self.first_index: Final = first_index
        self.salt: Final = salt
        self.text: Final = f"{sequence:016x}-{first_index:016x}-{salt:08x}.wal"

    @property
    def seed(self) -> int:
        """The initial CRC value for this segment's records. It depends on the random salt in the file name.

        Clients do not know the salt, so recovery cannot mistake a value that a client stored for a WAL record
        (`wal_records`, invariant 2).
        """
        return crc32(self.text.encode())


def new_salt() -> int:
    return int.from_bytes(os.urandom(4), "little")


def list_segments(file_ops: FileOps, directory: Path) -> list[SegmentName]:
    """Returns the segments in order. Raises WalCorrupted for a gap in the sequence or a file with an invalid name."""
    segments: list[SegmentName] = []
    for text in file_ops.list_names(directory):
        if text.endswith(TEMPORARY_SUFFIX):
            continue
        match = _NAME.fullmatch(text)
        if match is None:
            raise WalCorrupted(directory / text, 0, "the file name is not that of a log segment")
        name = SegmentName(int(match[1], 16), LogIndex(int(match[2], 16)), int(match[3], 16))
        if segments and name.sequence != segments[-1].sequence + 1:
            expected = segments[-1].sequence + 1
            raise WalCorrupted(directory / text, 0, f"segment {expected:#x} before it is missing or duplicated")
        segments.append(name)
    return segments


def position_of(segments: Sequence[SegmentName], first_wanted: LogIndex) -> int:
    """Returns the index in `segments` of the first WAL segment needed to read the log from entry `first_wanted` on.

    That is the last segment that starts at or before `first_wanted`. Returns -1 if that segment was removed.
    """
    # Search backwards: if Raft overwrote the tail of the log, a later segment may start at a lower index.
    # The segments before the result hold only older or overwritten entries.
    for position in range(len(segments) - 1, -1, -1):
        if segments[position].first_index <= first_wanted:
            return position
    return -1


@final
class SegmentWrite:
    """The bytes to write at one offset of one WAL segment file.

    If `name` is a new segment, `SegmentFiles.write` first switches to a new file with that name.
    """

    __slots__ = ("name", "offset", "parts")

    def __init__(self, name: SegmentName, offset: int) -> None:
        self.name: Final = name
        self.offset: Final = offset
        self.parts: Final[list[bytes]] = []


@final
class SegmentFiles:
    """Writes the current WAL segment file, preallocates the next one (the spare), and removes obsolete ones.

    Only the WAL writer's thread calls the methods, except that `drop` may run concurrently in another thread.
    """

    __slots__ = (
        "_allocated",
        "_descriptor",
        "_directory",
        "_file_ops",
        "_has_recycled",
        "_has_spare",
        "_name",
        "_segment_bytes",
    )

    def __init__(
        self,
        directory: Path,
        file_ops: FileOps,
        segment_bytes: int,
        name: SegmentName,
        descriptor: int,
        allocated: int,
    ) -> None:
        self._directory: Final = directory
        self._file_ops: Final = file_ops
        self._segment_bytes: Final = segment_bytes
        self._name = name
        self._descriptor = descriptor
        self._allocated = allocated
        self._has_spare = False
        self._has_recycled = False
        """True if an obsolete segment file has been filled with zeros and is ready for reuse.

        Only `drop` sets the flag, and only the WAL writer's thread clears it.
        """

    @property
    def has_spare(self) -> bool:
        return self._has_spare

    @property
    def path(self) -> Path:
        return self._directory / self._name.text

    def gil_free_writes(self) -> GilFreeWrites | None:
        """Returns a helper for synced writes without the GIL, or None (see `FileOps.gil_free_writes`)."""
        return self._file_ops.gil_free_writes()

    def descriptor_for(self, write: SegmentWrite, size: int) -> int:
        """Returns the current segment's descriptor if the write fits into its allocated space, otherwise -1."""
        if write.name.text != self._name.text or write.offset + size > self._allocated:
            return -1
        return self._descriptor

    def write(self, write: SegmentWrite, data: bytes) -> None:
        """Writes and syncs the data. Raises WalWriteFailed, or DiskFull. After DiskFull the call may be retried."""
        if write.name.text != self._name.text:
            self._start(write.name)
        end = write.offset + len(data)
        try:
            if end > self._allocated:
                target = max(end, self._segment_bytes)
                self._file_ops.allocate(self._descriptor, self._allocated, target - self._allocated)
                self._allocated = target
            self._file_ops.write_synced(self._descriptor, data, write.offset)
        except OSError as error:
            if not is_out_of_space(error):
                raise WalWriteFailed(self.path, str(error)) from error
            self.discard_failed_write(write.offset)
            raise DiskFull(self.path, len(data), blocked=True) from error

    def reserve_spare(self) -> None:
        """Prepares the file for the next segment: reuses a zeroed obsolete segment, or preallocates a new file.

        Raises DiskFull or WalWriteFailed.
        """
        path = self._directory / _SPARE_NAME
        try:
            if self._has_recycled:
                self._file_ops.rename(self._directory / _RECYCLED_NAME, path)
                self._has_recycled = False  # Only after the rename, since `drop` may reuse the name at once.
                self._has_spare = True
                return
            descriptor = self._file_ops.create(path)
            try:
                self._file_ops.allocate(descriptor, 0, self._segment_bytes)
                self._file_ops.sync(descriptor)
            finally:
                self._file_ops.close(descriptor)
        except OSError as error:
            if not is_out_of_space(error):
                raise WalWriteFailed(path, str(error)) from error
            self._drop_reserved(path)
            raise DiskFull(path, self._segment_bytes, blocked=False) from error
        self._has_spare = True

    def drop(self, names: Sequence[SegmentName]) -> None:
        """Removes WAL segment files, oldest first so that a crash leaves no gap. Raises WalWriteFailed.

        One of the files is filled with zeros and kept for reuse as a later segment. If the disk is nearly full, no file
        is kept, because other writes may need the space.
        """
        recycled = self._directory / _RECYCLED_NAME
        is_recycling = False
        try:
            may_recycle = (
                not self._has_recycled
                and self._file_ops.free_bytes(self._directory) >= self._segment_bytes * RECYCLING_FREE_SEGMENTS_MIN
            )
            for name in names:
                path = self._directory / name.text
                try:
                    if may_recycle and not is_recycling and self._file_ops.size(path) == self._segment_bytes:
                        self._file_ops.rename(path, recycled)
                        is_recycling = True
                    else:
                        self._file_ops.unlink(path)
                except FileNotFoundError:
                    continue  # An operator has deleted it already.
            self._file_ops.sync_directory(self._directory)
            if is_recycling:
                self._clear(recycled)
        except OSError as error:
            raise WalWriteFailed(self._directory, str(error)) from error

    def _clear(self, recycled: Path) -> None:
        try:
            self._file_ops.clear(recycled)
        except OSError as error:
            if not is_out_of_space(error):
                raise
            # The file system is copy-on-write, so recycling gains nothing.
            self._file_ops.unlink(recycled)
            return
        self._has_recycled = True

    def close(self) -> None:
        if self._has_spare:
            self._has_spare = False
            self._drop_reserved(self._directory / _SPARE_NAME)
        if self._has_recycled:
            self._has_recycled = False
            self._drop_reserved(self._directory / _RECYCLED_NAME)
        self._file_ops.close(self._descriptor)

    def _start(self, name: SegmentName) -> None:
        if not self._has_spare:
            try:
                self.reserve_spare()
            except DiskFull as full:
                raise DiskFull(self._directory / name.text, full.needed_bytes, blocked=True) from full
        path = self._directory / name.text
        try:
            self._file_ops.rename(self._directory / _SPARE_NAME, path)
            self._file_ops.sync_directory(self._directory)  # Invariant 1.
            descriptor = self._file_ops.open(path)
            self._file_ops.close(self._descriptor)
        except OSError as error:
            raise WalWriteFailed(path, str(error)) from error
        self._has_spare = False
        self._name = name
        self._descriptor = descriptor
        self._allocated = self._segment_bytes

    def discard_failed_write(self, offset: int) -> None:
        """Undoes a write that ran out of disk space, by truncating the current segment at `offset`, where it began.

        A restart then finds no half-written record, and a retry does not reuse the cached pages and disk blocks of the
        failed write. Raises WalWriteFailed.
        """
        try:
            self._file_ops.truncate(self._descriptor, offset)
        except OSError as error:
            raise WalWriteFailed(self.path, str(error)) from error
        self._allocated = offset

    def _drop_reserved(self, path: Path) -> None:
        try:
            self._file_ops.unlink(path)
        except FileNotFoundError:
            return
        except OSError as error:
            raise WalWriteFailed(path, str(error)) from error
