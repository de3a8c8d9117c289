"""The format of a snapshot stream: blocks of key-value pairs with chained checksums.

    block: length u32 | crc u32 | body       little-endian; the body's crc is seeded with the previous block's
    body:  table u8 | pairs, each: key length u32, value length u32, key, value
    last:  table 255 | number of all pairs u64

Example: META holds a=1 and KEY is empty. The blocks are (META, [a=1]) and (end, 1).

Invariants:
1. No pair is returned from a block that has a wrong checksum or is out of sequence.
2. Tables are in order, and the keys of a table are strictly increasing.
"""

from struct import Struct, error
from typing import Final, final
from zlib import crc32

from etcdcore.mvcc.engine import TABLE_NAMES

Pairs = list[tuple[bytes, bytes]]

BLOCK_BYTES_MAX: Final = 1 << 28
"""The largest block length that the reader accepts. A larger length means that the snapshot stream is corrupt.

Valid blocks are much smaller, because a stored key-value pair is never larger than a Raft log entry.
"""
_HEAD: Final = Struct("<II")
_LENGTHS: Final = Struct("<II")
_END: Final = Struct("<BQ")
_END_TABLE: Final = 255


class StreamDamaged(Exception):
    """The snapshot stream is corrupt, out of order or incomplete."""


@final
class BlockWriter:
    """Encodes the blocks of one snapshot stream."""

    __slots__ = ("_crc", "_pair_count")

    def __init__(self) -> None:
        self._crc = 0
        self._pair_count = 0

    def encode(self, table: int, pairs: Pairs) -> bytes:
        """Encodes key-value pairs of one storage table as the stream's next block."""
        parts = [bytes((table,))]
        for key, value in pairs:
            parts.append(_LENGTHS.pack(len(key), len(value)))
            parts.append(key)
            parts.append(value)
        self._pair_count += len(pairs)
        return self._seal(b"".join(parts))

    def encode_end(self) -> bytes:
        """Returns the stream's last block, which holds the total number of pairs."""
        return self._seal(_END.pack(_END_TABLE, self._pair_count))

    def _seal(self, body: bytes) -> bytes:
        self._crc = crc32(body, self._crc)
        return _HEAD.pack(len(body), self._crc) + body


@final
class BlockReader:
    """Decodes and verifies a snapshot stream that arrives in pieces of any size."""

    __slots__ = ("_buffer", "_crc", "_last", "_pair_count", "is_complete")

    def __init__(self) -> None:
        self._buffer = b""
        self._crc = 0
        self._pair_count = 0
        self._last = (-1, b"")
        self.is_complete = False
        """Whether the stream's final block has arrived, and its total of key-value pairs matched the number received.
        """

    def feed(self, data: bytes) -> list[tuple[int, Pairs]]:
        """Consumes more bytes of the stream, and returns (table, pairs) for each block that is now complete.

        Raises StreamDamaged.
        """
        buffer = self._buffer + data
        blocks: list[tuple[int, Pairs]] = []
        start = 0
        while len(buffer) - start >= _HEAD.size:
            length, crc = _HEAD.unpack_from(buffer, start)
            if length > BLOCK_BYTES_MAX:
                raise StreamDamaged(f"a block of {length} bytes; none is larger than {BLOCK_BYTES_MAX}")
            end = start + _HEAD.size + length
            if end > len(buffer):
                break
            body = buffer[start + _HEAD.size : end]
            start = end
            self._crc = crc32(body, self._crc)
            if crc != self._crc:  # invariant 1
                raise StreamDamaged(f"the checksum of a block is {self._crc:#x}, {crc:#x} was sent")
            if self.is_complete:
                raise StreamDamaged("a block follows the last one")
            if body[:1] == bytes((_END_TABLE,)):
                self._end(body)
            else:
                blocks.append(self._decode(body))
        self._buffer = buffer[start:]
        return blocks

    def _end(self, body: bytes) -> None:
        if len(body) != _END.size or _END.unpack(body)[1] != self._pair_count:
            raise StreamDamaged(f"the last block is {body.hex()} after {self._pair_count} pairs")
        self.is_complete = True

    def _decode(self, body: bytes) -> tuple[int, Pairs]:
        pairs: Pairs = []
        try:
            table = body[0]
            offset = 1
            while offset < len(body):
                key_bytes, value_bytes = _LENGTHS.unpack_from(body, offset)
                value_start = offset + _LENGTHS.size + key_bytes
                key = body[offset + _LENGTHS.size : value_start]
                offset = value_start + value_bytes
                if (table, key) <= self._last:  # invariant 2
                    raise StreamDamaged(f"the key {key!r} of table {table} follows {self._last}")
                self._last = (table, key)
                pairs.append((key, body[value_start:offset]))
        except (IndexError, error) as cause:
            raise StreamDamaged("a block ends inside a pair") from cause
        if offset != len(body) or table >= len(TABLE_NAMES):
            raise StreamDamaged(f"a block of table {table} has {len(body)} bytes, its pairs {offset}")
        self._pair_count += len(pairs)
        return table, pairs
