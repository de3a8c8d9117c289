"""A connection that a peer has opened to this member: delivers the peer's messages and data, and answers pings."""

import asyncio
from abc import ABC, abstractmethod
from typing import Final, Protocol, cast, final

from etcdcore.errors import DecodeError
from etcdcore.raft.encoding import decode_message
from etcdcore.raft.messages import Message
from etcdcore.rpc.peer_names import peer_of
from etcdcore.transport.counts import PeerCounts
from etcdcore.transport.frames import DATA, MESSAGE, PING, PONG, URGENT, FrameReader, Outbox
from etcdcore.transport.hello import FOR_SNAPSHOT, PREFACE, Answer, Hello, decode_hello, encode_answer, split_object

HELLO_TIMEOUT_S: Final = 10.0


class LinkAcceptor(Protocol):
    """Decides whether to accept a peer's connection, and takes over the accepted ones."""

    def greet(self, hello: Hello, address: str) -> Answer:
        """Accepts or refuses a peer's handshake. An accepted connection then goes to `take_link` or `take_snapshot`."""

    def take_link(self, link: "IncomingLink", hello: Hello) -> "LinkReceiver":
        """Takes over an accepted connection for Raft messages, and returns the object that will receive them."""

    def take_snapshot(self, transport: asyncio.Transport, hello: Hello, data: bytes) -> None:
        """Takes over an accepted connection on which a peer sends a snapshot.

        `data` holds the bytes already received after the handshake. The implementation must call
        `transport.set_protocol` before returning.
        """


class LinkReceiver(ABC):
    """Receives the messages and data that arrive on one incoming peer connection."""

    @property
    @abstractmethod
    def counts(self) -> PeerCounts:
        """The traffic counters of the peer that opened the connection."""

    @abstractmethod
    def messages_received(self, messages: list[Message]) -> None:
        """Receives the Raft messages that arrived together."""

    @abstractmethod
    def data_received(self, body: bytes) -> None:
        """Receives one record of application data from the peer.

        `body` is a connection's sequence number followed by the data. The implementation uses the number to discard
        data that was sent before a reconnect (see `outgoing.LINK`).
        """

    @abstractmethod
    def incoming_lost(self, link: "IncomingLink") -> None:
        """Called when the incoming connection has closed."""


@final
class IncomingLink:
    """The accepting end of a peer connection: reads the handshake, then the frames.

    It implements `asyncio.Protocol` without inheriting from it, because mypyc cannot compile a class with that base.
    """

    def __init__(self, acceptor: LinkAcceptor) -> None:
        self._acceptor: Final = acceptor
        self._transport: asyncio.Transport | None = None
        self._receiver: LinkReceiver | None = None
        self._reader: Final = FrameReader()
        self._outbox: Final = Outbox()
        self._early = b""
        self._is_answered = False
        """True once the handshake was answered. It prevents a second answer if TLS delivers more data after a close."""
        self._timer: asyncio.TimerHandle | None = None

    def begin(self, transport: asyncio.Transport, data: bytes) -> None:
        """Takes over a connection that began with PREFACE. `data` holds the bytes received so far."""
        self._transport = transport
        self._timer = asyncio.get_running_loop().call_later(HELLO_TIMEOUT_S, self.abort)
        transport.set_protocol(cast(asyncio.BaseProtocol, self))
        self.data_received(data)

    def data_received(self, data: bytes) -> None:
        receiver = self._receiver
        try:
            if receiver is None:
                if not self._is_answered:
                    self._early += data
                    self._read_hello()
                return
            receiver.counts.received_bytes += len(data)
            self._receive_frames(receiver, data)
        except DecodeError as error:
            if receiver is not None:
                receiver.counts.received_failures += 1
            self._refuse(Answer(0, str(error), "protocol"))

    def eof_received(self) -> bool:
        return False

    def pause_writing(self) -> None:
        """Ignores asyncio's signal that the write buffer is full.

        The buffer cannot grow far. This end writes only replies to pings, and a peer that does not receive those
        replies disconnects.
        """

    def resume_writing(self) -> None:
        pass

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self._end_timer()
        if self._receiver is not None:
            self._receiver.incoming_lost(self)

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    def _read_hello(self) -> None:
        if len(self._early) < len(PREFACE):
            return
        if not self._early.startswith(PREFACE):
            raise DecodeError(f"expected {PREFACE!r} first, got {self._early[: len(PREFACE)]!r}")
        found = split_object(self._early[len(PREFACE) :])
        transport = self._transport
        if found is None or transport is None:
            return
        hello = decode_hello(found[0])
        self._early = b""
        self._is_answered = True
        self._end_timer()
        answer = self._acceptor.greet(hello, peer_of(transport))
        if answer.refusal:
            self._refuse(answer)
            return
        transport.write(encode_answer(answer))
        if hello.purpose == FOR_SNAPSHOT:
            self._acceptor.take_snapshot(transport, hello, found[1])
            return
        self._receiver = self._acceptor.take_link(self, hello)
        if found[1]:
            self.data_received(found[1])

    def _receive_frames(self, receiver: LinkReceiver, data: bytes) -> None:
        messages: list[Message] = []
        for kind, body in self._reader.receive_bytes(data):
            if kind == MESSAGE:
                messages.append(decode_message(body))
            elif kind == PING:
                self._outbox.add(URGENT, PONG, body)
            elif kind == DATA:
                # Keep the sender's order of messages and data, although nothing depends on it.
                if messages:
                    receiver.messages_received(messages)
                    messages = []
                receiver.data_received(body)
        if messages:
            receiver.messages_received(messages)
        frame = self._outbox.take_frame()
        if frame and self._transport is not None:
            receiver.counts.sent_bytes += len(frame)
            self._transport.write(frame)

    def _refuse(self, answer: Answer) -> None:
        """Closes the connection. During the handshake, first sends the refusal `answer` to the peer."""
        transport = self._transport
        if transport is not None and not transport.is_closing():
            if self._receiver is None:
                transport.write(encode_answer(answer))
                transport.close()
            else:
                transport.abort()

    def _end_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
