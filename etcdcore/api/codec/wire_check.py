"""Validates a request's protobuf wire format as strictly as etcd 3.6 does, and gives the same error messages.

protobuf's libraries skip a known field that has the wrong wire type, but etcd 3.6 refuses the request (3.7 no longer
does). Like etcd 3.6, this module does not check that strings are UTF-8.

The validation need not be fast, because it runs only after parsing has failed or found unknown fields. Source: the
Unmarshal methods of etcd api/etcdserverpb/rpc.pb.go.
"""

from typing import Final, final

from google.protobuf.descriptor import Descriptor, FieldDescriptor

from etcdcore.varint import VARINT_BYTES_MAX, decode_bounded_varint

VARINT: Final = 0
FIXED64: Final = 1
LENGTH: Final = 2
GROUP_START: Final = 3
GROUP_END: Final = 4
FIXED32: Final = 5
_INT64_MAX: Final = (1 << 63) - 1
_UNEXPECTED_EOF: Final = "unexpected EOF"
_BY_LENGTH: Final = (FieldDescriptor.TYPE_STRING, FieldDescriptor.TYPE_BYTES, FieldDescriptor.TYPE_MESSAGE)


@final
class WireError(ValueError):
    """A request's wire format is invalid. The message is the one that etcd's generated code gives."""


def check_wire(kind: Descriptor, data: bytes) -> None:
    """Raises WireError if etcd 3.6 would refuse to parse `data` as a message of type `kind`."""
    _Cursor(data).check(kind, 0, len(data))


@final
class _Cursor:
    """A cursor that validates the fields of one request. `_at` is the current offset."""

    def __init__(self, data: bytes) -> None:
        self._data: Final = data
        self._at = 0

    def check(self, kind: Descriptor, start: int, end: int) -> None:
        self._at = start
        while self._at < end:
            field_start = self._at
            tag = self._varint(end)
            # etcd holds the field number in an int32, so very large numbers become negative.
            number = (tag >> 3) & 0xFFFFFFFF
            wire_type = tag & 7
            if wire_type == GROUP_END:
                raise WireError(f"proto: {kind.name}: wiretype end group for non-group")
            if number == 0 or number >= 1 << 31:
                shown = number - (1 << 32) if number else 0
                raise WireError(f"proto: {kind.name}: illegal tag {shown} (wire type {tag})")
            field = kind.fields_by_number.get(number)
            if field is None:
                self._at = field_start
                self._skip(end)
            else:
                self._check_field(field, wire_type, end)

    def _check_field(self, field: FieldDescriptor, wire_type: int, end: int) -> None:
        if field.type in _BY_LENGTH:
            if wire_type != LENGTH:
                raise WireError(_wrong(field, wire_type))
            until = self._length(end)
            if field.message_type is not None:
                self.check(field.message_type, self._at, until)
            self._at = until
        elif wire_type == VARINT:
            self._varint(end)
        elif wire_type == LENGTH and _is_repeated(field):
            until = self._length(end)
            while self._at < until:
                self._varint(end)
        else:
            raise WireError(_wrong(field, wire_type))

    def _length(self, end: int) -> int:
        """Reads a length prefix and returns the offset at which the field ends."""
        length = self._varint(end)
        if length > _INT64_MAX or self._at + length > _INT64_MAX:
            raise WireError("proto: negative length found during unmarshaling")
        if self._at + length > end:
            raise WireError(_UNEXPECTED_EOF)
        return self._at + length

    def _varint(self, end: int) -> int:
        try:
            number, self._at = decode_bounded_varint(self._data, self._at, end)
        except IndexError:
            is_overlong = end - self._at >= VARINT_BYTES_MAX
            raise WireError("proto: integer overflow" if is_overlong else _UNEXPECTED_EOF) from None
        return number & ((1 << 64) - 1)

    def _skip(self, end: int) -> None:
        """Skips an unknown protobuf field. If the field is a protobuf group, also skips the groups nested in it."""
        depth = 0
        while self._at < end:
            wire_type = self._varint(end) & 7
            if wire_type == VARINT:
                self._varint(end)
            elif wire_type == FIXED64:
                self._at += 8
            elif wire_type == LENGTH:
                length = self._varint(end)
                if length > _INT64_MAX or self._at + length > _INT64_MAX:
                    raise WireError("proto: negative length found during unmarshaling")
                self._at += length
            elif wire_type == GROUP_START:
                depth += 1
            elif wire_type == GROUP_END:
                if depth == 0:
                    raise WireError("proto: unexpected end of group")
                depth -= 1
            elif wire_type == FIXED32:
                self._at += 4
            else:
                raise WireError(f"proto: illegal wireType {wire_type}")
            if depth == 0:
                if self._at > end:
                    raise WireError(_UNEXPECTED_EOF)
                return
        raise WireError(_UNEXPECTED_EOF)


def _is_repeated(field: FieldDescriptor) -> bool:
    # `is_repeated` needs protobuf 6.31, and protobuf 7 has no `label`.
    return isinstance(field.default_value, list)


def _wrong(field: FieldDescriptor, wire_type: int) -> str:
    return f"proto: wrong wireType = {wire_type} for field {_go_name(field.name)}"


def _go_name(name: str) -> str:
    """Returns a field's name in Go, such as RangeEnd for `range_end` and PeerURLs for `peerURLs`."""
    return "".join(part[:1].upper() + part[1:] for part in name.split("_"))
