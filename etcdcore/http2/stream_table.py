"""Tracks the open and the recently closed streams of an HTTP/2 connection.

Closed streams are remembered in order to handle frames that arrive late. If the server reset the stream, a late frame
is ignored. If the client had ended the stream, a late frame is a protocol violation.
"""

from typing import Final, final

from etcdcore.http2.codes import PROTOCOL_ERROR, ConnectionViolation
from etcdcore.http2.stream import Stream

CLOSED_REMEMBERED_MIN: Final = 2048
"""The minimum number of recently closed streams that a connection remembers, to recognize their late frames.

At most twice as many are remembered.
"""


@final
class StreamTable:
    """The streams of one connection. `open` is keyed by stream id; `last_id` is the highest id the client has used."""

    __slots__ = ("_closed", "_closed_before", "last_id", "open")

    def __init__(self) -> None:
        self.open: Final[dict[int, Stream]] = {}
        self.last_id = 0
        self._closed: dict[int, bool] = {}
        """Maps the id of each recently closed stream to whether this side of the connection reset the stream."""
        self._closed_before: dict[int, bool] = {}
        """The previous contents of `_closed`, the map of recently closed streams, from when that map was last full."""

    def add(self, stream: Stream) -> None:
        self.open[stream.stream_id] = stream

    def close(self, stream: Stream, was_reset: bool) -> None:
        """Closes a stream. `was_reset` means that this side reset the stream, so the peer's frames may still arrive."""
        stream.close()
        del self.open[stream.stream_id]
        self.remember(stream.stream_id, was_reset)

    def remember(self, stream_id: int, was_reset: bool) -> None:
        """Records a stream id as closed, even if the stream was never opened."""
        closed = self._closed
        closed[stream_id] = was_reset
        if len(closed) >= CLOSED_REMEMBERED_MIN:
            # The older half is dropped at once. Dropping one entry at a time would be slow, because a Python dict scans
            # its deleted slots to find the oldest entry.
            self._closed_before = closed
            self._closed = {}

    def is_closed(self, stream_id: int) -> bool:
        """Returns whether the stream is among the recently closed ones."""
        return stream_id in self._closed or stream_id in self._closed_before

    def was_reset(self, stream_id: int) -> bool:
        """Returns whether this side of the connection recently reset the stream."""
        return self._closed.get(stream_id, False) or self._closed_before.get(stream_id, False)

    def check_not_idle(self, stream_id: int) -> None:
        """Raises ConnectionViolation for a stream id that the client has not used."""
        if stream_id == 0 or stream_id > self.last_id or stream_id & 1 == 0:
            raise ConnectionViolation(PROTOCOL_ERROR, "frame on an idle stream")

    def check_invariants(self) -> None:
        assert len(self._closed) < CLOSED_REMEMBERED_MIN and len(self._closed_before) <= CLOSED_REMEMBERED_MIN
        for stream_id, stream in self.open.items():
            assert stream_id <= self.last_id and not stream.is_closed
