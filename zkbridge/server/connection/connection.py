"""One client connection: the socket on one side, the dispatcher on the other.

An asyncio Protocol and not a task with streams: at 300,000 requests a second a wake-up for each read would cost more
than the request. Each thing still has one owner: the stream owns unfinished bytes, `pipeline` the requests that
can't be answered yet, `output` the bytes that leave with the next flush.

Invariants:
1. Nothing reaches the socket but through `output`, in order: an event put there before a reply leaves before it.
2. A client that does not read its answers is not read either; one that lets OUTPUT_BYTES_MAX of events pile up is cut.
3. What a client sends can end its own connection, never anything else: `data_received` lets no error of decoding out.
4. Requests that cost more than one step (`work`) wait in `_backlog`, and are passed on in order as the slicer allows.
   The socket is not read meanwhile.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections import deque
from typing import Final, cast, final

import structlog
from mypy_extensions import mypyc_attr

from etcdcore.slicing import current_slicer
from zkbridge.errors import ClientSentAway, ProtocolError
from zkbridge.plan.plan import PlanContext
from zkbridge.protocol.connection import ClientStream
from zkbridge.sasl.digest_md5 import DigestMd5Exchange
from zkbridge.server.connection.pipeline import Intake, Pipeline
from zkbridge.server.connection.statistics import ConnectionCounts
from zkbridge.server.request_cost import REQUEST_COST, STEP_COST
from zkbridge.server.statistics import ResponseSizes
from zkbridge.sessions.expiry import Session, SessionHolder
from zkbridge.tree.acl import Credentials
from zkbridge.types import hex_of, host_and_port, host_of_java
from zkbridge.watches.table import Watcher

_log = structlog.get_logger()

OUTPUT_BYTES_MAX: Final = 64 * 1024 * 1024
"""Unsent bytes past which a connection is cut: its client has stopped reading while its watches fire."""

OUTPUT_STEP_BYTES: Final = 256 * 1024
"""Answers made for one client in one go. A few bytes of request can ask for a megabyte: past this the socket is asked
whether the peer takes them at all (I2), and the other clients have their turn."""

LINGER_S: Final = 1.0
"""How long a client that was refused is still read, and not heard."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ConnectionListener(ABC):
    """What a connection tells the server."""

    @abstractmethod
    def client_connected(self, client: Connection) -> None: ...

    @abstractmethod
    def frames_received(self, client: Connection, frames: list[bytes]) -> None: ...

    @abstractmethod
    def session_established(self, client: Connection) -> None: ...

    @abstractmethod
    def four_letter_word_received(self, client: Connection, word: str, mask: bytes) -> None: ...

    @abstractmethod
    def flush_dirty(self) -> None: ...

    @abstractmethod
    def client_writable(self, client: Connection) -> None: ...

    @abstractmethod
    def client_disconnected(self, client: Connection) -> None: ...


