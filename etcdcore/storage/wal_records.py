"""Encodes WAL records, and distinguishes a torn write from corruption.

    record: magic 2 bytes | kind u8 | flags u8 | length u32 | previous u32 | crc u32 | body

Integers are little-endian. `length` is the size of the body. `previous` is the crc of the preceding record, also across
segments. `crc` is the CRC-32 of the first twelve bytes and the body, seeded with the segment's name and the record's
offset.

A group is the records of one synced write. Example with three groups, where * marks the start of a group:

    *crc, metadata | *entry 1, entry 2, hard state | *entry 3, entry 4 | zeros

    a bit of entry 2 flips      corrupted: entry 3 is valid and starts a group, so entry 2 was durable
    the file ends in entry 4    torn, truncated at entry 4: no valid record follows
    entry 3's sectors are zero  torn, truncated at entry 3, even if entry 4 is valid
    a bit of entry 3 flips      corrupted: entry 4 of the same group is valid and no sector is missing

Invariants:
1. A record that starts a group is written only after everything before it is durable.
2. A record is valid only at the offset where it was written. The seed includes a random salt that clients do not know,
   so bytes in a client's value are never mistaken for a record.

Each record can be verified on its own. In etcd's WAL, a checksum depends on all earlier records, so etcd cannot verify
the records after a lost one, and can recognize a torn write only by its zeroed sectors.
"""

import struct
from typing import Final, final
from zlib import crc32

METADATA: Final = 1
ENTRY: Final = 2
HARD_STATE: Final = 3
CRC: Final = 4
SNAPSHOT: Final = 5
"""The kind of the record for a snapshot that this member made itself, by syncing its store."""
SNAPSHOT_INSTALLED: Final = 6
"""The kind of the record for a snapshot that came from the leader.

All earlier entries in the WAL become invalid. The next entry has the snapshot's index plus one.
"""

STARTS_GROUP: Final = 0x80  # A bit of the flags byte.

MAGIC: Final = b"\xd7\x6b"
_MAGIC_NUMBER: Final = int.from_bytes(MAGIC, "little")
HEADER_BYTES: Final = 16
# Larger than any request that the API accepts, so a greater length in a header means damage.
RECORD_BYTES_MAX: Final = 1 << 30
# The smallest unit that a disk writes or loses atomically.
SECTOR_BYTES: Final = 512

_HEAD: Final = struct.Struct("<HBBII")
_CRC: Final = struct.Struct("<I")
_HEADER: Final = struct.Struct("<HBBIII")
_MASK: Final = 0xFFFFFFFF
_ZEROS: Final = bytes(1 << 16)


@final
class RecordChain:
    """The append position in a segment: the offset of the next record and the checksum of the previous one."""

    __slots__ = ("_seed", "crc", "offset")

    def __init__(self, seed: int, offset: int, crc: int) -> None:
        self._seed: Final = seed
        self.offset = offset
        self.crc = crc

    def encode(self, parts: list[bytes], kind: int, flags: int, body: bytes) -> None:
        """Appends the bytes of one record to `parts` and advances the position."""
        length = len(body)
        assert length <= RECORD_BYTES_MAX, length
        head = _HEAD.pack(_MAGIC_NUMBER, kind, flags, length, self.crc)
        crc = crc32(body, crc32(head, (self._seed + self.offset) & _MASK))
        parts.append(head)
        parts.append(_CRC.pack(crc))
        parts.append(body)
        self.crc = crc
        self.offset += HEADER_BYTES + length


@final
class Record:
    __slots__ = ("body", "crc", "kind", "offset", "previous", "starts_group")

    def __init__(self, kind: int, starts_group: bool, previous: int, crc: int, offset: int, body: bytes) -> None:
        self.kind: Final = kind
        self.starts_group: Final = starts_group
        self.previous: Final = previous
        self.crc: Final = crc
        self.offset: Final = offset
        self.body: Final = body

    @property
    def end(self) -> int:
        return self.offset + HEADER_BYTES + len(self.body)


