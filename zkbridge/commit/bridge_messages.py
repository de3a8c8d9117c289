"""Encodes the messages between the servers of an ensemble: forwarded requests and reports of session activity.

    data:     message ...
    message:  length u32 (of the remaining bytes) | kind u8 | fields
    text:     length u32 | bytes

Two rules keep the leader from executing a forwarded request twice:
- Each request carries a sequence number and a nonce that its server chose at startup. The leader accepts each number
  once, in order.
- Each new leader writes a unique value to the store, which identifies its period of leadership. A follower sends the
  latest value that it knows (`UnderFence`) before its requests, and resends its unanswered requests when the value
  changes. The leader ignores requests meant for another period, even an earlier period of its own.

A request's result returns through the Raft log (see `decisions`).

Invariant: decoding any bytes either returns messages or raises MessageFormatError.
"""

from struct import Struct
from struct import error as StructError
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.tree.acl import Credentials

_LENGTH: Final = Struct("<I")
_LENGTH_BYTES: Final = 4
_KIND: Final = Struct("<B")
_WRITE: Final = Struct("<IBQQqiBI")  # length, kind, nonce, number, session, opcode, is super, count of ids
_WRITE_BYTES: Final = 38
_OPENING: Final = Struct("<QQqi")  # nonce, number, session, timeout
_TOUCHES: Final = Struct("<QI")  # stamp, count of sessions
_STAMP: Final = Struct("<Q")
_SESSION: Final = Struct("<q")

_WRITE_REQUEST: Final = 1
_OPEN_SESSION: Final = 2
_ATTACH_SESSION: Final = 3
_SESSION_TOUCHES: Final = 4
_TOUCHES_ACKNOWLEDGED: Final = 5
_UNDER_FENCE: Final = 6


_CACHED_IDS_MAX: Final = 1_000
_CACHED_ID_BYTES_MAX: Final = 1_000
_encoded_ids: Final[dict[tuple[tuple[str, str], ...], bytes]] = {}
"""A cache of encoded auth ids, since a client sends the same ids with each request.

The number and the size of the entries are bounded, because a client can send arbitrary ids.
"""


class MessageFormatError(Exception):
    """The bytes received from another server are not a valid message in this version of the protocol."""


@mypyc_attr(acyclic=True)
class BridgeMessage:
    """The base of all messages between servers. This module defines all its subclasses."""

    __slots__ = ()


@final
@mypyc_attr(acyclic=True)
class UnderFence(BridgeMessage):
    """Announces to the leader which period of leadership a follower's next requests are meant for.

    Each new leader writes a unique value to the store, and `value` is the latest one that the follower has seen. The
    leader ignores requests meant for another period, because the follower will send them again.
    """

    __slots__ = ("value",)

    def __init__(self, value: bytes) -> None:
        self.value: Final = value


@mypyc_attr(acyclic=True)
class NumberedMessage(BridgeMessage):
    """A request that a follower forwards to the leader. `nonce` and `number` match it to its result in the Raft log."""

    __slots__ = ("nonce", "number", "session_id")

    def __init__(self, nonce: int, number: int, session_id: int) -> None:
        self.nonce = nonce
        self.number = number
        self.session_id = session_id


@final
@mypyc_attr(acyclic=True)
class WriteRequest(NumberedMessage):
    """A client's write, forwarded to the leader. `frame` is the request exactly as the client sent it."""

    __slots__ = ("credentials", "frame", "opcode")

    def __init__(
        self,
        nonce: int,
        number: int,
        session_id: int,
        opcode: int,
        credentials: Credentials,
        frame: bytes,
    ) -> None:
        super().__init__(nonce, number, session_id)
        self.opcode: Final = opcode
        self.credentials: Final = credentials
        self.frame: Final = frame


@mypyc_attr(acyclic=True)
class SessionMessage(NumberedMessage):
    """A forwarded request to open or resume a client's session. `timeout_ms` is the negotiated session timeout."""

    __slots__ = ("password", "timeout_ms")

    def __init__(self, nonce: int, number: int, session_id: int, timeout_ms: int, password: bytes) -> None:
        super().__init__(nonce, number, session_id)
        self.timeout_ms: Final = timeout_ms
        self.password: Final = password