@final
class Connection(Watcher, SessionHolder):
    """State of one connection. Everything runs on the event loop, which takes it for an `asyncio.Protocol` by its
    methods: the compiler allows no base of Python's own. `is_secure`: it came in where TLS alone is
    spoken."""

    __slots__ = (
        "_audience",
        "_backlog",
        "_dirty",
        "_is_done_reading",
        "_is_greeted",
        "_is_throttled",
        "_is_turn_over",
        "_response_sizes",
        "_stream",
        "connected_ms",
        "context",
        "counts",
        "early_frames",
        "has_left",
        "is_closing",
        "is_connecting",
        "is_leaving",
        "is_peer_full",
        "is_read_only",
        "is_secure",
        "output",
        "peer_host",
        "peer_port",
        "pipeline",
        "sasl_exchange",
        "session",
        "session_id",
        "transport",
    )

    def __init__(
        self,
        audience: ConnectionListener,
        dirty: list[Connection],
        frame_bytes_max: int,
        intake: Intake,
        response_sizes: ResponseSizes,
        is_secure: bool = False,
    ) -> None:
        self._audience: Final = audience
        self._dirty: Final = dirty
        self._stream: Final = ClientStream(frame_bytes_max)
        self._response_sizes: Final = response_sizes
        self._backlog: deque[bytes] | None = None
        self._is_done_reading = False
        self._is_greeted = False
        self.is_peer_full = False
        self.is_read_only = False
        self.is_secure: Final = is_secure
        self._is_throttled = False
        self._is_turn_over = False
        self.transport: asyncio.Transport | None = None
        self.output: list[bytes] = []
        self.pipeline: Final = Pipeline(intake)
        self.session_id = 0
        self.credentials = Credentials()
        self.sasl_exchange: DigestMd5Exchange | None = None
        self.session: Session | None = None
        self.context: PlanContext | None = None
        self.early_frames: list[bytes] = []
        self.is_connecting = False
        self.is_leaving = False
        self.has_left = False
        """It was gone before the end of its session, which it had asked for, was planned: ZooKeeper's C client does not
        wait for the answer."""
        self.is_closing = False
        self.peer_host = ""
        self.peer_port = 0
        self.connected_ms = 0
        self.counts: Final = ConnectionCounts()

    # What becomes of it

    def admitted(self, now_ms: int, credentials: Credentials) -> None:
        """It may stay. `now_ms`: Unix milliseconds."""
        self.connected_ms = now_ms
        self.credentials = credentials

    def authenticated(self, credentials: Credentials) -> None:
        """What comes behind this has these ids."""
        self.credentials = credentials

    def begin_sasl(self, exchange: DigestMd5Exchange) -> None:
        """Its first SASL packet is here. There is one exchange in a connection's life."""
        self.sasl_exchange = exchange

    def begin_handshake(self, frames_behind: list[bytes]) -> None:
        """Its connect request is with the session keeper."""
        self.is_connecting = True
        self.early_frames = frames_behind

    def hold(self, frames: list[bytes]) -> None:
        """Most clients wait for their session: only one that does not is read no more until it has it."""
        self.early_frames += frames
        self.throttle()

    def attach(self, session: Session, context: PlanContext) -> None:
        """From now on it speaks for the session."""
        self.session = session
        self.session_id = session.session_id
        self.context = context

    def mark_read_only(self) -> None:
        """Nothing that it asks for may change anything."""
        self.is_read_only = True

    def leave(self) -> None:
        """It has asked for the end of its session."""
        self.is_leaving = True

    # asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)  # a stream server hands out nothing else
        peer = transport.get_extra_info("peername")
        if isinstance(peer, tuple):
            self.peer_host, self.peer_port = host_of_java(str(peer[0])), int(peer[1])
        self._audience.client_connected(self)

    def data_received(self, data: bytes) -> None:
        if self.is_closing or self._is_done_reading:
            return
        stream = self._stream
        self.counts.note_bytes(len(data))
        try:
            frames = stream.receive_bytes(data)
            if frames:
                self.counts.note_received(len(frames))
                # Only the first frame can have begun in an earlier read.
                self._pass_on(frames, len(frames[0]) + len(data) + REQUEST_COST * len(frames))
            elif stream.four_letter_word is not None:
                self._audience.four_letter_word_received(self, stream.four_letter_word, stream.mask)
        except ProtocolError as error:
            self.end_violated(error)
            return
        self._end_input()

    def _pass_on(self, frames: list[bytes], cost: int) -> None:
        """Hands frames to the server, now or through the backlog (I4). Raises ProtocolError."""
        if self._backlog is not None:
            self._backlog.extend(frames)
        elif cost > STEP_COST:
            self._backlog = deque(frames)
            self._pass_on_backlog()
        else:
            self._audience.frames_received(self, frames)
            self._check_next_length()

    def _pass_on_backlog(self) -> None:
        backlog = self._backlog
        slicer = current_slicer()
        while backlog and not self.is_closing:
            if not slicer.has_time():
                self.throttle()
                slicer.defer(self._resume_backlog)
                return
            frames: list[bytes] = []
            cost = 0
            while backlog and cost < STEP_COST:
                frames.append(backlog.popleft())
                cost += REQUEST_COST + len(frames[-1])
            self._audience.frames_received(self, frames)
        self._backlog = None
        self._check_next_length()

    def _resume_backlog(self) -> None:
        try:
            self._pass_on_backlog()
        except ProtocolError as error:
            self.end_violated(error)
            return
        self.resume_if_drained()
        self._end_input()

    def _check_next_length(self) -> None:
        """Raises ProtocolError if a bad length follows the frames that were passed on."""
        if self._stream.buffered_size() >= 4 and not self.is_closing:
            self._stream.take_frames()

    def _end_input(self) -> None:
        if self._dirty:
            self._audience.flush_dirty()
        if self.output:
            self.flush()
        if self.pipeline.has_to_wait():
            self.throttle()

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        self.has_left = not self.is_closing and self.pipeline.waits_to_close
        self.is_closing = True
        self.pipeline.clear()
        self.output.clear()
        self._audience.client_disconnected(self)

    def pause_writing(self) -> None:
        self._is_turn_over = False
        self.is_peer_full = True
        self.throttle()

    def resume_writing(self) -> None:
        self.is_peer_full = False
        self._audience.client_writable(self)

    def end_turn(self) -> None:
        """Sends the replies so far, and holds the pipeline until the slicer has time for it."""
        self.flush()
        if not self.is_peer_full and not self.is_closing:
            self.is_peer_full = True
            self._is_turn_over = True
            current_slicer().defer(self._begin_turn)

    def has_time(self) -> bool:
        """Whether the slicer has time for a step of long work. If it has none, the turn ends."""
        if current_slicer().has_time():
            return True
        self.end_turn()
        return False

    def _begin_turn(self) -> None:
        if self._is_turn_over:  # else the socket has filled up meanwhile, and will say when it takes more
            self._is_turn_over = False
            self.resume_writing()

    def established(self) -> None:
        """The session exists: what came behind the handshake may go on."""
        self._audience.session_established(self)
        frames, self.early_frames = self.early_frames, []
        self.resume_if_drained()
        if self._backlog is not None:
            self._backlog.extendleft(reversed(frames))
        elif frames:
            # The caller is the feed of the store, which no client's bytes may end (I3).
            try:
                self._pass_on(frames, sum([REQUEST_COST + len(frame) for frame in frames]))
            except ProtocolError as error:
                self.end_violated(error)

    def end_violated(self, error: ProtocolError) -> None:
        """Says why, and closes."""
        event = "client_sent_away" if isinstance(error, ClientSentAway) else "client_protocol_violated"
        _log.info(event, peer=self.peer, session_id=hex_of(self.session_id), reason=str(error))
        self.close()

    # Output

    def send(self, frame: bytes) -> None:
        """Queues an event, or an answer that is made outside of `data_received`; it leaves with the next flush (I1)."""
        output = self.output
        if not output:
            self._dirty.append(self)
        output.append(frame)

    def flush(self) -> None:
        """Hands what is queued to the socket in one write."""
        output = self.output
        transport = self.transport
        if not output or transport is None:
            return
        if self.is_closing or transport.is_closing():
            output.clear()
            return
        self.counts.note_sent(len(output))
        if self._is_greeted:
            self._response_sizes.note_frames(output)
        elif self.session is not None:
            # Replies and events count, not the answer to the handshake nor a four-letter word's, as in ZooKeeper.
            self._is_greeted = True
            self._response_sizes.note_frames(output[1:])
        data = output[0] if len(output) == 1 else b"".join(output)
        transport.write(data)
        output.clear()
        if self.is_peer_full and transport.get_write_buffer_size() > OUTPUT_BYTES_MAX:
            _log.warning("client_output_overflowed", peer=self.peer, session_id=hex_of(self.session_id))
            self.abort()

    # Flow and end

    def throttle(self) -> None:
        if not self._is_throttled and self.transport is not None and not self.transport.is_closing():
            self._is_throttled = True
            self.transport.pause_reading()

    def stop_reading(self) -> None:
        """Reads nothing more from this connection."""
        self._is_done_reading = True
        self.throttle()

    def resume_if_drained(self) -> None:
        """Reads on once answers have gone out and the peer takes them (I2)."""
        if (
            self._is_throttled
            and not self.is_peer_full
            and not self._is_done_reading
            and self._backlog is None
            and self.pipeline.may_go_on()
            and self.transport is not None
            and not self.transport.is_closing()
        ):
            self._is_throttled = False
            self.transport.resume_reading()

    def close(self) -> None:
        """Sends what is queued, then ends the connection."""
        if self.is_closing:
            return
        self._end_output()
        if self.transport is not None:
            self.transport.close()

    def _end_output(self) -> None:
        self.flush()
        self.is_closing = True
        self.pipeline.clear()

    def close_refused(self) -> None:
        """As `close`, of a client that may not know yet and goes on sending: what meets a closed socket is answered
        with a reset, over which Java's client, writing between the two reads of a frame, loses the answer."""
        transport = self.transport
        if self.is_closing or transport is None or transport.is_closing() or not transport.can_write_eof():
            self.close()
            return
        self._end_output()
        try:
            transport.write_eof()
        except OSError:  # asyncio's own loop, of a client that is gone; uvloop's leaves it to connection_lost
            transport.abort()
            return
        if self._is_throttled:
            self._is_throttled = False
            transport.resume_reading()
        asyncio.get_running_loop().call_later(LINGER_S, transport.close)

    def abort(self) -> None:
        """Ends the connection at once and silently; what is queued is lost."""
        self.is_closing = True
        self.pipeline.clear()
        self.output.clear()
        if self.transport is not None:
            self.transport.abort()

    @property
    def is_reading(self) -> bool:
        """False while the socket is not read (I2)."""
        return not self._is_throttled

    @property
    def peer(self) -> str:
        return host_and_port(self.peer_host, self.peer_port)
