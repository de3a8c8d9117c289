"""Evaluates large range reads and compares in small steps, so that writes can be applied between the steps.

All steps read the same revision, so the result is the same as that of a single read. Each step has a work limit in
bytes (its budget). Visiting a key costs `KEY_COST` bytes, and reading a record costs the record's length.

Invariant: the caller adds the revision to `Store.pins`, which protects it from compaction until the last step.
"""

from collections.abc import Iterator
from heapq import merge
from operator import itemgetter
from typing import Final, final

from etcdcore.apply.commands import (
    SORT_BY_CREATE,
    SORT_BY_KEY,
    SORT_BY_MOD,
    SORT_BY_VALUE,
    SORT_DESCEND,
    SORT_NONE,
    TARGET_VALUE,
    Compare,
    Range,
)
from etcdcore.apply.compare import holds_for
from etcdcore.apply.reads import has_filter, passes_filter
from etcdcore.mvcc.key_index import NO_KEY, KeyIndex
from etcdcore.mvcc.revision import decode_record, encode_mod_field, encode_record
from etcdcore.mvcc.store import Store
from etcdcore.types import KeyValue

KEY_COST: Final = 256
COUNTED_KEY_COST: Final = 64
"""The bytes charged to a step's work budget for a key that is counted but not returned."""
WHOLE_REVISION: Final = -1
_CANDIDATE_BYTES: Final = 192
"""The memory needed for one key-value pair while a range is sorted, excluding the field to sort by."""
_RUN_LENGTH: Final = 2048
"""A large range result is sorted in runs of this many key-value pairs, and the runs are then merged."""

_Candidate = tuple[bytes, bytes, int, int]
"""One key of a range result that is being sorted: (field to sort by, key, main revision, sub revision)."""
_RANK: Final = itemgetter(0)


@final
class RangeScan:
    """A range read that runs in bounded steps. `count` and `more` are valid once `is_done` is True.

    `held_bytes` is the memory that is in use for sorting the result.
    """

    __slots__ = (
        "_candidates",
        "_has_filter",
        "_is_counted",
        "_is_sorted",
        "_merged",
        "_revision",
        "_runs",
        "_start",
        "_sub",
        "_taken_count",
        "_taken_max",
        "_wanted",
        "count",
        "held_bytes",
        "is_done",
        "more",
    )

    def __init__(self, wanted: Range, revision: int, sub: int = WHOLE_REVISION) -> None:
        """Prepares to read the range `wanted` at `revision`.

        If `sub` is given, the read sees only the first `sub` writes of the transaction that created the revision. This
        hides a transaction's later writes from a range read inside that transaction.
        """
        self._wanted: Final = wanted
        self._revision: Final = revision
        self._sub: Final = sub
        self._start = wanted.key
        self._has_filter: Final = has_filter(wanted)
        self._is_sorted: Final = wanted.sort_target != SORT_BY_KEY or wanted.sort_order == SORT_DESCEND
        # etcd applies the limit before sorting if there is no order and no filter. One extra pair decides `more`.
        is_limited_early = not self._is_sorted or (wanted.sort_order == SORT_NONE and not self._has_filter)
        self._taken_max: Final = (
            0 if wanted.count_only else wanted.limit + 1 if wanted.limit > 0 and is_limited_early else -1
        )
        self._taken_count = 0
        self._is_counted = False
        self._candidates: list[_Candidate] = []
        self._runs: Final[list[list[_Candidate]]] = []
        self._merged: Iterator[_Candidate] | None = None
        self.count = 0
        self.more = False
        self.held_bytes = 0
        self.is_done = False

    def step(self, store: Store, records: list[bytes], budget: int) -> int:
        """Reads the next part of the range, and appends its serialized KeyValues to `records`.

        `budget` limits the work, measured in bytes. Returns the unused budget.
        """
        merged = self._merged
        if merged is not None:
            return self._emit_sorted(store, merged, records, budget)
        wanted = self._wanted
        if wanted.range_end and not store.sorted_keys.sort_some_pending():
            return 0
        keys_max = budget // (COUNTED_KEY_COST if self._taken_count == self._taken_max else KEY_COST) + 1
        keys = store.keys_between(self._start, wanted.range_end, keys_max + 1)
        if len(keys) > keys_max and self._start == wanted.key:
            self._count_at_once(store)
        for position, key in enumerate(keys):
            is_enough = self._taken_count == self._taken_max
            if is_enough and self._is_counted:
                break
            if position == keys_max or (position and budget <= 0):
                self._start = key
                return budget
            budget -= COUNTED_KEY_COST if is_enough else KEY_COST
            entry = store.index[key]
            found = entry.find(self._revision) if self._sub < 0 else entry.find_before(self._revision, self._sub)
            if found is None:
                continue
            if not self._is_counted:
                self.count += 1
            if not is_enough:
                budget -= self._take(store, key, entry, found[0], found[1], records)
        self._end_scan()
        return budget

    def _count_at_once(self, store: Store) -> None:
        """Counts the keys of the requested interval without visiting each key, and stores the result in `count`.

        This shortcut works only for a read at the latest revision, with few deleted keys in the index. Otherwise the
        method does nothing.
        """
        if self._sub < 0 and self._revision == store.visible_revision:
            count = store.count_quickly(self._wanted.key, self._wanted.range_end)
            if count >= 0:
                self.count = count
                self._is_counted = True

    def _take(self, store: Store, key: bytes, entry: KeyIndex, main: int, sub: int, records: list[bytes]) -> int:
        """Adds one key-value pair to the result, unless the request's revision filters exclude the pair.

        If the result needs sorting, the pair is buffered. Otherwise it is appended to `records`. Returns the number of
        bytes read from the store.
        """
        wanted = self._wanted
        read_bytes = 0
        if self._has_filter or self._is_sorted:
            pair = _read_pair(store, key, entry, main, sub, wanted.sort_target == SORT_BY_VALUE)
            read_bytes = len(pair.value)
            if not passes_filter(pair, wanted):
                return read_bytes
            if self._is_sorted:
                self._taken_count += 1
                self._add_candidate((_rank_of(pair, wanted.sort_target), key, main, sub))
                return read_bytes
        return read_bytes + self._emit(store, key, main, sub, records)

    def _emit(self, store: Store, key: bytes, main: int, sub: int, records: list[bytes]) -> int:
        """Appends a serialized KeyValue to `records`, or sets `more` if the request's limit is reached.

        Returns the bytes read from the store.
        """
        self._taken_count += 1
        if 0 < self._wanted.limit < self._taken_count:
            self.more = True
            return 0
        if not self._wanted.keys_only:
            record = store.read_record(main, sub)
            records.append(record)
            return len(record)
        pair = _read_pair(store, key, store.index[key], main, sub, False)
        records.append(encode_record(key, pair.create_revision, encode_mod_field(main), pair.version, b"", pair.lease))
        return len(key) + len(pair.value)

    def _add_candidate(self, candidate: _Candidate) -> None:
        candidates = self._candidates
        candidates.append(candidate)
        self.held_bytes += _CANDIDATE_BYTES + len(candidate[0])
        limit = self._wanted.limit
        if 0 < limit < _RUN_LENGTH:
            # Keep only the first pairs in sort order, so that a small limit needs little memory on any interval.
            if len(candidates) > 2 * limit + 2:
                self._sort(candidates)
                del candidates[limit + 1 :]
                self.held_bytes = sum([_CANDIDATE_BYTES + len(kept[0]) for kept in candidates])
        elif len(candidates) == _RUN_LENGTH:
            self._end_run()

    def _sort(self, candidates: list[_Candidate]) -> None:
        candidates.sort(key=_RANK, reverse=self._wanted.sort_order == SORT_DESCEND)

    def _end_run(self) -> None:
        self._sort(self._candidates)
        self._runs.append(self._candidates)
        self._candidates = []

    def _end_scan(self) -> None:
        if not self._is_sorted:
            self.is_done = True
            return
        self._end_run()
        self._taken_count = 0
        # Sort and merge are stable, so equal ranks stay in key order.
        self._merged = iter(merge(*self._runs, key=_RANK, reverse=self._wanted.sort_order == SORT_DESCEND))

    def _emit_sorted(self, store: Store, merged: Iterator[_Candidate], records: list[bytes], budget: int) -> int:
        for _, key, main, sub in merged:
            budget -= KEY_COST + self._emit(store, key, main, sub, records)
            if self.more:
                break
            if budget <= 0:
                return budget
        self.is_done = True
        return budget


