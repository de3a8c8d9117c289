"""Encodes and decodes protobuf varints for the handwritten codecs of zkbridge and etcdcore.

A varint holds seven bits in each byte, least significant bits first. The high bit is set in every byte but the last, so
300 is `ac 02`. A negative int64 is stored as its two's complement and takes ten bytes.

`decode_varint` is for trusted data. `decode_bounded_varint` and `read_varint` add the limits that untrusted input
needs.
"""

from typing import Final

VARINT_BYTES_MAX: Final = 10
INVALID_VARINT: Final = -1

_INT64_SIGN: Final = 1 << 63
_UINT64: Final = 1 << 64

# The encoder handles 14 bits at a time. Nearly every number is a length or a revision below 2 ** 28, which takes one or
# two table lookups.
_LAST_BYTES: Final = [
    bytes((number,)) if number < 128 else bytes((number & 127 | 128, number >> 7)) for number in range(1 << 14)
]
_LEADING_BYTES: Final = [bytes((number & 127 | 128, number >> 7 | 128)) for number in range(1 << 14)]


def encode_varint(number: int) -> bytes:
    """Encodes an int64 or a uint64."""
    if 0 <= number < 1 << 14:
        return _LAST_BYTES[number]
    if 0 <= number < 1 << 28:
        return _LEADING_BYTES[number & 16383] + _LAST_BYTES[number >> 14]
    if number < 0:
        number += _UINT64
    return _LEADING_BYTES[number & 16383] + encode_varint(number >> 14)


def decode_varint(data: bytes, offset: int) -> tuple[int, int]:
    """Returns the unsigned varint at `offset` and the offset after it. Raises IndexError if the data ends first.

    The length is not limited, so this is only for trusted data.
    """
    byte = data[offset]
    if byte < 128:
        return byte, offset + 1
    number = byte & 127
    shift = 7
    while True:
        offset += 1
        byte = data[offset]
        if byte < 128:
            return number | byte << shift, offset + 1
        number |= (byte & 127) << shift
        shift += 7


def decode_bounded_varint(data: bytes, offset: int, end: int) -> tuple[int, int]:
    """Works like `decode_varint`, but raises IndexError unless the varint ends before `end` and within ten bytes.

    Ten bytes hold 70 bits, so the number may exceed 64 bits.
    """
    number, size = decode_varint(data[offset : min(end, offset + VARINT_BYTES_MAX)], 0)
    return number, offset + size


def read_varint(data: bytes, offset: int, end: int) -> tuple[int, int]:
    """Returns the unsigned varint at `offset` and the offset after it, without ever raising.

    The number is INVALID_VARINT if the varint does not end before `end`, is longer than ten bytes or exceeds 64 bits.
    """
    if offset >= end:
        return INVALID_VARINT, offset
    first = data[offset]
    if first < 128:
        return first, offset + 1
    if offset + 1 < end:
        second = data[offset + 1]
        if second < 128:
            return first & 127 | second << 7, offset + 2
    try:
        number, after = decode_bounded_varint(data, offset, end)
    except IndexError:
        return INVALID_VARINT, offset
    return (number, after) if number < _UINT64 else (INVALID_VARINT, offset)


def to_int64(number: int) -> int:
    """Reinterprets a decoded uint64 as a signed number."""
    return number - _UINT64 if number >= _INT64_SIGN else number
