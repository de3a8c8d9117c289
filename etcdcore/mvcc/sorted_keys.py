"""A sorted set of keys for range reads, stored as a list of sorted chunks and updated lazily.

An added key stays in the unsorted set `_pending` until a range read needs the order. So a key that is removed before
the next range read is never sorted. Removed keys are collected in `_dropped` and deleted in bulk, so that neighbouring
keys share one search for their chunk.

Invariants:
1. Chunks are sorted and not empty, and each ends below the start of the next. No key occurs twice.
2. A key is either in a chunk or in `_pending`, never both. A key in `_dropped` is still in its chunk.
"""

from bisect import bisect_left, bisect_right
from itertools import pairwise
from typing import Final, final

CHUNK_KEYS_MAX: Final = 2048
"""The most keys in one chunk of the sorted list. A larger chunk is split, which bounds the cost of an insertion."""

_REBUILD_FRACTION: Final = 8
"""The threshold for a full sort. With more than one new key per 8 sorted keys, sorting is cheaper than inserting."""

DROPPED_KEYS_MAX: Final = 1024
"""The number of removed keys that are deleted from the sorted list in one batch. A batch takes about a millisecond."""

PENDING_KEYS_HIGH: Final = 8192
"""The most unsorted keys that a range read can sort quickly. `sort_some_pending` reduces a backlog to this size."""


