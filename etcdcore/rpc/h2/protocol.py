"""The asyncio protocol of one HTTP/2 server connection. It passes requests to the gRPC methods and the HTTP handler.

The protocol runs no task, because waking a task for each call would cost more than the call itself. All output caused
by one socket read is sent in one write. Output that is produced later is sent in one write per event-loop iteration.

Invariants:
1. Reading pauses while the socket's write buffer is full. No unary call begins while the connection has too many unsent
   responses. Unsent responses also count towards a server-wide memory limit (`ResponseMemory`).
2. At most BUFFERED_BYTES_MAX of incomplete or waiting requests are buffered.
3. When the connection ends, the gRPC call or HTTP request on every open stream is cancelled once.
4. A ping is acknowledged within PING_ACK_DELAY_S.
5. The data of a large socket read is processed in small steps, in order. Between steps the protocol may yield to the
   event loop, so that one client does not delay the others.
"""

import asyncio
from abc import ABC, abstractmethod
from collections import deque
from functools import partial
from typing import Final, cast, final

from mypy_extensions import mypyc_attr

from etcdcore.errors import CANCELED
from etcdcore.http2.codes import ENHANCE_YOUR_CALM, REFUSED_STREAM
from etcdcore.http2.connection import Connection
from etcdcore.http2.request_head import RequestHead
from etcdcore.http2.stream import Stream
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.h2.calls import CallHost, H2Call
from etcdcore.rpc.h2.keepalive import TOO_MANY_PINGS, PingPolicy
from etcdcore.rpc.h2.request_plan import RequestPlan, plan_request
from etcdcore.rpc.limits import RpcLimits
from etcdcore.rpc.response_memory import Holder
from etcdcore.slicing import current_slicer

_log = get_logger()

OUTPUT_BACKLOG_BYTES_HIGH: Final = 8 << 20
"""When a connection has more bytes of unsent responses than this, its new unary calls wait (invariant 1)."""

OUTPUT_BACKLOG_BYTES_LOW: Final = 64 * 1024
"""Replaces OUTPUT_BACKLOG_BYTES_HIGH while the server is short of memory for responses.

A connection with more bytes of unsent responses than this then starts no new unary calls.
"""

INPUT_STEP_BYTES: Final = 4096
"""How many received bytes a connection processes before it may yield to the event loop: about sixty small calls."""

CALLS_PER_STEP: Final = 64
"""How many queued calls are started, or streams cancelled, before the connection may yield to the event loop."""

BUFFERED_BYTES_MAX: Final = 64 << 20
"""The limit on buffered request bytes per connection. The request that exceeds it fails (invariant 2)."""

EXCHANGES_MAX: Final = 256
"""The limit on concurrent plain HTTP requests per connection, each of which needs a task."""

WRITE_BUFFER_BYTES_HIGH: Final = 256 * 1024

FLUSH_ROUNDS_MAX: Final = 4
"""The number of consecutive socket writes after which a connection yields to the event loop."""

UNFINISHED_MS_MAX: Final = 20_000
"""The time that a client has to finish sending the HTTP/2 preface, a frame or a header block that it has begun."""

PING_ACK_DELAY_S: Final = 0.01
"""The longest time for which the server delays a PING acknowledgement, so as to send it together with a response.

The delay applies only while calls are open. Go's gRPC client pings after every response, and separate acknowledgements
would double the number of socket writes.
"""

LINGER_MS: Final = 1000
"""The delay between the server's last write and closing the socket.

After an immediate close, further data from the client would cause a TCP reset. A reset can discard the server's GOAWAY
before the client has read it.
"""


@mypyc_attr(allow_interpreted_subclasses=True)
class PlainExchange(ABC):
    """Receives the stream events of a plain (non-gRPC) HTTP request."""

    @abstractmethod
    def data_received(self, data: bytes) -> None: ...

    @abstractmethod
    def request_ended(self) -> None: ...

    @abstractmethod
    def cancel(self) -> None: ...

    @abstractmethod
    def writable(self) -> None: ...


