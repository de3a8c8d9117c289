"""The connection that this member opens to send Raft messages and application data to a peer.

After the handshake, the peer sends only replies to pings on this connection.
"""

import asyncio
from abc import ABC, abstractmethod
from struct import Struct
from typing import Final, cast, final

from mypy_extensions import trait

from etcdcore.errors import DecodeError
from etcdcore.raft.messages import Message
from etcdcore.transport.batches import Encoder, lane_of
from etcdcore.transport.counts import PeerCounts
from etcdcore.transport.frames import BULK, DATA, PING, PONG, URGENT, FrameReader, Outbox
from etcdcore.transport.hello import Answer, Hello, decode_answer, encode_hello, split_object

WAITING_BYTES_MAX: Final = 64 << 20
"""The limit on the bytes queued for a peer at one priority, urgent or bulk.

Further messages are dropped, and Raft sends them again later.
"""
DATA_WAITING_BYTES_MAX: Final = 16 << 20
"""The queue size above which application data is refused. `send_data` then returns False."""
_TIME: Final = Struct(">d")
LINK: Final = Struct(">Q")
"""The encoding of the number that precedes application data, so that data from before a reconnect can be discarded.

Two members have one connection in each direction, and each member numbers the connections that it opens. Example:
1. B opens its connection 7 to A.
2. A sends data to B, tagged with 7.
3. Before the data arrives, B reconnects with connection 8. B then discards the data tagged with 7.
"""


@trait
class LinkOwner(ABC):
    """The owner of an outgoing peer connection. It is notified once when an established connection closes."""

    @abstractmethod
    def outgoing_lost(self, link: "OutgoingLink", reason: str) -> None:
        """Called when the outgoing connection has closed."""


@final
class OutgoingLink:
    """The dialing end of a peer connection. Callers `add` messages and then call `flush` once.

    It implements `asyncio.Protocol` without inheriting from it, because mypyc cannot compile a class with that base.
    """

    def __init__(self, owner: LinkOwner, hello: Hello, counts: PeerCounts) -> None:
        self.hello: Final = hello
        self._outbox: Final = Outbox()
        loop = asyncio.get_running_loop()
        self.answer: Final[asyncio.Future[Answer]] = loop.create_future()
        """The peer's reply to the handshake. The future fails with OSError if the connection closes first."""
        self.received_at_s = loop.time()
        self._owner: Final = owner
        self._counts: Final = counts
        self._loop: Final = loop
        self._reader: Final = FrameReader()
        self._transport: asyncio.Transport | None = None
        self._early = b""
        self._is_paused = False
        self._reason = "the peer has closed the connection"

    @property
    def is_open(self) -> bool:
        return self._transport is not None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.write(encode_hello(self.hello))

    def data_received(self, data: bytes) -> None:
        self.received_at_s = self._loop.time()
        self._counts.received_bytes += len(data)
        try:
            if not self.answer.done():
                self._early += data
                found = split_object(self._early)
                if found is None:
                    return
                self.answer.set_result(decode_answer(found[0]))
                data = found[1]
            for kind, body in self._reader.receive_bytes(data):
                if kind == PONG and len(body) == _TIME.size:
                    self._counts.round_trip_s.observe(self.received_at_s - _TIME.unpack(body)[0])
        except DecodeError as error:
            self.abort(str(error))

    def eof_received(self) -> bool:
        return False

    def pause_writing(self) -> None:
        self._is_paused = True

    def resume_writing(self) -> None:
        self._is_paused = False
        self.flush()

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        reason = str(error or self._reason)
        if not self.answer.done():
            self.answer.set_exception(OSError(f"{reason} before it answered a hello"))
            self.answer.exception()  # Mark the exception as retrieved, since the waiter may be gone.
        elif not self.answer.cancelled() and not self.answer.result().refusal:
            self._owner.outgoing_lost(self, reason)

    def add(self, encoder: Encoder, message: Message) -> bool:
        """Queues a Raft message. Returns False if the queue for the message's priority is full."""
        if self._outbox.waiting_bytes(lane_of(message)) > WAITING_BYTES_MAX:
            return False
        encoder.add(self._outbox, message)
        return True

    def send_data(self, link: int, data: bytes) -> bool:
        """Sends application data to the peer. Returns False if the send queue is full.

        `link` is the sequence number of the connection that the peer has opened to this member. The peer discards the
        data if it has reconnected since, because it has then already reported all data in flight as lost.
        """
        if self._outbox.waiting_bytes(BULK) > DATA_WAITING_BYTES_MAX:
            return False
        self._outbox.add(BULK, DATA, LINK.pack(link), data)
        self.flush()
        return True

    def flush(self) -> None:
        """Writes queued frames until the transport's buffer is full."""
        transport = self._transport
        while not self._is_paused and transport is not None:
            frame = self._outbox.take_frame()
            if not frame:
                return
            self._counts.sent_bytes += len(frame)
            transport.write(frame)

    def ping(self) -> None:
        self._outbox.add(URGENT, PING, _TIME.pack(self._loop.time()))
        self.flush()

    def abort(self, reason: str) -> None:
        """Closes the connection at once. The owner is notified in a later event-loop iteration."""
        if self._transport is not None:
            self._reason = reason
            self._transport.abort()
