"""Splits a byte stream into frames: `frame: length i32 BE (excludes itself) | body`.

Invariants:
1. Each byte is copied a bounded number of times, however small the pieces in which a frame arrives.
2. The buffer holds at most one incomplete frame plus the bytes received since the last `take_frames`.
3. An invalid length is never consumed. Every later `take_frames` raises again, because the framing is lost.
"""

from typing import Final, final

from zkbridge.jute.wire import JuteError, layout, read_int

FRAME_BYTES_MAX_DEFAULT: Final = 0xFFFFF
"""The default of ZooKeeper's `jute.maxbuffer`: the longest frame body that a server accepts, inclusive."""

_LENGTH_SIZE: Final = 4
_PACK_LENGTH: Final = layout("i").pack


@final
class FrameSplitter:
    """Buffers received bytes and returns complete frame bodies. A negative or excessive length raises JuteError."""

    __slots__ = ("_buffer", "_frame_bytes_max", "_late", "_position", "_wanted")

    def __init__(self, frame_bytes_max: int = FRAME_BYTES_MAX_DEFAULT) -> None:
        self._frame_bytes_max: Final = frame_bytes_max
        self._buffer = b""
        self._position = 0
        # Bytes that continue an incomplete frame wait here until it is complete (invariant 1).
        self._late: Final = bytearray()
        self._wanted = _LENGTH_SIZE

    def receive_bytes(self, data: bytes) -> None:
        if not self._late and self._position == len(self._buffer):
            self._buffer = data
            self._position = 0
            return
        self._late.extend(data)

    def buffered_size(self) -> int:
        """Returns the number of received bytes that are not yet returned as frames."""
        return len(self._buffer) - self._position + len(self._late)

    def peek(self, size: int) -> bytes:
        """Returns up to `size` buffered bytes without consuming them, so that a four-letter word can be detected."""
        if len(self._buffer) - self._position < size and self._late:
            self._join()
        return self._buffer[self._position : self._position + size]

    def take_frames(self) -> list[bytes]:
        """Removes and returns the bodies of all complete frames.

        Frames that precede an invalid length are returned first, and the next call raises JuteError. Callers therefore
        repeat the call until the list is empty.
        """
        frames: list[bytes] = []
        if self._late:
            if self.buffered_size() < self._wanted:
                return frames
            self._join()
        data = self._buffer
        position = self._position
        size = len(data)
        wanted = _LENGTH_SIZE
        while size - position >= _LENGTH_SIZE:
            length = read_int(data, position)
            if length < 0 or length > self._frame_bytes_max:
                if frames:
                    break
                raise JuteError(f"frame length {length}, expected 0 to {self._frame_bytes_max}")
            end = position + _LENGTH_SIZE + length
            if end > size:
                wanted = end - position
                break
            frames.append(data[position + _LENGTH_SIZE : end])
            position = end
        self._position = position
        self._wanted = wanted
        return frames

    def _join(self) -> None:
        self._buffer = self._buffer[self._position :] + self._late
        self._position = 0
        self._late.clear()
        self._wanted = _LENGTH_SIZE


def encode_frame(body: bytes) -> bytes:
    """Prefixes the body with its length."""
    return _PACK_LENGTH(len(body)) + body
