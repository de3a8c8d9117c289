"""A listening socket that takes connections with TLS, and plain ones too if it is told what to do with them.

The loop's own servers say nothing of a handshake that fails; here each is awaited, so that the log can tell who was
turned away and why, as etcd's does.

Where both kinds come in they are told apart by the first byte, as etcd's cmux does: a TLS client speaks first, and its
first byte is 0x16; no byte of HTTP is. The byte is looked at and left in the socket, so that whoever gets the
connection reads all of it.

Invariants:
1. Who has said nothing yet costs a socket and a timer; buffers for TLS come with the first byte.
2. A connection is through within `patience_s` for its first byte and as much again for its handshake, or it is cut.
3. At most `waiting_max` are not through, with those that are told why they are refused. One more closes that which has
   been silent for longest, else itself.
4. At most HANDSHAKES_A_TURN begin in one turn of the loop, so a crowd that comes at once holds nobody else up.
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
from etcdcore.tls.context import expect_last_words

_log = get_logger()

TLS_HANDSHAKE: Final = b"\x16"
ACCEPTS_MAX: Final = 100
"""Connections taken in one turn of the loop."""
HANDSHAKES_A_TURN: Final = 4
"""The signature of one takes up to a millisecond with a key of RSA."""
WAITING_MAX: Final = 4096
GOODBYE_S: Final = 5.0
"""How long the other side may take to say goodbye before its socket goes."""
LINGER_S: Final = 0.5
"""How long the socket of a refused client stays, so that it can read why."""
REST_S: Final = 1.0
"""After the process ran out of files or memory, so long until connections are taken again."""
_TLS_TEXTS: Final = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "tls: client didn't provide a certificate",
    "HTTP_REQUEST": "tls: first record does not look like a TLS handshake",
    "WRONG_VERSION_NUMBER": "tls: first record does not look like a TLS handshake",
    "UNSUPPORTED_PROTOCOL": "tls: client offered only unsupported versions",
    "TLSV1_ALERT_UNKNOWN_CA": "remote error: tls: unknown certificate authority",
}
"""Go's words for what OpenSSL calls so: people look for them in etcd's log."""
_NO_RESOURCES: Final = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)


class HandshakeWitness(ABC):
    """Hears of handshakes that fail."""

    @abstractmethod
    def handshake_began(self) -> list[str]:
        """In the task of one handshake: what comes back has the name that the client asks for, once it has."""

    @abstractmethod
    def rejected(self, peer: str, server_name: str, reason: str) -> None:
        """`peer` as in `peer_of`."""

    def broken_off(self, peer: str, reason: str) -> None:
        """Who went away in between, as port scanners and probes of load balancers do, or was too slow."""
        _log.debug("handshake_failed", peer=peer, reason=reason)

    def exceeded(self) -> None:
        """There was one more than `waiting_max`, and one was closed."""
        _log.debug("handshake_refused", reason="too many connections have not finished theirs")


@final
class SecurePort:
    """From `start` to `close`. Tasks of the group do the handshakes. Without `new_plain`, TLS alone is spoken."""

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
        self._witness: Final = witness
        self._patience_s: Final = patience_s
        self._waiting_max: Final = waiting_max
        self._loop: Final = asyncio.get_running_loop()
        self._silent: Final[dict[socket.socket, asyncio.TimerHandle]] = {}
        self._due: Final[deque[tuple[socket.socket, object]]] = deque()
        self._handshakes: Final[set[asyncio.Task[None]]] = set()
        self._settled_count = 0
        """Tasks of plain connections, and of handshakes that have failed, whose clients still have to read why."""
        self._is_closed = False

    @property
    def waiting_count(self) -> int:
        """Those who have said nothing yet, and those whose handshake is not done."""
        return self._open_count - self._settled_count

    @property
    def _open_count(self) -> int:
        return len(self._silent) + len(self._due) + len(self._handshakes)

    def start(self) -> None:
        self._listening.setblocking(False)
        self._loop.add_reader(self._listening, self._accept)

    def close(self) -> None:
        """No more connections; those that are not known yet are cut."""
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
                _log.warning("accept_failed", reason=error.strerror, again_s=REST_S)
                self._loop.remove_reader(self._listening)
                self._loop.call_later(REST_S, self._accept_again)
                return
            if self._open_count >= self._waiting_max and not self._make_room():
                connection.close()
                continue
            connection.setblocking(False)
            self._silent[connection] = self._loop.call_later(self._patience_s, self._cut, connection)
            self._loop.add_reader(connection, self._first_byte_came, connection, address)

    def _make_room(self) -> bool:
        """Whether a further connection may come in (I3): then the oldest of those without a word is gone."""
        if self._witness is not None:
            self._witness.exceeded()
        for oldest in self._silent:
            self._cut(oldest)
            return True
        return False

    def _accept_again(self) -> None:
        if not self._is_closed:
            self._loop.add_reader(self._listening, self._accept)

    def _first_byte_came(self, connection: socket.socket, address: object) -> None:
        try:
            first = connection.recv(1, socket.MSG_PEEK)
        except (BlockingIOError, InterruptedError):
            return
        except OSError:
            first = b""
        if not first:
            self._cut(connection)
            return
        self._forget(connection)
        if first != TLS_HANDSHAKE and self._new_plain is not None:
            self._begin(self._take_plain(connection, self._new_plain))
            return
        self._due.append((connection, address))
        if len(self._due) == 1:
            self._loop.call_soon(self._begin_due)

    def _begin_due(self) -> None:
        for _ in range(min(HANDSHAKES_A_TURN, len(self._due))):  # I4
            self._begin(self._shake_hands(*self._due.popleft()))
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

    async def _shake_hands(self, connection: socket.socket, address: object) -> None:
        names = [] if self._witness is None else self._witness.handshake_began()
        words = expect_last_words()
        # The transport closes its socket with the handshake that fails.
        spare = connection.dup()
        try:
            await self._loop.connect_accepted_socket(
                self._new_secure,
                connection,
                ssl=self._tls,
                ssl_handshake_timeout=self._patience_s,
                ssl_shutdown_timeout=GOODBYE_S,
            )
        except OSError as error:
            # ssl.SSLError is an OSError; the transport is closed by now.
            connection.close()
            if self._witness is None:
                _log.debug("handshake_failed", reason=str(error) or type(error).__name__)
            elif isinstance(error, ssl.SSLError):
                self._witness.rejected(peer_of_address(address), names[-1] if names else "", _reason(error))
            else:
                self._witness.broken_off(peer_of_address(address), str(error) or type(error).__name__)
            if words.said:
                await self._say(spare, words.said)
        finally:
            spare.close()

    async def _say(self, connection: socket.socket, words: bytes) -> None:
        """Why a client may not come in. It goes on sending until it has read that: what meets a closed socket would be
        answered by a reset, over which the words are lost."""
        self._settled_count += 1
        try:
            with contextlib.suppress(OSError):
                connection.send(words)  # a few bytes, for which there is always room
                connection.shutdown(socket.SHUT_WR)
                await asyncio.sleep(LINGER_S)
        finally:
            self._settled_count -= 1

    def _cut(self, connection: socket.socket) -> None:
        self._forget(connection)
        connection.close()

    def _forget(self, connection: socket.socket) -> None:
        self._loop.remove_reader(connection)
        self._silent.pop(connection).cancel()


def _reason(error: ssl.SSLError) -> str:
    """In Go's words where we know them."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"tls: failed to verify certificate: {error.verify_message}"
    return _TLS_TEXTS.get(error.reason, str(error))
