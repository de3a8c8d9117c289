"""The server side of one HTTP/2 connection: passes requests to a `ConnectionListener` and sends the responses.

The module reads no clock: the caller passes the time.

Invariants:
1. `receive_bytes` never raises for client input. A protocol violation is answered with RST_STREAM or GOAWAY.
2. A client cannot send more than its flow-control windows allow.
3. The state that a client can create is bounded: open streams, header blocks and remembered closed streams. A token
   bucket (`Credit`) limits the rate of frames such as PING and RST_STREAM, to prevent floods.
4. A stream stays open until its response is complete or it is reset. The listener is notified of a reset at most once.
5. Once the server has completed or reset a stream, the listener gets no more callbacks for that stream.
"""

from typing import Final, final

from etcdcore.http2.codes import (
    CONTINUATION,
    DATA,
    ENHANCE_YOUR_CALM,
    FLAG_ACK,
    FLAG_END_HEADERS,
    FLAG_END_STREAM,
    FLOW_CONTROL_ERROR,
    FRAME_BYTES_MAX,
    FRAME_HEAD_BYTES,
    FRAME_SIZE_ERROR,
    GOAWAY,
    HEADERS,
    NO_ERROR,
    PING,
    PREFACE,
    PRIORITY,
    PROTOCOL_ERROR,
    PUSH_PROMISE,
    REFUSED_STREAM,
    RST_STREAM,
    SETTINGS,
    SETTINGS_ENABLE_PUSH,
    SETTINGS_HEADER_TABLE_SIZE,
    SETTINGS_INITIAL_WINDOW_SIZE,
    SETTINGS_MAX_CONCURRENT_STREAMS,
    SETTINGS_MAX_FRAME_SIZE,
    SETTINGS_MAX_HEADER_LIST_SIZE,
    STREAM_CLOSED,
    WINDOW_DEFAULT,
    WINDOW_MAX,
    WINDOW_UPDATE,
    ConnectionViolation,
    StreamViolation,
)
from etcdcore.http2.credit import CREDIT_DATA_BYTES, RESET_COST, Credit
from etcdcore.http2.frames import (
    SETTINGS_ACK,
    encode_goaway,
    encode_ping,
    encode_rst_stream,
    encode_settings,
    encode_window_update,
    strip_padding,
    strip_priority,
    u32,
)
from etcdcore.http2.header_decoder import HEADER_LIST_BYTES_MAX, HeaderDecoder
from etcdcore.http2.listener import ConnectionListener
from etcdcore.http2.output import Output
from etcdcore.http2.request_head import check_trailers
from etcdcore.http2.stream import STREAM_WINDOW, Stream
from etcdcore.http2.stream_table import StreamTable

STREAMS_MAX: Final = 65_536
"""The cap on concurrent streams, even if the configured limit is higher. A stream costs about a kilobyte."""

CONNECTION_WINDOW: Final = 16 << 20
"""The HTTP/2 flow-control window for receiving on the whole connection.

The server sends WINDOW_UPDATEs as data arrives, without waiting for the application to process the data. This window
therefore does not limit memory use, and the application must limit its own buffers.
"""

HEADER_BLOCK_BYTES_MAX: Final = 65_536
"""The largest compressed header block, including all its CONTINUATION frames."""


@final
class _PartialBlock:
    """A partly received header block, which is buffered until its last CONTINUATION frame arrives."""

    __slots__ = ("data", "is_end", "is_self_dependent", "stream_id")

    def __init__(self, stream_id: int, is_end: bool, is_self_dependent: bool, start: bytes) -> None:
        self.stream_id: Final = stream_id
        self.is_end: Final = is_end
        self.is_self_dependent: Final = is_self_dependent
        self.data: Final = bytearray(start)

    def add(self, part: bytes) -> None:
        self.data.extend(part)


