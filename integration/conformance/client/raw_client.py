"""A low-level ZooKeeper client that returns replies and watch events in the order of their arrival.

    client = RawClient(port)
    client.connect()
    client.create("/a")
    error = client.error(wire.DELETE, path_version("/a", 7))

It never retries and sends no ping by itself, so a test sees exactly what the server sent.
"""

from __future__ import annotations

import itertools
import ssl
import struct
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from integration.conformance.client import wire
from integration.conformance.client.frame_socket import Closed, FrameSocket
from integration.conformance.client.wire import Acl, Cursor, acl_vector, buffer, connect_request, flag, frame, i32, i64

OPEN_ACL: tuple[Acl, ...] = ((31, b"world", b"anyone"),)
NO_PASSWORD = bytes(16)
CREATED, DELETED, CHANGED, CHILDREN = 1, 2, 3, 4
EPHEMERAL, SEQUENTIAL, EPHEMERAL_SEQUENTIAL, CONTAINER, TTL, TTL_SEQUENTIAL = 1, 2, 3, 4, 5, 6
_STAT = struct.Struct(">qqqqiiiqiiq")

Text = str | bytes | None


class Stat(NamedTuple):
    """ZooKeeper's Stat record, 68 bytes on the wire."""

    czxid: int
    mzxid: int
    ctime: int
    mtime: int
    version: int
    cversion: int
    aversion: int
    owner: int
    data_length: int
    child_count: int
    pzxid: int


@dataclass(frozen=True, slots=True)
class Handshake:
    """A ConnectResponse. `tail` holds the bytes after the password."""

    version: int
    timeout_ms: int
    session_id: int
    password: bytes
    tail: bytes
    size: int


@dataclass(frozen=True, slots=True)
class Reply:
    """A reply header with its undecoded body."""

    xid: int
    zxid: int
    error: int
    body: bytes

    @property
    def cursor(self) -> Cursor:
        """A new cursor at the start of the body."""
        return Cursor(self.body)


@dataclass(frozen=True, slots=True)
class Event:
    """A watch notification."""

    kind: int
    path: str
    zxid: int
    state: int = 3
    error: int = 0

    @property
    def what(self) -> tuple[int, str]:
        """The event's type and path."""
        return self.kind, self.path


@dataclass(frozen=True, slots=True)
class MultiResult:
    """One result of a multi: the opcode and error of its header, and the fields that this opcode returns."""

    opcode: int
    error: int
    code: int = 0
    path: str = ""
    stat: Stat | None = None
    data: bytes | None = None
    children: tuple[str, ...] = ()


def text(value: Text) -> bytes:
    """Encodes a string, which may be null."""
    return buffer(value.encode() if isinstance(value, str) else value)


def create_body(path: Text, data: bytes | None = b"", acl: Iterable[Acl] | None = OPEN_ACL, flags: int = 0) -> bytes:
    """Encodes a CreateRequest."""
    return text(path) + buffer(data) + acl_vector(None if acl is None else list(acl)) + i32(flags)


def ttl_body(path: Text, ttl_ms: int, flags: int = TTL, acl: Iterable[Acl] | None = OPEN_ACL) -> bytes:
    """Encodes a CreateTTLRequest."""
    return create_body(path, b"", acl, flags) + i64(ttl_ms)


def path_version(path: Text, version: int = -1) -> bytes:
    """Encodes a DeleteRequest or CheckVersionRequest."""
    return text(path) + i32(version)


def path_watch(path: Text, watch: bool = False) -> bytes:
    """Encodes an ExistsRequest, GetDataRequest, GetChildrenRequest or GetChildren2Request."""
    return text(path) + flag(watch)


def set_data_body(path: Text, data: bytes | None, version: int = -1) -> bytes:
    """Encodes a SetDataRequest."""
    return text(path) + buffer(data) + i32(version)


def set_acl_body(path: Text, acl: Iterable[Acl] | None, version: int = -1) -> bytes:
    """Encodes a SetACLRequest."""
    return text(path) + acl_vector(None if acl is None else list(acl)) + i32(version)


def path_number(path: Text, number: int) -> bytes:
    """Encodes an AddWatchRequest, CheckWatchesRequest or RemoveWatchesRequest."""
    return text(path) + i32(number)


def auth_body(scheme: Text, secret: bytes | None) -> bytes:
    """Encodes an AuthPacket."""
    return i32(0) + text(scheme) + buffer(secret)


def watch_lists(zxid: int, *lists: Sequence[str] | None) -> bytes:
    """Encodes a SetWatches (three lists) or a SetWatches2 (five lists)."""
    return i64(zxid) + b"".join(
        wire.vector(None if paths is None else [text(path) for path in paths]) for paths in lists
    )


def multi_body(*operations: tuple[int, bytes]) -> bytes:
    """Encodes the operations of a multi, each with its header, followed by the end header."""
    parts = [wire.multi_header(opcode, False, -1) + body for opcode, body in operations]
    return b"".join(parts) + wire.multi_header(-1, True, -1)


