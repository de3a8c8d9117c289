"""Accepts TLS connections on a listening socket, and optionally plaintext connections too.

asyncio's servers do not report failed handshakes. This module awaits each handshake, so that the log shows which client
was rejected and why, as etcd's log does.

On a port that accepts both kinds, the first byte identifies TLS, as in etcd's cmux: a TLS client starts with 0x16, and
no HTTP request does. The byte is only peeked at, so the protocol that takes over the connection still receives it.

Invariants:
1. A connection that has sent nothing costs only a socket and a timer. TLS buffers are allocated at its first byte.
2. A client has `patience_s` seconds to send its first byte, and the same time again to finish the handshake.
3. At most `waiting_max` connections may be without a successful handshake. At that limit, a new connection evicts the
   oldest connection that has sent nothing. If all have sent something, the new connection is closed.
4. At most HANDSHAKES_PER_ITERATION handshakes start in one event-loop iteration, so a burst does not delay other
   clients.
"""

import asyncio
import contextlib
import errno
import socket
import ssl
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Final, final

from etcdcore.logs.logger import get_logger
from etcdcore.rpc.peer_names import peer_of_address
from etcdcore.tls.context import capture_alert

_log = get_logger()

TLS_HANDSHAKE: Final = b"\x16"
ACCEPTS_MAX: Final = 100
"""The number of connections accepted in one event-loop iteration."""
HANDSHAKES_PER_ITERATION: Final = 4
"""The limit on TLS handshakes that start in one event-loop iteration.

The limit is small, because the RSA signature of one handshake takes up to a millisecond.
"""
WAITING_MAX: Final = 4096
TLS_SHUTDOWN_S: Final = 5.0
"""How long to wait for the peer's TLS shutdown before closing the socket."""
LINGER_S: Final = 0.5
"""How long the socket of a refused client stays open, so that the client can read the TLS alert."""
ACCEPT_RETRY_S: Final = 1.0
"""How long to stop accepting after the process has run out of file descriptors or memory."""
_TLS_TEXTS: Final = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "tls: client didn't provide a certificate",
    "HTTP_REQUEST": "tls: first record does not look like a TLS handshake",
    "WRONG_VERSION_NUMBER": "tls: first record does not look like a TLS handshake",
    "UNSUPPORTED_PROTOCOL": "tls: client offered only unsupported versions",
    "TLSV1_ALERT_UNKNOWN_CA": "remote error: tls: unknown certificate authority",
}
"""Maps OpenSSL's error reasons to Go's messages, which operators know from etcd's log."""
_NO_RESOURCES: Final = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)


class HandshakeWitness(ABC):
    """Observes the TLS handshakes of a `SecurePort` and reports those that fail."""

    @abstractmethod
    def handshake_began(self) -> list[str]:
        """Returns an empty list that will receive the server name (SNI) which the client requests in its TLS handshake.

        Must be called just before the handshake, in the task that runs the handshake.
        """

    @abstractmethod
    def rejected(self, peer: str, server_name: str, reason: str) -> None:
        """Reports a handshake that failed with a TLS error. `peer` is `host:port` or `unix`."""

    def broken_off(self, peer: str, reason: str) -> None:
        """Reports a client that timed out or disconnected during the handshake, as scanners and health probes do."""
        _log.debug("handshake_failed", peer=peer, reason=reason)

    def exceeded(self) -> None:
        """Reports that a connection was closed because too many connections were waiting for their TLS handshake."""
        _log.debug("handshake_refused", reason="too many pending handshakes")


