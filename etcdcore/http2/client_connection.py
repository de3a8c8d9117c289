"""The client side of one HTTP/2 connection: sends requests and passes the responses to a `ResponseListener`.

Some classes are shared with the server, so "request" and "response" are swapped in their names. For example,
`Stream.is_request_ended` here means that the response has ended.

Invariants:
1. `receive_bytes` never raises. A protocol violation ends the stream, or ends the connection and sets `is_broken`.
2. The listener is notified exactly once when a stream ends, except for streams that the client itself cancels.
3. No stream is opened beyond the server's limit on concurrent streams, or after the server's GOAWAY.
"""

from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.http2.codes import (
    CANCEL,
    COMPRESSION_ERROR,
    CONTINUATION,
    DATA,
    FLAG_ACK,
    FLAG_END_HEADERS,
    FLAG_END_STREAM,
    FLAG_PADDED,
    FLAG_PRIORITY,
    FLOW_CONTROL_ERROR,
    FRAME_BYTES_MAX,
    FRAME_HEAD_BYTES,
    FRAME_SIZE_ERROR,
    GOAWAY,
    HEADERS,
    PING,
    PREFACE,
    PROTOCOL_ERROR,
    PUSH_PROMISE,
    REFUSED_STREAM,
    RST_STREAM,
    SETTINGS,
    SETTINGS_ENABLE_PUSH,
    SETTINGS_HEADER_TABLE_SIZE,
    SETTINGS_INITIAL_WINDOW_SIZE,
    SETTINGS_MAX_CONCURRENT_STREAMS,
    SETTINGS_MAX_HEADER_LIST_SIZE,
    WINDOW_DEFAULT,
    WINDOW_MAX,
    WINDOW_UPDATE,
    ConnectionViolation,
    StreamViolation,
)
from etcdcore.http2.credit import Credit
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
from etcdcore.http2.header_encoder import ResponseFields
from etcdcore.http2.output import Output
from etcdcore.http2.stream import STREAM_WINDOW, Stream
from etcdcore.http2.stream_table import StreamTable

CONNECTION_WINDOW: Final = 64 << 20
"""The flow-control window for receiving on the whole connection. It is so large that it never blocks the server."""
HEADER_BLOCK_BYTES_MAX: Final = 65_536
STREAM_ID_MAX: Final = 0x7FFFFFFF


@mypyc_attr(allow_interpreted_subclasses=True)
class ResponseListener(ABC):
    """Receives the responses of a `ClientConnection`. Its methods may send on the connection and must not raise."""

    @abstractmethod
    def head_received(self, stream: Stream, head: dict[str, str]) -> None:
        """Handles response headers or trailers. Must not modify `head`, which is cached for later responses."""

    @abstractmethod
    def body_received(self, stream: Stream, data: bytes) -> None:
        """Handles part of a response body.

        The listener must later call `ClientConnection.consume`, which reopens the stream's flow-control window.
        """

    @abstractmethod
    def response_ended(self, stream: Stream) -> None:
        """Called when the response is complete."""

    @abstractmethod
    def stream_reset(self, stream: Stream, code: int) -> None:
        """Called when the server resets the stream, or a protocol violation ends the stream.

        The code REFUSED_STREAM means that the server did not process the request.
        """

    @abstractmethod
    def stream_writable(self, stream: Stream) -> None:
        """Called when a stream's send buffer has drained after being full. The listener may write to it again."""


