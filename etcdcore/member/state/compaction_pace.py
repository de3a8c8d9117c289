"""Limits the share of the event loop's time that a compaction uses. The caller passes in all clock readings.

A compaction can take very long, because one revision may have deleted thousands of keys. So it runs in steps, with
pauses between them. On a busy event loop it gets a tenth of the time at first, and that share grows over a minute until
the compaction is no longer throttled. It is also not throttled while the loop is idle or an operator waits for it. An
unthrottled step processes a fixed number of records and is followed by the minimum pause.

Example, on a busy loop with a minimum pause of 2 ms: at first, steps take 1 ms and pauses 9 ms. After half a minute the
share is 0.55, so steps take 2.4 ms and pauses 2 ms.

Invariant: no pause is shorter than the minimum.
"""

from typing import Final, final

STEP_S: Final = 0.001
"""The shortest time limit that a compaction step is given. A step that finishes its records ends sooner."""
SHARE_MIN: Final = 0.1
"""The smallest share of the loop's time that a compaction gets."""
FULL_SHARE_AFTER_S: Final = 60.0
BUSY_PART: Final = 0.25
"""The CPU load above which the event loop counts as busy. The load is measured between two compaction steps."""


@final
class CompactionPace:
    """Computes the length of a compaction's steps and pauses. Times are seconds; `cpu_s` is the thread's CPU time."""

    __slots__ = ("_began_s", "_pause_s_min", "_paused_cpu_s", "_paused_s", "_share", "_stepped_s")

    def __init__(self, pause_s_min: float) -> None:
        self._pause_s_min: Final = pause_s_min
        self._began_s = self._paused_s = self._stepped_s = 0.0
        self._paused_cpu_s = 0.0
        self._share = SHARE_MIN

    def begin(self, now_s: float) -> None:
        self._began_s = self._paused_s = now_s
        self._share = SHARE_MIN

    def step_begins(self, now_s: float, cpu_s: float, is_awaited: bool = False) -> None:
        paused_s = now_s - self._paused_s
        used_s = cpu_s - self._paused_cpu_s
        if is_awaited or (paused_s > 0 and used_s <= paused_s * BUSY_PART):
            self._share = 1.0
        else:
            part = (now_s - self._began_s) / FULL_SHARE_AFTER_S
            self._share = min(SHARE_MIN + (1 - SHARE_MIN) * part, 1.0)
        self._stepped_s = now_s

    def is_step_over(self, now_s: float) -> bool:
        """Returns whether the current compaction step has used up its time and must end."""
        stepped_s = now_s - self._stepped_s
        # With a share of one half, for example, a step may last as long as the minimum pause that follows it.
        return stepped_s >= STEP_S and stepped_s * (1 - self._share) >= self._pause_s_min * self._share

    def step_ends(self, now_s: float, cpu_s: float) -> float:
        """Records the end of a compaction step, and returns the seconds to pause before the next step."""
        self._paused_s = now_s
        self._paused_cpu_s = cpu_s
        return max((now_s - self._stepped_s) * (1 / self._share - 1), self._pause_s_min)
