"""Chooses the revision for automatic compaction, from limits on the history's age and on its number of revisions.

Invariants:
1. The age limit never compacts a revision that is younger than the retention period.
2. At most SAMPLES_MAX samples of (time, revision) are kept, whatever the retention period is.
"""

from collections import deque
from typing import Final, final

SAMPLES_MAX: Final = 120
"""The limit on the (time, revision) samples from which the age of a revision is estimated.

This many samples take two kilobytes, and give ages to within 1/60 of the retention period.
"""
_SLACK_PARTS: Final = 10
"""The divisor that gives the history's slack: 10 lets it exceed its revision limit by a tenth before a compaction.

Without slack, compactions would be frequent, and each one costs a log entry and a scan.
"""


@final
class RevisionRetention:
    """Samples the revision over time and computes the target of the next automatic compaction.

    Example, retention 60 s: revision 5 at 0 s, 9 at 30 s and 12 at 65 s. At 65 s the target is 5; 9 is only 35 s old.
    """

    __slots__ = ("_interval_ms", "_retention_ms", "_revisions_max", "_samples")

    def __init__(self, retention_ms: int, revisions_max: int) -> None:
        """Limits the history by age and by number of revisions. A limit of 0 is disabled."""
        self._retention_ms: Final = retention_ms
        self._revisions_max: Final = revisions_max
        self._interval_ms: Final = max(retention_ms * 2 // SAMPLES_MAX, 1)
        self._samples: Final[deque[tuple[int, int]]] = deque()

    def target(self, now_ms: int, revision: int, compacted: int) -> int:
        """Returns the revision to compact to now, or 0 for no compaction.

        Also records the current time and revision at intervals, to know the age of revisions later.
        """
        target = 0
        if self._retention_ms > 0:
            samples = self._samples
            if not samples or now_ms - samples[-1][0] >= self._interval_ms:
                samples.append((now_ms, revision))
            while samples and now_ms - samples[0][0] >= self._retention_ms:
                target = samples.popleft()[1]
        kept = revision - max(compacted, target)
        if self._revisions_max > 0 and kept > self._revisions_max + self._revisions_max // _SLACK_PARTS:
            target = revision - self._revisions_max
        return target if target > compacted else 0
