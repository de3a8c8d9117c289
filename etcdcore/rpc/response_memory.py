"""Limits the memory of a server's responses, from when they are built until the socket accepts them.

The memory is full when all holders except the largest hold `bytes_max` together. Large responses then wait, and only
the largest holder may grow. One very large response therefore delays no other, and one response can always be finished.
A client that stops reading would block the others forever, so `relieve` disconnects it.

Beyond `bytes_max` there is a reserve of half that size for watchers and small responses, such as the pages of a list.
"""

from collections.abc import Callable
from typing import Final, final

RESPONSE_BYTES_MAX: Final = 256 << 20
"""The default of `--max-response-bytes`."""
SMALL_SHARE: Final = 32
"""A response may use the reserve while it holds less than `bytes_max / SMALL_SHARE`, which is 4 MiB by default."""
STALL_S: Final = 10.0
PROGRESS_BYTES_MIN: Final = 1 << 20
"""A client counts as stalled if it reads less than this within STALL_S."""


@final
class Holder:
    """The memory account of a connection with unsent responses, or of a response that is being built."""

    __slots__ = ("_memory", "disconnect", "held_bytes", "observed_s", "observed_sent_bytes", "sent_bytes")

    def __init__(self, memory: "ResponseMemory") -> None:
        self._memory: Final = memory
        self.disconnect: Callable[[], object] | None = None
        """Disconnects the client. Set only on holders that wait for a client to read."""
        self.held_bytes = 0
        self.sent_bytes = 0
        self.observed_s = -1.0
        self.observed_sent_bytes = 0

    def hold(self, held_bytes: int, sent_bytes: int = 0) -> None:
        """Records the bytes held now and the total that the client has read."""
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
        """Excludes `seconds` from the time that counts towards STALL_S."""
        if self.observed_s >= 0:
            self.observed_s += seconds

    def close(self) -> None:
        self.hold(0)
        self.disconnect = None


@final
class ResponseMemory:
    """The response memory of one server. `largest` may be out of date until `relieve` recomputes it."""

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
        """Disconnects the stalled client that holds the most memory, if there is one.

        Only callers that wait for memory call this, repeatedly. A stalled client stays connected while its memory is
        not needed.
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
