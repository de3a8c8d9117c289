"""The connection that this member has made to a peer: all that it sends goes there, all that comes back are pongs."""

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
"""So much may wait for one peer. One that is further behind is sent less, and later again what was dropped."""
DATA_WAITING_BYTES_MAX: Final = 16 << 20
"""The same for data of the member's users, who are told that there is no room."""
_TIME: Final = Struct(">d")
LINK: Final = Struct(">Q")
"""Which of the receiver's links data is for: it stands before them."""


@trait
class LinkOwner(ABC):
    """Hears once of the end of a link that had been answered."""

    @abstractmethod
    def outgoing_lost(self, link: "OutgoingLink", reason: str) -> None:
        """Nothing more can be sent there."""


@final
class OutgoingLink:
    """From its hello to its end. Messages are added, then `flush` is called once. The loop takes it for an
    `asyncio.Protocol` by its methods: the compiler allows no base of Python's own."""

    def __init__(self, owner: LinkOwner, hello: Hello, counts: PeerCounts) -> None:
        self.hello: Final = hello
        self._outbox: Final = Outbox()
        loop = asyncio.get_running_loop()
        self.answer: Final[asyncio.Future[Answer]] = loop.create_future()
        """Raises OSError if the connection ends before it."""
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
            self.answer.exception()  # whoever waited may be gone
        elif not self.answer.cancelled() and not self.answer.result().refusal:
            self._owner.outgoing_lost(self, reason)

    def add(self, encoder: Encoder, message: Message) -> bool:
        """False: too much waits already."""
        if self._outbox.waiting_bytes(lane_of(message)) > WAITING_BYTES_MAX:
            return False
        encoder.add(self._outbox, message)
        return True

    def send_data(self, link: int, data: bytes) -> bool:
        """For the peer's `link` to this member. False: too much waits already."""
        if self._outbox.waiting_bytes(BULK) > DATA_WAITING_BYTES_MAX:
            return False
        self._outbox.add(BULK, DATA, LINK.pack(link), data)
        self.flush()
        return True

    def flush(self) -> None:
        """Hands over what waits, as far as it is taken."""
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
        """Ends it at once; the owner hears of it in a later turn."""
        if self._transport is not None:
            self._reason = reason
            self._transport.abort()
