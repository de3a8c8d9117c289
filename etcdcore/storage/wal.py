"""The write-ahead log (WAL): creates it, reads it at startup, and encodes records for `wal_writer`.

    segment: crc (format version) | metadata | hard state, if there is one | entries, hard states, snapshot markers ...

Example: segment 0 holds entries 1 to 900 and segment 1 holds 901 to 1700. After a snapshot at index 1000, segment 0 is
removed. Opening with `after_index=1000` returns entries 1001 to 1700, and the metadata and hard state from segment 1.

Invariants:
1. The entries read back have consecutive indexes. A repeated index replaces that entry and all later ones (Raft paper
   §5.3).
2. Only the last segment may be torn. Any other damage raises WalCorrupted.
3. Everything that `open` returns is durable, even if the previous process died before its sync or after a failed one.
   The last group of records may exist only in the page cache, marked as clean, so `open` writes it again.
"""

import struct
from collections.abc import Sequence
from mmap import PAGESIZE
from pathlib import Path
from typing import Final, final

from etcdcore.errors import DecodeError
from etcdcore.raft.encoding import (
    decode_entry,
    decode_hard_state,
    decode_snapshot_meta,
    encode_entry,
    encode_hard_state,
    encode_snapshot_meta,
)
from etcdcore.raft.messages import Entry, HardState, SnapshotMeta
from etcdcore.storage.errors import WalCorrupted, WalWriteFailed
from etcdcore.storage.file_ops import FileOps, OsFileOps
from etcdcore.storage.segments import (
    SEGMENT_BYTES,
    TEMPORARY_SUFFIX,
    SegmentFiles,
    SegmentName,
    SegmentWrite,
    list_segments,
    new_salt,
    position_of,
)
from etcdcore.storage.wal_records import (
    CRC,
    ENTRY,
    HARD_STATE,
    HEADER_BYTES,
    METADATA,
    SNAPSHOT,
    SNAPSHOT_INSTALLED,
    STARTS_GROUP,
    Record,
    RecordChain,
    SegmentScan,
    find_corruption,
    scan_segment,
)
from etcdcore.types import LogIndex

FORMAT_VERSION: Final = 1
_VERSION: Final = struct.Struct("<I")


@final
class TornTail:
    """Describes an unfinished write that was truncated from the end of the WAL. The write was never acknowledged."""

    __slots__ = ("dropped_bytes", "offset", "path")

    def __init__(self, path: Path, offset: int, dropped_bytes: int) -> None:
        self.path: Final = path
        self.offset: Final = offset
        self.dropped_bytes: Final = dropped_bytes

    def __repr__(self) -> str:
        return f"TornTail({str(self.path)!r}, offset={self.offset}, dropped_bytes={self.dropped_bytes})"


@final
class WalContents:
    """The result of `Wal.open`: the entries after the requested index, the last hard state and all snapshot records.

    If the WAL records that a leader's snapshot replaced the log, `installed` describes the last such snapshot.
    `entries` then holds only entries that follow that snapshot.
    """

    __slots__ = ("entries", "hard_state", "installed", "metadata", "snapshot_markers", "torn_tail")

    def __init__(self, metadata: bytes) -> None:
        self.metadata: Final = metadata
        self.hard_state: HardState | None = None
        self.entries: Final[list[Entry]] = []
        self.snapshot_markers: Final[list[SnapshotMeta]] = []
        self.installed: SnapshotMeta | None = None
        self.torn_tail: TornTail | None = None


@final
class WalGroup:
    """A batch of WAL records that are written and synced together (group commit).

    No other thread changes a batch after the writer thread has taken it.
    """

    __slots__ = ("byte_count", "must_sync", "obsolete_segments", "token", "writes")

    def __init__(self) -> None:
        self.writes: Final[list[SegmentWrite]] = []
        self.obsolete_segments: Final[list[SegmentName]] = []
        """The segment files to remove once this batch of WAL records is durable."""
        self.token: int | None = None
        """The sequence number that the caller gave the last append in this batch, or None if there is none to report.

        The `on_durable` callback receives the number once the batch is durable.
        """
        self.must_sync = False
        self.byte_count = 0


