"""Serves gRPC, HTTP/2 and HTTP/1.1 on one port. The first bytes of a connection determine its protocol.

Invariants:
1. The protocol of a connection is detected once (`_Sniffer`). The server for that protocol then owns the connection.
2. A connection that has not identified its protocol within SNIFF_TIMEOUT_S is closed. For HTTP/1.1, the headers of the
   first request must arrive within that time too.
3. The tasks of non-gRPC requests belong to the listener's task group.
4. aiohttp, which serves HTTP/1.1, takes a tenth of a second to import. It is therefore imported in a thread when the
   first HTTP/1.1 connection arrives. Only HTTP/1.1 connections wait for the import.
"""

import asyncio
import os
import socket
import ssl
import stat
from abc import abstractmethod
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Final, Protocol, cast, final

from etcdcore.http2.codes import PREFACE
from etcdcore.http2.request_head import RequestHead
from etcdcore.http2.stream import Stream
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.h2.exchange import H2Exchange
from etcdcore.rpc.h2.protocol import H2Owner, H2Protocol, PlainExchange
from etcdcore.rpc.http import HttpHandler
from etcdcore.rpc.limits import RpcLimits
from etcdcore.rpc.peer_names import common_name_of, peer_of
from etcdcore.rpc.secure_port import HandshakeWitness, SecurePort
from etcdcore.rpc.urls import ListenAddress, parse_listen_url

if TYPE_CHECKING:
    from etcdcore.rpc.http1_server import Http1Server

_log = get_logger()

SNIFF_TIMEOUT_S: Final = 20.0
SNIFF_BYTES: Final = 3
"""Enough bytes to distinguish HTTP/2's `PRI` from every HTTP/1.1 method."""

HTTP1_HEAD_BYTES_MAX: Final = 65_536
"""The most bytes that are buffered while waiting for the end of a new connection's HTTP/1.1 request headers.

At this size the connection is passed to aiohttp anyway, which refuses such long headers.
"""

_HTTP1_MODULE: Final = "etcdcore.rpc.http1_server"
HTTP1_STOP_S_MIN: Final = 0.1
BACKLOG: Final = 1024
SWEEP_INTERVAL_S_MAX: Final = 5.0
SWEEP_INTERVAL_S_MIN: Final = 0.05

ALPN_PROTOCOLS: Final = ("h2", "http/1.1")
"""The protocols that a server's TLS context must offer."""
CERTIFICATE_REFUSED: Final = b"BAD CERTIFICATE\n"
"""The message that a connecting member sends if it rejects the name in the listening member's TLS certificate.

A TLS alert cannot be used, because the name is checked after the handshake. The listening member logs the rejection.
"""


class ClientVerifier(HandshakeWitness):
    """Decides whether to admit a TLS client, after the handshake and before any data is read."""

    @abstractmethod
    def refusal(self, ssl_object: ssl.SSLObject) -> str:
        """Returns the reason to refuse this client, or an empty string to admit it."""

    @abstractmethod
    def server_name(self, ssl_object: ssl.SSLObject) -> str:
        """Returns the server name that the client requested (SNI), or an empty string."""

    @property
    @abstractmethod
    def endpoint(self) -> str:
        """The kind of port, for the log: `client` or `peer`."""

    def rejected(self, peer: str, server_name: str, reason: str) -> None:
        """Logs a rejected connection with etcd's message and field names, which operators search for."""
        fields = {"remote-addr": peer, "server-name": server_name}
        _log.warning(f"rejected connection on {self.endpoint} endpoint", **fields, error=reason)


class SecondaryProtocol(Protocol):
    """A non-HTTP protocol that shares a port with HTTP, such as the Raft peer protocol.

    The listener recognizes the protocol by the first bytes of a connection.
    """

    @property
    def preface(self) -> bytes:
        """The bytes with which every connection of this protocol starts.

        The listener checks only the first SNIFF_BYTES bytes, so no HTTP request may start with the same bytes.
        """

    def take_over(self, transport: asyncio.Transport, data: bytes) -> None:
        """Takes over a connection. `data` is everything received so far, and may hold only part of the preface."""

    def encode_refusal(self, data: bytes) -> bytes:
        """Returns this protocol's error reply for a peer whose TLS certificate was refused.

        `data` holds the first bytes that the peer sent.
        """


