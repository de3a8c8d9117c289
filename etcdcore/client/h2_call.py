"""One gRPC call as its client sees it, on a stream of our own HTTP/2 connection.

    open -> send, end_input -> messages -> the status: in the trailers, or of what cut the call off

Invariants:
1. Whoever waits is woken when there is a message, room to send, or the end.
2. What was received and not taken counts against the stream's window, so a slow reader slows the server.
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
"""As clientv3, which takes a message of any size."""
_CODE_OF_HTTP: Final = {
    "401": UNAUTHENTICATED,
    "403": PERMISSION_DENIED,
    "404": UNIMPLEMENTED,
    "429": UNAVAILABLE,
    "502": UNAVAILABLE,
    "503": UNAVAILABLE,
    "504": UNAVAILABLE,
}
"""Source: grpc/doc/http-grpc-status-mapping.md."""


@mypyc_attr(allow_interpreted_subclasses=True)
class CallOwner(ResponseListener):
    """The connection's shell, as its calls need it."""

    __slots__ = ("connection", "loop")

    def __init__(self) -> None:
        self.loop: Final = asyncio.get_running_loop()
        self.connection: Final = ClientConnection(self)

    @abstractmethod
    def flush_soon(self) -> None:
        """Something waits to be written."""


@final
class ClientCall:
    """`error` is None while the call goes on, and after it if it ended well."""

    __slots__ = (
        "_is_unary",
        "_messages",
        "_owner",
        "_reader",
        "_stream",
        "_untaken_bytes",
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
        self._untaken_bytes = 0
        """How much came while messages wait for their reader. The server may send as much again when none does."""
        self._waiters: Final[list[asyncio.Future[None]]] = []
        self.error: EtcdError | None = None
        self.is_done = False

    # The caller's side

    def send(self, message: bytes, is_last: bool) -> None:
        """Sent as far as windows allow; `wait_writable` says when that is most of it."""
        output = self._owner.connection.output
        if is_last:
            output.send_last(self._stream, encode_message(message))
        else:
            output.send_data(self._stream, encode_message(message))
        self._owner.flush_soon()

    def end_input(self) -> None:
        """No more messages will be sent."""
        self._owner.connection.output.send_end(self._stream)
        self._owner.flush_soon()

    async def wait_writable(self) -> None:
        """Returns when little waits to be sent, or the call is done."""
        while self._stream.is_throttled and not self.is_done:
            await self._wait()

    async def receive(self) -> bytes | None:
        """The next message; None behind the last one of a call that ended well. Raises EtcdError."""
        while not self._messages:
            if self.is_done:
                if self.error is not None:
                    raise self.error
                return None
            await self._wait()
        message = self._messages.popleft()
        if self._untaken_bytes and not self._messages:
            self._owner.connection.consume(self._stream, self._untaken_bytes)
            self._untaken_bytes = 0
            self._owner.flush_soon()
        return message

    async def answer(self) -> bytes:
        """A unary call's. Raises EtcdError."""
        while not self.is_done:
            await self._wait()
        if self.error is not None:
            raise self.error
        if len(self._messages) != 1:
            raise EtcdError(INTERNAL, f"{len(self._messages)} messages came in answer to one")
        return self._messages[0]

    async def _wait(self) -> None:
        waiter = self._owner.loop.create_future()
        self._waiters.append(waiter)
        await waiter

    def cancel(self, error: EtcdError) -> None:
        """Ends the call from our side, for this reason."""
        if not self.is_done:
            self._stream.user = None
            self._owner.connection.cancel(self._stream)
            self._owner.flush_soon()
            self.fail(error)

    # What comes on the stream

    def head_received(self, head: dict[str, str]) -> None:
        """The response's head or its trailers."""
        status = head.get("grpc-status")
        if status is not None:
            if status != "0":
                code = int(status) if status.isdigit() else UNKNOWN
                self.error = EtcdError(code, unquote(head.get("grpc-message", "")))
        elif head.get(":status", "200") != "200":
            code = _CODE_OF_HTTP.get(head[":status"], UNKNOWN)
            self.error = EtcdError(code, f"the server answers with HTTP {head[':status']}")

    def data_received(self, data: bytes) -> None:
        """Part of a message, or several."""
        self._messages.extend(self._reader.receive(data))
        fault = self._reader.fault
        if fault is not None:
            self.cancel(EtcdError(fault.code, fault.text))
        elif self._messages and not self._is_unary:
            self._untaken_bytes += len(data)  # I2
            self.wake()
        else:
            self._owner.connection.consume(self._stream, len(data))

    def ended(self) -> None:
        """The server has said everything."""
        self.is_done = True
        self.wake()

    def reset(self, code: int) -> None:
        """The server has ended the stream. Source: grpc/doc/PROTOCOL-HTTP2.md, Errors."""
        if code == REFUSED_STREAM:
            self.fail(EtcdError(UNAVAILABLE, "the server takes no more calls", False))
        elif code == CANCEL:
            self.fail(EtcdError(CANCELED, "the server has cancelled the call"))
        else:
            self.fail(EtcdError(INTERNAL, f"the server has reset the call with code {code}"))

    def fail(self, error: EtcdError) -> None:
        """Nothing more will come. What the server has said already counts for more."""
        if not self.is_done:
            self.error = self.error or error
            self.is_done = True
            self.wake()

    def wake(self) -> None:
        """Whoever waits looks again."""
        if self._waiters:
            for waiter in self._waiters:
                if not waiter.done():
                    waiter.set_result(None)
            self._waiters.clear()