@final
class Wal:
    """An open write-ahead log. It tracks the append position and encodes records. `SegmentFiles` writes the bytes."""

    __slots__ = (
        "_chain",
        "_hard_state",
        "_last_index",
        "_metadata",
        "_segments",
        "directory",
        "files",
        "segment_bytes",
    )

    def __init__(
        self,
        directory: Path,
        segment_bytes: int,
        metadata: bytes,
        hard_state: bytes | None,
        last_index: LogIndex,
        segments: list[SegmentName],
        chain: RecordChain,
        files: SegmentFiles,
    ) -> None:
        self.directory: Final = directory
        self.segment_bytes: Final = segment_bytes
        self.files: Final = files
        self._metadata: Final = metadata
        self._hard_state = hard_state
        self._last_index = last_index
        self._segments: Final = segments
        self._chain = chain

    @classmethod
    def create(
        cls,
        directory: Path,
        metadata: bytes,
        segment_bytes: int = SEGMENT_BYTES,
        file_ops: FileOps | None = None,
    ) -> "Wal":
        """Creates a new WAL in `directory`, which is created if missing and must hold no segment.

        Raises WalWriteFailed for any I/O error. Unlike an append, the creation is not retried on a full disk.
        """
        ops = OsFileOps() if file_ops is None else file_ops
        name = SegmentName(0, LogIndex(1), new_salt())
        chain = RecordChain(name.seed, 0, 0)
        parts: list[bytes] = []
        _encode_head(parts, chain, metadata, None)
        path = directory / name.text
        temporary = directory / (name.text + TEMPORARY_SUFFIX)
        try:
            ops.make_directory(directory)
            ops.sync_directory(directory.parent)
            assert not list_segments(ops, directory), f"{directory} holds a log"
            _remove_temporaries(ops, directory)
            descriptor = ops.create(temporary)
            ops.allocate(descriptor, 0, segment_bytes)
            ops.write_synced(descriptor, b"".join(parts), 0)
            # The first segment gets its name only when its head is synced, so the metadata is never torn (invariant 2).
            ops.rename(temporary, path)
            ops.sync_directory(directory)
        except OSError as error:
            raise WalWriteFailed(path, str(error)) from error
        files = SegmentFiles(directory, ops, segment_bytes, name, descriptor, segment_bytes)
        return cls(directory, segment_bytes, metadata, None, LogIndex(0), [name], chain, files)

    @classmethod
    def exists(cls, directory: Path, file_ops: FileOps | None = None) -> bool:
        ops = OsFileOps() if file_ops is None else file_ops
        return ops.exists(directory) and bool(list_segments(ops, directory))

    @classmethod
    def open(
        cls,
        directory: Path,
        after_index: LogIndex,
        segment_bytes: int = SEGMENT_BYTES,
        file_ops: FileOps | None = None,
    ) -> tuple["Wal", WalContents]:
        """Reads the entries after `after_index` (the snapshot's index, or 0) and opens the WAL for appending.

        A torn tail is truncated and reported in the contents. Raises WalCorrupted, or WalWriteFailed if the tail cannot
        be synced. Opening works on a full disk.
        """
        ops = OsFileOps() if file_ops is None else file_ops
        _remove_temporaries(ops, directory)
        return _WalReader(directory, ops, segment_bytes).open(after_index)

    @property
    def last_index(self) -> LogIndex:
        return self._last_index

    def encode_entries(self, group: WalGroup, entries: Sequence[Entry]) -> None:
        for entry in entries:
            assert entry.index <= self._last_index + 1, (entry.index, self._last_index)  # Invariant 1.
            self._encode(group, ENTRY, encode_entry(entry))
            self._last_index = entry.index

    def encode_hard_state(self, group: WalGroup, hard_state: HardState) -> None:
        body = encode_hard_state(hard_state)
        self._encode(group, HARD_STATE, body)
        self._hard_state = body

    def encode_snapshot_marker(self, group: WalGroup, meta: SnapshotMeta, is_installed: bool) -> None:
        """Adds a record with a snapshot's index, term and membership to `group`, the batch for the next WAL write.

        `is_installed` means that the snapshot came from the leader and replaces the whole log. Otherwise the snapshot
        is this member's own, made by syncing its store.
        """
        self._encode(group, SNAPSHOT_INSTALLED if is_installed else SNAPSHOT, encode_snapshot_meta(meta))
        if is_installed:
            self._last_index = meta.index

    def release_before(self, group: WalGroup, index: LogIndex) -> None:
        """Schedules the removal of the segment files that hold only entries before `index`.

        The files are removed once `group`, the batch for the next WAL write, is durable.
        """
        position = position_of(self._segments, index)
        if position > 0:
            group.obsolete_segments.extend(self._segments[:position])
            del self._segments[:position]

    def _encode(self, group: WalGroup, kind: int, body: bytes) -> None:
        chain = self._chain
        need = HEADER_BYTES + len(body)
        if chain.offset + need > self.segment_bytes:
            # A record that is larger than a whole segment extends the new segment.
            self._start_segment(group)
            chain = self._chain
        if group.writes:
            write = group.writes[-1]
        else:
            write = SegmentWrite(self._segments[-1], chain.offset)
            group.writes.append(write)
        chain.encode(write.parts, kind, 0 if write.parts else STARTS_GROUP, body)
        group.byte_count += need

    def _start_segment(self, group: WalGroup) -> None:
        before = self._segments[-1]
        name = SegmentName(before.sequence + 1, LogIndex(self._last_index + 1), new_salt())
        self._segments.append(name)
        self._chain = RecordChain(name.seed, 0, self._chain.crc)
        write = SegmentWrite(name, 0)
        _encode_head(write.parts, self._chain, self._metadata, self._hard_state)
        group.writes.append(write)
        group.byte_count += self._chain.offset


