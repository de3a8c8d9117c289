"""Encodes the replies of the client port.

reply: length i32 | xid i32 | zxid i64 | err i32 | body        Only a multiRead has a body when err != 0.
connect response: length i32 | protocol version i32 | timeout i32 | session id i64 | password buffer | [read only u8]

Source: ZooKeeper ReplyHeader, ConnectResponse; docs/zookeeper-protocol.md.
"""

import struct
from typing import Final, final

from zkbridge.jute.wire import pack_length

_PACK_REPLY_HEADER: Final = struct.Struct(">iiqi").pack
_PACK_HEADER_END: Final = struct.Struct(">qi").pack
_CONNECT: Final = struct.Struct(">iiiqi")
REPLY_HEADER_BYTES: Final = 16
_XID_BYTES: Final = 4

PASSWORD_BYTES: Final = 16
NO_PASSWORD: Final = bytes(PASSWORD_BYTES)


def encode_reply(xid: int, zxid: int, body: bytes) -> bytes:
    """Encodes a successful reply as a complete frame. `body` may be empty."""
    return _PACK_REPLY_HEADER(REPLY_HEADER_BYTES + len(body), xid, zxid, 0) + body


def encode_error(xid: int, zxid: int, code: int) -> bytes:
    """Encodes an error reply, which is a header without a body."""
    return _PACK_REPLY_HEADER(REPLY_HEADER_BYTES, xid, zxid, code)


@final
class ReplyEncoder:
    """Encodes successful replies to reads, and reuses the header bytes while the zxid stays the same.

    When compiled with mypyc, this is three times as fast as `encode_reply`.
    """

    __slots__ = ("_header_end", "_zxid")

    def __init__(self) -> None:
        self._zxid = 0
        self._header_end = _PACK_HEADER_END(0, 0)

    def encode(self, request: bytes, zxid: int, body: bytes) -> bytes:
        """Encodes the reply to `request`, whose first four bytes are the xid."""
        if zxid != self._zxid:
            self._zxid = zxid
            self._header_end = _PACK_HEADER_END(zxid, 0)
        return b"%b%b%b%b" % (
            pack_length(REPLY_HEADER_BYTES + len(body)),
            request[:_XID_BYTES],
            self._header_end,
            body,
        )


@final
class RefusedAnswer:
    """An error reply that also has a body. Only a multiRead that fails as a whole produces one."""

    __slots__ = ("body", "code")

    def __init__(self, code: int, body: bytes) -> None:
        self.code: Final = code
        self.body: Final = body


def encode_refused_answer(xid: int, zxid: int, answer: RefusedAnswer) -> bytes:
    """Encodes a reply that has both an error code and a body."""
    return _PACK_REPLY_HEADER(REPLY_HEADER_BYTES + len(answer.body), xid, zxid, answer.code) + answer.body


def encode_connect_response(
    timeout_ms: int, session_id: int, password: bytes, with_read_only: bool, is_read_only: bool = False
) -> bytes:
    """Encodes the reply to a connect request.

    The reply ends with an optional readOnly byte, whose value is `is_read_only`. Pass `with_read_only=True` to include
    the byte, but only if the request had one. ZooKeeper 3.3 clients and the Go client go-zk send none.
    """
    assert len(password) == PASSWORD_BYTES
    tail = bytes((is_read_only,)) if with_read_only else b""
    return _CONNECT.pack(20 + PASSWORD_BYTES + len(tail), 0, timeout_ms, session_id, PASSWORD_BYTES) + password + tail


def encode_session_expired(with_read_only: bool) -> bytes:
    """Encodes the connect response for an unknown session or a wrong password. Clients read it as "expired"."""
    return encode_connect_response(0, 0, NO_PASSWORD, with_read_only)
