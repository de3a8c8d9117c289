"""The sending half of an HTTP/2 connection: queues frames and applies flow control.

Control frames are queued at once. Data waits until the flow-control windows and the socket allow sending. When a stream
has too much unsent data, the code that writes to the stream (its producer) is asked to pause. The producer resumes when
most of that data has been sent.

Invariants:
1. No frame exceeds a flow-control window.
2. Header blocks are encoded in the order in which they are sent, because the peer decodes them in that order.
3. Every stream with unsent data and an open flow-control window is in the round-robin send queue (`_ready`).
"""

from typing import Final, final

from etcdcore.http2.codes import (
    CONTINUATION,
    DATA,
    FLAG_END_HEADERS,
    FLAG_END_STREAM,
    FLOW_CONTROL_ERROR,
    FRAME_BYTES_MAX,
    HEADERS,
    NO_ERROR,
    WINDOW_DEFAULT,
    WINDOW_MAX,
    ConnectionViolation,
)
from etcdcore.http2.credit import CREDIT_DATA_BYTES, Credit
from etcdcore.http2.frames import FrameStarts, encode_frame, encode_frame_start, encode_rst_stream
from etcdcore.http2.header_encoder import HeaderEncoder, ResponseFields
from etcdcore.http2.stream import Stream
from etcdcore.http2.stream_table import StreamTable

STREAM_PENDING_BYTES_HIGH: Final = 64 * 1024
"""When this much of a stream's data is unsent, the stream's producer is asked to pause (`Stream.is_throttled`)."""

CONNECTION_PENDING_BYTES_HIGH: Final = 32 << 20
"""The high-water mark for a connection's unsent data. Above it, any stream that queues more is throttled."""

OUTPUT_STEP_BYTES: Final = 256 * 1024
"""The number of bytes to prepare for one socket write. Further DATA frames wait until that write is accepted."""

_HEAD_STARTS: Final = FrameStarts(HEADERS, FLAG_END_HEADERS)
_DATA_STARTS: Final = FrameStarts(DATA, 0)
_TRAILERS_STARTS: Final = FrameStarts(HEADERS, FLAG_END_HEADERS | FLAG_END_STREAM)