@final
class SecurePort:
    """Accepts connections on a listening socket and runs their TLS handshakes.

    Each handshake is a task in `group`. Plaintext connections are also accepted if the constructor gets the protocol
    factory `new_plain`.
    """

    def __init__(
        self,
        group: asyncio.TaskGroup,
        listening: socket.socket,
        tls: ssl.SSLContext,
        new_plain: Callable[[], asyncio.Protocol] | None,
        new_secure: Callable[[], asyncio.Protocol],
        witness: HandshakeWitness | None,
        patience_s: float,
        waiting_max: int = WAITING_MAX,
    ) -> None:
        self._group: Final = group
        self._listening: Final = listening
        self._tls: Final = tls
        self._new_plain: Final = new_plain
        self._new_secure: Final = new_secure
        self._observer: Final = witness
        self._timeout_s: Final = patience_s
        self._waiting_max: Final = waiting_max
        self._loop: Final = asyncio.get_running_loop()
        self._silent: Final[dict[socket.socket, asyncio.TimerHandle]] = {}
        self._due: Final[deque[tuple[socket.socket, object]]] = deque()
        self._handshakes: Final[set[asyncio.Task[None]]] = set()
        self._settled_count = 0
        """The number of tasks in `_handshakes` that are not running a TLS handshake.

        Such a task is setting up a plaintext connection, or is sending a TLS alert after a failed handshake.
        """
        self._is_closed = False

    @property
    def waiting_count(self) -> int:
        """The number of connections that have sent nothing yet or have not finished their handshake."""
        return self._open_count - self._settled_count

    @property
    def _open_count(self) -> int:
        return len(self._silent) + len(self._due) + len(self._handshakes)

    def start(self) -> None:
        self._listening.setblocking(False)
        self._loop.add_reader(self._listening, self._accept)

    def close(self) -> None:
        """Stops accepting connections, and closes the connections whose TLS handshake has not completed."""
        self._is_closed = True
        self._loop.remove_reader(self._listening)
        self._listening.close()
        for connection in list(self._silent):
            self._forget(connection)
            connection.close()
        while self._due:
            self._due.popleft()[0].close()
        for handshake in self._handshakes:
            handshake.cancel()

    def _accept(self) -> None:
        for _ in range(ACCEPTS_MAX):
            try:
                connection, address = self._listening.accept()
            except (BlockingIOError, InterruptedError, ConnectionAbortedError):
                return
            except OSError as error:
                if error.errno not in _NO_RESOURCES:
                    raise
                _log.warning("accept_failed", reason=error.strerror, again_s=ACCEPT_RETRY_S)
                self._loop.remove_reader(self._listening)
                self._loop.call_later(ACCEPT_RETRY_S, self._accept_again)
                return
            if self._open_count >= self._waiting_max and not self._evict_silent():
                connection.close()
                continue
            connection.setblocking(False)
            self._silent[connection] = self._loop.call_later(self._timeout_s, self._disconnect, connection)
            self._loop.add_reader(connection, self._first_byte_received, connection, address)

    def _evict_silent(self) -> bool:
        """Closes the oldest connection that has not sent a byte yet (invariant 3). Returns False if there is none."""
        if self._observer is not None:
            self._observer.exceeded()
        for oldest in self._silent:
            self._disconnect(oldest)
            return True
        return False

    def _accept_again(self) -> None:
        if not self._is_closed:
            self._loop.add_reader(self._listening, self._accept)

    def _first_byte_received(self, connection: socket.socket, address: object) -> None:
        try:
            first = connection.recv(1, socket.MSG_PEEK)
        except (BlockingIOError, InterruptedError):
            return
        except OSError:
            first = b""
        if not first:
            self._disconnect(connection)
            return
        self._forget(connection)
        if first != TLS_HANDSHAKE and self._new_plain is not None:
            self._begin(self._take_plain(connection, self._new_plain))
            return
        self._due.append((connection, address))
        if len(self._due) == 1:
            self._loop.call_soon(self._begin_due)

    def _begin_due(self) -> None:
        for _ in range(min(HANDSHAKES_PER_ITERATION, len(self._due))):  # Invariant 4.
            self._begin(self._handshake(*self._due.popleft()))
        if self._due:
            self._loop.call_soon(self._begin_due)

    def _begin(self, handing_over: Coroutine[None, None, None]) -> None:
        task = self._group.create_task(handing_over, name="connection accepted")
        self._handshakes.add(task)
        task.add_done_callback(self._handshakes.discard)

    async def _take_plain(self, connection: socket.socket, new_plain: Callable[[], asyncio.Protocol]) -> None:
        self._settled_count += 1
        try:
            await self._loop.connect_accepted_socket(new_plain, connection)
        except OSError as error:
            _log.debug("connection_lost_early", reason=str(error))
            connection.close()
        finally:
            self._settled_count -= 1

    async def _handshake(self, connection: socket.socket, address: object) -> None:
        try:
            # A failed handshake closes the transport's socket, so keep a duplicate for sending the alert.
            spare = connection.dup()
        except OSError as error:
            connection.close()
            _log.debug("handshake_failed", reason=str(error))
            return
        names = [] if self._observer is None else self._observer.handshake_began()
        alert = capture_alert()
        try:
            await self._loop.connect_accepted_socket(
                self._new_secure,
                connection,
                ssl=self._tls,
                ssl_handshake_timeout=self._timeout_s,
                ssl_shutdown_timeout=TLS_SHUTDOWN_S,
            )
        except OSError as error:
            # ssl.SSLError is an OSError; the transport is closed by now.
            connection.close()
            if self._observer is None:
                _log.debug("handshake_failed", reason=str(error) or type(error).__name__)
            elif isinstance(error, ssl.SSLError):
                self._observer.rejected(peer_of_address(address), names[-1] if names else "", _reason(error))
            else:
                self._observer.broken_off(peer_of_address(address), str(error) or type(error).__name__)
            if alert.data:
                await self._send_alert(spare, alert.data)
        finally:
            spare.close()

    async def _send_alert(self, connection: socket.socket, alert: bytes) -> None:
        """Sends a TLS alert to a rejected client, and waits briefly before closing the socket.

        The client may still be sending. A closed socket would answer with a TCP reset, and the client would then lose
        the alert before reading it.
        """
        self._settled_count += 1
        try:
            with contextlib.suppress(OSError):
                connection.send(alert)  # These few bytes always fit in the socket buffer.
                connection.shutdown(socket.SHUT_WR)
                await asyncio.sleep(LINGER_S)
        finally:
            self._settled_count -= 1

    def _disconnect(self, connection: socket.socket) -> None:
        self._forget(connection)
        connection.close()

    def _forget(self, connection: socket.socket) -> None:
        self._loop.remove_reader(connection)
        self._silent.pop(connection).cancel()


def _reason(error: ssl.SSLError) -> str:
    """Describes a TLS error, in the words of Go's TLS library where an equivalent message is known."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"tls: failed to verify certificate: {error.verify_message}"
    return _TLS_TEXTS.get(error.reason, str(error))
