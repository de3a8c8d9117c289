"""Defines an HTTP/2 header field. A field is validated when it is created, and not each time HPACK refers to it.

Source: RFC 9113 §8.2, which lists the allowed characters and the forbidden HTTP/1.1 fields.
"""

import re
from typing import Final, final

from mypy_extensions import mypyc_attr

FIELD_OVERHEAD_BYTES: Final = 32
"""The overhead that HPACK adds to the lengths of name and value to get a field's size. Source: RFC 7541 §4.1."""

_NAME: Final = re.compile(rb":?[!#$%&'*+\-.^_`|~0-9a-z]+\Z")
_VALUE_FAULT: Final = re.compile(rb"[\0\r\n]|\A[ \t]|[ \t]\Z")
_CONNECTION_FIELDS: Final = frozenset(
    {b"connection", b"keep-alive", b"proxy-connection", b"transfer-encoding", b"upgrade"}
)


@final
@mypyc_attr(native_class=True)
class HeaderField:
    """A name and a value, decoded as latin-1. `fault` explains why the field is invalid, or is empty."""

    __slots__ = ("fault", "is_pseudo", "name", "size", "value")

    def __init__(self, name: bytes, value: bytes) -> None:
        self.name: Final = name.decode("latin-1")
        self.value: Final = value.decode("latin-1")
        self.size: Final = len(name) + len(value) + FIELD_OVERHEAD_BYTES
        self.is_pseudo: Final = name.startswith(b":")
        self.fault: Final = _fault_of(name, value)


def _fault_of(name: bytes, value: bytes) -> str:
    if _NAME.match(name) is None:
        return "invalid character in a field name"
    if _VALUE_FAULT.search(value) is not None:
        return "invalid character in a field value"
    if name in _CONNECTION_FIELDS:
        return "connection-specific HTTP/1.1 field"
    if name == b"te" and value != b"trailers":
        return "te may only be trailers"
    return ""