@mypyc_attr(allow_interpreted_subclasses=True)
class H2Owner(ABC):
    """The server that tracks the HTTP/2 connections and runs their plain HTTP requests."""

    @abstractmethod
    def connection_opened(self, protocol: "H2Protocol") -> None: ...

    @abstractmethod
    def connection_closed(self, protocol: "H2Protocol") -> None: ...

    @abstractmethod
    def open_exchange(self, protocol: "H2Protocol", stream: Stream, head: RequestHead) -> PlainExchange: ...


@final
class H2Protocol(CallHost):
    """The asyncio protocol of one HTTP/2 server connection.

    The class has the methods of `asyncio.Protocol` but does not inherit from it, because mypyc compiles this class.
    """

    __slots__ = (
        "_buffered_bytes",
        "_closing_since_ms",
        "_exchange_count",
        "_held",
        "_holder",
        "_input",
        "_is_begin_due",
        "_is_flush_due",
        "_is_full",
        "_is_ping_ack_due",
        "_is_receiving",
        "_last_received_ms",
        "_owner",
        "_ping_interval_ms",
        "_ping_sent_ms",
        "_ping_timeout_ms",
        "_pings",
        "_transport",
        "common_name",
        "connection",
        "is_secure",
        "peer",
    )

    def __init__(
        self, owner: H2Owner, table: MethodTable, limits: RpcLimits, peer: str, common_name: str, is_secure: bool
    ) -> None:
        super().__init__(table, limits)
        self._owner: Final = owner
        self._ping_interval_ms: Final = int(limits.ping_interval_s * 1000)
        self._ping_timeout_ms: Final = int(limits.ping_timeout_s * 1000)
        self._pings: Final = PingPolicy(int(limits.ping_interval_min_s * 1000))
        self.connection: Final = Connection(self, limits.streams_max)
        self.peer: Final = peer
        self.common_name: Final = common_name
        self.is_secure: Final = is_secure
        self._transport: asyncio.Transport | None = None
        self._is_receiving = False
        self._is_flush_due = False
        self._is_ping_ack_due = False
        self._is_full = False
        self._buffered_bytes = 0
        self._exchange_count = 0
        self._held: Final[deque[H2Call]] = deque()
        """The unary calls that wait until the client has read enough of the earlier responses (invariant 1)."""
        self._is_begin_due = False
        self._holder: Final = Holder(table.memory)
        self._input = b""
        """Received bytes whose processing is postponed, so that a large read does not block the event loop."""
        self._last_received_ms = self._now_ms()
        self._ping_sent_ms = -1
        self._closing_since_ms = -1

    def _now_ms(self) -> int:
        return int(self.loop.time() * 1000)

    # Socket events

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(WRITE_BUFFER_BYTES_HIGH)
        self._holder.disconnect = self._disconnect_stalled
        self._owner.connection_opened(self)
        self.flush()

    def data_received(self, data: bytes) -> None:
        now_ms = self._now_ms()
        self._last_received_ms = now_ms
        self._ping_sent_ms = -1
        if self._input:
            self._input += data
        else:
            self._receive(data, now_ms)

    def _receive(self, data: bytes, now_ms: int) -> None:
        self._is_receiving = True
        connection = self.connection
        if len(data) <= INPUT_STEP_BYTES:
            connection.receive_bytes(data, now_ms)
        else:
            self._receive_in_steps(data, now_ms)
        self._is_receiving = False
        if not (connection.streams and connection.output.has_only_ping_ack):
            self.flush()
        elif not self._is_ping_ack_due:
            self._is_ping_ack_due = True
            self.loop.call_later(PING_ACK_DELAY_S, self._flush_ping_ack)

    def _receive_in_steps(self, data: bytes, now_ms: int) -> None:
        slicer = current_slicer()
        start = 0
        while start < len(data):
            if start and not slicer.has_time():
                self._input = data[start:]
                if self._transport is not None:
                    self._transport.pause_reading()
                slicer.defer(self._resume_input)
                return
            end = start + self.connection.missing_bytes + INPUT_STEP_BYTES
            self.connection.receive_bytes(data[start:end], now_ms)
            start = end

    def _resume_input(self) -> None:
        data, self._input = self._input, b""
        if data:
            self._receive(data, self._now_ms())
            self._resume_reading()

    def _resume_reading(self) -> None:
        transport = self._transport
        if transport is not None and not (self._input or self._is_full or transport.is_closing()):
            transport.resume_reading()

    def _flush_ping_ack(self) -> None:
        self._is_ping_ack_due = False
        self.flush()  # Invariant 4.

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self._input = b""
        self._holder.close()
        self._end_streams()
        self._owner.connection_closed(self)

    def pause_writing(self) -> None:
        self._is_full = True
        self.connection.hold_output()
        if self._transport is not None:
            self._transport.pause_reading()

    def resume_writing(self) -> None:
        self._is_full = False
        self._resume_reading()
        self.connection.resume_output()
        self.flush()

    def _count_backlog(self) -> None:
        output = self.connection.output
        if (output.pending_bytes or self._holder.held_bytes) and self._transport is not None:
            self._holder.hold(output.pending_bytes, output.pumped_bytes)

    def _disconnect_stalled(self) -> None:
        self._disconnect("client does not read its responses, and other calls need the memory")

    def flush_soon(self) -> None:
        self._count_backlog()
        if not self._is_flush_due and not self._is_receiving:
            self._is_flush_due = True
            self.loop.call_soon(self.flush)

    def flush(self) -> None:
        """Writes the queued output to the socket, until the socket's buffer is full.

        Also closes a connection that has failed or finished. On a connection that stays open, starts the calls that
        were postponed because too many responses were unsent.
        """
        self._is_flush_due = False
        transport = self._transport
        connection = self.connection
        if transport is None or self._closing_since_ms >= 0:
            return
        rounds = 0
        while rounds < FLUSH_ROUNDS_MAX:
            data = connection.take_bytes()
            if not data:
                break
            transport.write(data)
            rounds += 1
            if self._is_full:
                break
            connection.resume_output()
        self._count_backlog()
        if rounds == FLUSH_ROUNDS_MAX and not self._is_full:
            self.flush_soon()
        if connection.is_broken:
            _log.info("connection_broken", peer=self.peer, reason=connection.broken_text)
            self._end_streams()
            self._linger(transport)
        elif connection.is_going_away and not connection.streams:
            self._linger(transport)
        elif self._held and not self._is_begin_due:
            self._begin_held()

    def _linger(self, transport: asyncio.Transport) -> None:
        self._closing_since_ms = self._now_ms()
        if not transport.can_write_eof():
            transport.close()
            return
        try:
            transport.write_eof()
        except OSError:  # asyncio raises this if the client is gone; uvloop calls connection_lost instead.
            transport.abort()
            return
        self.loop.call_later(LINGER_MS / 1000, transport.close)

    def sweep(self) -> None:
        """Enforces the connection's timeouts. The server calls this method periodically.

        Disconnects a client that takes too long to complete a frame or to answer a ping. Pings a client that is idle.
        """
        now_ms = self._now_ms()
        transport = self._transport
        if transport is None:
            return
        if self._held and not self._is_begin_due:
            self._begin_held()  # The response memory may no longer be full.
        since_ms = self.connection.unfinished_since_ms
        if self._closing_since_ms >= 0:
            if now_ms - self._closing_since_ms > 5 * LINGER_MS:
                transport.abort()
        elif since_ms >= 0 and now_ms - since_ms > UNFINISHED_MS_MAX and not self._is_full:
            self._disconnect("preface, frame or header block not completed in time")
        elif self._ping_sent_ms >= 0:
            if now_ms - self._ping_sent_ms >= self._ping_timeout_ms:
                self._disconnect("ping not answered")
        elif self._ping_interval_ms and now_ms - self._last_received_ms >= self._ping_interval_ms:
            self._ping_sent_ms = now_ms
            self.connection.ping(b"etcdcore")
            self.flush()

    def _disconnect(self, reason: str) -> None:
        _log.info("connection_cut", peer=self.peer, reason=reason)
        if self._transport is not None:
            self._transport.abort()

    def go_away(self) -> None:
        """Sends GOAWAY to refuse new calls, and closes the connection when the last open call has ended."""
        self.connection.go_away()
        self.flush()

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    def _end_streams(self) -> None:
        self._held.clear()
        self._cancel_streams(deque(self.connection.streams.values()))

    def _cancel_streams(self, streams: deque[Stream]) -> None:
        count = 0
        while streams:
            if count >= CALLS_PER_STEP and not current_slicer().has_time():
                current_slicer().defer(partial(self._cancel_streams, streams))
                return
            stream = streams.popleft()
            if not stream.is_closed:
                self.connection.output.close(stream, False)
            self.stream_reset(stream, CANCELED)
            count += 1

    # Callbacks of the HTTP/2 connection

    def request_received(self, stream: Stream, head: RequestHead) -> None:
        plan = head.plan
        if plan is None:
            plan = plan_request(self.table, head)
            head.plan = plan
        assert isinstance(plan, RequestPlan)
        if not plan.is_grpc:
            if self._exchange_count >= EXCHANGES_MAX:
                self.connection.output.reset(stream, REFUSED_STREAM)
                return
            self._exchange_count += 1
            exchange = self._owner.open_exchange(self, stream, head)
            stream.user = exchange
            if stream.is_request_ended:
                exchange.request_ended()
            return
        call = H2Call(self, self.connection, stream, plan, head.headers, self.peer, self.common_name)
        stream.user = call
        call.open()

    def _begin_held(self) -> None:
        self._is_begin_due = False
        count = 0
        while self._held and not self.is_backlogged():
            if count >= CALLS_PER_STEP and not current_slicer().has_time():
                self._is_begin_due = True
                current_slicer().defer(self._begin_held)
                return
            count += 1
            call = self._held.popleft()
            if not call.is_done:
                call.begin()

    def body_received(self, stream: Stream, data: bytes) -> None:
        user = stream.user
        if isinstance(user, H2Call):
            user.data_received(data)
        elif isinstance(user, PlainExchange):
            self._buffered_bytes += len(data)
            user.data_received(data)
            if self.is_buffer_full():
                self.connection.output.reset(stream, ENHANCE_YOUR_CALM)
                user.cancel()
        else:
            # The response is complete and only waits for flow control, so the rest of the request is discarded.
            self.connection.consume(stream, len(data))

    def request_ended(self, stream: Stream) -> None:
        user = stream.user
        if isinstance(user, PlainExchange):
            user.request_ended()
        elif isinstance(user, H2Call):
            user.input_ended()

    def stream_reset(self, stream: Stream, code: int) -> None:
        user = stream.user
        stream.user = None
        if isinstance(user, (H2Call, PlainExchange)):
            user.cancel()

    def stream_writable(self, stream: Stream) -> None:
        user = stream.user
        if isinstance(user, PlainExchange):
            user.writable()
        elif isinstance(user, H2Call):
            user.drained()

    def ping_received(self) -> None:
        if self.connection.output.take_has_answered():
            self._pings.has_responded = True
        if not self._pings.ping_received(self._last_received_ms, len(self.connection.streams) > 0):
            self.connection.abort(ENHANCE_YOUR_CALM, TOO_MANY_PINGS)

    # Callbacks of calls and exchanges

    def add_buffered(self, count: int) -> None:
        self._buffered_bytes += count

    def is_buffer_full(self) -> bool:
        return self._buffered_bytes > BUFFERED_BYTES_MAX

    def unsent_bytes(self) -> int:
        return self.connection.output.pending_bytes

    def is_backlogged(self) -> bool:
        pending_bytes = self.unsent_bytes()
        if pending_bytes <= OUTPUT_BACKLOG_BYTES_LOW:
            return False
        return pending_bytes > OUTPUT_BACKLOG_BYTES_HIGH or self.table.memory.is_full

    def hold(self, call: H2Call) -> bool:
        if not self._held and not self.is_backlogged():
            return False
        self._held.append(call)
        return True

    def body_taken(self, stream: Stream, count: int) -> None:
        """Reopens the flow-control window after the handler of a non-gRPC request has read `count` body bytes."""
        self._buffered_bytes -= count
        self.connection.consume(stream, count)
        self.flush_soon()

    def exchange_ended(self, stream: Stream, buffered_bytes: int) -> None:
        """Frees the resources of a finished non-gRPC request. `buffered_bytes` is the size of its unread body."""
        stream.user = None
        self._exchange_count -= 1
        self._buffered_bytes -= buffered_bytes
        self.flush_soon()
