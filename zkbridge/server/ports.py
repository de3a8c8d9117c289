"""Opens and closes a server's ports: the client ports, with or without TLS, and the monitoring ports."""

from __future__ import annotations

import asyncio
import contextlib
import resource
from typing import TYPE_CHECKING, Final, final

from zkbridge.server.connection.pipeline import Intake
from zkbridge.server.frontend.listener import Listener
from zkbridge.server.mode import Mode
from zkbridge.server.monitoring.four_letter import LiveFourLetterHandler, LiveStatus
from zkbridge.server.state import ServerState

if TYPE_CHECKING:
    from zkbridge.admin.http_port import HttpPort
    from zkbridge.server.frontend.tls_listener import TlsListener

SPARE_DESCRIPTORS: Final = 64
"""The number of file descriptors that are reserved for purposes other than client connections."""


@final
class ServerPorts:
    """Opens and closes the server's client ports and monitoring ports.

    `status` supplies the answers to four-letter words, health probes and monitoring requests.
    """

    def __init__(self, mode: Mode) -> None:
        state, config = mode.state, mode.state.config
        self._state: Final = state
        self._tls_listener: Final = _new_tls_listener(state)
        self._http_ports: list[HttpPort] = []
        self.status: Final = LiveStatus(mode, self._tls_listener)
        self.listener: Final = Listener(
            connections=state.connections,
            dispatcher=mode.dispatcher,
            tracker=mode.tracker,
            watches=state.watches,
            four_letter=LiveFourLetterHandler(self.status, config.whitelist),
            statistics=state.statistics,
            auth_rules=state.auth_rules,
            frame_bytes_max=config.jute_maxbuffer,
            connections_max=_connections_max(config.max_cnxns),
            connections_of_host_max=config.max_client_cnxns,
            sessionless_timeout_ms=config.sessionless_timeout_ms,
            intake=Intake(mode.committer, config.global_outstanding_limit),
            keeps_alive=config.client_keep_alive,
            secure_clients=self._tls_listener,
        )

    async def open_monitoring(self) -> None:
        """Opens the AdminServer and the metrics port, if they are configured. Raises OSError."""
        admin, metrics = self._state.config.admin, self._state.config.metrics
        if admin is None and metrics is None:
            return
        # Imported late, so that a server without these ports does not load the HTTP library.
        from zkbridge.admin.ports import open_ports

        self._http_ports = await open_ports(admin, metrics, self.status, self._state.auth_rules)

    async def open_for_clients(self, group: asyncio.TaskGroup) -> str:
        """Opens the client ports, and returns their addresses for the log. Raises OSError."""
        config, tls_listener, tls = self._state.config, self._tls_listener, self._state.config.tls
        addresses = []
        # The TLS port opens first, because health checks take a reply on the plaintext port to mean that all are open.
        if tls_listener is not None and tls is not None and tls.port is not None:
            try:
                addresses.append(f"{await tls_listener.open(group, self.listener, config.client_backlog)} with TLS")
            except OSError as error:
                remedy = "--secure-client-addr (in a zoo.cfg secureClientPort, secureClientPortAddress)"
                raise _unavailable(tls.host, tls.port, remedy, error) from error
        if config.client_port is not None:
            wanted = config.client_host, config.client_port, config.client_backlog
            try:
                if tls_listener is not None and tls is not None and tls.is_mixed:
                    host, port = await tls_listener.open_mixed(group, self.listener, *wanted)
                else:
                    host, port = await self.listener.listen(*wanted)
            except OSError as error:
                remedy = "--client-addr (in a zoo.cfg clientPort, clientPortAddress, server.N)"
                raise _unavailable(config.client_host, config.client_port, remedy, error) from error
            self._state.connections.opened_at(port)
            addresses.insert(0, f"{host}:{port}")
        return ", ".join(addresses)

    def stop_accepting(self) -> None:
        """Closes the client ports. Open connections stay open."""
        self.listener.stop_accepting()
        if self._tls_listener is not None:
            self._tls_listener.close()

    async def close(self) -> None:
        """Closes all ports and connections."""
        self.stop_accepting()
        self._state.connections.flush_dirty()
        self._state.connections.close()
        for port in self._http_ports:
            await port.close()


def _new_tls_listener(state: ServerState) -> TlsListener | None:
    if state.config.tls is None:
        return None
    # Imported late, so that a server without TLS does not load its libraries.
    from zkbridge.server.frontend.tls_listener import TlsListener

    return TlsListener(state.config.tls, state.auth_rules, state.statistics)


def _unavailable(host: str, port: int, remedy: str, error: OSError) -> OSError:
    reason = error.strerror or error
    return OSError(f"clients can't be served at {host or '*'}:{port}: {reason}; give another address by {remedy}")


def _connections_max(configured: int) -> int:
    """Increases the process's file descriptor limit as far as allowed, and returns how many clients may connect.

    The result is the number of descriptors available for clients, but at most `configured` (0 means no limit).
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < hard:
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
            soft = hard
    allowed = max(soft - SPARE_DESCRIPTORS, 1)
    return min(configured, allowed) if configured else allowed
