"""A connection that a peer has opened to this member. It delivers the peer's records, and answers its pings."""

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
        """Accepts or refuses a hello. An accepted connection is then passed to `take_link` or `take_snapshot`."""

    def take_link(self, link: "IncomingLink", hello: Hello) -> "LinkReceiver":
        """Adopts a connection for messages, and returns the receiver of its records."""

    def take_snapshot(self, transport: asyncio.Transport, hello: Hello, data: bytes) -> None:
        """Adopts a connection for a snapshot. It must set its own protocol on `transport` before it returns."""


class LinkReceiver(ABC):
    """Receives the records of one incoming link."""

    @property
    @abstractmethod
    def counts(self) -> PeerCounts:
        """The statistics of the link's peer."""

    @abstractmethod
    def messages_received(self, messages: list[Message]) -> None:
        """Receives the Raft messages that arrived together."""

    @abstractmethod
    def data_received(self, body: bytes) -> None:
        """Receives the body of a DATA record."""

    @abstractmethod
    def incoming_lost(self, link: "IncomingLink") -> None:
        """Called when the link has closed."""


@final
class IncomingLink:
    """The accepting end of a peer connection: reads the hello, then the frames.

    It implements `asyncio.Protocol` without inheriting from it, because a compiled class cannot have that base.
    """

    def __init__(self, acceptor: LinkAcceptor) -> None:
        self._acceptor: Final = acceptor
        self._transport: asyncio.Transport | None = None
        self._receiver: LinkReceiver | None = None
        self._reader: Final = FrameReader()
        self._outbox: Final = Outbox()
        self._early = b""
        self._is_answered = False
        """A hello is answered once. A TLS transport still delivers what it has decrypted after it was closed."""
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
        """Does nothing: only pongs are written here, and a peer that receives none closes the connection."""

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
        """Sends the refusal and closes the connection. An established link is aborted instead."""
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
