"""A channel to a cluster over grpcio's asyncio client. grpcio is untyped, so its objects are `Any` in this module."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, final

import grpc

from etcdcore.client.caller import Caller
from etcdcore.client.certificates import Certificates, ClientTls, credentials_of
from etcdcore.client.client import Client
from etcdcore.rpc.channel import Channel, Stream
from etcdcore.rpc.status import EtcdError, unavailable

SEND_BYTES_MAX: Final = 2 << 20
"""The size limit of a request, as in clientv3."""
_NEVER_SENT: Final = ("failed to connect to all addresses", "DNS resolution failed")
_OPTIONS: Final = (
    ("grpc.max_receive_message_length", -1),
    ("grpc.max_send_message_length", SEND_BYTES_MAX),
    ("grpc.enable_retries", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.min_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 3000),
)


def connect(
    endpoints: str | Sequence[str],
    *,
    user: str = "",
    password: str = "",
    tls: ClientTls | None = None,
    timeout_s: float | None = None,
    dial_timeout_s: float = 0.0,
    keepalive_s: tuple[float, float] = (0.0, 0.0),
) -> Client:
    """Returns a client of one cluster. Use it as `async with connect("http://127.0.0.1:2379") as client:`.

    Endpoints are `host:port`, `http://…`, `https://…` or `unix:…`. Calls go to the first one, and to the next when it
    is unavailable. `timeout_s` limits each unary call that has no timeout of its own, and `dial_timeout_s` limits each
    connection attempt. `keepalive_s` is (ping interval, ping timeout). Raises OSError if the TLS files cannot be read.
    """
    names = [endpoints] if isinstance(endpoints, str) else list(endpoints)
    if not names:
        raise ValueError("connect needs at least one endpoint, as in http://127.0.0.1:2379")
    options: list[tuple[str, int]] = []
    if dial_timeout_s > 0:
        options.append(("grpc.min_reconnect_backoff_ms", _option_ms(dial_timeout_s)))
    ping_s, ping_timeout_s = keepalive_s
    if ping_s > 0:
        options.append(("grpc.keepalive_time_ms", _option_ms(ping_s)))
        options.append(("grpc.keepalive_timeout_ms", _option_ms(ping_timeout_s)))
    return Client(Caller(RemoteChannel(names, tls, options), user, password, timeout_s))


def _option_ms(seconds: float) -> int:
    """Converts seconds to milliseconds, clamped to the 32-bit range of grpcio's options."""
    return max(0, min(int(seconds * 1000), (1 << 31) - 1))


@final
class _RemoteStream(Stream):
    def __init__(self, call: Any) -> None:
        self._call: Final = call
        self._sending: Final = asyncio.Lock()
        self._ending: asyncio.Future[tuple[Any]] | None = None

    async def send(self, message: bytes) -> None:
        try:
            async with self._sending:  # grpcio fails a write that begins before the last one has ended.
                await self._call.write(message)
        except grpc.aio.AioRpcError as error:
            raise _error_of(error) from error
        except (asyncio.InvalidStateError, grpc.aio.UsageError) as error:
            raise await self._cause() from error
        except asyncio.CancelledError:
            _check_cancelled()
            raise

    async def receive(self) -> bytes | None:
        try:
            message = await self._call.read()
        except grpc.aio.AioRpcError as error:
            raise _error_of(error) from error
        except asyncio.CancelledError:
            _check_cancelled()
            raise
        return None if message is grpc.aio.EOF else message

    async def _cause(self) -> EtcdError:
        code, text = await self._call.code(), await self._call.details()
        return EtcdError(code.value[0], text or "")

    def end_input(self) -> None:
        if self._ending is None and not self._call.done():
            self._ending = asyncio.gather(self._call.done_writing())

    def cancel(self) -> None:
        self._call.cancel()


