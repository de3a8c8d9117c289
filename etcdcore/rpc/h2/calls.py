"""The server side of one gRPC call, on a stream of this project's HTTP/2 server.

The connection (`H2Protocol`) forwards the stream's events to the call. The call reassembles request messages, enforces
its deadline and measures its duration. The connection limits the memory that all of its calls use together.

Invariants:
1. When a call ends, it drops its timer and its receive buffer, and the stream drops its reference to the call.
   Otherwise each call would leave a reference cycle for the garbage collector.
2. Every request byte that a call buffers counts towards the connection's memory limit.
"""

import asyncio
from abc import abstractmethod
from collections.abc import Mapping
from time import monotonic
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.errors import CANCELED, DEADLINE_EXCEEDED, INTERNAL, OK, RESOURCE_EXHAUSTED
from etcdcore.http2.connection import Connection
from etcdcore.http2.frames import u32
from etcdcore.http2.header_encoder import ResponseFields
from etcdcore.http2.listener import ConnectionListener
from etcdcore.http2.stream import Stream
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.calls import Call, CallListener, MethodTable
from etcdcore.rpc.h2.grpc_messages import PREFIX_BYTES, MessageReader, encode_message, encode_status_text
from etcdcore.rpc.h2.request_plan import TRAILERS_OK, RequestPlan
from etcdcore.rpc.limits import RpcLimits

_log = get_logger()


@mypyc_attr(allow_interpreted_subclasses=True)
class CallHost(ConnectionListener):
    """The interface through which a gRPC call uses its server connection: settings, flushing and memory limits."""

    __slots__ = ("loop", "message_bytes_max", "slow_call_s", "table")

    def __init__(self, table: MethodTable, limits: RpcLimits) -> None:
        self.table: Final = table
        self.loop: Final = asyncio.get_running_loop()
        self.message_bytes_max: Final = limits.receive_bytes_max
        self.slow_call_s: Final = limits.slow_call_s

    @abstractmethod
    def flush_soon(self) -> None:
        """Schedules a write of the queued output."""

    @abstractmethod
    def add_buffered(self, count: int) -> None:
        """Adds `count`, which may be negative, to the connection's total of buffered request bytes."""

    @abstractmethod
    def is_buffer_full(self) -> bool:
        """Returns whether the connection's buffered request bytes exceed their limit.

        If so, the caller must fail its partly received request.
        """

    @abstractmethod
    def unsent_bytes(self) -> int:
        """Returns the size of the connection's unsent responses."""

    @abstractmethod
    def is_backlogged(self) -> bool:
        """Returns whether the connection has too many unsent responses to begin another call."""

    @abstractmethod
    def hold(self, call: "H2Call") -> bool:
        """Postpones a unary call while the client is behind in reading responses. Returns whether it was postponed.

        A call is also postponed if earlier calls are still waiting, which keeps the calls in order. The connection
        starts the postponed calls when the client has read enough responses.
        """


