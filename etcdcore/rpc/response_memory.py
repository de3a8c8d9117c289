"""Limits the memory that a server uses for responses which are being built or are not sent yet.

- When the total reaches the limit (`bytes_max`), the server pauses building large responses.
- Watch responses and small responses, such as the pages of a paginated range, continue up to 1.5 times the limit.
- The one connection or response that uses the most memory is left out of the total, and is never paused. A single huge
  response therefore does not block the others, and at least one response can always be finished.
- A client that has stopped reading is disconnected when other responses need the memory.
"""

from collections.abc import Callable
from typing import Final, final

RESPONSE_BYTES_MAX: Final = 256 << 20
"""The default size limit of one response (`--max-response-bytes`)."""
SMALL_SHARE: Final = 32
"""The server's memory limit for responses, divided by this number, is the size below which a response is small.

By default that size is 4 MiB. When the limit is reached, large responses wait, while small ones use a reserve.
"""
STALL_S: Final = 10.0
PROGRESS_BYTES_MIN: Final = 1 << 20
"""The number of bytes that a client must read every STALL_S seconds while the server is short of response memory.

A slower client may be disconnected.
"""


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
        """Updates this object's byte counts and the server's total.

        `held_bytes` is the current size of the responses in memory. `sent_bytes` is the total sent so far.
        """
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
        """Gives the client `seconds` more to read its responses before it can be disconnected as too slow.

        Call this method when the server, not the client, has caused a delay.
        """
        if self.observed_s >= 0:
            self.observed_s += seconds

    def close(self) -> None:
        self.hold(0)
        self.disconnect = None


@final
class ResponseMemory:
    """Tracks the total memory of one server's responses that are being built or are not sent yet."""

    __slots__ = ("bytes_max", "held_bytes", "holders", "largest")

    def __init__(self) -> None:
        self.bytes_max = RESPONSE_BYTES_MAX // 2
        self.held_bytes = 0
        self.holders: Final[dict[Holder, None]] = {}
        self.largest: Holder | None = None
        """The connection or response that uses the most memory. May be out of date if its memory has shrunk since."""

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
        """Frees memory by disconnecting a client that has stopped reading its responses, if there is such a client.

        If there are several, the client with the most unsent data is disconnected. This method is called only while a
        response is waiting for memory, so slow clients are tolerated as long as there is enough memory.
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
