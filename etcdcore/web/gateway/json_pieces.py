"""Converts a large encoded protobuf message to JSON in pieces, without parsing all of it or holding all of its JSON.

Joined, the pieces equal the output of `json_write.write_message`, with the fields in wire order. The elements of a
repeated field must be adjacent, as every encoder writes them.
"""

from collections.abc import Iterator
from typing import Final

from google.protobuf.message import Message

from etcdcore.varint import decode_varint
from etcdcore.web.gateway.json_write import empty_message_of, write_field

PIECE_BYTES: Final = 32 * 1024
"""The number of protobuf bytes that are converted to JSON in one step.

In the worst case, which is many tiny key-value pairs, a step blocks the event loop for a few milliseconds.
"""
_LENGTH_DELIMITED: Final = 2


def write_pieces(kind: type[Message], data: bytes, start: int, end: int) -> Iterator[str]:
    """Yields the JSON of the message of type `kind` that is encoded in `data[start:end]`."""
    yield "{"
    previous_tag = 0
    closing = ""
    while start < end:
        tag, body_start, field_end = _read_field(data, start)
        number = tag >> 3
        is_repeated, inner = empty_message_of(kind(), number)
        if tag == previous_tag:
            yield ","
        else:
            name = kind.DESCRIPTOR.fields_by_number[number].name
            yield f'{closing}{"," if previous_tag else ""}"{name}":{"[" if is_repeated else ""}'
            previous_tag, closing = tag, "]" if is_repeated else ""
        if inner is not None and field_end - start > PIECE_BYTES:
            yield from write_pieces(type(inner), data, body_start, field_end)
        else:
            field_end = _end_of_run(data, tag, field_end, min(start + PIECE_BYTES, end))
            yield write_field(kind.FromString(data[start:field_end]), number)
        start = field_end
    yield closing + "}"


def _read_field(data: bytes, start: int) -> tuple[int, int, int]:
    """Parses the protobuf field at `start`. Returns its tag, the offset of its body and the offset of its end.

    Fixed-width wire types are not handled, because etcd's messages have none.
    """
    tag, offset = decode_varint(data, start)
    number, offset = decode_varint(data, offset)
    return tag, offset, offset + number if tag & 7 == _LENGTH_DELIMITED else offset


def _end_of_run(data: bytes, tag: int, start: int, end_max: int) -> int:
    """Returns the offset after the consecutive fields with this tag that begin at `start`.

    Only fields that end at or before `end_max` are included.
    """
    while start < end_max:
        next_tag, _, end = _read_field(data, start)
        if next_tag != tag or end > end_max:
            break
        start = end
    return start
