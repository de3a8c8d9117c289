"""Finds the synced watchers of a changed key, in time sublinear in the number of watchers.

Watchers of the same key or interval form a group. Interval groups are kept in an array sorted by start, which is read
as a balanced interval tree with its root in the middle. Each node stores the greatest end in its subtree, so a lookup
skips subtrees that end before the key. New intervals stay in a short list until rebuilding the array pays off.

Example: [a,c) [b,z) [d,f) is a tree with root [b,z). A lookup of y skips the left subtree, which ends at c, finds
[b,z), and skips the right subtree, which ends at f.

Invariants:
1. A watcher is in exactly one group. Empty groups leave the dicts at once, but may stay in the array.
2. `_end_max[at]` is the greatest end in the subtree whose root is `at`. None means no upper bound.
"""

from typing import Final, final

from etcdcore.mvcc.watch_stream import Watcher
from etcdcore.types import KeyEvent

FRESH_MAX: Final = 32
"""The most newly watched key ranges that are kept in a plain list before the interval tree is rebuilt to hold them.

A large tree is slow to rebuild, so its limit is higher: the tree's size divided by FRESH_PARTS.
"""
FRESH_PARTS: Final = 32


@final
class WatchGroup:
    """All watchers of the same key or interval. `end` is empty for a single key.

    `events` collects the matching events of the revision that is being delivered.
    """

    __slots__ = ("end", "events", "key", "watchers")

    def __init__(self, key: bytes, end: bytes | None) -> None:
        self.key: Final = key
        self.end: Final = end
        self.watchers: Final[dict[Watcher, None]] = {}
        self.events: list[KeyEvent] = []

    def covers(self, key: bytes) -> bool:
        """Returns True if the key is in the interval."""
        return key >= self.key and (self.end is None or key < self.end)


@final
class WatchGroups:
    __slots__ = ("_by_key", "_emptied_count", "_end_max", "_fresh", "_intervals", "_sorted")

    def __init__(self) -> None:
        self._by_key: Final[dict[bytes, WatchGroup]] = {}
        self._intervals: Final[dict[tuple[bytes, bytes | None], WatchGroup]] = {}
        self._sorted: list[WatchGroup] = []
        self._end_max: list[bytes | None] = []
        self._fresh: list[WatchGroup] = []
        self._emptied_count = 0

    @property
    def is_empty(self) -> bool:
        return not self._by_key and not self._intervals

    def add(self, watcher: Watcher) -> None:
        key, end = watcher.key, watcher.end
        if end == b"":
            group = self._by_key.get(key)
            if group is None:
                group = self._by_key[key] = WatchGroup(key, end)
        else:
            group = self._intervals.get((key, end))
            if group is None:
                group = self._intervals[key, end] = WatchGroup(key, end)
                self._fresh.append(group)
        group.watchers[watcher] = None

    def remove(self, watcher: Watcher) -> None:
        key, end = watcher.key, watcher.end
        group = self._by_key[key] if end == b"" else self._intervals[key, end]
        del group.watchers[watcher]
        if group.watchers:
            return
        if end == b"":
            del self._by_key[key]
        else:
            del self._intervals[key, end]
            self._emptied_count += 1

    def all(self) -> list[Watcher]:
        groups = [*self._by_key.values(), *self._intervals.values()]
        return [watcher for group in groups for watcher in group.watchers]

    def collect(self, event: KeyEvent, touched: list[WatchGroup]) -> None:
        """Appends the event to each `WatchGroup` whose key or interval matches the event's key.

        A `WatchGroup` that had no events yet is also appended to `touched`.
        """
        key = event.kv.key
        group = self._by_key.get(key)
        if group is not None:
            if not group.events:
                touched.append(group)
            group.events.append(event)
        if self._intervals:
            fresh_max = max(FRESH_MAX, len(self._sorted) // FRESH_PARTS)
            if len(self._fresh) > fresh_max or self._emptied_count > fresh_max:
                self._rebuild()
            for group in self._fresh:
                if group.covers(key):
                    _add_event(group, event, touched)
            self._search(0, len(self._sorted), event, touched)

    def _search(self, low: int, high: int, event: KeyEvent, touched: list[WatchGroup]) -> None:
        """Appends the event to each matching `WatchGroup` in `_sorted[low:high]`, a subtree of the interval tree."""
        key = event.kv.key
        while low < high:
            middle = (low + high) >> 1
            end_max = self._end_max[middle]
            if end_max is not None and end_max <= key:
                return
            self._search(low, middle, event, touched)
            group = self._sorted[middle]
            if group.key > key:
                return
            if group.end is None or key < group.end:
                _add_event(group, event, touched)
            low = middle + 1

    def _rebuild(self) -> None:
        self._sorted = sorted(self._intervals.values(), key=_start_of)
        self._fresh = []
        self._emptied_count = 0
        self._end_max = [None] * len(self._sorted)
        self._find_end_max(0, len(self._sorted))

    def _find_end_max(self, low: int, high: int) -> bytes | None:
        """Returns the greatest interval end in `_sorted[low:high]`, a nonempty subtree of the interval tree.

        None means no upper bound. Also fills in `_end_max` for every node of the subtree.
        """
        middle = (low + high) >> 1
        end_max = self._sorted[middle].end
        if low < middle:
            end_max = _later(end_max, self._find_end_max(low, middle))
        if middle + 1 < high:
            end_max = _later(end_max, self._find_end_max(middle + 1, high))
        self._end_max[middle] = end_max
        return end_max

    def check_invariants(self) -> None:
        for (key, end), group in self._intervals.items():
            assert group.watchers and (group.key, group.end) == (key, end)  # Invariant 1.
            assert group in self._sorted or group in self._fresh
        assert all(group.watchers and not group.events for group in self._by_key.values())
        assert [group.key for group in self._sorted] == sorted(group.key for group in self._sorted)


def _add_event(group: WatchGroup, event: KeyEvent, touched: list[WatchGroup]) -> None:
    if not group.watchers:
        return
    if not group.events:
        touched.append(group)
    group.events.append(event)


def _later(one: bytes | None, other: bytes | None) -> bytes | None:
    return None if one is None or other is None else max(one, other)


def _start_of(group: WatchGroup) -> bytes:
    return group.key
