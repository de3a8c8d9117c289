"""One HTTP/2 stream: its state, its flow-control windows and its unsent data.

The table shows the transitions of RFC 9113 §5.1 that occur in a server without push. If the response ends before the
request does, the server resets the stream (§8.1). So the state `half-closed (local)` never occurs.

    from                 input                        to
    OPEN                 client ends its request      HALF_CLOSED_REMOTE
    OPEN                 response ends (+ RST_STREAM) CLOSED
    HALF_CLOSED_REMOTE   response ends                CLOSED
    any                  RST_STREAM of either side    CLOSED
"""

from collections import deque
from enum import Enum
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.http2.codes import (
    FLOW_CONTROL_ERROR,
    PROTOCOL_ERROR,
    STREAM_CLOSED,
    WINDOW_MAX,
    StreamViolation,
)
from etcdcore.http2.header_encoder import ResponseFields

STREAM_WINDOW: Final = 4 << 20
"""The initial flow-control window for receiving on a stream.

The window is larger than the largest request, so that no request waits for a WINDOW_UPDATE.
"""


class StreamState(Enum):
    OPEN = "open"
    HALF_CLOSED_REMOTE = "half-closed (remote)"
    CLOSED = "closed"


_OPEN: Final = StreamState.OPEN
_HALF_CLOSED_REMOTE: Final = StreamState.HALF_CLOSED_REMOTE
_CLOSED: Final = StreamState.CLOSED


@final
@mypyc_attr(native_class=True)
class Stream:
    """The state of one HTTP/2 stream.

    Only the connection modifies this state. The application may attach its own object, such as a gRPC call, as `user`.
    """

    __slots__ = (
        "body_bytes_left",
        "has_sent_end",
        "has_sent_head",
        "is_throttled",
        "pending",
        "pending_bytes",
        "pending_offset",
        "receive_window",
        "send_window",
        "state",
        "stream_id",
        "trailers",
        "unacknowledged_bytes",
        "user",
        "will_end",
    )

    def __init__(self, stream_id: int, send_window: int, content_length: int) -> None:
        self.stream_id: Final = stream_id
        self.state = _OPEN
        self.user: object | None = None
        """The application's object for this stream, such as the gRPC call."""
        self.send_window = send_window
        """The stream's flow-control window for sending. Can be negative if the peer reduces the initial window size."""
        self.receive_window = STREAM_WINDOW
        self.unacknowledged_bytes = 0
        """The received bytes that the application has processed but that no WINDOW_UPDATE has acknowledged yet."""
        self.body_bytes_left = content_length
        """The part of the content-length that has not arrived yet, or -1 if none was declared."""
        self.has_sent_head = False
        self.has_sent_end = False
        self.pending: deque[bytes] | None = None
        """The send buffer: data that is blocked by flow control or a full socket. None until it is first needed."""
        self.pending_offset = 0
        """The number of bytes of `pending[0]` that have been sent."""
        self.pending_bytes = 0
        self.trailers: ResponseFields | None = None
        """The trailers to send after the pending data."""
        self.will_end = False
        """True if the last buffered data is to be followed by END_STREAM, without trailers."""
        self.is_throttled = False
        """True while so much data is pending that the sender should pause."""

    @property
    def is_closed(self) -> bool:
        return self.state is _CLOSED

    @property
    def is_request_ended(self) -> bool:
        return self.state is not _OPEN

    def receive_data(self, frame_bytes: int, data_bytes: int, is_end: bool) -> None:
        """Deducts a received DATA frame from the flow-control window and from the expected content-length.

        `frame_bytes` includes padding, and `data_bytes` does not. Raises StreamViolation if the frame exceeds either
        limit, or if the request has already ended.
        """
        if self.state is not _OPEN:
            raise StreamViolation(STREAM_CLOSED, "DATA after the end of the request")
        self.receive_window -= frame_bytes
        if self.receive_window < 0:
            raise StreamViolation(FLOW_CONTROL_ERROR, "DATA exceeds the stream's window")
        if self.body_bytes_left >= 0:
            self.body_bytes_left -= data_bytes
            if self.body_bytes_left < 0:
                raise StreamViolation(PROTOCOL_ERROR, "a body longer than its content-length")
        if is_end:
            self.end_request()

    def end_request(self) -> None:
        """Marks the request as complete.

        Raises StreamViolation if the request had already ended, or if the body is shorter than the content-length.
        """
        if self.state is not _OPEN:
            raise StreamViolation(STREAM_CLOSED, "the request has already ended")
        if self.body_bytes_left > 0:
            raise StreamViolation(PROTOCOL_ERROR, "a body shorter than its content-length")
        self.state = _HALF_CLOSED_REMOTE

    def close(self) -> None:
        self.state = _CLOSED
        self.pending = None
        self.pending_bytes = 0

    def widen_send_window(self, increment: int) -> None:
        """Applies a WINDOW_UPDATE. Raises StreamViolation on overflow."""
        self.send_window += increment
        if self.send_window > WINDOW_MAX:
            raise StreamViolation(FLOW_CONTROL_ERROR, "stream window exceeds the maximum")

    def queue(self, data: bytes) -> None:
        if self.pending is None:
            self.pending = deque()
        self.pending.append(data)
        self.pending_bytes += len(data)

    def take_pending(self, count: int) -> bytes:
        """Removes and returns the next `count` pending bytes, and deducts them from the send window."""
        pending = self.pending
        assert pending is not None and count <= self.pending_bytes
        pieces: list[bytes] = []
        left = count
        while left > 0:
            first = pending[0]
            start = self.pending_offset
            rest = len(first) - start
            if rest <= left:
                pending.popleft()
                self.pending_offset = 0
                pieces.append(first[start:] if start else first)
                left -= rest
            else:
                pieces.append(first[start : start + left])
                self.pending_offset = start + left
                left = 0
        self.pending_bytes -= count
        self.send_window -= count
        return pieces[0] if len(pieces) == 1 else b"".join(pieces)