def _check_cancelled() -> None:
    """Handles a CancelledError from grpcio, which can mean that the gRPC call or the asyncio task was cancelled.

    Returns if the current task is being cancelled. Otherwise raises EtcdError for the cancelled call.
    """
    # The task is checked, not the gRPC call, because grpcio updates the call's state late while a message is in flight.
    task = asyncio.current_task()
    if task is None or not task.cancelling():
        raise unavailable("the call was cancelled") from None


def _error_of(error: grpc.aio.AioRpcError) -> EtcdError:
    text = error.details() or ""
    return EtcdError(error.code().value[0], text, not text.startswith(_NEVER_SENT))


@final
class RemoteChannel(Channel):
    """A channel with one grpcio connection for each endpoint, opened on first use."""

    def __init__(
        self, endpoints: Sequence[str], tls: ClientTls | None, options: Sequence[tuple[str, int]] = ()
    ) -> None:
        self._endpoints = tuple(endpoints)
        self._scheme: Final = "http" if tls is None else "https"
        self._certificates: Final = Certificates(tls, _credentials)
        self._options: Final = tuple((dict(_OPTIONS) | dict(options)).items())
        self._outdated: Final[list[Any]] = []
        self._channels: Final[dict[str, Any]] = {}
        self._current = 0
        self._is_current_tried = False

    async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
        method = self._channel().unary_unary(path)
        try:
            answer: bytes = await method(request, metadata=tuple(metadata.items()), timeout=timeout_s)
        except grpc.aio.AioRpcError as error:
            raise _error_of(error) from error
        return answer

    def stream(self, path: str, metadata: Mapping[str, str]) -> _RemoteStream:
        return _RemoteStream(self._channel().stream_stream(path)(metadata=tuple(metadata.items())))

    def try_another(self) -> None:
        """Switches to the next endpoint if a call has used the current one.

        Several calls that fail together on one endpoint thus cause only one switch.
        """
        if self._is_current_tried:
            self._is_current_tried = False
            self._current = (self._current + 1) % len(self._endpoints)

    def set_endpoints(self, endpoints: Sequence[str]) -> list[Any]:
        """Replaces the endpoints. Returns the connections to removed endpoints, to be closed with `retire`."""
        current = self._endpoints[self._current]
        self._endpoints = tuple(endpoints)
        self._current = self._endpoints.index(current) if current in self._endpoints else 0
        return [self._channels.pop(gone) for gone in self._channels.keys() - set(self._endpoints)]

    @staticmethod
    async def retire(channel: Any, grace_s: float) -> None:
        """Closes a connection once its calls have ended, or after `grace_s` at the latest."""
        await channel.close(grace_s)

    async def close(self) -> None:
        while self._channels:
            _, channel = self._channels.popitem()
            await channel.close()
        while self._outdated:
            await self._outdated.pop().close()

    def _channel(self) -> Any:
        if self._certificates.have_changed():
            # New certificates apply to new connections. Open streams stay on the old ones.
            self._outdated.extend(self._channels.values())
            self._channels.clear()
        self._is_current_tried = True
        endpoint = self._endpoints[self._current]
        channel = self._channels.get(endpoint)
        if channel is None:
            channel = self._channels[endpoint] = self._open(endpoint)
        return channel

    def _open(self, endpoint: str) -> Any:
        scheme, separator, rest = endpoint.partition("://")
        if not separator:
            scheme, rest = self._scheme, endpoint
        target = f"unix:{rest}" if scheme.startswith("unix") else rest.rstrip("/")
        options: list[tuple[str, object]] = list(self._options)
        if scheme not in ("https", "unixs"):
            return grpc.aio.insecure_channel(target, options)
        if self._certificates.server_name:
            options.append(("grpc.ssl_target_name_override", self._certificates.server_name))
        return grpc.aio.secure_channel(target, self._certificates.loaded(), options)


def _credentials(tls: ClientTls) -> grpc.ChannelCredentials:
    pem = credentials_of(replace(tls, ca_file="") if tls.ca_data else tls)
    return grpc.ssl_channel_credentials(pem.authorities or None, pem.key or None, pem.chain or None)
