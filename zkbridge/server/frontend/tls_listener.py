"""Accepts TLS clients on a TLS-only port, or on a port shared with plaintext clients (detected by the first byte).

`etcdcore.SecurePort` performs the TLS handshakes. A client that stalls or sends garbage during its handshake costs only
a socket, until it is disconnected. After the handshake, `Listener` handles the connection like a plaintext connection.

Source: ZooKeeper NettyServerCnxnFactory (CnxnChannelHandler, DualModeSslHandler, CertificateVerifier).
"""

from __future__ import annotations

import asyncio
import errno
import socket
from collections.abc import Callable
from typing import Final, cast, final

import structlog

from etcdcore import HandshakeWitness, SecurePort
from zkbridge.config.tls import TlsSettings
from zkbridge.server.connection.connection import Connection
from zkbridge.server.frontend.listener import BACKLOG, Listener, SecureClients
from zkbridge.server.statistics import ServerStatistics
from zkbridge.sessions.credentials import AuthRules, Credentials, certified_credentials
from zkbridge.tls.port_tls import PortTls

_log = structlog.get_logger()

LINES_MAX: Final = 10
"""The number of failed handshakes that are logged each second. Further ones are only counted."""
_NO_SUCH_FAMILY: Final = (errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL)


@final
class TlsListener(SecureClients):
    """Opens and closes the client ports that accept TLS."""

    def __init__(self, settings: TlsSettings, auth_rules: AuthRules, statistics: ServerStatistics) -> None:
        """Loads the certificates. Raises ConfigError if a file cannot be used."""
        self._settings: Final = settings
        self._auth_rules: Final = auth_rules
        self._statistics: Final = statistics
        self._tls: Final = PortTls(settings)
        if self._tls.unknown_suites:
            _log.warning("cipher_suites_ignored", suites=self._tls.unknown_suites, reason="unknown to OpenSSL")
        self._handshake_log: Final = _HandshakeLog(statistics)
        self._ports: Final[list[SecurePort]] = []
        self._port = -1

    def credentials_of(self, client: Connection, credentials: Credentials) -> Credentials:
        transport = client.transport
        ssl_object = None if transport is None else transport.get_extra_info("ssl_object")
        if ssl_object is None:
            if client.peer_host.startswith("127.") or client.peer_host == "0:0:0:0:0:0:0:1":
                self._statistics.plain_local_count += 1
            else:
                self._statistics.plain_remote_count += 1
            return credentials
        subject = self._tls.subject_of(ssl_object)
        return credentials if subject is None else certified_credentials(credentials, subject, self._auth_rules)

    @property
    def port(self) -> int:
        return self._port

    @property
    def waiting_count(self) -> int:
        return sum(port.waiting_count for port in self._ports)

    async def open(self, group: asyncio.TaskGroup, listener: Listener, backlog: int) -> str:
        """Opens the TLS-only port and returns its address. Raises OSError."""
        settings = self._settings
        assert settings.port is not None, "a TLS-only port is configured"
        host, self._port = await self._serve(group, listener, settings.host, settings.port, backlog, is_mixed=False)
        return f"{host}:{self._port}"

    async def open_mixed(
        self, group: asyncio.TaskGroup, listener: Listener, host: str, port: int, backlog: int
    ) -> tuple[str, int]:
        """Opens a port for both plaintext and TLS clients, and returns its address. Raises OSError."""
        return await self._serve(group, listener, host, port, backlog, is_mixed=True)

    async def _serve(
        self, group: asyncio.TaskGroup, listener: Listener, host: str, port: int, backlog: int, is_mixed: bool
    ) -> tuple[str, int]:
        sockets = await _listening_sockets(host, port, backlog if backlog > 0 else BACKLOG)
        new_client = cast(
            Callable[[], asyncio.Protocol], listener.make_client if is_mixed else listener.make_secure_client
        )
        for listening in sockets:
            secure_port = SecurePort(
                group,
                listening,
                self._tls.context,
                new_client if is_mixed else None,
                new_client,
                self._handshake_log,
                self._settings.handshake_timeout_ms / 1000,
                self._settings.handshakes_max,
            )
            secure_port.start()
            self._ports.append(secure_port)
        address = sockets[0].getsockname()
        return str(address[0]), int(address[1])

    def close(self) -> None:
        """Closes the ports. Connections that have finished their handshake stay open."""
        while self._ports:
            self._ports.pop().close()


async def _listening_sockets(host: str, port: int, backlog: int) -> list[socket.socket]:
    """Returns a listening socket for each address of the host. Raises OSError.

    Without a host there is one socket for each address family, so that IPv4 clients are not shown with IPv6 addresses.
    """
    found = await asyncio.get_running_loop().getaddrinfo(
        host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
    )
    sockets: list[socket.socket] = []
    failed: OSError | None = None
    # IPv4 comes first, because the first socket's address is the one that is logged.
    for family, address in sorted({(one[0], one[4][0]) for one in found}):
        # If the system chose the port, all sockets use the same one.
        chosen = port or (sockets[0].getsockname()[1] if sockets else 0)
        try:
            sockets.append(socket.create_server((str(address), chosen), family=family, backlog=backlog))
        except OSError as error:
            if error.errno not in _NO_SUCH_FAMILY:
                for opened in sockets:
                    opened.close()
                raise
            failed = error
    if not sockets:
        assert failed is not None, "getaddrinfo raises for a host without an address"
        raise failed
    return sockets


@final
class _HandshakeLog(HandshakeWitness):
    """Counts failed TLS handshakes, and logs up to `LINES_MAX` of them each second."""

    def __init__(self, statistics: ServerStatistics) -> None:
        self._statistics: Final = statistics
        self._second = 0
        self._line_count = 0

    def handshake_began(self) -> list[str]:
        return []

    def rejected(self, peer: str, server_name: str, reason: str) -> None:
        self._failed(peer, reason)

    def broken_off(self, peer: str, reason: str) -> None:
        self._failed(peer, reason)

    def exceeded(self) -> None:
        self._statistics.handshakes_exceeded_count += 1

    def _failed(self, peer: str, reason: str) -> None:
        self._statistics.handshakes_failed_count += 1
        second = int(asyncio.get_running_loop().time())
        if second != self._second:
            self._second = second
            self._line_count = 0
        self._line_count += 1
        if self._line_count <= LINES_MAX:
            _log.info("handshake_failed", peer=peer, reason=reason)