def decode_record(data: bytes, offset: int, seed: int) -> Record | None:
    """Returns the record at `offset`, or None if there is no valid one."""
    if offset + HEADER_BYTES > len(data):
        return None
    magic, kind, flags, length, previous, crc = _HEADER.unpack_from(data, offset)
    end = offset + HEADER_BYTES + length
    if magic != _MAGIC_NUMBER or length > RECORD_BYTES_MAX or end > len(data):
        return None
    body = data[offset + HEADER_BYTES : end]
    if crc32(body, crc32(data[offset : offset + 12], (seed + offset) & _MASK)) != crc:
        return None
    return Record(kind, flags & STARTS_GROUP != 0, previous, crc, offset, body)


@final
class SegmentScan:
    """The valid records at the start of a segment, and `end`, the offset after them.

    `used_end` is the offset after the last nonzero byte. If it exceeds `end`, the segment is torn or corrupted.
    """

    __slots__ = ("broken_chain", "end", "records", "used_end")

    def __init__(self, records: list[Record], end: int, used_end: int, broken_chain: bool) -> None:
        self.records: Final = records
        self.end: Final = end
        self.used_end: Final = used_end
        self.broken_chain: Final = broken_chain

    @property
    def is_clean(self) -> bool:
        return self.used_end <= self.end and not self.broken_chain


def scan_segment(data: bytes, seed: int) -> SegmentScan:
    """Reads records from the start of a segment until one is invalid or does not chain to its predecessor.

    The caller checks the first record's `previous` against the preceding segment.
    """
    records: list[Record] = []
    offset = 0
    chain = 0
    while True:
        record = decode_record(data, offset, seed)
        if record is None:
            return SegmentScan(records, offset, _used_end(data, offset), False)
        if records and record.previous != chain:
            return SegmentScan(records, offset, _used_end(data, offset), True)
        records.append(record)
        offset = record.end
        chain = record.crc


def find_corruption(data: bytes, seed: int, scan: SegmentScan) -> str | None:
    """Decides whether the invalid bytes in the last WAL segment are corruption or an unfinished (torn) write.

    Returns a description of the corruption, or None for a torn write. The valid records after the damage decide:
    1. No valid record follows. This counts as a torn write, although it may be a damaged final record.
    2. A record of a later write follows. This is corruption, because a write starts only after the previous write is
       durable.
    3. Only records of the damaged write follow. If a sector before those records is all zeros, the sector never reached
       the disk and the write was torn. Otherwise this is corruption.
    """
    if scan.broken_chain:
        return "the record is valid but does not follow the one before it"
    first_later = -1
    at = data.find(MAGIC, scan.end + 1)
    while at >= 0:
        record = decode_record(data, at, seed)
        if record is None:
            at = data.find(MAGIC, at + 1)
            continue
        if record.starts_group:
            return f"valid records follow at offset {at}"
        if first_later < 0:
            first_later = at
        at = data.find(MAGIC, record.end)
    if first_later < 0 or _has_missing_sector(data, scan.end, first_later):
        return None
    return f"valid records of the same write follow at offset {first_later}"


def _has_missing_sector(data: bytes, start: int, end: int) -> bool:
    """Returns True if some disk sector in `data[start:end]` is all zeros, which means that it was never written.

    `start` is the offset of a WAL record.
    """
    # The first sector is checked only from `start` on. The record there begins with nonzero magic bytes, so a single
    # flipped bit cannot turn that part into zeros.
    at = start
    while at < end:
        sector_end = (at // SECTOR_BYTES + 1) * SECTOR_BYTES
        piece = data[at:sector_end]
        if piece == _ZEROS[: len(piece)]:
            return True
        at = sector_end
    return False


def _used_end(data: bytes, start: int) -> int:
    """Returns the offset after the last nonzero byte, but at least `start`."""
    end = len(data)
    while end > start:
        begin = max(start, end - len(_ZEROS))
        piece = data[begin:end]
        if piece != _ZEROS[: end - begin]:
            return begin + len(piece.rstrip(b"\0"))
        end = begin
    return start
