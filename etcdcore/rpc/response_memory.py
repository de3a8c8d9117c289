"""Limits the memory of a server's responses, from when they are built until the socket accepts them.

A `Holder` records the memory of one connection's unsent responses, or of one response that is being built. The memory
is full when all holders except the largest use `bytes_max` together. Large responses then wait, and only the largest
holder may grow. One very large response therefore delays no other response, and one response can always be finished. A
client that stops reading would block the other clients forever, so `relieve` disconnects such a client.

Beyond `bytes_max` there is a reserve of half that size for watch responses and small responses, such as the pages of a
paginated range.
"""

from collections.abc import Callable
from typing import Final, final

RESPONSE_BYTES_MAX: Final = 256 << 20
"""The default size limit of one response (`--max-response-bytes`)."""
SMALL_SHARE: Final = 32
"""A response counts as small while it uses less than `bytes_max / SMALL_SHARE`, which is 4 MiB by default.

When the memory limit for responses is reached, small responses may still be built from a reserve.
"""
STALL_S: Final = 10.0
PROGRESS_BYTES_MIN: Final = 1 << 20
"""A client that reads fewer bytes than this within STALL_S may be disconnected when other responses need its memory."""


@final
class Holder:
    """Records the memory used by one connection's unsent responses, or by one response that is being built."""

    __slots__ = ("_memory", "disconnect", "held_bytes", "observed_s", "observed_sent_bytes", "sent_bytes")

    def __init__(self, memory: "ResponseMemory") -> None:
        self._memory: Final = memory
        self.disconnect: Callable[[], object] | None = None
        """A callback that disconnects the client whose unread responses use this memory.

        None for a response that is still being built.
        """
        self.held_bytes = 0
        self.sent_bytes = 0
        self.observed_s = -1.0
        self.observed_sent_bytes = 0

    def hold(self, held_bytes: int, sent_bytes: int = 0) -> None:
        """Records the size of the responses in memory now, and the total bytes that the client has read so far."""
        memory = self._memory
        memory.held_bytes += held_bytes - self.held_bytes
        self.held_bytes = held_bytes
        self.sent_bytes = sent_bytes
        if held_bytes:
            memory.holders[self] = None
            if memory.largest is None or held_bytes > memory.largest.held_bytes:
                memory.largest = self
        else:
            memory.holders.pop(self, None)
            self.observed_s = -1.0

    def excuse(self, seconds: float) -> None:
        """Gives the client `seconds` more before it counts as not reading, because the server caused that delay."""
        if self.observed_s >= 0:
            self.observed_s += seconds

    def close(self) -> None:
        self.hold(0)
        self.disconnect = None


@final
class ResponseMemory:
    """Tracks the total memory of one server's responses that are being built or are not sent yet.

    `largest`, the connection or response that uses the most memory, may be out of date until `relieve` recomputes it.
    """

    __slots__ = ("bytes_max", "held_bytes", "holders", "largest")

    def __init__(self) -> None:
        self.bytes_max = RESPONSE_BYTES_MAX // 2
        self.held_bytes = 0
        self.holders: Final[dict[Holder, None]] = {}
        self.largest: Holder | None = None

    @property
    def is_full(self) -> bool:
        largest = self.largest
        return largest is not None and self.held_bytes - largest.held_bytes >= self.bytes_max

    @property
    def has_reserve(self) -> bool:
        largest = self.largest
        return largest is None or self.held_bytes - largest.held_bytes < self.bytes_max + self.bytes_max // 2

    def may_grow(self, holder: Holder) -> bool:
        if holder is self.largest or not self.is_full:
            return True
        return holder.held_bytes < self.bytes_max // SMALL_SHARE and self.has_reserve

    def relieve(self, now_s: float) -> None:
        """Frees memory by disconnecting a client that has stopped reading, if there is one.

        Among several such clients, the one with the most unsent data is chosen. Only code that is waiting for memory
        calls this method, repeatedly. A client that does not read therefore stays connected while no other response
        needs the memory.
        """
        stalled: Holder | None = None
        for holder in self.holders:
            if self.largest is None or holder.held_bytes > self.largest.held_bytes:
                self.largest = holder
            if holder.disconnect is None:
                continue
            if holder.observed_s < 0 or holder.sent_bytes - holder.observed_sent_bytes >= PROGRESS_BYTES_MIN:
                holder.observed_s = now_s
                holder.observed_sent_bytes = holder.sent_bytes
            elif now_s - holder.observed_s >= STALL_S and (stalled is None or holder.held_bytes > stalled.held_bytes):
                stalled = holder
        if stalled is not None and stalled.disconnect is not None:
            stalled.observed_s = now_s
            stalled.disconnect()