@final
class Listener(H2Owner):
    """Serves gRPC and HTTP on one or more ports, without grpcio. Methods may be added to `table` until `start`.

    Create the listener with an open `asyncio.TaskGroup`, call `start` for each URL, and call `stop` once.
    """

    def __init__(
        self,
        group: asyncio.TaskGroup,
        table: MethodTable,
        http_handler: HttpHandler,
        limits: RpcLimits,
        secondary: SecondaryProtocol | None = None,
    ) -> None:
        self._group: Final = group
        self._table: Final = table
        self._handler: Final = http_handler
        self._limits: Final = limits
        self.secondary: Final = secondary
        self._http1: Http1Server | None = None
        self._waiting: Final[list[_Waiting]] = []
        self._servers: Final[list[asyncio.Server | SecurePort]] = []
        self._socket_paths: Final[list[str]] = []
        self._sniffers: Final[set[_Sniffer]] = set()
        self._protocols: Final[set[H2Protocol]] = set()
        self._all_closed: Final = asyncio.Event()
        self._sweep_timer: asyncio.TimerHandle | None = None

    async def start(
        self,
        url: str,
        tls: ssl.SSLContext | None = None,
        *,
        verifier: "ClientVerifier | None" = None,
        reuse_port: bool = False,
        is_mixed: bool = False,
    ) -> int:
        """Listens on one more URL and returns the port, or 0 for a unix socket.

        The schemes `https` and `unixs` need `tls`, which should offer ALPN_PROTOCOLS. With `is_mixed`, a secure URL
        also accepts plaintext connections. Raises ListenUrlError and OSError.
        """
        address = parse_listen_url(url)
        context = tls if address.is_secure else None
        assert context is not None or not address.is_secure, "a secure URL needs a TLS context"
        loop = asyncio.get_running_loop()
        new_sniffer = partial(_Sniffer, self, verifier)
        assert context is not None or not is_mixed, "a mixed port needs a secure URL"
        if context is not None:
            listening = _open_socket_at(address, reuse_port)
            new_plain = partial(_Sniffer, self, None) if is_mixed else None
            secure = SecurePort(self._group, listening, context, new_plain, new_sniffer, verifier, SNIFF_TIMEOUT_S)
            secure.start()
            self._servers.append(secure)
            port = 0 if address.unix_path else listening.getsockname()[1]
        elif address.unix_path:
            remove_stale_socket(address.unix_path)
            self._servers.append(await loop.create_unix_server(new_sniffer, address.unix_path, backlog=BACKLOG))
            port = 0
        else:
            # As in Go, an empty host means one dual-stack socket.
            listening = _open_socket(address.host, address.port, reuse_port)
            port = listening.getsockname()[1]
            self._servers.append(await loop.create_server(new_sniffer, sock=listening, backlog=BACKLOG))
        if address.unix_path:
            self._socket_paths.append(address.unix_path)
        if self._sweep_timer is None:
            self._sweep()
        return port

    async def stop(self, grace_s: float) -> None:
        """Stops accepting connections and calls. Calls in progress get `grace_s` seconds to finish before being
        aborted.
        """
        deadline_s = asyncio.get_running_loop().time() + grace_s
        for server in self._servers:
            server.close()
        for path in self._socket_paths:
            remove_stale_socket(path)
        for sniffer in list(self._sniffers):
            sniffer.abort()
        for protocol in list(self._protocols):
            protocol.go_away()
        try:
            async with asyncio.timeout(grace_s):
                while self._protocols:
                    self._all_closed.clear()
                    await self._all_closed.wait()
        except TimeoutError:
            _log.info("connections_cut", connection_count=len(self._protocols))
        for protocol in list(self._protocols):
            protocol.abort()
        for waiting in self._waiting:
            waiting.transport.abort()
        if self._http1 is not None:
            await self._http1.stop(max(HTTP1_STOP_S_MIN, deadline_s - asyncio.get_running_loop().time()))
        if self._sweep_timer is not None:
            self._sweep_timer.cancel()
            self._sweep_timer = None

    @property
    def connection_count(self) -> int:
        """The number of open HTTP/2 connections."""
        return len(self._protocols)

    def _sweep(self) -> None:
        for protocol in list(self._protocols):
            protocol.sweep()
        shortest_s = min(self._limits.ping_timeout_s, self._limits.ping_interval_s or SWEEP_INTERVAL_S_MAX) / 4
        interval_s = max(SWEEP_INTERVAL_S_MIN, min(SWEEP_INTERVAL_S_MAX, shortest_s))
        self._sweep_timer = asyncio.get_running_loop().call_later(interval_s, self._sweep)

    # Callbacks of connections

    def sniffing_began(self, sniffer: "_Sniffer") -> None:
        self._sniffers.add(sniffer)

    def sniffing_ended(self, sniffer: "_Sniffer") -> None:
        self._sniffers.discard(sniffer)

    def take_over(self, transport: asyncio.Transport, data: bytes, is_http2: bool) -> None:
        """Hands a connection, with the bytes received so far, to the HTTP/2 or the HTTP/1.1 server."""
        if not is_http2:
            self._take_over_http1(_Waiting(transport, data))
            return
        protocol = H2Protocol(
            self,
            self._table,
            self._limits,
            peer_of(transport),
            common_name_of(transport),
            transport.get_extra_info("sslcontext") is not None,
        )
        transport.set_protocol(cast(asyncio.Protocol, protocol))
        protocol.connection_made(transport)
        protocol.data_received(data)

    def _take_over_http1(self, waiting: "_Waiting") -> None:
        if self._http1 is not None:
            waiting.hand_over(self._http1)
            return
        self._waiting.append(waiting)
        waiting.wait()
        if len(self._waiting) == 1:
            self._group.create_task(self._load_http1(), name="load HTTP/1.1")

    async def _load_http1(self) -> None:
        module = await asyncio.to_thread(import_module, _HTTP1_MODULE)
        self._http1 = module.Http1Server(self._handler)
        for waiting in self._waiting:
            waiting.hand_over(self._http1)
        self._waiting.clear()

    def connection_opened(self, protocol: H2Protocol) -> None:
        self._protocols.add(protocol)

    def connection_closed(self, protocol: H2Protocol) -> None:
        self._protocols.discard(protocol)
        if not self._protocols:
            self._all_closed.set()

    def open_exchange(self, protocol: H2Protocol, stream: Stream, head: RequestHead) -> PlainExchange:
        exchange = H2Exchange(protocol, stream, head)
        exchange.task = self._group.create_task(exchange.serve(self._handler), name=f"http {head.method}")
        exchange.task.add_done_callback(exchange.ended)
        return exchange


