"""Opens connections to peer URLs: TCP or a unix socket, plain or with TLS."""

import asyncio
import socket
import ssl
from typing import Final, cast, final

from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import TlsConfig
from etcdcore.config.urls import Url, parse_url
from etcdcore.rpc.listener import CERTIFICATE_REFUSED

UNSENT_BYTES: Final = 131_072
"""The limit on a socket's unsent bytes in the kernel (TCP_NOTSENT_LOWAT). A larger backlog would delay heartbeats."""
WRITE_BUFFER_BYTES: Final = 131_072
"""The high-water mark of asyncio's write buffer. It is small because heartbeats wait behind the buffered bytes."""
DIAL_TIMEOUT_S: Final = 2.0


@final
class Dialer:
    """Opens connections to peers. With TLS, this member's peer certificate serves as the client certificate."""

    def __init__(self, tls: TlsConfig) -> None:
        self._tls: Final = tls

    async def open(self, url: str, protocol: asyncio.BaseProtocol) -> asyncio.Transport:
        """Connects `protocol` to a peer URL. Raises OSError with the cause in its text."""
        try:
            parsed = parse_url(url)
            context = self._context() if parsed.is_secure else None
        except ConfigError as error:
            raise OSError(str(error)) from error
        check = _NameCheck(self._tls, protocol)
        try:
            async with asyncio.timeout(DIAL_TIMEOUT_S):
                opened = await _connect(parsed, context, protocol if context is None else check)
        except TimeoutError as error:
            raise OSError(f"no connection within {DIAL_TIMEOUT_S:g} s") from error
        except ssl.SSLError:
            raise  # A certificate error is also a ValueError, and must not be wrapped below.
        except ValueError as error:
            # The host name is invalid. As in etcd, `member update` does not check it.
            raise OSError(f"{url!r} has an invalid host name: {error}") from error
        if check.refusal:
            raise OSError(check.refusal)
        tune(opened)
        return opened

    def _context(self) -> ssl.SSLContext:
        """Builds a new TLS context for each connection, since the files may have changed and connections are rare."""
        from etcdcore.tls.certificates import (
            client_context,  # Imported late: cryptography is slow to load, and few clusters need it.
        )

        return client_context(self._tls)


@final
class _NameCheck(asyncio.Protocol):
    """Checks the name in a peer's TLS certificate before handing the connection to `protocol`.

    If the name is not allowed, the connection is closed.
    """

    def __init__(self, tls: TlsConfig, protocol: asyncio.BaseProtocol) -> None:
        self._tls: Final = tls
        self._protocol: Final = protocol
        self.refusal = ""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        from etcdcore.tls.certificates import TlsRefused, check_names

        try:
            check_names(self._tls, transport.get_extra_info("ssl_object"))
        except TlsRefused as error:
            self.refusal = str(error)
            cast(asyncio.Transport, transport).write(CERTIFICATE_REFUSED)
            transport.close()
        else:
            transport.set_protocol(self._protocol)
            self._protocol.connection_made(transport)


async def _connect(url: Url, context: ssl.SSLContext | None, protocol: asyncio.BaseProtocol) -> asyncio.Transport:
    loop = asyncio.get_running_loop()
    if url.is_unix:
        # The path of a URL such as unixs://localhost:2380 begins with the name that the certificate has.
        name = None if context is None else url.path.partition(":")[0]
        opened, _ = await loop.create_unix_connection(lambda: protocol, url.path, ssl=context, server_hostname=name)
        return opened
    name = None if context is None else url.host
    opened, _ = await loop.create_connection(lambda: protocol, url.host, url.port, ssl=context, server_hostname=name)
    return opened


def tune(transport: asyncio.Transport) -> None:
    """Sets the socket options of a peer connection.

    Small send buffers keep heartbeats from waiting behind bulk data. TCP keepalive detects a dead machine.
    """
    transport.set_write_buffer_limits(high=WRITE_BUFFER_BYTES)
    connection = transport.get_extra_info("socket")
    if connection is not None and connection.family != socket.AF_UNIX:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if hasattr(socket, "TCP_NOTSENT_LOWAT"):
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, UNSENT_BYTES)
