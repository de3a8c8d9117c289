"""Encodes and decodes jute's primitive types.

The generated record classes read each run of fixed-size fields with one struct from `layout`. For a single field they
use `read_int` or `read_bool`, which take 9 ns when compiled with mypyc, while a struct takes 130 ns. In plain Python, a
struct is slightly faster.

Invariants:
1. All integers are big-endian two's complement, with no padding.
2. The read functions and the structs raise only `LAYOUT_ERROR`, provided that their arguments have the right types.
"""

import re
import struct
from typing import Final

LAYOUT_ERROR: Final = struct.error

_INT: Final = struct.Struct(">i")
_LENGTHS_KEPT: Final = 2048
_LENGTHS: Final = [_INT.pack(length) for length in range(_LENGTHS_KEPT)]

# A surrogate encoded as UTF-8 (CESU-8, as Java writes it), complete or without its last byte.
_ENCODED_SURROGATE: Final = re.compile(rb"\xed[\xa0-\xbf][\x80-\xbf]?")
_REPLACEMENT: Final = "\ufffd".encode()


class JuteError(Exception):
    """The bytes do not decode as the expected record, or a value does not fit its wire type."""


def layout(codes: str) -> struct.Struct:
    """Compiles a big-endian struct from format codes: `i` (int), `q` (long) and `?` (boolean, true if non-zero)."""
    return struct.Struct(">" + codes)


def pack_length(length: int) -> bytes:
    """Encodes a length or count as a 4-byte int. Small values come from a table, which is three times as fast."""
    return _LENGTHS[length] if length < _LENGTHS_KEPT else _INT.pack(length)


def read_int(data: bytes, offset: int) -> int:
    """Reads the 4-byte int at a non-negative `offset`. Raises LAYOUT_ERROR if the data is too short."""
    if offset + 4 > len(data):
        raise LAYOUT_ERROR(f"an int at byte {offset} of {len(data)}")
    number = data[offset] << 24 | data[offset + 1] << 16 | data[offset + 2] << 8 | data[offset + 3]
    return number - 0x1_0000_0000 if number >= 0x8000_0000 else number


def read_bool(data: bytes, offset: int) -> bool:
    """Reads the boolean at a non-negative `offset`. Raises LAYOUT_ERROR if the data is too short."""
    if offset >= len(data):
        raise LAYOUT_ERROR(f"a boolean at byte {offset} of {len(data)}")
    return data[offset] != 0


def truncated_record(record: str, error: Exception) -> JuteError:
    """Returns the error for a record whose data ends within its fixed-size fields."""
    return JuteError(f"{record}: {error}")


def out_of_range(record: str, error: Exception) -> JuteError:
    """Returns the error for an integer or length that does not fit its wire type."""
    return JuteError(f"{record}: {error}")


def unreasonable_length(field: str, length: int, left: int) -> JuteError:
    """Returns the error for a length or count that is below -1 or exceeds the remaining bytes."""
    return JuteError(f"{field}: length or count {length}, with {left} bytes left")


def decode_malformed(raw: bytes) -> str:
    """Decodes invalid UTF-8 as Java does, with one U+FFFD for each maximal invalid sequence.

    Python's decoder differs for an encoded surrogate: it emits one U+FFFD per byte. Java emits a single U+FFFD for the
    surrogate, even if its last byte is missing.
    """
    return _ENCODED_SURROGATE.sub(_REPLACEMENT, raw).decode("utf-8", "replace")


def encode_text(text: str) -> bytes:
    """Encodes text as ZooKeeper's jute does: UTF-8, with six bytes for a character above U+FFFF (CESU-8).

    Each half of a surrogate pair, and each lone surrogate, takes three bytes.
    """
    if max(text, default="") <= "\uffff":
        return text.encode("utf-8", "surrogatepass")
    halves = text.encode("utf-16-be", "surrogatepass")
    units = [chr(halves[index] << 8 | halves[index + 1]) for index in range(0, len(halves), 2)]
    return "".join(units).encode("utf-8", "surrogatepass")
