"""A gRPC call on a stream of our own HTTP/2 connection, from the head of its request to its end.

The connection's protocol tells a call what comes on its stream; all else about the call is its own: the messages that
are not complete, its deadline, how long it took. Of the connection it knows the host, which bounds what all its calls
keep and hold back.

Invariants:
1. A call that is done has no timer, no reader and is not its stream's user any more, so nothing that refers to each
   other outlives a call (a cycle a call would keep the garbage collector busy).
2. What a call keeps of unfinished requests, its host has counted.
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
    """What the calls of one connection share."""

    __slots__ = ("loop", "message_bytes_max", "slow_call_s", "table")

    def __init__(self, table: MethodTable, limits: RpcLimits) -> None:
        self.table: Final = table
        self.loop: Final = asyncio.get_running_loop()
        self.message_bytes_max: Final = limits.receive_bytes_max
        self.slow_call_s: Final = limits.slow_call_s

    @abstractmethod
    def flush_soon(self) -> None:
        """Something waits to be written."""

    @abstractmethod
    def keep(self, count: int) -> None:
        """So many more bytes of unfinished requests are kept; fewer, if below zero."""

    @abstractmethod
    def keeps_too_much(self) -> bool:
        """Whether a call that is not complete has to fail."""

    @abstractmethod
    def unsent_bytes(self) -> int:
        """The bytes of responses that wait for the client."""

    @abstractmethod
    def is_backlogged(self) -> bool:
        """Whether too many responses wait for the client."""

    @abstractmethod
    def hold(self, call: "H2Call") -> bool:
        """Whether the call has to wait for the backlog: then the host begins it later."""


@final
class H2Call(Call):
    """One RPC on one stream."""

    __slots__ = (
        "_began_s",
        "_connection",
        "_host",
        "_is_complete",
        "_kept_bytes",
        "_message",
        "_plan",
        "_reader",
        "_started_s",
        "_stream",
        "_timer",
        "_untaken_bytes",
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
        """Only once a message did not come alone and whole in a DATA frame."""
        self._message: bytes | None = None
        """A unary call's request, until it is handed to its method."""
        self._is_complete = False
        """A unary call's request is."""
        self._began_s = 0.0
        """When it was complete, by the monotonic clock."""
        self._kept_bytes = 0
        """Counts what reader and message keep (I2)."""
        self._untaken_bytes = 0
        """Received while the client does not read: given back to its window when it does."""
        self._timer: asyncio.TimerHandle | None = None
        self._started_s = 0.0
        """By the loop's clock, if the table times its calls."""

    # What comes on the stream

    def open(self) -> None:
        """The head of the request is there."""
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
                self._raised()
        if self._stream.is_request_ended:
            self.input_ended()

    def data_received(self, data: bytes) -> None:
        size = len(data)
        reader = self._reader
        if (
            (reader is None or reader.kept_bytes == 0)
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
            self._untaken_bytes += size
        else:
            self._connection.consume(stream, size)

    def _pieces_received(self, data: bytes) -> None:
        """Anything but one whole message."""
        reader = self._reader
        if reader is None:
            reader = self._reader = MessageReader(self._host.message_bytes_max, self._plan.encoding)
        before = reader.kept_bytes
        messages = reader.receive(data)
        self._keep(reader.kept_bytes - before)
        for message in messages:
            if self.is_done:
                return
            self._message_received(message)
        if reader.fault is not None:
            self._end(reader.fault.code, reader.fault.text)
        elif self._host.keeps_too_much():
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
            self._raised()

    def _request_received(self, message: bytes) -> None:
        """The one message of a unary call, whose method is called when the client has said that it was the only one."""
        if self._message is not None or self._is_complete:
            self._end(INTERNAL, "cardinality violation: a unary method has one request message")
            return
        self._message = message
        if self._stream.is_request_ended:
            self._complete()
        else:
            self._keep(len(message))

    def input_ended(self) -> None:
        """The client has sent all."""
        if self.is_done:
            return
        if self._reader is not None and self._reader.kept_bytes:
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
                self._raised()

    def _complete(self) -> None:
        self._is_complete = True
        self._began_s = monotonic()
        if not self._host.hold(self):
            self.begin()
        elif not self._kept_bytes and self._message is not None:
            self._keep(len(self._message))

    def begin(self) -> None:
        """Hands a unary call's request to its method."""
        method = self._plan.unary_method
        message = self._message
        assert method is not None and message is not None
        if self._kept_bytes:
            self._release()
        self._message = None
        try:
            method.call(message, self)
        except Exception:
            self._raised()

    def drained(self) -> None:
        """The client reads again."""
        if self.is_done:
            return
        self.is_writable = True
        if self._untaken_bytes:
            self._connection.consume(self._stream, self._untaken_bytes)
            self._untaken_bytes = 0
        if self.listener is not None:
            try:
                self.listener.writable()
            except Exception:
                self._raised()

    def cancel(self) -> None:
        """The stream is gone: nothing can be sent."""
        if self.is_done:
            return
        self.is_done = True
        listener = self.listener
        self._ended(CANCELED)
        self._tell_cancelled(listener)

    # What the service says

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

    # Endings

    def _deadline_passed(self) -> None:
        self._end(DEADLINE_EXCEEDED, "context deadline exceeded")

    def _raised(self) -> None:
        """The service raised, which is a bug of ours (calls, I2)."""
        _log.exception("call_failed", path=self._plan.path)
        self._end(INTERNAL, "internal error")

    def _end(self, code: int, text: str) -> None:
        """Ends a call that its service has not ended."""
        listener = self.listener
        if not self.is_done:
            self.fail(code, text)
            self._tell_cancelled(listener)

    def _tell_cancelled(self, listener: CallListener | None) -> None:
        if listener is not None:
            try:
                listener.call_cancelled()
            except Exception:
                _log.exception("call_failed", path=self._plan.path)

    def _ended(self, code: int) -> None:
        """However it did: counts it, and lets go of everything (I1)."""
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
        if self._kept_bytes:
            self._release()
        self._reader = None
        self._message = None
        self.listener = None
        self._stream.user = None
        host.flush_soon()

    def _keep(self, count: int) -> None:
        self._kept_bytes += count
        self._host.keep(count)

    def _release(self) -> None:
        self._host.keep(-self._kept_bytes)
        self._kept_bytes = 0
