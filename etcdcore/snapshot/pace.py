"""Sets the rate at which a leader writes its state to a snapshot file.

Writing slowly hardly affects the leader's clients. But the receiver also needs every log entry appended meanwhile, and
the leader keeps only a bounded log. So the snapshot is written at a base rate, and faster when the log grows.

Invariant: by the time the log has grown by `growth_bytes_max`, the whole snapshot is due, however little time has
passed.
"""

from collections.abc import Callable
from typing import Final, final

COPY_S: Final = 10.0
"""The target time for writing a snapshot while clients write nothing.

The resulting rate is clamped between BYTES_PER_S_MIN and BYTES_PER_S_MAX.
"""
BYTES_PER_S_MIN: Final = 4 << 20
"""The lowest rate at which a snapshot is written.

At twice this rate, the clients' p99 latency doubles (`integration.bench.absence`, on two cores).
"""
BYTES_PER_S_MAX: Final = 64 << 20


@final
class CopyPace:
    """The schedule for writing one snapshot, starting now.

    `now_s` reads a monotonic clock. `log_bytes` returns the total bytes appended to the Raft log so far.
    """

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
        """Returns by how many bytes the Raft log has grown since the snapshot was begun."""
        return self._log_bytes() - self._log_bytes_before

    def due_bytes(self) -> int:
        """Returns how many bytes of the snapshot should have been written by now."""
        return int((self.now_s() - self._began_s) * self._bytes_per_s + self.growth_bytes() * self._bytes_per_log_byte)