def _encode_head(parts: list[bytes], chain: RecordChain, metadata: bytes, hard_state: bytes | None) -> None:
    chain.encode(parts, CRC, STARTS_GROUP, _VERSION.pack(FORMAT_VERSION))
    chain.encode(parts, METADATA, 0, metadata)
    if hard_state is not None:
        chain.encode(parts, HARD_STATE, 0, hard_state)


def _remove_temporaries(ops: FileOps, directory: Path) -> None:
    for text in ops.list_names(directory):
        if text.endswith(TEMPORARY_SUFFIX):
            ops.unlink(directory / text)


@final
class _WalReader:
    """Reads and validates the segments for one call of `Wal.open`."""

    __slots__ = ("_directory", "_ops", "_segment_bytes", "_torn_tail")

    def __init__(self, directory: Path, ops: FileOps, segment_bytes: int) -> None:
        self._directory: Final = directory
        self._ops: Final = ops
        self._segment_bytes: Final = segment_bytes
        self._torn_tail: TornTail | None = None

    def open(self, after_index: LogIndex) -> tuple[Wal, WalContents]:
        segments = list_segments(self._ops, self._directory)
        if not segments:
            raise WalCorrupted(self._directory, 0, "there is no log segment")
        tail, tail_data = self._read_tail(segments)
        position = position_of(segments, LogIndex(after_index + 1))
        if position < 0:
            reason = f"entry {after_index + 1} is needed, the log begins at {segments[0].first_index}"
            raise WalCorrupted(self._directory / segments[0].text, 0, reason)
        scans = [self._read_full(name)[0] for name in segments[position:-1]]
        scans.append(tail)
        self._check_chain(segments[position:], scans)
        contents = WalContents(scans[0].records[1].body)
        contents.torn_tail = self._torn_tail
        last_index = LogIndex(segments[position].first_index - 1)
        for name, scan in zip(segments[position:], scans, strict=True):
            last_index = self._collect(name, scan, contents, after_index, last_index)
        files = self._open_tail(segments[-1], tail, tail_data)
        state = None if contents.hard_state is None else encode_hard_state(contents.hard_state)
        chain = RecordChain(segments[-1].seed, tail.end, tail.records[-1].crc)
        wal = Wal(self._directory, self._segment_bytes, contents.metadata, state, last_index, segments, chain, files)
        return wal, contents

    def _read_tail(self, segments: list[SegmentName]) -> tuple[SegmentScan, bytes]:
        """Returns the parsed records and the raw bytes of the last WAL segment.

        If a crash left the last segment without its header records, this method deletes the file, removes it from
        `segments`, and reads the segment before it instead.
        """
        name = segments[-1]
        path = self._directory / name.text
        try:
            data = self._ops.read(path)
        except OSError as error:
            hint = "after a failed write, mount the file system again"
            raise WalCorrupted(path, 0, f"it cannot be read ({error.strerror}); {hint}") from error
        scan = scan_segment(data, name.seed)
        if not scan.is_clean:
            reason = find_corruption(data, name.seed, scan)
            if reason is not None:
                raise WalCorrupted(path, scan.end, reason)
            self._torn_tail = TornTail(path, scan.end, scan.used_end - scan.end)
        if len(scan.records) >= 2:
            return scan, data
        # The process crashed while starting this segment. The previous segment was durable by then (`segments`,
        # invariant 1) and becomes the last one again. The first segment cannot be in this state, since that file gets
        # its name only when its header records are synced.
        if len(segments) == 1:
            raise WalCorrupted(path, scan.end, "the start of the only segment is damaged")
        self._ops.unlink(path)
        self._ops.sync_directory(self._directory)
        segments.pop()
        return self._read_full(segments[-1])

    def _read_full(self, name: SegmentName) -> tuple[SegmentScan, bytes]:
        """Returns the parsed records and the raw bytes of a segment other than the last.

        Such a segment cannot be torn, so any damage raises WalCorrupted.
        """
        data = self._ops.read(self._directory / name.text)
        scan = scan_segment(data, name.seed)
        if not scan.is_clean or len(scan.records) < 2:
            raise WalCorrupted(self._directory / name.text, scan.end, "the record is damaged, and a segment follows")
        return scan, data

    def _check_chain(self, names: Sequence[SegmentName], scans: Sequence[SegmentScan]) -> None:
        for position in range(1, len(scans)):
            if scans[position].records[0].previous != scans[position - 1].records[-1].crc:
                before = scans[position - 1]
                path = self._directory / names[position - 1].text
                raise WalCorrupted(path, before.end, "records at the end of the segment are missing")

    def _collect(
        self, name: SegmentName, scan: SegmentScan, contents: WalContents, after_index: LogIndex, last_index: LogIndex
    ) -> LogIndex:
        """Adds the segment's records to the contents. Returns the index of the last entry so far."""
        path = self._directory / name.text
        self._check_head(path, scan, contents.metadata)
        for record in scan.records[2:]:
            try:
                if record.kind == ENTRY:
                    entry = decode_entry(record.body)
                    if entry.index > last_index + 1:  # Invariant 1.
                        raise WalCorrupted(path, record.offset, f"entry {entry.index} follows entry {last_index}")
                    last_index = entry.index
                    if contents.installed is not None and contents.installed.index > after_index:
                        after_index = contents.installed.index
                    self._take_entry(path, record, contents.entries, entry, after_index)
                elif record.kind == HARD_STATE:
                    contents.hard_state = decode_hard_state(record.body)
                elif record.kind == SNAPSHOT:
                    contents.snapshot_markers.append(decode_snapshot_meta(record.body))
                elif record.kind == SNAPSHOT_INSTALLED:
                    meta = decode_snapshot_meta(record.body)
                    contents.snapshot_markers.append(meta)
                    contents.installed = meta
                    contents.entries.clear()
                    last_index = meta.index
                else:
                    raise WalCorrupted(path, record.offset, f"unknown kind of record {record.kind}")
            except DecodeError as error:
                raise WalCorrupted(path, record.offset, str(error)) from error
        return last_index

    def _take_entry(
        self, path: Path, record: Record, entries: list[Entry], entry: Entry, after_index: LogIndex
    ) -> None:
        position = entry.index - after_index - 1
        del entries[max(position, 0) :]
        if position > len(entries):
            needed = after_index + 1 + len(entries)
            raise WalCorrupted(path, record.offset, f"entry {needed} is needed, {entry.index} comes next")
        if position >= 0:
            entries.append(entry)

    def _check_head(self, path: Path, scan: SegmentScan, metadata: bytes) -> None:
        crc = scan.records[0]
        if crc.kind != CRC or scan.records[1].kind != METADATA:
            raise WalCorrupted(path, 0, "the segment does not begin with crc and metadata")
        version = crc.body
        if version != _VERSION.pack(FORMAT_VERSION):
            raise WalCorrupted(path, 0, f"unknown format version {version.hex()}")
        if scan.records[1].body != metadata:
            raise WalCorrupted(path, scan.records[1].offset, "the metadata belongs to another cluster or member")

    def _open_tail(self, name: SegmentName, scan: SegmentScan, data: bytes) -> SegmentFiles:
        path = self._directory / name.text
        length = len(data)
        descriptor = -1
        try:
            descriptor = self._ops.open(path)
            if scan.used_end > scan.end or length > max(scan.end, self._segment_bytes):
                # Truncate so that torn bytes cannot reappear after new records, and so that an oversized segment frees
                # its unused space. The writer allocates space again later, because a start must work on a full disk.
                self._ops.truncate(descriptor, scan.end)
                length = scan.end
            self._rewrite_last_group(descriptor, scan, data, length)
            self._ops.sync_directory(self._directory)
        except OSError as error:
            if descriptor >= 0:
                self._ops.close(descriptor)
            raise WalWriteFailed(path, str(error)) from error
        return SegmentFiles(self._directory, self._ops, self._segment_bytes, name, descriptor, length)

    def _rewrite_last_group(self, descriptor: int, scan: SegmentScan, data: bytes, length: int) -> None:
        """Writes and syncs the last batch of WAL records again at startup.

        The previous process may have died before syncing that batch, or its sync may have failed. The records would
        then be readable from the page cache without being on the disk.
        """
        # Write whole pages, because a page that the kernel failed to write may be unreadable.
        start = max(record.offset for record in scan.records if record.starts_group) // PAGESIZE * PAGESIZE
        end = min(scan.end + -scan.end % PAGESIZE, length)
        # After a failed write, the cached state may mark blocks as written that the metadata on disk does not.
        self._ops.drop_cache(descriptor)
        self._ops.write(descriptor, data[start:end], start)
        self._ops.sync(descriptor)
