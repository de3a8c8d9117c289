"""A scripted ZooKeeper client connection, for tests that run a server step by step and without sockets."""

from __future__ import annotations

import asyncio
import struct
from typing import Any

from tests.simulation.harness.zookeeper.client import OPEN
from zkbridge import opcodes
from zkbridge.jute.records import ConnectRequest, CreateRequest, DeleteRequest, GetDataRequest, SetDataRequest
from zkbridge.server.app import Bridge


class FakeTransport(asyncio.Transport):
    """A fake asyncio transport that collects the bytes written to it."""

    def __init__(self, host: str = "127.0.0.1") -> None:
        super().__init__()
        self._host = host
        self.written = bytearray()
        self.is_closed = False
        self.is_paused = False

    def write(self, data: Any) -> None:
        self.written += data

    def is_closing(self) -> bool:
        return self.is_closed

    def close(self) -> None:
        self.is_closed = True

    def abort(self) -> None:
        self.is_closed = True

    def can_write_eof(self) -> bool:
        """Returns False, as a TLS transport does. A half-close is unnecessary, because there is no real socket to
        reset.
        """
        return False

    def pause_reading(self) -> None:
        self.is_paused = True

    def resume_reading(self) -> None:
        self.is_paused = False

    def get_write_buffer_size(self) -> int:
        return 0

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return (self._host, 40000) if name == "peername" else default


class Reply:
    """One frame from the server: a reply or, with xid -1, an event."""

    def __init__(self, frame: bytes) -> None:
        self.xid, self.zxid, self.code = struct.unpack_from(">iqi", frame)
        self.body = frame[16:]

    def __repr__(self) -> str:
        return f"Reply(xid={self.xid}, code={self.code})"


class Peer:
    """One scripted client connection, which calls the server's protocol object directly."""

    def __init__(self, bridge: Bridge, host: str = "127.0.0.1") -> None:
        self.transport = FakeTransport(host)
        self.client = bridge.listener.make_client()
        self.client.connection_made(self.transport)
        self.session_id = 0
        self.timeout_ms = 10_000
        self._xid = 0

    def connect(
        self, session_id: int = 0, password: bytes = bytes(16), last_zxid: int = 0, is_read_only: bool = False
    ) -> None:
        self.send_frame(ConnectRequest(0, last_zxid, self.timeout_ms, session_id, password, is_read_only).encode())

    def send_frame(self, body: bytes) -> None:
        self.client.data_received(struct.pack(">i", len(body)) + body)

    def send(self, opcode: int, record: bytes = b"", xid: int | None = None) -> int:
        """Sends one request; returns its xid."""
        self._xid += 1
        number = self._xid if xid is None else xid
        self.send_frame(struct.pack(">ii", number, opcode) + record)
        return number

    def create(self, path: str, flags: int = 0) -> int:
        return self.send(opcodes.CREATE, CreateRequest(path, b"", OPEN, flags).encode())

    def set_data(self, path: str, data: bytes = b"x", version: int = -1) -> int:
        return self.send(opcodes.SET_DATA, SetDataRequest(path, data, version).encode())

    def delete(self, path: str) -> int:
        return self.send(opcodes.DELETE, DeleteRequest(path, -1).encode())

    def get_data(self, path: str, watch: bool = False) -> int:
        return self.send(opcodes.GET_DATA, GetDataRequest(path, watch).encode())

    def take(self) -> list[Reply]:
        """Returns the frames received since the last call, except the connect response, which sets `session_id`."""
        data = bytes(self.transport.written)
        self.transport.written.clear()
        replies: list[Reply] = []
        position = 0
        while position < len(data):
            (length,) = struct.unpack_from(">i", data, position)
            frame = data[position + 4 : position + 4 + length]
            position += 4 + length
            if self.session_id == 0:
                (self.session_id,) = struct.unpack_from(">q", frame, 8)
            else:
                replies.append(Reply(frame))
        return replies

    def codes(self) -> list[tuple[int, int]]:
        """Returns the xid and the error code of each frame received since the last `take`."""
        return [(reply.xid, reply.code) for reply in self.take()]
