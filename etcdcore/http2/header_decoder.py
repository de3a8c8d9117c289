"""Decodes HPACK header blocks (RFC 7541) and caches the decoded request headers.

A gRPC client sends the same block for every call of a method, so most blocks are found in the cache. The exception is a
client that sets deadlines, because each new `grpc-timeout` value changes the HPACK dynamic table.

The meaning of a block depends on the dynamic table, so the cache must know when the table changes. The decoder of the
`hpack` package does not report that, which is why this module has its own decoder.

Invariants:
1. Any change of the dynamic table empties the cache.
2. A block that changes the table is never cached, because a cache hit would skip the change.
3. The table is updated even if the block's request is refused. An undecodable block ends the connection.

Example (index 62 is the newest entry of the dynamic table):

    block          meaning   table   cache
    insert a: 1    a: 1      a       stays empty
    index 62       a: 1      a       stores this block
    insert b: 2    b: 2      b, a    is emptied
    index 62       b: 2      b, a    stores this block
"""

from typing import Final, final

from hpack.exceptions import HPACKDecodingError
from hpack.huffman_table import decode_huffman
from hpack.table import HeaderTable

from etcdcore.http2.codes import (
    COMPRESSION_ERROR,
    ENHANCE_YOUR_CALM,
    HEADER_TABLE_BYTES,
    ConnectionViolation,
    StreamViolation,
)
from etcdcore.http2.header_field import HeaderField
from etcdcore.http2.request_head import RequestHead, build_request_head

HEADER_LIST_BYTES_MAX: Final = 65_536
"""The limit on the decoded size of a request's headers. A request that exceeds it is refused.

The size is calculated as in RFC 7541. The server announces the limit in its SETTINGS frame.
"""

CACHED_HEADS_MAX: Final = 256
CACHED_BLOCK_BYTES_MAX: Final = 1024

_INTEGER_MAX: Final = 1 << 24
"""The largest HPACK integer that is accepted.

No valid length or index is this large. A larger value is an attempt to cause an integer overflow.
"""

_STATIC: Final[list[HeaderField]] = [HeaderField(name, value) for name, value in HeaderTable.STATIC_TABLE]
_STATIC_COUNT: Final = 61


@final
class HeaderDecoder:
    """Decodes the HPACK header blocks of one connection. Holds the dynamic table and a cache of decoded request
    headers.
    """

    __slots__ = ("_at", "_dynamic", "_dynamic_bytes", "_dynamic_bytes_max", "_heads", "change_count")

    def __init__(self) -> None:
        self._dynamic: Final[list[HeaderField]] = []
        """The dynamic table, newest entry last."""
        self._dynamic_bytes = 0
        self._dynamic_bytes_max = HEADER_TABLE_BYTES
        self.change_count = 0
        self._heads: Final[dict[bytes, RequestHead]] = {}
        self._at = 0

    def decode_head(self, block: bytes) -> RequestHead:
        """Decodes a request's headers. Raises ConnectionViolation for bad HPACK, StreamViolation for a bad request."""
        head = self._heads.get(block)
        if head is not None:
            return head
        before = self.change_count
        head = build_request_head(self.decode(block))
        if self.change_count == before and len(block) <= CACHED_BLOCK_BYTES_MAX:  # Invariant 2.
            if len(self._heads) >= CACHED_HEADS_MAX:
                self._heads.clear()
            self._heads[block] = head
        return head

    def decode(self, block: bytes) -> list[HeaderField]:
        """Decodes a header block into its fields.

        Raises ConnectionViolation for invalid HPACK, and StreamViolation if the header list is too large.
        """
        fields: list[HeaderField] = []
        size = 0
        end = len(block)
        self._at = 0
        while self._at < end:
            first = block[self._at]
            if first & 0x80:
                field = self._field_at(self._integer(block, 0x7F))
            elif first & 0x40:
                field = self._literal(block, 0x3F)
                self._insert(field)
            elif first & 0x20:
                if size:
                    raise ConnectionViolation(COMPRESSION_ERROR, "table size update after a field")
                self._resize(self._integer(block, 0x1F))
                continue
            else:
                field = self._literal(block, 0x0F)
            size += field.size
            # Decoding continues beyond the limit, to keep the dynamic table in sync (invariant 3).
            if size <= HEADER_LIST_BYTES_MAX:
                fields.append(field)
        if size > HEADER_LIST_BYTES_MAX:
            raise StreamViolation(ENHANCE_YOUR_CALM, "the header list is too large")
        return fields

    def _integer(self, block: bytes, mask: int) -> int:
        """Reads a prefixed integer (RFC 7541 §5.1)."""
        value = block[self._at] & mask
        self._at += 1
        if value < mask:
            return value
        shift = 0
        while True:
            if self._at >= len(block):
                raise ConnectionViolation(COMPRESSION_ERROR, "a header block ends inside a number")
            byte = block[self._at]
            self._at += 1
            value += (byte & 0x7F) << shift
            if value > _INTEGER_MAX or shift > 28:
                raise ConnectionViolation(COMPRESSION_ERROR, "a number in a header block is too large")
            if byte < 0x80:
                return value
            shift += 7

    def _field_at(self, index: int) -> HeaderField:
        if 0 < index <= _STATIC_COUNT:
            return _STATIC[index - 1]
        position = len(self._dynamic) - (index - _STATIC_COUNT)
        if index == 0 or position < 0:
            raise ConnectionViolation(COMPRESSION_ERROR, "a header block refers to a field that is not in the table")
        return self._dynamic[position]

    def _literal(self, block: bytes, mask: int) -> HeaderField:
        index = self._integer(block, mask)
        name = self._field_at(index).name.encode("latin-1") if index else self._string(block)
        return HeaderField(name, self._string(block))

    def _string(self, block: bytes) -> bytes:
        if self._at >= len(block):
            raise ConnectionViolation(COMPRESSION_ERROR, "a header block ends before a string")
        is_huffman = block[self._at] & 0x80
        length = self._integer(block, 0x7F)
        start = self._at
        self._at = start + length
        if self._at > len(block):
            raise ConnectionViolation(COMPRESSION_ERROR, "a header block ends inside a string")
        if not is_huffman:
            return block[start : self._at]
        try:
            return decode_huffman(block[start : self._at])
        except HPACKDecodingError as error:
            raise ConnectionViolation(COMPRESSION_ERROR, "a header block has a bad Huffman code") from error

    def _insert(self, field: HeaderField) -> None:
        """Adds a field to the dynamic table. A field larger than the table empties it (RFC 7541 §4.4)."""
        self._changed()
        self._dynamic_bytes += field.size
        self._dynamic.append(field)
        self._evict()

    def _resize(self, size: int) -> None:
        if size > HEADER_TABLE_BYTES:
            raise ConnectionViolation(COMPRESSION_ERROR, "table size exceeds the announced limit")
        self._changed()
        self._dynamic_bytes_max = size
        self._evict()

    def _changed(self) -> None:
        self.change_count += 1
        if self._heads:
            self._heads.clear()  # Invariant 1.

    def _evict(self) -> None:
        while self._dynamic_bytes > self._dynamic_bytes_max:
            self._dynamic_bytes -= self._dynamic.pop(0).size
