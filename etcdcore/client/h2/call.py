"""The client side of one gRPC call on an HTTP/2 stream.

    open -> send, end_input -> response messages -> status (from the trailers, or from the failure that ended the call)

Invariants:
1. Waiting tasks are woken when a message arrives, the stream becomes writable, or the call ends.
2. Received but unread bytes count against the stream's flow-control window, so a slow reader slows the server.
"""

import asyncio
from abc import abstractmethod
from collections import deque
from typing import Final, final
from urllib.parse import unquote

from mypy_extensions import mypyc_attr

from etcdcore.errors import CANCELED, INTERNAL, PERMISSION_DENIED, UNAUTHENTICATED, UNAVAILABLE, UNIMPLEMENTED, UNKNOWN
from etcdcore.http2.client_connection import ClientConnection, ResponseListener
from etcdcore.http2.codes import CANCEL, REFUSED_STREAM
from etcdcore.http2.stream import Stream
from etcdcore.rpc.h2.grpc_messages import MessageReader, encode_message
from etcdcore.rpc.status import EtcdError

MESSAGE_BYTES_MAX: Final = 0x7FFFFFFF
"""The size limit of a response message. In practice there is no limit, as in etcd's Go client."""
_CODE_OF_HTTP: Final = {
    "401": UNAUTHENTICATED,
    "403": PERMISSION_DENIED,
    "404": UNIMPLEMENTED,
    "429": UNAVAILABLE,
    "502": UNAVAILABLE,
    "503": UNAVAILABLE,
    "504": UNAVAILABLE,
}
"""The gRPC code for each HTTP status. Source: grpc/doc/http-grpc-status-mapping.md."""


@mypyc_attr(allow_interpreted_subclasses=True)
class CallOwner(ResponseListener):
    """The base class of the client's HTTP/2 connection. It has only the parts that a gRPC call needs.

    `connection` is the state of the HTTP/2 protocol, and `loop` is the event loop.
    """

    __slots__ = ("connection", "loop")

    def __init__(self) -> None:
        self.loop: Final = asyncio.get_running_loop()
        self.connection: Final = ClientConnection(self)

    @abstractmethod
    def flush_soon(self) -> None:
        """Schedules a write of the connection's pending output to the socket."""


@final
class ClientCall:
    """The client side of one gRPC call. `error` is set only if the call has failed."""

    __slots__ = (
        "_is_unary",
        "_messages",
        "_owner",
        "_reader",
        "_stream",
        "_unread_bytes",
        "_waiters",
        "error",
        "is_done",
    )

    def __init__(self, owner: CallOwner, stream: Stream, is_unary: bool) -> None:
        self._owner: Final = owner
        self._stream: Final = stream
        self._is_unary: Final = is_unary
        self._reader: Final = MessageReader(MESSAGE_BYTES_MAX, "gzip")
        self._messages: Final[deque[bytes]] = deque()
        self._unread_bytes = 0
        """The number of bytes that arrived while the application still had earlier messages to read.

        The WINDOW_UPDATE for these bytes is withheld until the application has read all messages. A slow reader
        therefore slows the server down.
        """
        self._waiters: Final[list[asyncio.Future[None]]] = []
        self.error: EtcdError | None = None
        self.is_done = False

    # The caller's side

    def send(self, message: bytes, is_last: bool) -> None:
        """Queues a message for sending, without waiting. With `is_last`, also half-closes the stream.

        For backpressure, await `wait_writable`.
        """
        output = self._owner.connection.output
        if is_last:
            output.send_last(self._stream, encode_message(message))
        else:
            output.send_data(self._stream, encode_message(message))
        self._owner.flush_soon()

    def end_input(self) -> None:
        """Half-closes the stream: the client sends no more messages."""
        self._owner.connection.output.send_end(self._stream)
        self._owner.flush_soon()

    async def wait_writable(self) -> None:
        """Waits until the stream's send buffer is below its limit or the call has ended."""
        while self._stream.is_throttled and not self.is_done:
            await self._wait()

    async def receive(self) -> bytes | None:
        """Returns the next message, or None after the last message of a successful call. Raises EtcdError."""
        while not self._messages:
            if self.is_done:
                if self.error is not None:
                    raise self.error
                return None
            await self._wait()
        message = self._messages.popleft()
        if self._unread_bytes and not self._messages:
            self._owner.connection.consume(self._stream, self._unread_bytes)
            self._unread_bytes = 0
            self._owner.flush_soon()
        return message

    async def answer(self) -> bytes:
        """Waits for the response of a unary call. Raises EtcdError."""
        while not self.is_done:
            await self._wait()
        if self.error is not None:
            raise self.error
        if len(self._messages) != 1:
            raise EtcdError(INTERNAL, f"expected one response message, got {len(self._messages)}")
        return self._messages[0]

    async def _wait(self) -> None:
        waiter = self._owner.loop.create_future()
        self._waiters.append(waiter)
        await waiter

    def cancel(self, error: EtcdError) -> None:
        """Resets the stream and fails the call with `error`, unless it has already ended."""
        if not self.is_done:
            self._stream.user = None
            self._owner.connection.cancel(self._stream)
            self._owner.flush_soon()
            self.fail(error)

    # Events from the stream

    def head_received(self, head: dict[str, str]) -> None:
        """Handles the response's headers or trailers."""
        status = head.get("grpc-status")
        if status is not None:
            if status != "0":
                code = int(status) if status.isdigit() else UNKNOWN
                self.error = EtcdError(code, unquote(head.get("grpc-message", "")))
        elif head.get(":status", "200") != "200":
            code = _CODE_OF_HTTP.get(head[":status"], UNKNOWN)
            self.error = EtcdError(code, f"the server answers with HTTP {head[':status']}")

    def data_received(self, data: bytes) -> None:
        """Handles the payload of a DATA frame, which may hold part of a message or several messages."""
        self._messages.extend(self._reader.receive(data))
        fault = self._reader.fault
        if fault is not None:
            self.cancel(EtcdError(fault.code, fault.text))
        elif self._messages and not self._is_unary:
            self._unread_bytes += len(data)  # Invariant 2.
            self.wake()
        else:
            self._owner.connection.consume(self._stream, len(data))

    def ended(self) -> None:
        """Marks the call as done when the server has ended the stream."""
        self.is_done = True
        self.wake()

    def reset(self, code: int) -> None:
        """Fails the call after a RST_STREAM from the server. Source: grpc/doc/PROTOCOL-HTTP2.md, Errors."""
        if code == REFUSED_STREAM:
            self.fail(EtcdError(UNAVAILABLE, "the server accepts no more calls", False))
        elif code == CANCEL:
            self.fail(EtcdError(CANCELED, "the server has cancelled the call"))
        else:
            self.fail(EtcdError(INTERNAL, f"the server has reset the call with code {code}"))

    def fail(self, error: EtcdError) -> None:
        """Ends the call with `error`. An error status that the server has already sent takes precedence."""
        if not self.is_done:
            self.error = self.error or error
            self.is_done = True
            self.wake()

    def wake(self) -> None:
        """Wakes all tasks that wait on this call."""
        if self._waiters:
            for waiter in self._waiters:
                if not waiter.done():
                    waiter.set_result(None)
            self._waiters.clear()
