"""One client connection: splits the socket's input into requests, and buffers the replies.

The connection is an asyncio Protocol and has no task, because waking a task takes longer than handling a request.
Incomplete frames are kept in `_stream`, unanswered requests in `pipeline`, and unsent bytes in `output`.

Invariants:
1. All bytes reach the socket through `output`, in order. A watch event that is queued before a reply is sent first.
2. The server stops reading from a client that does not read its replies. The client is disconnected at OUTPUT_BYTES_MAX
   of unsent bytes.
3. Bad input closes only this connection: no decoding error escapes from `data_received`.
4. If many requests arrive at once (estimated work above `STEP_COST`), they are processed in order over several
   event-loop iterations (see `etcdcore.slicing`). The socket is not read meanwhile.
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
"""The number of unsent bytes above which a connection is aborted.

The limit is reached if a client stops reading while its watches keep firing.
"""

OUTPUT_STEP_BYTES: Final = 256 * 1024
"""How many bytes of replies the server builds for one client before it sends them and serves other clients.

Without this limit, small requests with megabyte replies could fill the memory before the server notices that the client
is not reading.
"""

LINGER_S: Final = 1.0
"""How long the server reads and discards a client's input after half-closing the connection."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ConnectionListener(ABC):
    """Receives the events of client connections."""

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
    """The state of one client connection. `is_secure` means that the client connected to the TLS-only port.

    The class implements the methods of `asyncio.Protocol` but does not inherit from it, because mypyc forbids that.
    """

    __slots__ = (
        "_backlog",
        "_dirty",
        "_is_connect_answered",
        "_is_done_reading",
        "_is_slice_over",
        "_is_throttled",
        "_listener",
        "_response_sizes",
        "_stream",
        "connected_ms",
        "context",
        "counts",
        "early_frames",
        "has_abandoned_close",
        "is_close_requested",
        "is_closing",
        "is_connecting",
        "is_output_paused",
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
        listener: ConnectionListener,
        dirty: list[Connection],
        frame_bytes_max: int,
        intake: Intake,
        response_sizes: ResponseSizes,
        is_secure: bool = False,
    ) -> None:
        self._listener: Final = listener
        self._dirty: Final = dirty
        self._stream: Final = ClientStream(frame_bytes_max)
        self._response_sizes: Final = response_sizes
        self._backlog: deque[bytes] | None = None
        self._is_done_reading = False
        self._is_connect_answered = False
        self.is_output_paused = False
        """True while the server builds no replies for this client.

        Either the socket's send buffer is full, or the server has postponed this client in order to serve others.
        """
        self.is_read_only = False
        self.is_secure: Final = is_secure
        self._is_throttled = False
        self._is_slice_over = False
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
        self.is_close_requested = False
        """Whether the client's closeSession is in progress, so the connection has to stay open for the reply."""
        self.has_abandoned_close = False
        """Whether the client disconnected while its closeSession request still waited to be submitted to the store.

        ZooKeeper's C client does not wait for the reply to closeSession.
        """
        self.is_closing = False
        """Whether the connection is closed or being closed. No further request is processed or reply queued."""
        self.peer_host = ""
        self.peer_port = 0
        self.connected_ms = 0
        self.counts: Final = ConnectionCounts()

    # State changes

    def admitted(self, now_ms: int, credentials: Credentials) -> None:
        """Records that the connection was accepted at the Unix time `now_ms`, with its initial credentials."""
        self.connected_ms = now_ms
        self.credentials = credentials

    def authenticated(self, credentials: Credentials) -> None:
        """Sets the credentials for the requests that arrive from now on."""
        self.credentials = credentials

    def begin_sasl(self, exchange: DigestMd5Exchange) -> None:
        """Stores the state of the client's SASL authentication. A connection has at most one SASL exchange."""
        self.sasl_exchange = exchange

    def begin_handshake(self, frames_behind: list[bytes]) -> None:
        """Records that the connect request is being processed, and keeps the frames received after that request."""
        self.is_connecting = True
        self.early_frames = frames_behind

    def hold(self, frames: list[bytes]) -> None:
        """Keeps frames that arrive before the session is established, and stops reading the socket until then."""
        self.early_frames += frames
        self.throttle()

    def attach(self, session: Session, context: PlanContext) -> None:
        """Binds the connection to its session."""
        self.session = session
        self.session_id = session.session_id
        self.context = context

    def mark_read_only(self) -> None:
        """Marks the connection as read-only, so that its writes are refused."""
        self.is_read_only = True

    def mark_close_requested(self) -> None:
        """Records that the client has asked to close its session."""
        self.is_close_requested = True

    # asyncio.Protocol

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)  # A stream server creates no other kind.
        peer = transport.get_extra_info("peername")
        if isinstance(peer, tuple):
            self.peer_host, self.peer_port = host_of_java(str(peer[0])), int(peer[1])
        self._listener.client_connected(self)

    def data_received(self, data: bytes) -> None:
        if self.is_closing or self._is_done_reading:
            return
        stream = self._stream
        self.counts.record_bytes(len(data))
        try:
            frames = stream.receive_bytes(data)
            if frames:
                self.counts.record_received(len(frames))
                # Only the first frame can have begun in an earlier read.
                self._pass_on(frames, len(frames[0]) + len(data) + REQUEST_COST * len(frames))
            elif stream.four_letter_word is not None:
                self._listener.four_letter_word_received(self, stream.four_letter_word, stream.mask)
        except ProtocolError as error:
            self.close_for_error(error)
            return
        self._flush_and_throttle()

    def _pass_on(self, frames: list[bytes], cost: int) -> None:
        """Passes received frames, in order, to the listener that handles requests. Raises ProtocolError.

        `cost` is the estimated work: the frames' size in bytes plus a fixed amount for each frame. Above `STEP_COST`,
        the frames are passed in several batches, so that other clients can be served in between.
        """
        if self._backlog is not None:
            self._backlog.extend(frames)  # Older frames are still queued, and must be handled first.
        elif cost > STEP_COST:
            self._backlog = deque(frames)
            self._pass_on_backlog()
        else:
            self._listener.frames_received(self, frames)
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
            self._listener.frames_received(self, frames)
        self._backlog = None
        self._check_next_length()

    def _resume_backlog(self) -> None:
        try:
            self._pass_on_backlog()
        except ProtocolError as error:
            self.close_for_error(error)
            return
        self.resume_if_drained()
        self._flush_and_throttle()

    def _check_next_length(self) -> None:
        """Raises ProtocolError if the next frame in the receive buffer has an invalid length prefix."""
        if self._stream.buffered_size() >= 4 and not self.is_closing:
            self._stream.take_frames()

    def _flush_and_throttle(self) -> None:
        """Sends the replies and watch events that this client's latest requests produced.

        Also stops reading the socket if too many requests are unanswered.
        """
        if self._dirty:
            self._listener.flush_dirty()
        if self.output:
            self.flush()
        if self.pipeline.must_pause_reading():
            self.throttle()

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        self.has_abandoned_close = not self.is_closing and self.pipeline.waits_to_close
        self.is_closing = True
        self.pipeline.clear()
        self.output.clear()
        self._listener.client_disconnected(self)

    def pause_writing(self) -> None:
        self._is_slice_over = False
        self.is_output_paused = True
        self.throttle()

    def resume_writing(self) -> None:
        self.is_output_paused = False
        self._listener.client_writable(self)

    def end_slice(self) -> None:
        """Sends the queued replies, and postpones this client's other requests so that other clients are served."""
        self.flush()
        if not self.is_output_paused and not self.is_closing:
            self.is_output_paused = True
            self._is_slice_over = True
            current_slicer().defer(self._begin_slice)

    def has_time(self) -> bool:
        """Returns whether this event-loop iteration has time left for expensive work.

        If no time is left, also postpones this client's remaining requests by calling `end_slice`.
        """
        if current_slicer().has_time():
            return True
        self.end_slice()
        return False

    def _begin_slice(self) -> None:
        if self._is_slice_over:  # Otherwise the socket has filled up, and the transport calls `resume_writing`.
            self._is_slice_over = False
            self.resume_writing()

    def established(self) -> None:
        """Processes the frames that followed the connect request, now that the session exists."""
        self._listener.session_established(self)
        frames, self.early_frames = self.early_frames, []
        self.resume_if_drained()
        if self._backlog is not None:
            self._backlog.extendleft(reversed(frames))
        elif frames:
            # The caller is applying a revision of the store, which a client's bad input must not interrupt (invariant
            # 3).
            try:
                self._pass_on(frames, sum([REQUEST_COST + len(frame) for frame in frames]))
            except ProtocolError as error:
                self.close_for_error(error)

    def close_for_error(self, error: ProtocolError) -> None:
        """Logs the protocol error and closes the connection."""
        event = "client_sent_away" if isinstance(error, ClientSentAway) else "client_protocol_violated"
        _log.info(event, peer=self.peer, session_id=hex_of(self.session_id), reason=str(error))
        self.close()

    # Output

    def send(self, frame: bytes) -> None:
        """Queues a watch event or a delayed reply. The next flush writes the frame to the socket, in order."""
        output = self.output
        if not output:
            self._dirty.append(self)
        output.append(frame)

    def flush(self) -> None:
        """Writes the queued output to the socket in one call."""
        output = self.output
        transport = self.transport
        if not output or transport is None:
            return
        if self.is_closing or transport.is_closing():
            output.clear()
            return
        self.counts.record_sent(len(output))
        if self._is_connect_answered:
            self._response_sizes.record_frames(output)
        elif self.session is not None:
            # As in ZooKeeper, the connect response and the replies to four-letter words are not counted.
            self._is_connect_answered = True
            self._response_sizes.record_frames(output[1:])
        data = output[0] if len(output) == 1 else b"".join(output)
        transport.write(data)
        output.clear()
        if self.is_output_paused and transport.get_write_buffer_size() > OUTPUT_BYTES_MAX:
            _log.warning("client_output_overflowed", peer=self.peer, session_id=hex_of(self.session_id))
            self.abort()

    # Flow control and closing

    def throttle(self) -> None:
        if not self._is_throttled and self.transport is not None and not self.transport.is_closing():
            self._is_throttled = True
            self.transport.pause_reading()

    def stop_reading(self) -> None:
        """Reads nothing more from this connection."""
        self._is_done_reading = True
        self.throttle()

    def resume_if_drained(self) -> None:
        """Resumes reading the socket, unless too many requests are unanswered or the client is not reading replies."""
        if (
            self._is_throttled
            and not self.is_output_paused
            and not self._is_done_reading
            and self._backlog is None
            and self.pipeline.may_resume_reading()
            and self.transport is not None
            and not self.transport.is_closing()
        ):
            self._is_throttled = False
            self.transport.resume_reading()

    def close(self) -> None:
        """Sends the queued output, and then closes the connection."""
        if self.is_closing:
            return
        self._end_output()
        if self.transport is not None:
            self.transport.close()

    def _end_output(self) -> None:
        self.flush()
        self.is_closing = True
        self.pipeline.clear()

    def half_close(self) -> None:
        """Sends the queued output and half-closes the socket. The socket is closed fully after `LINGER_S`.

        Use this method if the client may still be sending. Data that arrives at a closed socket causes a TCP reset, and
        the Java client, which can write in the middle of reading a frame, would then lose the last reply.
        """
        transport = self.transport
        if self.is_closing or transport is None or transport.is_closing() or not transport.can_write_eof():
            self.close()
            return
        self._end_output()
        try:
            transport.write_eof()
        except OSError:  # asyncio's loop raises this if the client is gone; uvloop calls connection_lost.
            transport.abort()
            return
        if self._is_throttled:
            self._is_throttled = False
            transport.resume_reading()
        asyncio.get_running_loop().call_later(LINGER_S, transport.close)

    def abort(self) -> None:
        """Closes the connection at once, and discards the queued output."""
        self.is_closing = True
        self.pipeline.clear()
        self.output.clear()
        if self.transport is not None:
            self.transport.abort()

    @property
    def is_reading(self) -> bool:
        """False while reading from the socket is paused, for example because the client does not read its replies."""
        return not self._is_throttled

    @property
    def peer(self) -> str:
        return host_and_port(self.peer_host, self.peer_port)
