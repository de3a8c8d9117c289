"""The client port: admits connections, routes their frames, and closes those that never establish a session.

Invariants:
1. At most `connections_max` connections are open, at most `connections_of_host_max` from one address (0: no limit).
2. A connection without a session is closed after `sessionless_timeout_ms`.
"""

from __future__ import annotations

import asyncio
import socket
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from typing import Any, Final, cast, final

import structlog
from mypy_extensions import mypyc_attr

from etcdcore.slicing import current_slicer
from zkbridge.protocol.connection import MASK_BYTES
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.connection.connection import Connection, ConnectionListener
from zkbridge.server.connection.pipeline import Intake
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.frontend.dispatcher import Dispatcher
from zkbridge.server.frontend.four_letter_replies import WordReplies
from zkbridge.server.frontend.handshakes import Handshakes
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.statistics import ServerStatistics
from zkbridge.sessions.credentials import AuthRules, Credentials, initial_credentials
from zkbridge.watches.table import WatchTable

_log = structlog.get_logger()

BACKLOG: Final = 1024


@mypyc_attr(allow_interpreted_subclasses=True)
class FourLetterHandler(ABC):
    """Answers four-letter words."""

    @abstractmethod
    def answer(self, word: str, mask: bytes, is_secure: bool) -> bytes | Iterator[bytes]:
        """Returns the reply to a four-letter word. `mask` is the trace mask that follows the word `stmk`.

        `is_secure` is True if the word arrived on the TLS-only port. In that case `cons` and similar words list the
        TLS-only port's connections.
        """

    @abstractmethod
    def allows(self, word: str) -> bool: ...


@mypyc_attr(allow_interpreted_subclasses=True)
class SecureClients(ABC):
    """The interface to the TLS ports: the identities in client certificates, the port number and pending handshakes."""

    @abstractmethod
    def credentials_of(self, client: Connection, credentials: Credentials) -> Credentials:
        """Returns `credentials` plus the identity in the client's certificate, if any. Called for every new client."""

    @property
    @abstractmethod
    def port(self) -> int:
        """The number of the TLS-only port, or -1 if there is none."""

    @property
    @abstractmethod
    def waiting_count(self) -> int:
        """The number of connections whose TLS handshake is in progress."""