@final
class H2Call(Call):
    """One gRPC call on one HTTP/2 stream."""

    __slots__ = (
        "_began_s",
        "_buffered_bytes",
        "_connection",
        "_host",
        "_is_complete",
        "_message",
        "_plan",
        "_reader",
        "_started_s",
        "_stream",
        "_timer",
        "_unconsumed_bytes",
    )

    def __init__(
        self,
        host: CallHost,
        connection: Connection,
        stream: Stream,
        plan: RequestPlan,
        metadata: Mapping[str, str],
        peer: str,
        common_name: str,
    ) -> None:
        super().__init__(metadata, peer, common_name)
        self._host: Final = host
        self._connection: Final = connection
        self._stream: Final = stream
        self._plan: Final = plan
        self._reader: MessageReader | None = None
        """Reassembles gRPC messages from DATA frames.

        Stays None as long as each frame holds exactly one uncompressed message.
        """
        self._message: bytes | None = None
        """The request message of a unary call, kept until the method's handler is called."""
        self._is_complete = False
        """True once the request of a unary call is complete."""
        self._began_s = 0.0
        """The monotonic time at which the request became complete."""
        self._buffered_bytes = 0
        """The request bytes that are buffered in `_reader` and `_message`."""
        self._unconsumed_bytes = 0
        """The number of received request bytes for which the server has not sent a WINDOW_UPDATE yet.

        The server withholds the update while the client does not read this call's responses. That stops such a client
        from sending requests without limit.
        """
        self._timer: asyncio.TimerHandle | None = None
        self._started_s = 0.0
        """The event loop's time when the call opened, or 0 if call durations are not measured."""

    # Events of the stream

    def open(self) -> None:
        """Starts the call and its deadline timer when the request headers have arrived.

        A streaming call is passed to its service at once. A unary call first waits for its request message.
        """
        plan = self._plan
        if plan.fault is not None:
            self.fail(plan.fault.code, plan.fault.text)
            return
        host = self._host
        started = host.table.started
        started[plan.path] = started.get(plan.path, 0) + 1
        if host.table.handling_s is not None:
            self._started_s = host.loop.time()
        if plan.timeout_ms >= 0:
            self._timer = host.loop.call_later(plan.timeout_ms / 1000, self._deadline_passed)
        if plan.stream_method is not None:
            try:
                self.listener = plan.stream_method.open(self)
            except Exception:
                self._service_raised()
        if self._stream.is_request_ended:
            self.input_ended()

    def data_received(self, data: bytes) -> None:
        size = len(data)
        reader = self._reader
        if (
            (reader is None or reader.buffered_bytes == 0)
            and size >= PREFIX_BYTES
            and data[0] == 0
            and u32(data, 1) == size - PREFIX_BYTES
            and size - PREFIX_BYTES <= self._host.message_bytes_max
        ):
            self._message_received(data[PREFIX_BYTES:])
        else:
            self._pieces_received(data)
        stream = self._stream
        if stream.is_request_ended:
            return
        if stream.is_throttled:
            self._unconsumed_bytes += size
        else:
            self._connection.consume(stream, size)

    def _pieces_received(self, data: bytes) -> None:
        """Handles a DATA frame that holds a partial message, several messages or a compressed message."""
        reader = self._reader
        if reader is None:
            reader = self._reader = MessageReader(self._host.message_bytes_max, self._plan.encoding)
        before = reader.buffered_bytes
        messages = reader.receive(data)
        self._add_buffered(reader.buffered_bytes - before)
        for message in messages:
            if self.is_done:
                return
            self._message_received(message)
        if reader.fault is not None:
            self._end(reader.fault.code, reader.fault.text)
        elif self._host.is_buffer_full():
            self._end(RESOURCE_EXHAUSTED, "too many bytes of unfinished messages on one connection")

    def _message_received(self, message: bytes) -> None:
        self._host.table.received_bytes += len(message)
        method = self._plan.stream_method
        if method is None:
            self._request_received(message)
            return
        listener = self.listener
        assert listener is not None, "a streaming call has a listener from its opening to its end"
        method.received_count += 1
        try:
            listener.message_received(message)
        except Exception:
            self._service_raised()

    def _request_received(self, message: bytes) -> None:
        """Stores the request message of a unary call. The handler runs later, when the client has ended its stream."""
        if self._message is not None or self._is_complete:
            self._end(INTERNAL, "cardinality violation: a unary method has one request message")
            return
        self._message = message
        if self._stream.is_request_ended:
            self._complete()
        else:
            self._add_buffered(len(message))

    def input_ended(self) -> None:
        """Handles the end of the client's stream."""
        if self.is_done:
            return
        if self._reader is not None and self._reader.buffered_bytes:
            self._end(INTERNAL, "unexpected EOF")
        elif self._plan.unary_method is not None:
            if self._is_complete:
                return
            if self._message is None:
                self._end(INTERNAL, "unexpected EOF")
            else:
                self._complete()
        elif self.listener is not None:
            try:
                self.listener.input_ended()
            except Exception:
                self._service_raised()

    def _complete(self) -> None:
        self._is_complete = True
        self._began_s = monotonic()
        if not self._host.hold(self):
            self.begin()
        elif not self._buffered_bytes and self._message is not None:
            self._add_buffered(len(self._message))

    def begin(self) -> None:
        """Passes the complete request of a unary call to the method's handler."""
        method = self._plan.unary_method
        message = self._message
        assert method is not None and message is not None
        if self._buffered_bytes:
            self._release()
        self._message = None
        try:
            method.call(message, self)
        except Exception:
            self._service_raised()

    def drained(self) -> None:
        """Lets the service send again, because the client has read most of this call's pending responses."""
        if self.is_done:
            return
        self.is_writable = True
        if self._unconsumed_bytes:
            self._connection.consume(self._stream, self._unconsumed_bytes)
            self._unconsumed_bytes = 0
        if self.listener is not None:
            try:
                self.listener.writable()
            except Exception:
                self._service_raised()

    def cancel(self) -> None:
        """Ends the call because its stream was reset or its connection closed."""
        if self.is_done:
            return
        self.is_done = True
        listener = self.listener
        self._ended(CANCELED)
        self._notify_cancelled(listener)

    # Responses of the service

    def send(self, message: bytes) -> None:
        if self.is_done:
            return
        stream = self._stream
        output = self._connection.output
        if not stream.has_sent_head:
            output.send_head(stream, self._plan.head, False)
        output.send_data(stream, encode_message(message))
        self._host.table.sent_bytes += len(message)
        method = self._plan.stream_method
        if method is not None:
            method.sent_count += 1
        self.is_writable = not stream.is_throttled
        self._host.flush_soon()

    def reply(self, message: bytes) -> None:
        if self.is_done:
            return
        self.is_done = True
        self._connection.output.respond(self._stream, self._plan.head, encode_message(message), TRAILERS_OK)
        self._host.table.sent_bytes += len(message)
        self._ended(OK)

    def reply_in_parts(self, parts: list[bytes]) -> None:
        if len(parts) == 1 or self.is_done:
            self.reply(parts[0])
            return
        self.is_done = True
        size = sum([len(part) for part in parts])
        output = self._connection.output
        output.send_head(self._stream, self._plan.head, False)
        output.send_data(self._stream, size.to_bytes(PREFIX_BYTES, "big"))
        for part in parts:
            output.send_data(self._stream, part)
        output.send_trailers(self._stream, TRAILERS_OK)
        self._host.table.sent_bytes += size
        self._ended(OK)

    def unsent_bytes(self) -> int:
        return self._host.unsent_bytes()

    def is_backlogged(self) -> bool:
        return self._host.is_backlogged()

    def connection_id(self) -> int:
        return id(self._host)

    def finish(self) -> None:
        if self.is_done:
            return
        self.is_done = True
        output = self._connection.output
        output.send_head(self._stream, self._plan.head, False)
        output.send_trailers(self._stream, TRAILERS_OK)
        self._ended(OK)

    def fail(self, code: int, text: str) -> None:
        if self.is_done:
            return
        self.is_done = True
        output = self._connection.output
        status = [(b"grpc-status", b"%d" % code), (b"grpc-message", encode_status_text(text))]
        if self._stream.has_sent_head:
            output.send_trailers(self._stream, ResponseFields(status))
        else:
            fields = [*self._plan.head.fields, (b"grpc-accept-encoding", b"gzip,identity"), *status]
            output.send_head(self._stream, ResponseFields(fields), True)
        self._ended(code)

    # Ending a call

    def _deadline_passed(self) -> None:
        self._end(DEADLINE_EXCEEDED, "context deadline exceeded")

    def _service_raised(self) -> None:
        """Logs an exception raised by the service and ends the call with INTERNAL (`rpc.calls`, invariant 2)."""
        _log.exception("call_failed", path=self._plan.path)
        self._end(INTERNAL, "internal error")

    def _end(self, code: int, text: str) -> None:
        """Fails the call because of a transport-level event, such as an expired deadline, and notifies the service."""
        listener = self.listener
        if not self.is_done:
            self.fail(code, text)
            self._notify_cancelled(listener)

    def _notify_cancelled(self, listener: CallListener | None) -> None:
        if listener is not None:
            try:
                listener.call_cancelled()
            except Exception:
                _log.exception("call_failed", path=self._plan.path)

    def _ended(self, code: int) -> None:
        """Updates the statistics of an ended call and releases its resources (invariant 1)."""
        host = self._host
        plan = self._plan
        if plan.fault is None:
            handled = host.table.handled
            key = (plan.path, code)
            handled[key] = handled.get(key, 0) + 1
            if self._started_s:
                host.table.note_handling(plan.path, host.loop.time() - self._started_s)
            if self._is_complete:
                seconds = monotonic() - self._began_s
                if seconds > host.slow_call_s:
                    _log.warning("request stats", path=plan.path, code=code, peer=self.peer, time_spent_s=seconds)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self._buffered_bytes:
            self._release()
        self._reader = None
        self._message = None
        self.listener = None
        self._stream.user = None
        host.flush_soon()

    def _add_buffered(self, count: int) -> None:
        self._buffered_bytes += count
        self._host.add_buffered(count)

    def _release(self) -> None:
        self._host.add_buffered(-self._buffered_bytes)
        self._buffered_bytes = 0