@final
class Connection:
    """The state of one HTTP/2 server connection.

    The owner passes received bytes to `receive_bytes`, writes the result of `take_bytes` to the socket, and calls
    `resume_output` whenever the socket can take more. Responses are sent through `output`.
    """

    __slots__ = (
        "_block",
        "_credit",
        "_decoder",
        "_has_settings",
        "_listener",
        "_preface_bytes",
        "_receive_window",
        "_rest",
        "_streams_max",
        "_table",
        "broken_text",
        "is_broken",
        "is_going_away",
        "output",
        "pong_count",
        "streams",
        "unfinished_since_ms",
    )

    def __init__(self, listener: ConnectionListener, streams_max: int) -> None:
        self._listener: Final = listener
        self._streams_max: Final = min(streams_max, STREAMS_MAX)
        self._decoder: Final = HeaderDecoder()
        self._credit: Final = Credit()
        self._table: Final = StreamTable()
        self.output: Final = Output(self._table, self._credit)
        self.streams: Final = self._table.open
        self._rest = b""
        self._preface_bytes = 0
        self._has_settings = False
        self._block: _PartialBlock | None = None
        self._receive_window = WINDOW_DEFAULT
        self.is_going_away = False
        self.is_broken = False
        """True after an HTTP/2 connection error.

        Further input is ignored. The caller must write the remaining output and close the socket.
        """
        self.broken_text = ""
        self.pong_count = 0
        self.unfinished_since_ms = -1
        """The time at which the client began to send an item that is still incomplete, or -1 if there is none.

        An item is the connection preface, a frame or a header block. The server uses this time to disconnect slow
        clients.
        """
        self._send_preface()

    def _send_preface(self) -> None:
        settings = [
            (SETTINGS_MAX_CONCURRENT_STREAMS, self._streams_max),
            (SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW),
            (SETTINGS_MAX_HEADER_LIST_SIZE, HEADER_LIST_BYTES_MAX),
        ]
        self.output.put(encode_settings(settings) + encode_window_update(0, CONNECTION_WINDOW - WINDOW_DEFAULT))
        self._receive_window = CONNECTION_WINDOW

    # Input

    def receive_bytes(self, data: bytes, now_ms: int) -> None:
        if self.is_broken:
            return
        self._credit.advance(now_ms)
        try:
            self._receive_frames(self._rest + data if self._rest else data)
        except ConnectionViolation as violation:
            self.abort(violation.code, violation.text)
        is_unfinished = len(self._rest) > 0 or self._block is not None or not self._has_settings
        if not is_unfinished:
            self.unfinished_since_ms = -1
        elif self.unfinished_since_ms < 0:
            self.unfinished_since_ms = now_ms
        if self.output.drained:
            self._notify_drained()

    @property
    def missing_bytes(self) -> int:
        """The bytes still missing from the partly received frame, or 0 while the frame's header is incomplete."""
        rest = self._rest
        if len(rest) < FRAME_HEAD_BYTES:
            return 0
        return FRAME_HEAD_BYTES + (rest[0] << 16 | rest[1] << 8 | rest[2]) - len(rest)

    def _receive_frames(self, data: bytes) -> None:
        at = 0
        end = len(data)
        if self._preface_bytes < len(PREFACE):
            at = self._receive_preface(data)
        while not self.is_broken:
            if end - at < FRAME_HEAD_BYTES:
                break
            length = data[at] << 16 | data[at + 1] << 8 | data[at + 2]
            if length > FRAME_BYTES_MAX:
                raise ConnectionViolation(FRAME_SIZE_ERROR, "frame exceeds the maximum size")
            start = at + FRAME_HEAD_BYTES
            if end - start < length:
                break
            kind = data[at + 3]
            flags = data[at + 4]
            stream_id = u32(data, at + 5) & 0x7FFFFFFF
            at = start + length
            try:
                self._receive_frame(kind, flags, stream_id, data[start:at])
            except StreamViolation as violation:
                self._reset_after_violation(stream_id, violation.code, kind == HEADERS and flags & FLAG_END_STREAM != 0)
        if at and self._block is None and self._has_settings:
            self.unfinished_since_ms = -1
        self._rest = data[at:] if at else data

    def _receive_preface(self, data: bytes) -> int:
        taken = min(len(data), len(PREFACE) - self._preface_bytes)
        if data[:taken] != PREFACE[self._preface_bytes : self._preface_bytes + taken]:
            raise ConnectionViolation(PROTOCOL_ERROR, "invalid HTTP/2 preface")
        self._preface_bytes += taken
        return taken

    def _receive_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if self._block is not None:
            if kind != CONTINUATION or stream_id != self._block.stream_id:
                raise ConnectionViolation(PROTOCOL_ERROR, "expected CONTINUATION inside a header block")
            self._receive_continuation(flags, payload)
        elif kind == HEADERS and self._has_settings:
            self._receive_headers(flags, stream_id, payload)
        elif kind == DATA and self._has_settings:
            self._receive_data(flags, stream_id, payload)
        elif kind == SETTINGS:
            self._receive_settings(flags, stream_id, payload)
        elif not self._has_settings:
            raise ConnectionViolation(PROTOCOL_ERROR, "the first frame must be SETTINGS")
        elif kind == WINDOW_UPDATE:
            self._receive_window_update(stream_id, payload)
        elif kind == PING:
            self._receive_ping(flags, stream_id, payload)
        elif kind == RST_STREAM:
            self._receive_rst_stream(stream_id, payload)
        elif kind == PRIORITY:
            self._receive_priority(stream_id, payload)
        elif kind == GOAWAY:
            if stream_id:
                raise ConnectionViolation(PROTOCOL_ERROR, "GOAWAY on a stream")
            if len(payload) < 8:
                raise ConnectionViolation(FRAME_SIZE_ERROR, "GOAWAY is too short")
            self._credit.charge(1)
        elif kind in (CONTINUATION, PUSH_PROMISE):
            raise ConnectionViolation(PROTOCOL_ERROR, "unexpected CONTINUATION or PUSH_PROMISE")
        else:
            self._credit.charge(1)

    # Header blocks

    def _receive_headers(self, flags: int, stream_id: int, payload: bytes) -> None:
        if stream_id & 1 == 0:
            raise ConnectionViolation(PROTOCOL_ERROR, "client stream ids must be odd")
        is_self_dependent = False
        if flags & ~(FLAG_END_HEADERS | FLAG_END_STREAM):
            payload, is_self_dependent = strip_priority(flags, strip_padding(flags, payload), stream_id)
        if flags & FLAG_END_HEADERS:
            self._receive_block(stream_id, payload, flags & FLAG_END_STREAM != 0, is_self_dependent)
            return
        self._block = _PartialBlock(stream_id, flags & FLAG_END_STREAM != 0, is_self_dependent, payload)

    def _receive_continuation(self, flags: int, payload: bytes) -> None:
        block = self._block
        assert block is not None
        self._credit.charge(1)
        block.add(payload)
        if len(block.data) > HEADER_BLOCK_BYTES_MAX:
            raise ConnectionViolation(ENHANCE_YOUR_CALM, "a header block is too large")
        if flags & FLAG_END_HEADERS:
            self._block = None
            self._receive_block(block.stream_id, bytes(block.data), block.is_end, block.is_self_dependent)

    def _receive_block(self, stream_id: int, block: bytes, is_end: bool, is_self_dependent: bool) -> None:
        if stream_id <= self._table.last_id:
            self._receive_late_block(stream_id, block, is_end)
            return
        self._table.last_id = stream_id
        head = self._decoder.decode_head(block)
        if self.is_going_away:
            return
        if is_self_dependent:
            raise StreamViolation(PROTOCOL_ERROR, "stream depends on itself")
        if len(self.streams) >= self._streams_max:
            raise StreamViolation(REFUSED_STREAM, "too many streams")
        # If HEADERS ends the request, content-length is ignored. Go's server does the same, and h2spec 6.1 needs it.
        stream = self.output.open(stream_id, -1 if is_end else head.content_length)
        if is_end:
            stream.end_request()
        self._listener.request_received(stream, head)

    def _receive_late_block(self, stream_id: int, block: bytes, is_end: bool) -> None:
        """Handles a header block whose stream id is not new. Normally the block holds a request's trailers."""
        # Decode even a block that is then rejected or ignored, to keep the HPACK table in sync with the client's.
        fields = self._decoder.decode(block)
        stream = self.streams.get(stream_id)
        if stream is None:
            if not self._table.is_closed(stream_id):
                raise ConnectionViolation(PROTOCOL_ERROR, "stream id is lower than an earlier one")
            if not self._table.was_reset(stream_id):
                raise ConnectionViolation(STREAM_CLOSED, "HEADERS on a closed stream")
            self._credit.charge(1)
            return
        if stream.is_request_ended:
            raise StreamViolation(STREAM_CLOSED, "HEADERS after the end of the request")
        if not is_end:
            raise StreamViolation(PROTOCOL_ERROR, "trailers must end the request")
        check_trailers(fields)
        stream.end_request()
        self._listener.request_ended(stream)

    # The other frames

    def _receive_data(self, flags: int, stream_id: int, payload: bytes) -> None:
        if stream_id == 0:
            raise ConnectionViolation(PROTOCOL_ERROR, "DATA without a stream")
        frame_bytes = len(payload)
        self._receive_window -= frame_bytes
        if self._receive_window < CONNECTION_WINDOW // 2:
            self._widen_receive_window()
        is_end = flags & FLAG_END_STREAM != 0
        if flags & ~FLAG_END_STREAM:
            payload = strip_padding(flags, payload)
        stream = self.streams.get(stream_id)
        if stream is None:
            self._table.check_not_idle(stream_id)
            if self.is_going_away or self._table.was_reset(stream_id):
                self._credit.charge(1 if frame_bytes < CREDIT_DATA_BYTES else 0)
                return
            raise StreamViolation(STREAM_CLOSED, "DATA on a closed stream")
        stream.receive_data(frame_bytes, len(payload), is_end)
        if frame_bytes > len(payload):
            self.consume(stream, frame_bytes - len(payload))
        if payload:
            self._listener.body_received(stream, payload)
        elif not is_end:
            self._credit.charge(1)
        if is_end and not stream.is_closed:
            self._listener.request_ended(stream)

    def _widen_receive_window(self) -> None:
        self.output.put(encode_window_update(0, CONNECTION_WINDOW - self._receive_window))
        self._receive_window = CONNECTION_WINDOW

    def _receive_settings(self, flags: int, stream_id: int, payload: bytes) -> None:
        if stream_id:
            raise ConnectionViolation(PROTOCOL_ERROR, "SETTINGS on a stream")
        self._credit.charge(1)
        if flags & FLAG_ACK:
            if payload:
                raise ConnectionViolation(FRAME_SIZE_ERROR, "SETTINGS acknowledgement has a payload")
            if not self._has_settings:
                raise ConnectionViolation(PROTOCOL_ERROR, "the first frame must be SETTINGS")
            return
        if len(payload) % 6:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "SETTINGS has the wrong length")
        self._has_settings = True
        self._credit.charge(len(payload) // 60)
        for at in range(0, len(payload), 6):
            self._set(payload[at] << 8 | payload[at + 1], u32(payload, at + 2))
        # The ACK must precede any data, because the client enforces the old windows until it has read the ACK.
        self.output.put(SETTINGS_ACK)
        self.output.pump()

    def _set(self, setting: int, value: int) -> None:
        if setting == SETTINGS_INITIAL_WINDOW_SIZE:
            if value > WINDOW_MAX:
                raise ConnectionViolation(FLOW_CONTROL_ERROR, "initial window size exceeds the maximum")
            self.output.set_peer_stream_window(value)
        elif setting == SETTINGS_MAX_FRAME_SIZE:
            if not FRAME_BYTES_MAX <= value <= 16_777_215:
                raise ConnectionViolation(PROTOCOL_ERROR, "SETTINGS_MAX_FRAME_SIZE is out of range")
        elif setting == SETTINGS_HEADER_TABLE_SIZE:
            self.output.encoder.set_table_bytes_max(value)
        elif setting == SETTINGS_ENABLE_PUSH and value > 1:
            raise ConnectionViolation(PROTOCOL_ERROR, "SETTINGS_ENABLE_PUSH must be 0 or 1")

    def _receive_window_update(self, stream_id: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "WINDOW_UPDATE has the wrong length")
        increment = u32(payload, 0) & 0x7FFFFFFF
        self._credit.charge(1)
        if stream_id == 0:
            if not increment:
                raise ConnectionViolation(PROTOCOL_ERROR, "window increment is 0")
            self.output.widen_window(increment)
        else:
            stream = self.streams.get(stream_id)
            if stream is None:
                self._table.check_not_idle(stream_id)
                return
            if not increment:
                raise StreamViolation(PROTOCOL_ERROR, "window increment is 0")
            self.output.widen_stream_window(stream, increment)
        self.output.pump()

    def _receive_ping(self, flags: int, stream_id: int, payload: bytes) -> None:
        if stream_id:
            raise ConnectionViolation(PROTOCOL_ERROR, "PING on a stream")
        if len(payload) != 8:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "PING has the wrong length")
        self._credit.charge(1)
        if flags & FLAG_ACK:
            self.pong_count += 1
            return
        self.output.put_ping_ack(encode_ping(payload, True))
        self._listener.ping_received()

    def _receive_rst_stream(self, stream_id: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "RST_STREAM has the wrong length")
        self._credit.charge(RESET_COST)
        self._table.check_not_idle(stream_id)
        stream = self.streams.get(stream_id)
        if stream is not None:
            self.output.close(stream, False)
            self._listener.stream_reset(stream, u32(payload, 0))

    def _receive_priority(self, stream_id: int, payload: bytes) -> None:
        """Validates a PRIORITY frame. Priorities are otherwise ignored."""
        if stream_id == 0:
            raise ConnectionViolation(PROTOCOL_ERROR, "PRIORITY without a stream")
        self._credit.charge(1)
        if len(payload) != 5:
            raise StreamViolation(FRAME_SIZE_ERROR, "PRIORITY has the wrong length")
        if u32(payload, 0) & 0x7FFFFFFF == stream_id:
            raise StreamViolation(PROTOCOL_ERROR, "stream depends on itself")

    # Resets, shutdown and flow control

    def _reset_after_violation(self, stream_id: int, code: int, has_ended: bool) -> None:
        """Sends RST_STREAM after a stream error, even if the stream was never opened.

        `has_ended` is True if the offending frame had the END_STREAM flag. Otherwise more frames of this stream may be
        in flight, and the server will ignore them.
        """
        stream = self.streams.get(stream_id)
        if stream is not None:
            self.output.close(stream, not stream.is_request_ended)
        else:
            self._table.remember(stream_id, not has_ended)
        self.output.put(encode_rst_stream(stream_id, code))
        if stream is not None:
            self._listener.stream_reset(stream, code)
        self._credit.charge(RESET_COST)

    def go_away(self, text: str = "") -> None:
        """Starts a graceful shutdown: sends GOAWAY and accepts no new streams. Open streams continue."""
        if not self.is_going_away:
            self.is_going_away = True
            self.output.put(encode_goaway(self._table.last_id, NO_ERROR, text.encode()))

    def abort(self, code: int, text: str) -> None:
        """Sends GOAWAY with an error code and ignores further input. The caller must end the open streams."""
        if not self.is_broken:
            self.is_broken = True
            self.broken_text = text
            self._rest = b""
            self._block = None
            self.output.put(encode_goaway(self._table.last_id, code, text.encode()))

    def ping(self, opaque: bytes) -> None:
        self.output.put(encode_ping(opaque, False))

    def consume(self, stream: Stream, count: int) -> None:
        """Records that `count` body bytes have been processed, which reopens the stream's flow-control window."""
        if stream.is_request_ended:
            return
        stream.unacknowledged_bytes += count
        if stream.unacknowledged_bytes >= STREAM_WINDOW // 4:
            self.output.put(encode_window_update(stream.stream_id, stream.unacknowledged_bytes))
            stream.receive_window += stream.unacknowledged_bytes
            stream.unacknowledged_bytes = 0

    # Output

    def take_bytes(self) -> bytes:
        """Removes and returns the bytes to write to the socket."""
        return self.output.take_bytes()

    def hold_output(self) -> None:
        """Pauses the sending of DATA frames until `resume_output`. Called when the socket's write buffer is full."""
        self.output.hold()

    def resume_output(self) -> None:
        """Resumes sending pending data, now that the socket can take more."""
        self.output.resume()
        if self.output.drained:
            self._notify_drained()

    def _notify_drained(self) -> None:
        for stream in self.output.take_drained():
            if not stream.is_closed and not stream.is_throttled:
                self._listener.stream_writable(stream)

    def check_invariants(self) -> None:
        self._table.check_invariants()
        self.output.check_invariants()
        assert len(self.streams) <= self._streams_max  # Invariant 3.
        assert 0 <= self._receive_window <= CONNECTION_WINDOW  # Invariant 2.
