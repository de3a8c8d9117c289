"""Serves a plain (non-gRPC) HTTP request on an HTTP/2 stream. A task runs the handler and sends its response."""

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncIterator
from typing import Final, final
from urllib.parse import parse_qs, unquote

from etcdcore.http2.codes import CANCEL, INTERNAL_ERROR
from etcdcore.http2.header_encoder import ResponseFields
from etcdcore.http2.request_head import RequestHead
from etcdcore.http2.stream import Stream
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.h2.protocol import H2Protocol, PlainExchange
from etcdcore.rpc.http import HttpHandler, HttpRequest, HttpResponse

_log = get_logger()

DRAIN_S_MAX: Final = 0.5
DRAIN_BYTES_MAX: Final = 256 * 1024
"""The most request body bytes that the server reads and discards after it has already responded.

Reading the rest lets the client finish its upload. After this many bytes, or after DRAIN_S_MAX seconds, the server
resets the stream with NO_ERROR, which curl reports as a failure.
"""

_FAILED: Final = HttpResponse(500, {"content-type": "text/plain"}, b"internal error\n")


@final
class RequestBody(AsyncIterator[bytes]):
    """Iterates over the chunks of a request body. Taking a chunk reopens the HTTP/2 flow-control window by its size."""

    def __init__(self, protocol: H2Protocol, stream: Stream) -> None:
        self._protocol: Final = protocol
        self._stream: Final = stream
        self._pieces: Final[deque[bytes]] = deque()
        self._changed: Final = asyncio.Event()
        self._has_ended = False
        self.buffered_bytes = 0

    def put(self, data: bytes) -> None:
        self._pieces.append(data)
        self.buffered_bytes += len(data)
        self._changed.set()

    def end(self) -> None:
        self._has_ended = True
        self._changed.set()

    async def __anext__(self) -> bytes:
        while not self._pieces:
            if self._has_ended:
                raise StopAsyncIteration
            self._changed.clear()
            await self._changed.wait()
        data = self._pieces.popleft()
        self.buffered_bytes -= len(data)
        self._protocol.body_taken(self._stream, len(data))
        return data


@final
class H2Exchange(PlainExchange):
    """One non-gRPC request on an HTTP/2 stream, and its response.

    A task runs `serve`. The connection (`H2Protocol`) reports the stream's events through the other methods.
    """

    def __init__(self, protocol: H2Protocol, stream: Stream, head: RequestHead) -> None:
        self._protocol: Final = protocol
        self._stream: Final = stream
        self._head: Final = head
        self._body: Final = RequestBody(protocol, stream)
        self._is_writable: Final = asyncio.Event()
        self.task: asyncio.Task[None] | None = None

    def data_received(self, data: bytes) -> None:
        self._body.put(data)

    def request_ended(self) -> None:
        self._body.end()

    def cancel(self) -> None:
        if self.task is not None:
            self.task.cancel()

    def writable(self) -> None:
        self._is_writable.set()

    def request(self) -> HttpRequest:
        path, _, query = self._head.path.partition("?")
        return HttpRequest(
            method=self._head.method,
            path=unquote(path),
            query=parse_qs(query, keep_blank_values=True),
            headers={"host": self._head.authority, **self._head.headers},
            body=self._body,
            peer=self._protocol.peer,
            is_secure=self._protocol.is_secure,
            common_name=self._protocol.common_name,
        )

    async def serve(self, handler: HttpHandler) -> None:
        """Passes the request to `handler` and sends the response.

        The task that runs this method is cancelled if the client disconnects or the server stops.
        """
        output, stream = self._protocol.connection.output, self._stream
        try:
            await self._send(await handler.handle(self.request()))
        except asyncio.CancelledError:
            output.reset(stream, CANCEL)
            raise
        except Exception:
            _log.exception("http_request_failed", path=self._head.path)
            if stream.has_sent_head:
                output.reset(stream, INTERNAL_ERROR)
            else:
                await self._send(_FAILED)

    def ended(self, task: asyncio.Task[None]) -> None:
        """Frees the connection's resources for this HTTP request.

        This is the done callback of the request's task, so it also runs if the task was cancelled before it started.
        """
        self._protocol.exchange_ended(self._stream, self._body.buffered_bytes)

    async def _send(self, response: HttpResponse) -> None:
        output, stream = self._protocol.connection.output, self._stream
        fields = [(b":status", b"%d" % response.status)]
        fields += [(name.lower().encode(), value.encode()) for name, value in response.headers.items()]
        body = response.body
        if isinstance(body, bytes):
            fields.append((b"content-length", b"%d" % len(body)))
        is_head = self._head.method == "HEAD" or body == b""
        is_all = is_head and stream.is_request_ended
        output.send_head(stream, ResponseFields(fields), is_all)
        if is_all:
            return
        if not is_head:
            await self._send_body(body)
        if not stream.is_request_ended:
            await self._drain_request()
        output.send_end(stream)

    async def _send_body(self, body: bytes | AsyncIterator[bytes]) -> None:
        if isinstance(body, bytes):
            self._protocol.connection.output.send_data(self._stream, body)
        else:
            await self._send_pieces(body)

    async def _drain_request(self) -> None:
        """Reads and discards the rest of a request that has already been answered."""
        self._protocol.flush_soon()
        count = 0
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(DRAIN_S_MAX):
                async for piece in self._body:
                    count += len(piece)
                    if count > DRAIN_BYTES_MAX:
                        return

    async def _send_pieces(self, pieces: AsyncIterator[bytes]) -> None:
        try:
            async for piece in pieces:
                self._protocol.connection.output.send_data(self._stream, piece)
                self._protocol.flush_soon()
                while self._stream.is_throttled and not self._stream.is_closed:
                    self._is_writable.clear()
                    await self._is_writable.wait()
        finally:
            close = getattr(pieces, "aclose", None)
            if close is not None:
                await close()