@final
class Output:
    """The outgoing frames of one connection. A server sends its responses through it, a client its requests."""

    __slots__ = (
        "_credit",
        "_has_answered",
        "_is_client",
        "_is_held",
        "_out",
        "_out_bytes",
        "_peer_stream_window",
        "_ping_ack",
        "_ready",
        "_send_window",
        "_streams",
        "drained",
        "encoder",
        "pending_bytes",
        "pumped_bytes",
    )

    def __init__(self, streams: StreamTable, credit: Credit, is_client: bool = False) -> None:
        self._is_client: Final = is_client
        self._streams: Final = streams
        self._credit: Final = credit
        self.encoder: Final = HeaderEncoder()
        self._send_window = WINDOW_DEFAULT
        self._peer_stream_window = WINDOW_DEFAULT
        self._out: list[bytes] = []
        self._out_bytes = 0
        self._ping_ack = b""
        """The most recently queued PING acknowledgement."""
        self._is_held = False
        self.pending_bytes = 0
        """The size of all streams' unsent data, which is blocked by flow control or by a full socket."""
        self.pumped_bytes = 0
        """The total number of bytes sent from the streams' buffers. Data sent without buffering is not counted."""
        self._ready: Final[dict[int, Stream]] = {}
        """The streams with unsent data and an open flow-control window, in round-robin order."""
        self.drained: list[Stream] = []
        """The streams whose full send buffers have drained. The connection has yet to report them as writable."""
        self._has_answered = False

    # Control frames and windows

    def put(self, frame: bytes) -> None:
        """Queues a frame that is not subject to flow control."""
        self._out.append(frame)

    def put_ping_ack(self, frame: bytes) -> None:
        """Queues a PING acknowledgement."""
        self._ping_ack = frame
        self._out.append(frame)

    @property
    def has_only_ping_ack(self) -> bool:
        """True if the only queued frame is one PING acknowledgement."""
        return len(self._out) == 1 and self._out[0] is self._ping_ack

    def open(self, stream_id: int, content_length: int) -> Stream:
        """Creates a stream with the peer's initial window size."""
        stream = Stream(stream_id, self._peer_stream_window, content_length)
        self._streams.add(stream)
        return stream

    def set_peer_stream_window(self, window: int) -> None:
        """Applies the peer's SETTINGS_INITIAL_WINDOW_SIZE to all streams. Raises ConnectionViolation on overflow."""
        change = window - self._peer_stream_window
        self._peer_stream_window = window
        if not change:
            return
        self._credit.charge(len(self._streams.open) // 64)
        for stream in list(self._streams.open.values()):
            stream.send_window += change
            if stream.send_window > WINDOW_MAX:
                raise ConnectionViolation(FLOW_CONTROL_ERROR, "stream window exceeds the maximum")
            self._note_window(stream)

    def widen_window(self, increment: int) -> None:
        """Applies a WINDOW_UPDATE for the connection. Raises ConnectionViolation on overflow."""
        self._send_window += increment
        if self._send_window > WINDOW_MAX:
            raise ConnectionViolation(FLOW_CONTROL_ERROR, "connection window exceeds the maximum")

    def widen_stream_window(self, stream: Stream, increment: int) -> None:
        """Applies a WINDOW_UPDATE for one stream. Raises StreamViolation on overflow."""
        stream.widen_send_window(increment)
        self._note_window(stream)

    def _note_window(self, stream: Stream) -> None:
        if stream.pending_bytes and stream.send_window > 0:
            self._ready[stream.stream_id] = stream

    def close(self, stream: Stream, was_reset: bool) -> None:
        """Closes a stream and discards its pending data."""
        if stream.pending_bytes:
            self.pending_bytes -= stream.pending_bytes
            self._ready.pop(stream.stream_id, None)
        self._streams.close(stream, was_reset)

    def reset(self, stream: Stream, code: int) -> None:
        """Closes a stream and sends RST_STREAM, without notifying the connection's listener."""
        if not stream.is_closed:
            self.close(stream, True)
            self._out.append(encode_rst_stream(stream.stream_id, code))

    # Responses

    def respond(self, stream: Stream, head: ResponseFields, body: bytes, trailers: ResponseFields) -> None:
        """Sends a complete response. Headers, body and trailers are queued as one buffer if flow control allows."""
        size = len(body)
        if (
            stream.is_closed
            or self._is_held
            or size > self._send_window
            or size > stream.send_window
            or size > FRAME_BYTES_MAX
            or len(trailers.plain) > FRAME_BYTES_MAX
            or stream.has_sent_head
        ):
            self.send_head(stream, head, False)
            self.send_data(stream, body)
            self.send_trailers(stream, trailers)
            return
        self._send_window -= size
        number = stream.stream_id.to_bytes(4, "big")
        head_block = self.encoder.encode(head)
        trailer_block = self.encoder.encode(trailers)
        piece = b"".join(
            [
                _HEAD_STARTS.of_length(len(head_block)),
                number,
                head_block,
                _DATA_STARTS.of_length(size),
                number,
                body,
                _TRAILERS_STARTS.of_length(len(trailer_block)),
                number,
                trailer_block,
            ]
        )
        self._out.append(piece)
        self._wrote(len(piece))
        self._ended(stream)

    def send_head(self, stream: Stream, head: ResponseFields, is_end: bool) -> None:
        """Sends a stream's headers, unless they have been sent already. With `is_end`, also ends the stream.

        The headers must not exceed 16 KiB.
        """
        if stream.is_closed or stream.has_sent_head:
            return
        stream.has_sent_head = True
        self._write_block(stream, head, is_end)

    def send_data(self, stream: Stream, data: bytes) -> None:
        if stream.is_closed or not data:
            return
        if self._take_window(stream, len(data)):
            self._write_data(stream, data, 0)
            return
        self._queue(stream, data)
        is_much = stream.pending_bytes >= STREAM_PENDING_BYTES_HIGH
        if is_much or (stream.pending_bytes and self.pending_bytes >= CONNECTION_PENDING_BYTES_HIGH):
            stream.is_throttled = True

    def send_last(self, stream: Stream, data: bytes) -> None:
        """Sends a stream's last data and ends the stream without trailers, in one frame if flow control allows."""
        if stream.is_closed:
            return
        if self._take_window(stream, len(data)):
            self._write_data(stream, data, FLAG_END_STREAM)
            self._ended(stream)
        else:
            stream.will_end = True
            self._queue(stream, data)

    def _take_window(self, stream: Stream, size: int) -> bool:
        """Returns whether `size` bytes can be sent now in one DATA frame.

        If so, deducts `size` from the flow-control windows of the stream and of the connection.
        """
        if (
            stream.pending_bytes
            or self._is_held
            or size > self._send_window
            or size > stream.send_window
            or size > FRAME_BYTES_MAX
        ):
            return False
        self._send_window -= size
        stream.send_window -= size
        return True

    def _queue(self, stream: Stream, data: bytes) -> None:
        """Appends data to the stream's pending data, and sends as much as flow control allows."""
        stream.queue(data)
        self.pending_bytes += len(data)
        if stream.send_window > 0:
            self._ready[stream.stream_id] = stream
            self.pump()

    def send_trailers(self, stream: Stream, trailers: ResponseFields) -> None:
        """Ends the stream with trailers, after its pending data."""
        if stream.is_closed:
            return
        if stream.pending_bytes:
            stream.trailers = trailers
        else:
            self._write_block(stream, trailers, True)

    def send_end(self, stream: Stream) -> None:
        """Ends the stream without trailers, after its pending data."""
        if stream.is_closed:
            return
        if stream.pending_bytes:
            stream.will_end = True
        else:
            self._out.append(encode_frame(DATA, FLAG_END_STREAM, stream.stream_id, b""))
            self._ended(stream)

    def take_bytes(self) -> bytes:
        """Removes and returns the bytes to write to the socket."""
        out = self._out
        if not out:
            return b""
        self._out = []
        self._out_bytes = 0
        return out[0] if len(out) == 1 else b"".join(out)

    def hold(self) -> None:
        """Pauses the sending of DATA frames until `resume`. Called when the socket's write buffer is full."""
        self._is_held = True

    def resume(self) -> None:
        """Resumes sending pending data, now that the socket can take more."""
        self._is_held = self._out_bytes >= OUTPUT_STEP_BYTES
        if self._ready:
            self.pump()

    def _write_block(self, stream: Stream, fields: ResponseFields, is_end: bool) -> None:
        """Queues a HEADERS frame, directly followed by CONTINUATION frames if the block does not fit."""
        block = self.encoder.encode(fields)
        flags = FLAG_END_STREAM if is_end else 0
        kind = HEADERS
        at = 0
        while True:
            part = block[at : at + FRAME_BYTES_MAX]
            at += len(part)
            if at >= len(block):
                flags |= FLAG_END_HEADERS
            self._out.append(encode_frame(kind, flags, stream.stream_id, part))
            if at >= len(block):
                break
            kind, flags = CONTINUATION, 0
        self._wrote(len(block))
        if is_end:
            self._ended(stream)

    def _write_data(self, stream: Stream, data: bytes, flags: int) -> None:
        # Header and data stay separate, because `take_bytes` joins everything anyway.
        self._out.append(encode_frame_start(DATA, flags, len(data)) + stream.stream_id.to_bytes(4, "big"))
        self._out.append(data)
        self._wrote(len(data))
        if len(data) >= CREDIT_DATA_BYTES:
            self._credit.earn()

    def _wrote(self, count: int) -> None:
        self._out_bytes += count
        self._has_answered = True
        if self._out_bytes >= OUTPUT_STEP_BYTES:
            self._is_held = True

    def _ended(self, stream: Stream) -> None:
        """Updates a stream's state after this side has sent END_STREAM.

        If a server ends its response while the client is still sending the request, the server also sends RST_STREAM to
        stop the upload (RFC 9113 §8.1).
        """
        self._credit.earn()
        stream.has_sent_end = True
        if stream.is_request_ended:
            self.close(stream, False)
        elif not self._is_client:
            self.reset(stream, NO_ERROR)

    def pump(self) -> None:
        """Sends the streams' pending data round-robin, one frame at a time, while flow control and the socket allow."""
        ready = self._ready
        while ready and self._send_window > 0 and not self._is_held:
            stream_id = next(iter(ready))
            stream = ready.pop(stream_id)
            count = min(stream.pending_bytes, FRAME_BYTES_MAX, self._send_window, stream.send_window)
            if count <= 0:
                continue
            self._send_window -= count
            self.pending_bytes -= count
            self.pumped_bytes += count
            data = stream.take_pending(count)
            if stream.pending_bytes:
                self._write_data(stream, data, 0)
                if stream.send_window > 0:
                    ready[stream_id] = stream
            else:
                self._write_last(stream, data)
            if stream.is_throttled and stream.pending_bytes < STREAM_PENDING_BYTES_HIGH // 2:
                stream.is_throttled = False
                if not stream.is_closed:
                    self.drained.append(stream)

    def _write_last(self, stream: Stream, data: bytes) -> None:
        """Sends a stream's last pending data, followed by the trailers or END_STREAM if either was requested."""
        self._write_data(stream, data, FLAG_END_STREAM if stream.will_end else 0)
        if stream.trailers is not None:
            self._write_block(stream, stream.trailers, True)
        elif stream.will_end:
            self._ended(stream)

    def take_has_answered(self) -> bool:
        """Returns whether HEADERS or DATA have been sent since the previous call."""
        has_answered = self._has_answered
        self._has_answered = False
        return has_answered

    def take_drained(self) -> list[Stream]:
        """Removes and returns the streams that are writable again, because their full send buffers have drained."""
        drained = self.drained
        self.drained = []
        return drained

    def check_invariants(self) -> None:
        streams = self._streams.open
        assert self.pending_bytes == sum([stream.pending_bytes for stream in streams.values()])
        assert self._send_window >= 0  # Invariant 1.
        for stream_id, stream in streams.items():
            assert stream.pending_bytes == 0 or stream.send_window <= 0 or stream_id in self._ready  # Invariant 3.
