"""Splits a streamed request body into its JSON objects.

The objects may be separated by white space and may arrive in pieces of any size. Only brackets and strings are
tracked here. `json_read` validates the rest.
"""

import re
from typing import Final, final

from etcdcore.web.gateway.json_read import JsonError

_SPACE: Final = b" \t\r\n"
_OUTSIDE: Final = re.compile(rb'["{}\[\]]')
_INSIDE_STRING: Final = re.compile(rb'["\\]')


@final
class JsonSplitter:
    """Splits a stream of bytes into JSON objects. `receive_bytes` returns each object once it is complete.

    An oversized object, or any other kind of JSON value, sets `failure`. All further input is then ignored.
    """

    __slots__ = ("_buffer", "_bytes_max", "_depth", "_in_string", "_position", "failure")

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max: Final = bytes_max
        self._buffer = bytearray()
        self.failure: JsonError | None = None
        self._position = 0
        """The offset up to which the buffer has been scanned."""
        self._depth = 0
        self._in_string = False

    def receive_bytes(self, data: bytes) -> list[bytes]:
        found: list[bytes] = []
        if self.failure is not None:
            return found
        self._buffer += data
        while (message := self._next()) is not None:
            found.append(message)
        if len(self._buffer) > self._bytes_max:
            self.failure = JsonError(f"a message is longer than {self._bytes_max} bytes")
        return found

    def _next(self) -> bytes | None:
        buffer = self._buffer
        if not self._depth:
            start = len(buffer) - len(buffer.lstrip(_SPACE))
            del buffer[:start]
            if not buffer:
                return None
            if buffer[:1] != b"{":
                self.failure = JsonError(f"expected an object, got {bytes(buffer[:1])!r}")
                return None
            self._position = 0
        while True:
            match = (_INSIDE_STRING if self._in_string else _OUTSIDE).search(buffer, self._position)
            if match is None:
                self._position = len(buffer)
                return None
            character = match.group()
            self._position = match.end()
            if character == b'"':
                self._in_string = not self._in_string
            elif character == b"\\":
                if self._position == len(buffer):
                    # The escaped character has not arrived yet, so scan the backslash again next time.
                    self._position -= 1
                    return None
                self._position += 1
            elif character in b"{[":
                self._depth += 1
            else:
                self._depth -= 1
                if not self._depth:
                    message = bytes(buffer[: self._position])
                    del buffer[: self._position]
                    self._position = 0
                    return message