def read_stat(cursor: Cursor) -> Stat:
    return Stat(*_STAT.unpack(cursor.take(_STAT.size)))


def read_text(cursor: Cursor) -> str:
    """Reads a string, which must not be null."""
    value = cursor.buffer()
    assert value is not None
    return value.decode()


def read_texts(cursor: Cursor) -> list[str]:
    return [read_text(cursor) for _ in range(cursor.i32())]


def read_acl(cursor: Cursor) -> list[Acl]:
    return [(cursor.i32(), cursor.buffer(), cursor.buffer()) for _ in range(cursor.i32())]


def read_multi(cursor: Cursor) -> list[MultiResult]:
    """Reads all results of a multi, and checks that a valid end header is the last thing in the reply."""
    results: list[MultiResult] = []
    while True:
        opcode, done, error = cursor.i32(), cursor.boolean(), cursor.i32()
        if done:
            assert (opcode, error, cursor.rest()) == (-1, -1, b"")
            return results
        results.append(_read_result(opcode, error, cursor))


def _read_result(opcode: int, error: int, cursor: Cursor) -> MultiResult:
    match opcode:
        case -1:
            return MultiResult(opcode, error, code=cursor.i32())
        case wire.CREATE:
            return MultiResult(opcode, error, path=read_text(cursor))
        case wire.CREATE2:
            return MultiResult(opcode, error, path=read_text(cursor), stat=read_stat(cursor))
        case wire.SET_DATA:
            return MultiResult(opcode, error, stat=read_stat(cursor))
        case wire.GET_DATA:
            return MultiResult(opcode, error, data=cursor.buffer(), stat=read_stat(cursor))
        case wire.GET_CHILDREN:
            return MultiResult(opcode, error, children=tuple(sorted(read_texts(cursor))))
        case wire.DELETE | wire.CHECK:
            return MultiResult(opcode, error)
        case _:
            raise AssertionError(f"result type {opcode}")


