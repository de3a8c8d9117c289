"""Unions of key intervals, which represent the keys that a user may read or write.

Example: the union of [a,c) and [b,d) is stored as [a,d). It covers [b,d), but not [c,e).

A single key is stored as an interval that contains only that key. An interval without an upper bound has None as its
end. Source: etcd server/auth/range_perm_cache.go.
"""

from bisect import bisect_right
from collections.abc import Sequence
from typing import Final, final

OPEN_END: Final = b"\0"


@final
class Intervals:
    """An immutable union of key intervals, sorted, with overlapping and adjacent intervals merged."""

    __slots__ = ("_ends", "_starts")

    def __init__(self, ranges: Sequence[tuple[bytes, bytes]]) -> None:
        """Builds the union of `ranges`, which are (key, range end) pairs as in etcd's requests.

        An empty range end means a single key, and a range end of one zero byte means no upper bound.
        """
        starts: list[bytes] = []
        ends: list[bytes | None] = []
        for start, end in sorted([_interval(key, range_end) for key, range_end in ranges], key=_start_of):
            if starts:
                last = ends[-1]
                if last is None or start <= last:
                    if last is not None and (end is None or end > last):
                        ends[-1] = end
                    continue
            starts.append(start)
            ends.append(end)
        self._starts: Final = starts
        self._ends: Final = ends

    def covers(self, key: bytes, range_end: bytes) -> bool:
        """Returns True if this union of intervals contains every key from `key` up to, but excluding, `range_end`.

        An empty interval, such as [c,a), is treated as the single key c.
        """
        position = bisect_right(self._starts, key) - 1
        if position < 0:
            return False
        if not range_end or (range_end <= key and range_end != OPEN_END):
            # etcd also treats an empty interval as a single key, but its answer may vary for a user who has permissions
            # on several intervals.
            return self._is_before_end(key, position)
        end = self._ends[position]
        if end is None:
            return True
        return range_end != OPEN_END and range_end <= end

    def _is_before_end(self, key: bytes, position: int) -> bool:
        end = self._ends[position]
        return end is None or key < end


def is_valid_range(key: bytes, range_end: bytes) -> bool:
    """Returns True if the interval is valid in a permission.

    `key` must not be empty. `range_end` must be empty, one zero byte (no upper bound), or greater than `key`.
    """
    return len(key) > 0 and (not range_end or range_end == OPEN_END or key < range_end)


def _interval(key: bytes, range_end: bytes) -> tuple[bytes, bytes | None]:
    if not range_end:
        return key, key + b"\0"
    return key, None if range_end == OPEN_END else range_end


def _start_of(interval: tuple[bytes, bytes | None]) -> bytes:
    return interval[0]
