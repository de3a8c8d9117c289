"""Limits the share of the event loop's time that a compaction uses. The caller passes in all clock readings.

A compaction's work is unbounded, because one revision may have deleted thousands of keys. On a busy loop a compaction
starts with a tenth of the time, and its share grows. Throttling ends after a minute, on an idle loop, or when an
operator waits for the compaction. A step then ends only by its record count, and is followed by the minimum pause.

Example, minimum pause 2 ms, on a busy loop: at first steps of 1 ms and pauses of 9 ms; after half a minute (a share of
0.55) steps of 2.4 ms and pauses of 2 ms.

Invariant: no pause is shorter than the minimum.
"""

from typing import Final, final

STEP_S: Final = 0.001
"""A compaction step runs at least this long, if it has records left."""
SHARE_MIN: Final = 0.1
"""The smallest share of the loop's time that a compaction gets."""
FULL_SHARE_AFTER_S: Final = 60.0
BUSY_PART: Final = 0.25
"""The event loop counts as busy if other work used the CPU for more than this share of a compaction's pause."""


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
        """Returns whether the current compaction step must end, to keep the compaction within its share of the time.

        The calculation assumes that the minimum pause follows the step.
        """
        stepped_s = now_s - self._stepped_s
        return stepped_s >= STEP_S and stepped_s * (1 - self._share) >= self._pause_s_min * self._share

    def step_ends(self, now_s: float, cpu_s: float) -> float:
        """Records the end of a compaction step, and returns the seconds to pause before the next step."""
        self._paused_s = now_s
        self._paused_cpu_s = cpu_s
        return max((now_s - self._stepped_s) * (1 / self._share - 1), self._pause_s_min)