@final
class _Sniffer(asyncio.Protocol):
    """Handles a new connection until its first bytes identify the protocol."""

    def __init__(self, listener: Listener, verifier: ClientVerifier | None) -> None:
        self._listener: Final = listener
        self._verifier: Final = verifier
        self._transport: asyncio.Transport | None = None
        self._data = b""
        self._is_refused = False
        self._timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._listener.sniffing_began(self)
        if self._verifier is not None:
            ssl_object = transport.get_extra_info("ssl_object")
            refusal = self._verifier.refusal(ssl_object)
            if refusal:
                name = self._verifier.server_name(ssl_object)
                self._verifier.rejected(peer_of(transport), name, refusal)
                self._is_refused = True
                if self._listener.secondary is None:
                    self._transport.abort()
                    return
        self._timer = asyncio.get_running_loop().call_later(SNIFF_TIMEOUT_S, self.abort)

    def data_received(self, data: bytes) -> None:
        self._data += data
        if len(self._data) < SNIFF_BYTES:
            return
        secondary = self._listener.secondary
        if secondary is not None and self._data.startswith(CERTIFICATE_REFUSED):
            self._log_refused_by_peer()
            return
        if self._is_refused:
            self._send_refusal(secondary)
            return
        if secondary is not None and self._data[:SNIFF_BYTES] == secondary.preface[:SNIFF_BYTES]:
            self._hand_over(secondary)
            return
        is_http2 = self._data[:SNIFF_BYTES] == PREFACE[:SNIFF_BYTES]
        # Wait here for the first request's headers, because aiohttp has no timeout for them.
        if not is_http2 and b"\r\n\r\n" not in self._data and len(self._data) < HTTP1_HEAD_BYTES_MAX:
            return
        transport = self._transport
        assert transport is not None
        if transport.is_closing():
            return
        self._end()
        self._listener.take_over(transport, self._data, is_http2)

    def _log_refused_by_peer(self) -> None:
        if self._verifier is not None and self._transport is not None:
            reason = "remote error: tls: bad certificate: the peer does not allow the name in this member's certificate"
            self._verifier.rejected(peer_of(self._transport), "", reason)
        self.abort()

    def _send_refusal(self, secondary: SecondaryProtocol | None) -> None:
        """Notifies a peer that its TLS certificate was refused, and closes the connection.

        The message uses `secondary`, the protocol that cluster members speak on this port. A TLS alert cannot be used,
        because the handshake is already complete.
        """
        data, self._data = self._data, b""
        if secondary is not None and self._transport is not None and not self._transport.is_closing():
            self._transport.write(secondary.encode_refusal(data))
            self._transport.close()

    def _hand_over(self, secondary: SecondaryProtocol) -> None:
        transport = self._transport
        if transport is not None and not transport.is_closing():
            self._end()
            secondary.take_over(transport, self._data)

    def connection_lost(self, error: Exception | None) -> None:
        self._end()

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    def _end(self) -> None:
        self._transport = None
        self._listener.sniffing_ended(self)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


