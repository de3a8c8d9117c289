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

    Periods that are missed while the process is blocked count as one. A blocked process receives no messages from
    peers, so several Raft ticks in a row would depose a healthy leader.

    Example, period 0.1 s: due at 0.05 no, 0.10 yes, 0.19 no, 0.20 yes, 0.95 (after a pause) yes, 1.04 no, 1.05 yes.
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