@final
@mypyc_attr(acyclic=True)
class OpenSession(SessionMessage):
    """Asks the leader to create a new session."""

    __slots__ = ()


@final
@mypyc_attr(acyclic=True)
class AttachSession(SessionMessage):
    """Asks the leader to move an existing session to the sending server, to which the client has reconnected."""

    __slots__ = ()


@final
@mypyc_attr(acyclic=True)
class SessionTouches(BridgeMessage):
    """A follower's report to the leader of the sessions that were recently active, so that they do not expire.

    `stamp` is the follower's time of sending. The leader returns it in its acknowledgement.
    """

    __slots__ = ("session_ids", "stamp")

    def __init__(self, stamp: int, session_ids: list[int]) -> None:
        self.stamp: Final = stamp
        self.session_ids: Final = session_ids


@final
@mypyc_attr(acyclic=True)
class TouchesAcknowledged(BridgeMessage):
    """The leader's acknowledgement of the session activity report (`SessionTouches`) that had this `stamp`."""

    __slots__ = ("stamp",)

    def __init__(self, stamp: int) -> None:
        self.stamp: Final = stamp


def encode_message(message: BridgeMessage) -> bytes:
    """Returns the encoded message, including its length prefix."""
    if isinstance(message, WriteRequest):
        return encode_write(
            message.nonce, message.number, message.session_id, message.opcode, message.credentials, message.frame
        )
    if isinstance(message, SessionMessage):
        parts = [
            _KIND.pack(_OPEN_SESSION if isinstance(message, OpenSession) else _ATTACH_SESSION),
            _OPENING.pack(message.nonce, message.number, message.session_id, message.timeout_ms),
            message.password,
        ]
    elif isinstance(message, SessionTouches):
        parts = [_KIND.pack(_SESSION_TOUCHES), _TOUCHES.pack(message.stamp, len(message.session_ids))]
        parts += [_SESSION.pack(session_id) for session_id in message.session_ids]
    elif isinstance(message, UnderFence):
        parts = [_KIND.pack(_UNDER_FENCE), message.value]
    elif isinstance(message, TouchesAcknowledged):
        parts = [_KIND.pack(_TOUCHES_ACKNOWLEDGED), _STAMP.pack(message.stamp)]
    else:
        raise AssertionError(f"unknown message {message!r}")
    body = b"".join(parts)
    return _LENGTH.pack(len(body)) + body


def encode_write(
    nonce: int, number: int, session_id: int, opcode: int, credentials: Credentials, frame: bytes
) -> bytes:
    """Encodes a `WriteRequest` directly from its fields, which saves allocating the object."""
    added = credentials.added
    ids = _encoded_ids.get(added)
    if ids is None:
        ids = _encode_ids(added)
    length = _WRITE_BYTES - _LENGTH_BYTES + len(ids) + len(frame)
    head = _WRITE.pack(length, _WRITE_REQUEST, nonce, number, session_id, opcode, credentials.is_super, len(added))
    return head + ids + frame


def _encode_ids(added: tuple[tuple[str, str], ...]) -> bytes:
    parts: list[bytes] = []
    for scheme, id in added:
        parts += [_field(scheme.encode("utf-8", "surrogatepass")), _field(id.encode("utf-8", "surrogatepass"))]
    encoded = b"".join(parts)
    if len(encoded) <= _CACHED_ID_BYTES_MAX:
        if len(_encoded_ids) >= _CACHED_IDS_MAX:
            _encoded_ids.clear()
        _encoded_ids[added] = encoded
    return encoded


def _field(data: bytes) -> bytes:
    return _LENGTH.pack(len(data)) + data


def decode_messages(data: bytes) -> list[BridgeMessage]:
    """Returns all messages in `data`. Raises MessageFormatError."""
    messages: list[BridgeMessage] = []
    writes = _WriteDecoder(data)
    offset = 0
    try:
        while offset < len(data):
            if data[offset + _LENGTH_BYTES] == _WRITE_REQUEST:
                messages.append(writes.decode(offset))
                offset = writes.end
                continue
            length: int = _LENGTH.unpack_from(data, offset)[0]
            offset += _LENGTH_BYTES
            _check_length(data, offset, length)
            messages.append(_decode(data[offset : offset + length]))
            offset += length
    except (StructError, UnicodeDecodeError, IndexError) as error:
        raise MessageFormatError(f"a message that can't be read: {error!r}") from error
    return messages