@final
class ClientConnection:
    """The state of one HTTP/2 client connection.

    The owner passes received bytes to `receive_bytes`, writes the result of `take_bytes` to the socket, and calls
    `resume_output` whenever the socket can take more.
    """

    __slots__ = (
        "_block",
        "_block_flags",
        "_block_stream_id",
        "_decoder",
        "_heads",
        "_listener",
        "_next_id",
        "_receive_window",
        "_rest",
        "_streams_max",
        "_table",
        "broken_text",
        "has_settings",
        "is_broken",
        "is_going_away",
        "output",
        "streams",
    )

    def __init__(self, listener: ResponseListener) -> None:
        self._listener: Final = listener
        self._decoder: Final = HeaderDecoder()
        self._heads: Final[dict[bytes, dict[str, str]]] = {}
        self._table: Final = StreamTable()
        self.output: Final = Output(self._table, Credit(), True)
        self.streams: Final = self._table.open
        self._next_id = 1
        self._streams_max = STREAM_ID_MAX
        self._rest = b""
        self._block: bytearray | None = None
        self._block_stream_id = 0
        self._block_flags = 0
        self._receive_window = CONNECTION_WINDOW
        self.has_settings = False
        """True once the server's first SETTINGS frame has arrived."""
        self.is_going_away = False
        self.is_broken = False
        """True after an HTTP/2 connection error.

        Further input is ignored. The caller must write the remaining output and close the socket.
        """
        self.broken_text = ""
        settings = [
            (SETTINGS_ENABLE_PUSH, 0),
            (SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW),
            (SETTINGS_MAX_HEADER_LIST_SIZE, HEADER_LIST_BYTES_MAX),
        ]
        widening = encode_window_update(0, CONNECTION_WINDOW - WINDOW_DEFAULT)
        self.output.put(PREFACE + encode_settings(settings) + widening)

    # Requests

    @property
    def can_open(self) -> bool:
        return (
            not self.is_going_away
            and not self.is_broken
            and len(self.streams) < self._streams_max
            and self._next_id <= STREAM_ID_MAX
        )  # Invariant 3.

    def open(self, head: ResponseFields) -> Stream:
        """Opens a stream and sends the request headers `head`. The caller then sends the body with `self.output`.

        Despite its name, the type `ResponseFields` holds any outgoing headers.
        """
        assert self.can_open
        stream_id = self._next_id
        self._next_id += 2
        self._table.last_id = stream_id
        if self._next_id > STREAM_ID_MAX:
            self.is_going_away = True
        stream = self.output.open(stream_id, -1)
        self.output.send_head(stream, head, False)
        return stream

    def cancel(self, stream: Stream) -> None:
        """Resets a stream whose response is no longer needed."""
        self.output.reset(stream, CANCEL)

    def consume(self, stream: Stream, count: int) -> None:
        """Records that `count` body bytes have been processed, which reopens the stream's flow-control window."""
        if stream.is_request_ended:
            return
        stream.unacknowledged_bytes += count
        if stream.unacknowledged_bytes >= STREAM_WINDOW // 4:
            self.output.put(encode_window_update(stream.stream_id, stream.unacknowledged_bytes))
            stream.receive_window += stream.unacknowledged_bytes
            stream.unacknowledged_bytes = 0

    def ping(self, opaque: bytes) -> None:
        self.output.put(encode_ping(opaque, False))

    def take_bytes(self) -> bytes:
        """Removes and returns the bytes to write to the socket."""
        return self.output.take_bytes()

    def resume_output(self) -> None:
        """Resumes sending pending data, now that the socket can take more."""
        self.output.resume()
        self._notify_drained()

    def _notify_drained(self) -> None:
        if self.output.drained:
            for stream in self.output.take_drained():
                if not stream.is_closed and not stream.is_throttled:
                    self._listener.stream_writable(stream)

    # Frames

    def receive_bytes(self, data: bytes) -> None:
        if self.is_broken:
            return
        try:
            self._receive_frames(self._rest + data if self._rest else data)
        except ConnectionViolation as violation:
            self.is_broken = True
            self.broken_text = violation.text
            self.output.put(encode_goaway(0, violation.code, violation.text.encode()))
        self._notify_drained()

    def _receive_frames(self, data: bytes) -> None:
        at = 0
        end = len(data)
        while end - at >= FRAME_HEAD_BYTES:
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
                self._reset_after_violation(stream_id, violation.code)
        self._rest = data[at:] if at else data

    def _receive_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if self._block is not None:
            if kind != CONTINUATION or stream_id != self._block_stream_id:
                raise ConnectionViolation(PROTOCOL_ERROR, "expected CONTINUATION inside a header block")
            self._receive_continuation(flags, payload)
        elif not self.has_settings and kind != SETTINGS:
            raise ConnectionViolation(PROTOCOL_ERROR, "the first frame must be SETTINGS")
        elif kind == DATA:
            self._receive_data(flags, stream_id, payload)
        elif kind == HEADERS:
            if flags & (FLAG_PADDED | FLAG_PRIORITY):
                payload, _ = strip_priority(flags, strip_padding(flags, payload), stream_id)
            if flags & FLAG_END_HEADERS:
                self._receive_block(flags, stream_id, payload)
            else:
                self._block, self._block_stream_id, self._block_flags = bytearray(payload), stream_id, flags
        elif kind == SETTINGS:
            self._receive_settings(flags, payload)
        elif kind == WINDOW_UPDATE:
            self._receive_window_update(stream_id, payload)
        elif kind == PING:
            if len(payload) != 8:
                raise ConnectionViolation(FRAME_SIZE_ERROR, "PING has the wrong length")
            if not flags & FLAG_ACK:
                self.output.put(encode_ping(payload, True))
        elif kind == RST_STREAM:
            if len(payload) != 4:
                raise ConnectionViolation(FRAME_SIZE_ERROR, "RST_STREAM has the wrong length")
            stream = self.streams.get(stream_id)
            if stream is not None:
                self.output.close(stream, False)
                self._listener.stream_reset(stream, u32(payload, 0))
        elif kind == GOAWAY:
            self._receive_goaway(payload)
        elif kind in (CONTINUATION, PUSH_PROMISE):
            raise ConnectionViolation(PROTOCOL_ERROR, "unexpected CONTINUATION or PUSH_PROMISE")

    def _receive_continuation(self, flags: int, payload: bytes) -> None:
        block = self._block
        assert block is not None
        block += payload
        if len(block) > HEADER_BLOCK_BYTES_MAX:
            raise ConnectionViolation(COMPRESSION_ERROR, "a header block is too large")
        if flags & FLAG_END_HEADERS:
            self._block = None
            self._receive_block(self._block_flags, self._block_stream_id, bytes(block))

    def _receive_block(self, flags: int, stream_id: int, block: bytes) -> None:
        head = self._decode(block)
        stream = self.streams.get(stream_id)
        if stream is None:
            self._table.check_not_idle(stream_id)
            return
        self._listener.head_received(stream, head)
        if flags & FLAG_END_STREAM:
            self._end(stream)

    def _decode(self, block: bytes) -> dict[str, str]:
        """Decodes an HPACK header block, using a cache of earlier results.

        A block that modifies the HPACK dynamic table is not cached. It also clears the cache, because the cached blocks
        may now mean something else.
        """
        head = self._heads.get(block)
        if head is None:
            before = self._decoder.change_count
            head = {}
            for field in self._decoder.decode(block):
                head.setdefault(field.name, field.value)
            if self._decoder.change_count != before or len(self._heads) >= 64:
                self._heads.clear()
            if self._decoder.change_count == before:
                self._heads[block] = head
        return head

    def _receive_data(self, flags: int, stream_id: int, payload: bytes) -> None:
        frame_bytes = len(payload)
        self._receive_window -= frame_bytes
        if self._receive_window < CONNECTION_WINDOW // 2:
            self.output.put(encode_window_update(0, CONNECTION_WINDOW - self._receive_window))
            self._receive_window = CONNECTION_WINDOW
        if flags & FLAG_PADDED:
            payload = strip_padding(flags, payload)
        stream = self.streams.get(stream_id)
        if stream is None:
            self._table.check_not_idle(stream_id)
            return
        stream.receive_data(frame_bytes, len(payload), False)
        if frame_bytes > len(payload):
            self.consume(stream, frame_bytes - len(payload))
        if payload:
            self._listener.body_received(stream, payload)
        if flags & FLAG_END_STREAM:
            self._end(stream)

    def _end(self, stream: Stream) -> None:
        """Handles the end of a response. If the request body is still being sent, cancels the rest of the request."""
        if stream.is_closed:
            return
        stream.end_request()
        if stream.has_sent_end:
            self.output.close(stream, False)
        else:
            self.output.reset(stream, CANCEL)
        self._listener.response_ended(stream)

    def _receive_settings(self, flags: int, payload: bytes) -> None:
        if flags & FLAG_ACK:
            return
        if len(payload) % 6:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "SETTINGS has the wrong length")
        self.has_settings = True
        for at in range(0, len(payload), 6):
            setting, value = payload[at] << 8 | payload[at + 1], u32(payload, at + 2)
            if setting == SETTINGS_INITIAL_WINDOW_SIZE:
                if value > WINDOW_MAX:
                    raise ConnectionViolation(FLOW_CONTROL_ERROR, "initial window size exceeds the maximum")
                self.output.set_peer_stream_window(value)
            elif setting == SETTINGS_HEADER_TABLE_SIZE:
                self.output.encoder.set_table_bytes_max(value)
            elif setting == SETTINGS_MAX_CONCURRENT_STREAMS:
                self._streams_max = min(value, STREAM_ID_MAX)
        self.output.put(SETTINGS_ACK)
        self.output.pump()

    def _receive_window_update(self, stream_id: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "WINDOW_UPDATE has the wrong length")
        increment = u32(payload, 0) & 0x7FFFFFFF
        if stream_id == 0:
            self.output.widen_window(increment)
        else:
            stream = self.streams.get(stream_id)
            if stream is None:
                return
            self.output.widen_stream_window(stream, increment)
        self.output.pump()

    def _receive_goaway(self, payload: bytes) -> None:
        """Handles a GOAWAY frame.

        Streams above the frame's last stream id end with REFUSED_STREAM, because the server did not process them. The
        other streams continue.
        """
        if len(payload) < 8:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "GOAWAY is too short")
        self.is_going_away = True
        last_id = u32(payload, 0) & 0x7FFFFFFF
        for stream in list(self.streams.values()):
            if stream.stream_id > last_id:
                self.output.close(stream, False)
                self._listener.stream_reset(stream, REFUSED_STREAM)

    def _reset_after_violation(self, stream_id: int, code: int) -> None:
        self.output.put(encode_rst_stream(stream_id, code))
        stream = self.streams.get(stream_id)
        if stream is not None:
            self.output.close(stream, True)
            self._listener.stream_reset(stream, code)

    def check_invariants(self) -> None:
        self._table.check_invariants()
        self.output.check_invariants()
