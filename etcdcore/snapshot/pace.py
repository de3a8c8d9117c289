"""Sets the rate at which a leader writes its state to a snapshot file.

A low rate keeps the leader responsive to clients. But the snapshot must be finished before the leader discards the log
entries that follow it, because the receiver needs them. The rate therefore rises when the log grows quickly.

Invariant: once the log has grown by `growth_bytes_max`, the rest of the snapshot is written without throttling.
"""

from collections.abc import Callable
from typing import Final, final

COPY_S: Final = 10.0
"""How long writing a snapshot should take while the Raft log is not growing.

The write rate is the snapshot's size divided by this time, but stays between BYTES_PER_S_MIN and BYTES_PER_S_MAX.
"""
BYTES_PER_S_MIN: Final = 4 << 20
"""The lower bound of the target rate for writing a snapshot.

The bound is low because writing slows down clients: 8 MiB/s doubled their p99 latency on two cores, as measured by
`integration.bench.absence`.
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
