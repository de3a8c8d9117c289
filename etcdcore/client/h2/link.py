"""One HTTP/2 client connection: moves bytes between the socket and the gRPC calls on it.

The connection is an asyncio protocol and has no task. The output of one event-loop iteration is sent in one write.

Invariants:
1. When the connection ends, every open call fails exactly once.
2. If the server is silent while calls are open, the client pings the server, and aborts the connection if no answer
   comes. The client never pings without an open call, because etcd disconnects clients for such pings.
"""

import asyncio
from typing import Final, cast, final

from etcdcore.client.h2.call import CallOwner, ClientCall
from etcdcore.http2.header_encoder import ResponseFields
from etcdcore.http2.stream import Stream
from etcdcore.rpc.status import unavailable

WRITE_BUFFER_BYTES_HIGH: Final = 256 * 1024
KEEPALIVE_CHECK_INTERVAL_S: Final = 1.0


@final
class H2Link(CallOwner):
    """An HTTP/2 client connection. `ready` completes when the server's SETTINGS arrive or the connection fails."""

    __slots__ = (
        "_is_awaited",
        "_is_flush_due",
        "_is_full",
        "_is_receiving",
        "_is_retired",
        "_last_received_s",
        "_ping_s",
        "_ping_sent_s",
        "_ping_timeout_s",
        "_timer",
        "_transport",
        "lost_reason",
        "ready",
    )

    def __init__(self, ping_s: float, ping_timeout_s: float) -> None:
        super().__init__()
        self._ping_s: Final = ping_s
        self._ping_timeout_s: Final = ping_timeout_s
        self._transport: asyncio.Transport | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._is_awaited = False
        """True if the client has started a call and has received nothing from the server since.

        The flag stays set if the call is cancelled. While the flag is set, new calls do not restart the keepalive
        interval, so a dead server is detected even if one call after another times out.
        """
        self._is_flush_due = False
        self._is_full = False
        self._is_receiving = False
        self._is_retired = False
        self._last_received_s = self.loop.time()
        self._ping_sent_s = -1.0
        self.lost_reason = ""
        self.ready: Final[asyncio.Future[None]] = self.loop.create_future()

    # Calls

    @property
    def can_call(self) -> bool:
        """True if the connection accepts new calls."""
        return self._transport is not None and not self.lost_reason and self.connection.can_open

    def call(self, head: ResponseFields, is_unary: bool) -> ClientCall:
        """Opens a gRPC call. Use it only while `can_call` is True.

        `head` holds the request headers. Despite its name, the type `ResponseFields` is used for requests too.
        """
        stream = self.connection.open(head)
        call = ClientCall(self, stream, is_unary)
        stream.user = call
        if len(self.connection.streams) == 1 and not self._is_awaited:
            # The connection was idle until now, so the server's silence so far does not count (invariant 2).
            self._last_received_s = self.loop.time()
        self._is_awaited = True
        self.flush_soon()
        return call

    def retire(self) -> None:
        """Closes the connection as soon as no call is open on it."""
        self._is_retired = True
        self._end_if_idle()

    def abort(self, reason: str) -> None:
        """Closes the connection at once and fails its open calls."""
        self._lose(reason)
        if self._transport is not None:
            self._transport.abort()

    # The socket

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(WRITE_BUFFER_BYTES_HIGH)
        self._timer = self.loop.call_later(KEEPALIVE_CHECK_INTERVAL_S, self._check_keepalive)
        self.flush()

    def data_received(self, data: bytes) -> None:
        self._last_received_s = self.loop.time()
        self._ping_sent_s = -1.0
        self._is_awaited = False
        self._is_receiving = True
        self.connection.receive_bytes(data)
        self._is_receiving = False
        if not self.ready.done() and self.connection.has_settings:
            self.ready.set_result(None)
        self.flush()

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        if self._timer is not None:
            self._timer.cancel()
        self._lose(f"the connection is lost: {error}" if error else "the server has closed the connection")

    def pause_writing(self) -> None:
        self._is_full = True
        self.connection.output.hold()

    def resume_writing(self) -> None:
        self._is_full = False
        self.connection.resume_output()
        self.flush()

    def flush_soon(self) -> None:
        if not self._is_flush_due and not self._is_receiving:
            self._is_flush_due = True
            self.loop.call_soon(self.flush)

    def flush(self) -> None:
        """Writes pending output until there is none or the socket's buffer is full."""
        self._is_flush_due = False
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        while data := self.connection.take_bytes():
            transport.write(data)
            if self._is_full:
                break
            self.connection.resume_output()
        if self.connection.is_broken:
            self._lose(self.connection.broken_text)
            transport.close()
        elif self._is_retired or self.connection.is_going_away:
            self._end_if_idle()

    def _end_if_idle(self) -> None:
        if not self.connection.streams and self._transport is not None:
            self._lose("the connection has ended")
            self._transport.close()

    def _lose(self, reason: str) -> None:
        if self.lost_reason:
            return
        self.lost_reason = reason
        if not self.ready.done():
            self.ready.set_result(None)
        for stream in list(self.connection.streams.values()):
            user = stream.user
            stream.user = None
            if isinstance(user, ClientCall):
                user.fail(unavailable(reason))  # Invariant 1.

    def _check_keepalive(self) -> None:
        """Pings the server if calls are open and the server has been silent for the keepalive interval.

        Aborts the connection if a ping has timed out. A timer calls this method once a second.
        """
        self._timer = self.loop.call_later(KEEPALIVE_CHECK_INTERVAL_S, self._check_keepalive)
        if self._ping_s <= 0 or not self.connection.streams:
            return
        now_s = self.loop.time()
        if self._ping_sent_s >= 0:
            if now_s - self._ping_sent_s >= self._ping_timeout_s:
                self.abort("the server does not answer a ping")
        elif now_s - self._last_received_s >= self._ping_s:
            self._ping_sent_s = now_s
            self.connection.ping(b"etcdcore")
            self.flush()

    # Events from the HTTP/2 connection

    def head_received(self, stream: Stream, head: dict[str, str]) -> None:
        user = stream.user
        if isinstance(user, ClientCall):
            user.head_received(head)

    def body_received(self, stream: Stream, data: bytes) -> None:
        user = stream.user
        if isinstance(user, ClientCall):
            user.data_received(data)

    def response_ended(self, stream: Stream) -> None:
        user = stream.user
        stream.user = None
        if isinstance(user, ClientCall):
            user.ended()

    def stream_reset(self, stream: Stream, code: int) -> None:
        user = stream.user
        stream.user = None
        if isinstance(user, ClientCall):
            user.reset(code)

    def stream_writable(self, stream: Stream) -> None:
        user = stream.user
        if isinstance(user, ClientCall):
            user.wake()
