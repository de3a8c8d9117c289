"""The client's end of one HTTP/2 connection: requests out by way of `output`, responses in to the audience.

It is made of the server's parts, which speak as servers do: what `Stream` calls the request is what the peer sends, and
that is the response here.

Invariants:
1. `receive_bytes` raises nothing: a violation ends its stream, or the connection, after which `is_broken` is true.
2. The audience hears of each stream's end once: `response_ended` or `stream_reset`; nothing after our own reset.
3. No stream is opened past what the server allows, nor after it has said that it goes away.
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
"""How much the server may send on all streams together before we have read it: so much that no response waits."""
HEADER_BLOCK_BYTES_MAX: Final = 65_536
STREAM_ID_MAX: Final = 0x7FFFFFFF


@mypyc_attr(allow_interpreted_subclasses=True)
class ResponseListener(ABC):
    """Hears what comes on the streams. It may send from within; it must not raise."""

    @abstractmethod
    def head_received(self, stream: Stream, head: dict[str, str]) -> None:
        """Also trailers, if the response ends with them. Not to be changed: equal blocks share one."""

    @abstractmethod
    def body_received(self, stream: Stream, data: bytes) -> None:
        """Part of the body, to be given back by `consume`."""

    @abstractmethod
    def response_ended(self, stream: Stream) -> None:
        """The server has said everything."""

    @abstractmethod
    def stream_reset(self, stream: Stream, code: int) -> None:
        """The server or a violation has ended the stream. REFUSED_STREAM: the request was never looked at."""

    @abstractmethod
    def stream_writable(self, stream: Stream) -> None:
        """`is_throttled` was true, and the pending data is sent for the most part."""


@final
class ClientConnection:
    """Its owner hands it bytes, writes what `take_bytes` has, and calls `resume_output` while the socket takes it."""

    __slots__ = (
        "_audience",
        "_block",
        "_block_flags",
        "_block_stream_id",
        "_decoder",
        "_heads",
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

    def __init__(self, audience: ResponseListener) -> None:
        self._audience: Final = audience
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
        """The server has answered our greeting."""
        self.is_going_away = False
        self.is_broken = False
        """Nothing is read any more: send what is left, then close."""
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
        """Whether a new stream may be opened now."""
        return (
            not self.is_going_away
            and not self.is_broken
            and len(self.streams) < self._streams_max
            and self._next_id <= STREAM_ID_MAX
        )  # I3

    def open(self, head: ResponseFields) -> Stream:
        """A new stream whose request has this head. The body follows by way of `output`."""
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
        """The answer is of no interest any more."""
        self.output.reset(stream, CANCEL)

    def consume(self, stream: Stream, count: int) -> None:
        """The layer above has taken so many bytes: the server may send as many again."""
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
        """Everything to be written, once."""
        return self.output.take_bytes()

    def resume_output(self) -> None:
        """The socket takes more."""
        self.output.resume()
        self._tell_drained()

    def _tell_drained(self) -> None:
        if self.output.drained:
            for stream in self.output.take_drained():
                if not stream.is_closed and not stream.is_throttled:
                    self._audience.stream_writable(stream)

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
        self._tell_drained()

    def _receive_frames(self, data: bytes) -> None:
        at = 0
        end = len(data)
        while end - at >= FRAME_HEAD_BYTES:
            length = data[at] << 16 | data[at + 1] << 8 | data[at + 2]
            if length > FRAME_BYTES_MAX:
                raise ConnectionViolation(FRAME_SIZE_ERROR, "a frame past the largest size")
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
                self._violated(stream_id, violation.code)
        self._rest = data[at:] if at else data

    def _receive_frame(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if self._block is not None:
            if kind != CONTINUATION or stream_id != self._block_stream_id:
                raise ConnectionViolation(PROTOCOL_ERROR, "another frame inside a header block")
            self._receive_continuation(flags, payload)
        elif not self.has_settings and kind != SETTINGS:
            raise ConnectionViolation(PROTOCOL_ERROR, "SETTINGS come first")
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
                raise ConnectionViolation(FRAME_SIZE_ERROR, "PING of a wrong length")
            if not flags & FLAG_ACK:
                self.output.put(encode_ping(payload, True))
        elif kind == RST_STREAM:
            if len(payload) != 4:
                raise ConnectionViolation(FRAME_SIZE_ERROR, "RST_STREAM of a wrong length")
            stream = self.streams.get(stream_id)
            if stream is not None:
                self.output.close(stream, False)
                self._audience.stream_reset(stream, u32(payload, 0))
        elif kind == GOAWAY:
            self._receive_goaway(payload)
        elif kind in (CONTINUATION, PUSH_PROMISE):
            raise ConnectionViolation(PROTOCOL_ERROR, "a frame that a server may not send here")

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
        self._audience.head_received(stream, head)
        if flags & FLAG_END_STREAM:
            self._end(stream)

    def _decode(self, block: bytes) -> dict[str, str]:
        """A block that leaves the table as it is means the same until the table changes."""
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
            self._audience.body_received(stream, payload)
        if flags & FLAG_END_STREAM:
            self._end(stream)

    def _end(self, stream: Stream) -> None:
        """The server has said everything. What is left of our request, nobody wants."""
        if stream.is_closed:
            return
        stream.end_request()
        if stream.has_sent_end:
            self.output.close(stream, False)
        else:
            self.output.reset(stream, CANCEL)
        self._audience.response_ended(stream)

    def _receive_settings(self, flags: int, payload: bytes) -> None:
        if flags & FLAG_ACK:
            return
        if len(payload) % 6:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "SETTINGS of a wrong length")
        self.has_settings = True
        for at in range(0, len(payload), 6):
            setting, value = payload[at] << 8 | payload[at + 1], u32(payload, at + 2)
            if setting == SETTINGS_INITIAL_WINDOW_SIZE:
                if value > WINDOW_MAX:
                    raise ConnectionViolation(FLOW_CONTROL_ERROR, "an initial window past the largest")
                self.output.set_peer_stream_window(value)
            elif setting == SETTINGS_HEADER_TABLE_SIZE:
                self.output.encoder.set_table_bytes_max(value)
            elif setting == SETTINGS_MAX_CONCURRENT_STREAMS:
                self._streams_max = min(value, STREAM_ID_MAX)
        self.output.put(SETTINGS_ACK)
        self.output.pump()

    def _receive_window_update(self, stream_id: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "WINDOW_UPDATE of a wrong length")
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
        """Later streams than the last one named were never looked at; the others go on to their end."""
        if len(payload) < 8:
            raise ConnectionViolation(FRAME_SIZE_ERROR, "GOAWAY is too short")
        self.is_going_away = True
        last_id = u32(payload, 0) & 0x7FFFFFFF
        for stream in list(self.streams.values()):
            if stream.stream_id > last_id:
                self.output.close(stream, False)
                self._audience.stream_reset(stream, REFUSED_STREAM)

    def _violated(self, stream_id: int, code: int) -> None:
        self.output.put(encode_rst_stream(stream_id, code))
        stream = self.streams.get(stream_id)
        if stream is not None:
            self.output.close(stream, True)
            self._audience.stream_reset(stream, code)

    def check_invariants(self) -> None:
        self._table.check_invariants()
        self.output.check_invariants()