@final
class SortedKeys:
    """A sorted set of keys. Callers add only keys that are absent, and discard only keys that are present."""

    __slots__ = ("_chunks", "_count", "_dropped", "_firsts", "_pending")

    def __init__(self) -> None:
        self._chunks: list[list[bytes]] = []
        self._firsts: list[bytes] = []
        self._count = 0
        """The number of keys in the sorted chunks, excluding added keys that are not sorted yet."""
        self._dropped: Final[set[bytes]] = set()
        self._pending: Final[set[bytes]] = set()

    def load(self, keys: list[bytes]) -> None:
        """Fills the empty set with keys in any order. Sorts the given list."""
        assert not self, "there are keys already"
        keys.sort()
        self._rebuild(keys)

    def add(self, key: bytes) -> None:
        if key in self._dropped:
            self._dropped.remove(key)
        else:
            self._pending.add(key)

    def __len__(self) -> int:
        return self._count + len(self._pending) - len(self._dropped)

    def discard(self, key: bytes) -> None:
        """Removes a key, which must be in the set."""
        if key in self._pending:
            self._pending.remove(key)
            return
        self._dropped.add(key)
        if len(self._dropped) >= DROPPED_KEYS_MAX:
            self._remove_dropped()

    def between(self, start: bytes, end: bytes, limit: int = 0) -> list[bytes]:
        """Returns the first `limit` keys with start <= key < end, in order, without visiting other keys.

        An empty `end` means no upper bound, and a `limit` of 0 means no limit.
        """
        self._merge_changes()
        firsts = self._firsts
        chunks = self._chunks
        number = max(bisect_right(firsts, start) - 1, 0)
        found: list[bytes] = []
        while number < len(chunks):
            chunk = chunks[number]
            if end and chunk[0] >= end:
                break
            if not limit and chunk[0] >= start and (not end or chunk[-1] < end):
                found += chunk
            else:
                low = bisect_left(chunk, start)
                high = bisect_left(chunk, end) if end else len(chunk)
                if limit:
                    high = min(high, low + limit - len(found))
                found += chunk[low:high]
                if limit and len(found) == limit:
                    break
            number += 1
        return found

    def count(self, start: bytes, end: bytes) -> int:
        """Counts the keys with start <= key < end, in time proportional to the number of their chunks."""
        self._merge_changes()
        count = 0
        for number in range(max(bisect_right(self._firsts, start) - 1, 0), len(self._chunks)):
            chunk = self._chunks[number]
            if end and chunk[0] >= end:
                break
            high = bisect_left(chunk, end) if end and chunk[-1] >= end else len(chunk)
            count += max(high - (bisect_left(chunk, start) if chunk[0] < start else 0), 0)
        return count

    def sort_some_pending(self) -> bool:
        """Sorts one batch of the newly added keys, so that the next range read does not have to sort them all at once.

        Call this repeatedly until it returns True. True means that few enough keys are unsorted for a quick range read.
        """
        if len(self._pending) <= PENDING_KEYS_HIGH:
            return True
        some = sorted([self._pending.pop() for _ in range(PENDING_KEYS_HIGH // 4)])
        if self._chunks:
            self._insert(some)
        else:
            self._rebuild(some)
        return False

    def _merge_changes(self) -> None:
        if self._dropped:
            self._remove_dropped()
        if not self._pending:
            return
        pending = sorted(self._pending)
        self._pending.clear()
        if len(pending) * _REBUILD_FRACTION > self._count:
            for chunk in self._chunks:
                pending += chunk
            pending.sort()  # The sort only has to merge ascending runs.
            self._rebuild(pending)
        else:
            self._insert(pending)

    def _rebuild(self, every: list[bytes]) -> None:
        """Replaces all chunks with new ones made from a sorted list of all keys."""
        half = CHUNK_KEYS_MAX >> 1
        self._chunks = [every[start : start + half] for start in range(0, len(every), half)]
        self._firsts = [chunk[0] for chunk in self._chunks]
        self._count = len(every)

    def _insert(self, pending: list[bytes]) -> None:
        """Merges sorted keys into the chunks. At least one chunk must exist."""
        chunks = self._chunks
        firsts = self._firsts
        self._count += len(pending)
        position = 0
        while position < len(pending):
            number = max(bisect_right(firsts, pending[position]) - 1, 0)
            chunk = chunks[number]
            end = bisect_left(pending, firsts[number + 1]) if number + 1 < len(firsts) else len(pending)
            if end == position + 1:
                chunk.insert(bisect_left(chunk, pending[position]), pending[position])
            else:
                chunk += pending[position:end]
                chunk.sort()  # The sort only has to merge two ascending runs.
            position = end
            firsts[number] = chunk[0]
            if len(chunk) > CHUNK_KEYS_MAX:
                half = CHUNK_KEYS_MAX >> 1
                parts = [chunk[start : start + half] for start in range(0, len(chunk), half)]
                chunks[number : number + 1] = parts
                firsts[number : number + 1] = [part[0] for part in parts]

    def _remove_dropped(self) -> None:
        keys = sorted(self._dropped)
        self._dropped.clear()
        chunks = self._chunks
        firsts = self._firsts
        self._count -= len(keys)
        position = 0
        while position < len(keys):
            number = bisect_right(firsts, keys[position]) - 1
            chunk = chunks[number]
            end = bisect_left(keys, firsts[number + 1]) if number + 1 < len(firsts) else len(keys)
            if end == position + 1:
                found = bisect_left(chunk, keys[position])
                assert chunk[found] == keys[position], f"{keys[position]!r} is not among the keys"
                del chunk[found]
            else:
                gone = set(keys[position:end])
                left = [key for key in chunk if key not in gone]
                assert len(left) == len(chunk) - len(gone), f"not all of {end - position} keys are in their chunk"
                chunk[:] = left
            position = end
            if chunk:
                firsts[number] = chunk[0]
            else:
                del chunks[number]
                del firsts[number]

    def check_invariants(self) -> None:
        assert self._count == sum(len(chunk) for chunk in self._chunks)
        assert self._firsts == [chunk[0] for chunk in self._chunks]
        every: list[bytes] = []
        for chunk in self._chunks:
            assert chunk and len(chunk) <= CHUNK_KEYS_MAX
            every += chunk
        assert all(left < right for left, right in pairwise(every))  # Invariant 1.
        assert not set(every) & self._pending  # Invariant 2.
        assert self._dropped <= set(every)  # Invariant 2.
