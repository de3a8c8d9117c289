"""The member's monotonic clock, and a timer for periodic work."""

from time import monotonic
from typing import Final, final

from etcdcore.member.ports import Clock


@final
class MonotonicClock(Clock):
    """The system's monotonic clock.

    The event loop's own clock stands still during an iteration, so it cannot measure work within an iteration.
    """

    __slots__ = ()

    def now_s(self) -> float:
        return monotonic()


@final
class Interval:
    """A timer that is due once per period.

    If the process is blocked for several periods, the timer is due only once afterwards. Catching up would fire many
    Raft ticks before any heartbeat is read, and so start a needless election.

    Example, period 0.1 s: the timer is due at 0.1 and 0.2. After a pause until 0.95, it is due at 0.95 and at 1.05.
    """

    __slots__ = ("_next_s", "_period_s")

    def __init__(self, period_s: float, now_s: float) -> None:
        self._period_s: Final = period_s
        self._next_s = now_s + period_s

    def is_due(self, now_s: float) -> bool:
        if now_s < self._next_s:
            return False
        self._next_s += self._period_s
        if self._next_s <= now_s:
            self._next_s = now_s + self._period_s
        return True
