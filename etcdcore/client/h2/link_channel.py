"""Makes gRPC calls on one established HTTP/2 connection."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, final

from etcdcore.client.h2.call import ClientCall
from etcdcore.client.h2.dial import Endpoint
from etcdcore.client.h2.link import H2Link
from etcdcore.errors import UNAVAILABLE
from etcdcore.http2.header_encoder import ResponseFields
from etcdcore.rpc.channel import Channel, Stream
from etcdcore.rpc.h2.grpc_messages import encode_status_text
from etcdcore.rpc.status import EtcdError, unavailable

HEADS_MAX: Final = 256
_CANCELLED: Final = unavailable("the call was cancelled")


@final
class LinkChannel(Channel):
    """A channel over one connection. It never reconnects, so calls fail once the connection has ended."""

    def __init__(self, endpoint: Endpoint, link: H2Link) -> None:
        self._endpoint: Final = endpoint
        self.link: Final = link
        self._heads: Final[dict[tuple[object, ...], ResponseFields]] = {}

    async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
        call = self.open(path, metadata, timeout_s, True)
        call.send(request, True)
        try:
            return await call.answer()
        finally:
            call.cancel(_CANCELLED)

    def stream(self, path: str, metadata: Mapping[str, str]) -> Stream:
        async def open_call() -> ClientCall:
            return self.open(path, metadata, None, False)

        return H2Stream(open_call)

    def try_another(self) -> None:
        """Does nothing, because this channel has no other server to switch to."""

    async def close(self) -> None:
        self.link.abort("the connection was closed")

    def open(self, path: str, metadata: Mapping[str, str], timeout_s: float | None, is_unary: bool) -> ClientCall:
        """Opens a call. Raises EtcdError if the connection accepts no more calls."""
        if not self.link.can_call:
            raise EtcdError(UNAVAILABLE, self.link.lost_reason or "the server accepts no more calls", False)
        return self.link.call(self._head(path, metadata, timeout_s), is_unary)

    def _head(self, path: str, metadata: Mapping[str, str], timeout_s: float | None) -> ResponseFields:
        endpoint = self._endpoint
        key = (path, timeout_s, *metadata.items())
        head = self._heads.get(key)
        if head is None:
            if len(self._heads) >= HEADS_MAX:
                self._heads.clear()
            fields = [
                (b":method", b"POST"),
                (b":scheme", b"https" if endpoint.is_secure else b"http"),
                (b":path", path.encode()),
                (b":authority", endpoint.authority.encode()),
                (b"te", b"trailers"),
                (b"content-type", b"application/grpc"),
                (b"user-agent", b"etcdcore"),
            ]
            if timeout_s is not None:
                fields.append((b"grpc-timeout", b"%dm" % min(max(int(timeout_s * 1000), 1), 99_999_999)))
            fields += [(name.encode(), encode_status_text(value)) for name, value in metadata.items()]
            # Tokens change every few minutes, so headers with one stay out of the server's HPACK table.
            head = self._heads[key] = ResponseFields(fields, "token" not in metadata)
        return head


@final
class H2Stream(Stream):
    """The client side of a streaming gRPC call.

    The call starts only at the first `send` or `receive`, because starting it may have to wait for a connection.
    """

    def __init__(self, open_call: Callable[[], Awaitable[ClientCall]]) -> None:
        self._open_call: Final = open_call
        self._opening: Final = asyncio.Lock()
        self._call: ClientCall | None = None
        self._is_input_ended = False
        self._is_cancelled = False

    async def send(self, message: bytes) -> None:
        call = self._call or await self._opened()
        if call.is_done:
            raise call.error or unavailable("the server has ended the call")
        call.send(message, False)
        await call.wait_writable()

    async def receive(self) -> bytes | None:
        return await (self._call or await self._opened()).receive()

    def end_input(self) -> None:
        if not self._is_input_ended:
            self._is_input_ended = True
            if self._call is not None:
                self._call.end_input()

    def cancel(self) -> None:
        self._is_cancelled = True
        if self._call is not None:
            self._call.cancel(unavailable("the call was cancelled"))

    async def _opened(self) -> ClientCall:
        async with self._opening:
            if self._call is None:
                self._call = await self._open_call()
                if self._is_input_ended:
                    self._call.end_input()
                if self._is_cancelled:
                    self._call.cancel(unavailable("the call was cancelled"))
            return self._call