@final
class _Waiting(asyncio.Protocol):
    """Holds an HTTP/1.1 connection and its received bytes while aiohttp is being imported."""

    def __init__(self, transport: asyncio.Transport, data: bytes) -> None:
        self.transport: Final = transport
        self._data = data
        self._has_ended = False

    def wait(self) -> None:
        self.transport.set_protocol(self)
        self.transport.pause_reading()

    def data_received(self, data: bytes) -> None:
        # This data was already in flight when reading was paused.
        self._data += data

    def eof_received(self) -> bool:
        self._has_ended = True
        return self.transport.get_extra_info("sslcontext") is None

    def hand_over(self, server: "Http1Server") -> None:
        if self.transport.is_closing():
            return
        if not self.transport.is_reading():
            self.transport.resume_reading()
        http1 = server.new_protocol()
        self.transport.set_protocol(http1)
        http1.connection_made(self.transport)
        http1.data_received(self._data)
        if self._has_ended:
            http1.eof_received()


def _open_socket_at(address: ListenAddress, reuse_port: bool) -> socket.socket:
    """Returns a listening TCP or unix socket. Raises OSError."""
    if not address.unix_path:
        return _open_socket(address.host, address.port, reuse_port)
    remove_stale_socket(address.unix_path)
    listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        listening.bind(address.unix_path)
        listening.listen(BACKLOG)
    except OSError:
        listening.close()
        raise
    return listening


def _open_socket(host: str, port: int, reuse_port: bool) -> socket.socket:
    """Returns a listening TCP socket. An empty host means all IPv4 and IPv6 addresses. Raises OSError."""
    if not host and socket.has_dualstack_ipv6():
        return socket.create_server(
            ("", port), family=socket.AF_INET6, backlog=BACKLOG, reuse_port=reuse_port, dualstack_ipv6=True
        )
    found = socket.getaddrinfo(host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    # Like Go, prefer IPv4 if the name has addresses of both families.
    family, _, _, _, address = min(found, key=lambda one: one[0] != socket.AF_INET)
    bound = cast(tuple[str, int], address[:2])
    return socket.create_server(bound, family=family, backlog=BACKLOG, reuse_port=reuse_port)


def remove_stale_socket(path: str) -> None:
    """Removes a unix socket file left by an earlier server. Any other kind of file stays."""
    try:
        if stat.S_ISSOCK(os.stat(path).st_mode):
            os.unlink(path)
    except FileNotFoundError:
        return
