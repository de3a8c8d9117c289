"""The server's two clocks: a monotonic one for durations, and the wall clock for the timestamps of znodes."""

from time import monotonic_ns, time_ns
from typing import Final

# Compiled code reads a module's constant without a dictionary lookup, which was almost a third of each call.
_monotonic_ns: Final = monotonic_ns
_wall_clock_ns: Final = time_ns


def monotonic_ms() -> int:
    """Returns the monotonic time in milliseconds. Every timeout uses it."""
    return _monotonic_ns() // 1_000_000


def wall_ms() -> int:
    """Returns the Unix time in milliseconds, for ctime and mtime. No timeout uses it."""
    return _wall_clock_ns() // 1_000_000
