"""Encodes header fields as HPACK blocks (RFC 7541).

Most blocks do not use the dynamic table, so the same bytes are valid on every connection. The few fields that every
call repeats are inserted into the peer's table once and then sent as an index. That takes two bytes instead of thirty
and is cheaper for the peer to decode.
"""

from typing import Final, final

from hpack.table import HeaderTable
from mypy_extensions import mypyc_attr

from etcdcore.http2.codes import HEADER_TABLE_BYTES
from etcdcore.http2.header_field import FIELD_OVERHEAD_BYTES

_STATIC_COUNT: Final = 61
_STATIC_FIELDS: Final[dict[tuple[bytes, bytes], int]] = {
    (name, value): index for index, (name, value) in reversed(list(enumerate(HeaderTable.STATIC_TABLE, 1)))
}
_STATIC_NAMES: Final[dict[bytes, int]] = {
    name: index for index, (name, _) in reversed(list(enumerate(HeaderTable.STATIC_TABLE, 1)))
}

TABLE_CLOSED: Final = b"\x20"
"""The HPACK instruction (the byte 0x20) that sets the size of the dynamic table to 0.

If the peer lowers SETTINGS_HEADER_TABLE_SIZE, the encoder sends this instruction and stops using the table.
"""


def encode_integer(value: int, mask: int, first: int) -> bytes:
    """Encodes an HPACK integer with an N-bit prefix (RFC 7541 §5.1).

    `mask` is 2**N - 1. `first` holds the flag bits that share the first byte with the prefix.
    """
    if value < mask:
        return bytes([first | value])
    encoded = bytearray([first | mask])
    value -= mask
    while value >= 0x80:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def encode_literal(name: bytes, value: bytes, mask: int, first: int) -> bytes:
    index = _STATIC_NAMES.get(name, 0)
    encoded = encode_integer(index, mask, first)
    if not index:
        encoded += encode_integer(len(name), 0x7F, 0) + name
    return encoded + encode_integer(len(value), 0x7F, 0) + value


@final
@mypyc_attr(native_class=True)
class ResponseFields:
    """Outgoing HTTP/2 headers or trailers, of a response or of a request.

    Set `is_common` if the same fields are sent often. The encoder then adds them to the HPACK dynamic table.
    """

    __slots__ = ("fields", "is_common", "plain")

    def __init__(self, fields: list[tuple[bytes, bytes]], is_common: bool = False) -> None:
        self.fields: Final = fields
        self.is_common: Final = is_common
        self.plain: Final = b"".join([_encode_plain(name, value) for name, value in fields])
        """The fields, encoded without the dynamic table."""


def _encode_plain(name: bytes, value: bytes) -> bytes:
    index = _STATIC_FIELDS.get((name, value), 0)
    return encode_integer(index, 0x7F, 0x80) if index else encode_literal(name, value, 0x0F, 0x00)


@final
class HeaderEncoder:
    """Encodes the header blocks of one connection and tracks the peer's dynamic table."""

    __slots__ = ("_encoded", "_has_table", "_inserted", "_inserted_bytes", "_is_closing_table")

    def __init__(self) -> None:
        self._inserted: Final[dict[tuple[bytes, bytes], int]] = {}
        """Maps each header field in the peer's dynamic table to its position in insertion order.

        Insertion stops when the table is full, so no field is ever evicted.
        """
        self._inserted_bytes = 0
        self._encoded: Final[dict[ResponseFields, bytes]] = {}
        """A cache of encoded header blocks, cleared whenever a field is added to the dynamic table."""
        self._has_table = True
        self._is_closing_table = False

    def set_table_bytes_max(self, size: int) -> None:
        """Applies the peer's SETTINGS_HEADER_TABLE_SIZE. A size below the default disables the table permanently."""
        if size < HEADER_TABLE_BYTES and self._has_table:
            self._has_table = False
            self._is_closing_table = True
            self._encoded.clear()

    def encode(self, response: ResponseFields) -> bytes:
        """Encodes headers or trailers as an HPACK block.

        Encoding can change the dynamic table, so the caller must send every block, in the order of encoding.
        """
        block = self._encoded.get(response)
        if block is not None:
            return block
        if self._is_closing_table:
            self._is_closing_table = False
            return TABLE_CLOSED + response.plain
        if not response.is_common or not self._has_table:
            return response.plain
        return self._encode_common(response)

    def _encode_common(self, response: ResponseFields) -> bytes:
        block = b""
        is_repeatable = True
        for name, value in response.fields:
            if (name, value) in _STATIC_FIELDS:
                block += encode_integer(_STATIC_FIELDS[name, value], 0x7F, 0x80)
            elif (name, value) in self._inserted:
                block += encode_integer(_STATIC_COUNT + len(self._inserted) - self._inserted[name, value], 0x7F, 0x80)
            elif self._inserted_bytes + len(name) + len(value) + FIELD_OVERHEAD_BYTES <= HEADER_TABLE_BYTES:
                block += encode_literal(name, value, 0x3F, 0x40)
                self._inserted_bytes += len(name) + len(value) + FIELD_OVERHEAD_BYTES
                self._inserted[name, value] = len(self._inserted)
                self._encoded.clear()
                is_repeatable = False
            else:
                block += encode_literal(name, value, 0x0F, 0x00)
        if is_repeatable:
            self._encoded[response] = block
        return block
