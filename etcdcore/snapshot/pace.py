"""How fast a leader copies its state for another member.

A slow copy is hardly noticed by the leader's clients. But the receiver also needs all that is written meanwhile, and
the leader keeps only so much of its log. So the copy goes on with the time, and with each byte that the log grows by.

Invariant: the whole state is due when the log has grown by `growth_bytes_max`, however soon that is.
"""

from collections.abc import Callable
from typing import Final, final

COPY_S: Final = 10.0
"""What a copy takes while nobody writes, as far as the two rates below allow."""
BYTES_PER_S_MIN: Final = 4 << 20
"""At twice this rate the p99 of the clients in `integration.bench.absence` doubles, on two cores."""
BYTES_PER_S_MAX: Final = 64 << 20


@final
class CopyPace:
    """Of one copy, which begins now. `now_s` is a monotonic clock; `log_bytes` counts all that was ever appended."""

    __slots__ = ("_began_s", "_bytes_per_log_byte", "_bytes_per_s", "_log_bytes", "_log_bytes_before", "now_s")

    def __init__(
        self, state_bytes: int, growth_bytes_max: int, now_s: Callable[[], float], log_bytes: Callable[[], int]
    ) -> None:
        self.now_s: Final = now_s
        self._log_bytes: Final = log_bytes
        self._began_s: Final = now_s()
        self._log_bytes_before: Final = log_bytes()
        self._bytes_per_s: Final = min(max(int(state_bytes / COPY_S), BYTES_PER_S_MIN), BYTES_PER_S_MAX)
        self._bytes_per_log_byte: Final = state_bytes / growth_bytes_max

    def growth_bytes(self) -> int:
        """By how much the log has grown since the copy began."""
        return self._log_bytes() - self._log_bytes_before

    def due_bytes(self) -> int:
        """How much of the state should be copied by now."""
        return int((self.now_s() - self._began_s) * self._bytes_per_s + self.growth_bytes() * self._bytes_per_log_byte)
