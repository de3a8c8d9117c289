"""A connection that a peer has made to this member: what the peer sends comes there, and pings go back."""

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
    """Decides who comes in, and is told what they bring."""

    def greet(self, hello: Hello, address: str) -> Answer:
        """Who is not refused is taken by one of the next two calls."""

    def take_link(self, link: "IncomingLink", hello: Hello) -> "LinkReceiver":
        """For messages."""

    def take_snapshot(self, transport: asyncio.Transport, hello: Hello, data: bytes) -> None:
        """Takes the connection over. It sets its own protocol before it returns, or events would come here."""


class LinkReceiver(ABC):
    """The peer behind a link."""

    @property
    @abstractmethod
    def counts(self) -> PeerCounts:
        """What is counted for that peer."""

    @abstractmethod
    def messages_received(self, messages: list[Message]) -> None:
        """What came at once."""

    @abstractmethod
    def data_received(self, body: bytes) -> None:
        """A record of kind DATA."""

    @abstractmethod
    def incoming_lost(self, link: "IncomingLink") -> None:
        """Nothing more comes there."""


@final
class IncomingLink:
    """Takes over a connection that began with PREFACE: see `begin`. The loop takes it for an `asyncio.Protocol` by its
    methods: the compiler allows no base of Python's own."""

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
        """`data` is what came so far."""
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
        """Only answers to pings are written here. A peer that takes none of them gives the connection up."""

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
                # In the order in which the sender gave them away, though none of ours depends on it.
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
        """Says why, and closes once that has left."""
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