@final
class CompareScan:
    """A transaction compare that is evaluated in steps. `holds` is valid once `is_done`."""

    __slots__ = ("_compare", "_has_keys", "_revision", "_start", "holds", "is_done")

    def __init__(self, compare: Compare, revision: int) -> None:
        self._compare: Final = compare
        self._revision: Final = revision
        self._start = compare.key
        self._has_keys = False
        self.holds = False
        self.is_done = False

    def step(self, store: Store, budget: int) -> int:
        """Evaluates the compare on the next keys of its interval. `budget` limits the work, measured in bytes.

        Returns the unused budget.
        """
        compare = self._compare
        if compare.range_end and not store.sorted_keys.sort_some_pending():
            return 0
        keys_max = budget // KEY_COST + 1
        for position, key in enumerate(store.keys_between(self._start, compare.range_end, keys_max + 1)):
            if position == keys_max or (position and budget <= 0):
                self._start = key
                return budget
            budget -= KEY_COST
            entry = store.index[key]
            found = entry.find(self._revision)
            if found is None:
                continue
            self._has_keys = True
            pair = _read_pair(store, key, entry, found[0], found[1], compare.target == TARGET_VALUE)
            budget -= len(pair.value)
            then = KeyIndex(pair.create_revision, found[0], found[1], pair.version, pair.lease)
            if not holds_for(store, compare, then):
                self.is_done = True
                return budget
        self.holds = self._has_keys or holds_for(store, compare, NO_KEY)
        self.is_done = True
        return budget


def _read_pair(store: Store, key: bytes, entry: KeyIndex, main: int, sub: int, needs_value: bool) -> KeyValue:
    """Returns the key's KeyValue at the revision (`main`, `sub`).

    If that is the key's latest revision and `needs_value` is False, only the in-memory index is read, and the value is
    empty.
    """
    if not needs_value and entry.mod_main == main and entry.mod_sub == sub:
        return KeyValue(key, entry.create, main, entry.version, b"", entry.lease)
    return decode_record(store.read_record(main, sub))


def _rank_of(pair: KeyValue, target: int) -> bytes:
    if target == SORT_BY_KEY:
        return pair.key
    if target == SORT_BY_VALUE:
        return pair.value
    if target == SORT_BY_CREATE:
        return pair.create_revision.to_bytes(8, "big")
    return (pair.mod_revision if target == SORT_BY_MOD else pair.version).to_bytes(8, "big")