@final
class Listener(ConnectionListener):
    """Accepts client connections. Passes connect requests to `Handshakes`, and all later requests to `Dispatcher`."""

    def __init__(
        self,
        *,
        connections: OpenConnections,
        dispatcher: Dispatcher,
        tracker: SessionTracker,
        watches: WatchTable,
        four_letter: FourLetterHandler,
        statistics: ServerStatistics,
        auth_rules: AuthRules,
        frame_bytes_max: int,
        connections_max: int,
        connections_of_host_max: int,
        sessionless_timeout_ms: int,
        intake: Intake,
        keeps_alive: bool = False,
        secure_clients: SecureClients | None = None,
    ) -> None:
        self._connections: Final = connections
        self._dispatcher: Final = dispatcher
        self._tracker: Final = tracker
        self._handshakes: Final = Handshakes(tracker, dispatcher, connections)
        self._watches: Final = watches
        self._four_letter: Final = four_letter
        self._statistics: Final = statistics
        self._auth_rules: Final = auth_rules
        self._frame_bytes_max: Final = frame_bytes_max
        self._connections_max: Final = connections_max
        self._connections_of_host_max: Final = connections_of_host_max
        self._sessionless_timeout_ms: Final = sessionless_timeout_ms
        self._intake: Final = intake
        self._keeps_alive: Final = keeps_alive
        self._secure_clients: Final = secure_clients
        self._server: asyncio.Server | None = None
        self._sessionless: Final[dict[Connection, int]] = {}
        self._word_replies: Final = WordReplies()

    # The socket

    async def listen(self, host: str, port: int, backlog: int) -> tuple[str, int]:
        """Opens the port and returns its address. Port 0 picks a free one. Raises OSError."""
        loop = asyncio.get_running_loop()
        server = await loop.create_server(
            cast(Callable[[], asyncio.Protocol], self.make_client),
            host or None,
            port,
            backlog=backlog if backlog > 0 else BACKLOG,
        )
        self._server = server
        # uvloop has a list here, but asyncio and the stubs have a tuple, and compiled code checks the type.
        sockets = cast(Any, server).sockets
        address = sockets[0].getsockname()
        return str(address[0]), int(address[1])

    def make_client(self) -> Connection:
        return Connection(
            self, self._connections.dirty, self._frame_bytes_max, self._intake, self._statistics.response_sizes
        )

    def make_secure_client(self) -> Connection:
        """Creates the connection for a client of the TLS-only port."""
        return Connection(
            self,
            self._connections.dirty,
            self._frame_bytes_max,
            self._intake,
            self._statistics.response_sizes,
            is_secure=True,
        )

    def stop_accepting(self) -> None:
        """Closes the listening socket. Open connections stay open."""
        if self._server is not None:
            self._server.close()

    # ConnectionListener

    def client_connected(self, client: Connection) -> None:
        # TCP_NODELAY is on: uvloop and asyncio set it on every TCP connection themselves.
        host_count = self._connections.add(client)
        if len(self._connections.clients) > self._connections_max:
            self._refuse(client, f"{self._connections_max} connections are open, which is this server's limit")
        elif self._connections_of_host_max and host_count >= self._connections_of_host_max:
            self._refuse(client, f"{host_count} connections from this address, maxClientCnxns allows no more")
        else:
            if self._keeps_alive and client.transport is not None:
                socket_ = client.transport.get_extra_info("socket")
                socket_.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            credentials = initial_credentials(client.peer_host, self._auth_rules)
            if self._secure_clients is not None:
                credentials = self._secure_clients.credentials_of(client, credentials)
            client.admitted(wall_ms(), credentials)
            self._sessionless[client] = monotonic_ms()

    def _refuse(self, client: Connection, reason: str) -> None:
        self._statistics.connections_refused_count += 1
        _log.warning("connection_refused", peer=client.peer, reason=reason)
        client.abort()

    def frames_received(self, client: Connection, frames: list[bytes]) -> None:
        self._statistics.received_count += len(frames)
        if client.session is not None:
            self._dispatcher.receive(client, frames)
            return
        if client.is_connecting:
            client.hold(frames)
            return
        self._statistics.connection_request_count += 1
        client.begin_handshake(frames[1:])
        self._handshakes.receive(client, frames[0])

    def session_established(self, client: Connection) -> None:
        self._sessionless.pop(client, None)

    def four_letter_word_received(self, client: Connection, word: str, mask: bytes) -> None:
        if word == "stmk" and len(mask) < MASK_BYTES and self._four_letter.allows(word):
            return  # The mask has not arrived yet. A word that is not allowed is refused without it.
        # The word is counted and reading stops before the reply, since ZooKeeper's `srvr` and `stat` show that state.
        self._statistics.received_count += 1
        client.counts.record_received(1)
        client.stop_reading()
        self._word_replies.send(client, self._four_letter.answer(word, mask, client.is_secure))

    def flush_dirty(self) -> None:
        self._connections.flush_dirty()

    def client_writable(self, client: Connection) -> None:
        """Resumes serving a client that was paused, either because its socket was full or to let other clients run."""
        if client.session is not None:
            self._dispatcher.resubmit(client)
        else:
            self._word_replies.resume(client)
        client.flush()
        client.resume_if_drained()

    def client_disconnected(self, client: Connection) -> None:
        if not self._connections.remove(client):
            return
        self._sessionless.pop(client, None)
        self._handshakes.forget(client)
        self._word_replies.forget(client)
        is_sweeping = self._watches.needs_sweep
        self._watches.drop(client)
        if not is_sweeping:
            self._sweep_watches()
        self._tracker.detach(client)

    def _sweep_watches(self) -> None:
        while self._watches.needs_sweep:
            slicer = current_slicer()
            if not slicer.has_time():
                slicer.defer(self._sweep_watches)
                return
            self._watches.sweep()

    # Timeouts

    def close_silent(self, now_ms: int) -> None:
        """Ends connections that have been open for too long without a session."""
        limit_ms = now_ms - self._sessionless_timeout_ms
        for client, since_ms in list(self._sessionless.items()):
            if since_ms > limit_ms:
                break  # The entries are in order of arrival.
            del self._sessionless[client]
            self._statistics.sessionless_expired_count += 1
            _log.info("client_never_spoke", peer=client.peer, timeout_ms=self._sessionless_timeout_ms)
            client.abort()

    async def serve(self) -> None:
        """Once a second, closes the connections that have been without a session for too long."""
        while True:
            await asyncio.sleep(1)
            self.close_silent(monotonic_ms())