class RawClient(FrameSocket):
    """One connection, with a session after `connect`. `events` collects the notifications read so far."""

    def __init__(self, port: int, host: str = "127.0.0.1", tls: ssl.SSLContext | None = None) -> None:
        super().__init__(port, host=host, tls=tls)
        self.port = port
        self.events: list[Event] = []
        self.xids = itertools.count(1)
        self.session_id = 0
        self.password = NO_PASSWORD
        self.last_zxid = 0

    # Frames

    def fill(self) -> None:
        """Reads more bytes, and fails the test if the server closes the connection in the middle of a frame."""
        try:
            super().fill()
        except Closed:
            assert not self.received, f"closed within a frame: {self.received.hex()}"
            raise

    def expect_closed(self) -> None:
        """Checks that the server closes the connection without sending another frame."""
        try:
            body = self.read_frame()
        except Closed:
            return
        raise AssertionError(f"a frame instead of the close: {body.hex()}")

    # Handshake

    def connect(
        self,
        timeout_ms: int = 10_000,
        session_id: int = 0,
        password: bytes | None = NO_PASSWORD,
        last_zxid: int = 0,
        read_only: bytes = b"\x00",
    ) -> Handshake:
        """Sends a ConnectRequest and returns the response. Raises Closed."""
        self.send_bytes(connect_request(last_zxid, timeout_ms, session_id, password, read_only))
        return self.read_handshake()

    def read_handshake(self) -> Handshake:
        """Reads a ConnectResponse and stores its session id and password."""
        body = self.read_frame()
        cursor = Cursor(body)
        version, timeout_ms, session_id = cursor.i32(), cursor.i32(), cursor.i64()
        password = cursor.buffer() or b""
        self.session_id, self.password = session_id, password
        return Handshake(version, timeout_ms, session_id, password, cursor.rest(), len(body))

    def close_session(self) -> Reply:
        """Sends closeSession and returns the reply. The socket stays open on the client's side."""
        return self.call(wire.CLOSE_SESSION)

    # Requests

    def send(self, opcode: int, body: bytes = b"", xid: int | None = None) -> int:
        """Sends one request and returns its xid."""
        number = next(self.xids) if xid is None else xid
        self.send_bytes(frame(i32(number) + i32(opcode) + body))
        return number

    def read(self) -> Reply | Event:
        """Reads the next reply or notification, and checks that reply zxids never decrease. Raises Closed."""
        body = self.read_frame()
        cursor = Cursor(body)
        xid, zxid, error = cursor.i32(), cursor.i64(), cursor.i32()
        if xid == wire.XID_NOTIFICATION and len(cursor.rest()) >= 12:
            kind, state, path = cursor.i32(), cursor.i32(), read_text(cursor)
            assert not cursor.rest(), f"bytes after a notification: {body.hex()}"
            return Event(kind, path, zxid, state, error)
        if zxid > 0:
            assert zxid >= self.last_zxid, f"the zxid went back from {self.last_zxid:#x} to {zxid:#x}"
            self.last_zxid = zxid
        return Reply(xid, zxid, error, cursor.rest())

    def reply(self) -> Reply:
        """Returns the next reply, and appends the notifications before it to `events`."""
        while isinstance(got := self.read(), Event):
            self.events.append(got)
        return got

    def call(self, opcode: int, body: bytes = b"", xid: int | None = None) -> Reply:
        """Sends one request and returns its reply, which must be the next one to arrive."""
        number = self.send(opcode, body, xid)
        reply = self.reply()
        assert reply.xid == (wire.XID_PING if opcode == wire.PING else number)
        return reply

    def error(self, opcode: int, body: bytes = b"") -> int:
        """Sends a request and returns its error code. An error reply must have no body."""
        reply = self.call(opcode, body)
        assert reply.error == 0 or reply.body == b""
        return reply.error

    def ok(self, opcode: int, body: bytes = b"") -> Cursor:
        """Sends a request that must succeed, and returns a cursor on the reply's body."""
        reply = self.call(opcode, body)
        assert reply.error == 0, f"opcode {opcode} failed with {reply.error}"
        return reply.cursor

    def take_events(self) -> list[Event]:
        """Returns and clears `events`. Pings first, so that all notifications queued on the server have arrived."""
        self.call(wire.PING, xid=wire.XID_PING)
        events, self.events = self.events, []
        return events

    def fired(self) -> list[tuple[int, str]]:
        """Returns the type and path of each event from `take_events`."""
        return [event.what for event in self.take_events()]

    # Common operations, each of which must succeed

    def create(self, path: Text, data: bytes | None = b"", flags: int = 0, acl: Iterable[Acl] | None = OPEN_ACL) -> str:
        """Creates a znode and returns its path."""
        return read_text(self.ok(wire.CREATE, create_body(path, data, acl, flags)))

    def create2(self, path: Text, data: bytes | None = b"", flags: int = 0) -> tuple[str, Stat]:
        """Creates a znode and returns its path and Stat."""
        cursor = self.ok(wire.CREATE2, create_body(path, data, OPEN_ACL, flags))
        return read_text(cursor), read_stat(cursor)

    def delete(self, path: Text) -> None:
        assert self.error(wire.DELETE, path_version(path)) == 0

    def set_data(self, path: Text, data: bytes | None = b"", version: int = -1) -> Stat:
        """Sets a znode's data and returns its new Stat."""
        return read_stat(self.ok(wire.SET_DATA, set_data_body(path, data, version)))

    def get_data(self, path: Text, watch: bool = False) -> tuple[bytes | None, Stat]:
        cursor = self.ok(wire.GET_DATA, path_watch(path, watch))
        return cursor.buffer(), read_stat(cursor)

    def stat(self, path: Text, watch: bool = False) -> Stat:
        return read_stat(self.ok(wire.EXISTS, path_watch(path, watch)))

    def exists(self, path: Text, watch: bool = False) -> bool:
        error = self.error(wire.EXISTS, path_watch(path, watch))
        assert error in (0, -101)
        return error == 0

    def children(self, path: Text, watch: bool = False) -> list[str]:
        """Returns the names of a znode's children, sorted."""
        return sorted(read_texts(self.ok(wire.GET_CHILDREN, path_watch(path, watch))))

    def set_acl(self, path: Text, acl: Iterable[Acl]) -> Stat:
        """Sets a znode's ACL and returns its new Stat."""
        return read_stat(self.ok(wire.SET_ACL, set_acl_body(path, acl)))

    def get_acl(self, path: Text) -> tuple[list[Acl], Stat]:
        cursor = self.ok(wire.GET_ACL, text(path))
        return read_acl(cursor), read_stat(cursor)

    def add_auth(self, scheme: str, secret: bytes) -> None:
        """Authenticates the connection with one more identity."""
        assert self.call(wire.AUTH, auth_body(scheme, secret), wire.XID_AUTH).error == 0

    def add_watch(self, path: str, recursive: bool = False) -> None:
        """Adds a persistent watch."""
        assert self.ok(wire.ADD_WATCH, path_number(path, int(recursive))).rest() == bytes(4)

    def multi(self, *operations: tuple[int, bytes]) -> list[MultiResult]:
        """Sends a multi and returns its results. The reply's header has error 0 even if the multi failed."""
        return read_multi(self.ok(wire.MULTI, multi_body(*operations)))


def wait_gone(client: RawClient, path: str, timeout_s: float = 60.0) -> None:
    """Polls until a znode no longer exists. The polling keeps the client's session alive."""
    started = time.monotonic()
    while client.exists(path):
        assert time.monotonic() - started < timeout_s, f"{path} is still there"
        time.sleep(0.02)