def _check_length(data: bytes, offset: int, length: int) -> None:
    if offset + length > len(data):
        raise MessageFormatError(f"a message of {length} bytes is truncated to {len(data) - offset}")


@final
class _WriteDecoder:
    """Decodes the write requests in one buffer. `end` is the offset after the last one decoded.

    A client's requests usually arrive in a row, so consecutive requests with equal auth ids share one `Credentials`
    object.
    """

    __slots__ = ("_credentials", "_data", "_id_count", "_ids", "end")

    def __init__(self, data: bytes) -> None:
        self._data: Final = data
        self._id_count = 0
        self._ids = b""
        self._credentials = Credentials()
        self.end = 0

    def decode(self, offset: int) -> WriteRequest:
        data = self._data
        # Without this annotation, mypyc would treat each unpacked value as a generic object.
        head: tuple[int, int, int, int, int, int, int, int] = _WRITE.unpack_from(data, offset)
        length, _, nonce, number, session_id, opcode, is_super, count = head
        _check_length(data, offset + _LENGTH_BYTES, length)
        end = self.end = offset + _LENGTH_BYTES + length
        start = offset + _WRITE_BYTES
        if start > end:
            raise MessageFormatError(f"a write request of {length} bytes is shorter than its header")
        ids_end = start + len(self._ids)
        if (
            count != self._id_count
            or (is_super != 0) != self._credentials.is_super
            or ids_end > end
            or data[start:ids_end] != self._ids
        ):
            ids_end = self._take_credentials(data[start:end], count, is_super != 0) + start
        return WriteRequest(nonce, number, session_id, opcode, self._credentials, data[ids_end:end])

    def _take_credentials(self, body: bytes, count: int, is_super: bool) -> int:
        offset = 0
        ids: list[tuple[str, str]] = []
        for _ in range(count):
            scheme, offset = _take_field(body, offset)
            id, offset = _take_field(body, offset)
            ids.append((scheme.decode("utf-8", "surrogatepass"), id.decode("utf-8", "surrogatepass")))
        self._credentials = Credentials(tuple(ids), is_super)
        self._id_count = count
        self._ids = body[:offset]
        return offset


def _decode(body: bytes) -> BridgeMessage:
    kind = body[0]
    if kind in (_OPEN_SESSION, _ATTACH_SESSION):
        nonce, number, session_id, timeout_ms = _OPENING.unpack_from(body, 1)
        password = body[1 + _OPENING.size :]
        if kind == _OPEN_SESSION:
            return OpenSession(nonce, number, session_id, timeout_ms, password)
        return AttachSession(nonce, number, session_id, timeout_ms, password)
    if kind == _SESSION_TOUCHES:
        stamp, count = _TOUCHES.unpack_from(body, 1)
        offset = 1 + _TOUCHES.size
        if len(body) != offset + count * _SESSION.size:
            raise MessageFormatError(f"{count} sessions in {len(body) - offset} bytes")
        sessions = [int(_SESSION.unpack_from(body, offset + index * _SESSION.size)[0]) for index in range(count)]
        return SessionTouches(stamp, sessions)
    if kind == _UNDER_FENCE:
        return UnderFence(body[1:])
    if kind == _TOUCHES_ACKNOWLEDGED:
        return TouchesAcknowledged(_STAMP.unpack_from(body, 1)[0])
    raise MessageFormatError(f"a message of unknown kind {kind}")


def _take_field(body: bytes, offset: int) -> tuple[bytes, int]:
    length: int = _LENGTH.unpack_from(body, offset)[0]
    start = offset + _LENGTH.size
    if start + length > len(body):
        raise MessageFormatError(f"a field of {length} bytes is truncated to {len(body) - start}")
    return body[start : start + length], start + length
