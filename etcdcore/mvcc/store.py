"""The MVCC store: key-value pairs at revisions, kept in an engine, with an in-memory index of every key.

Values are only in the engine. A write appends one record for each changed key and reads nothing. The caller makes all
`put` and `delete` calls of one request and then calls `end_revision`, so that they share one main revision. Each call
can append its watch event to a list that the caller passes in, so the events are in sub-revision order.

Invariants:
1. `current_revision` never decreases, not even after a restart or compaction. A new store is at revision 1.
2. Each request that changes a key takes exactly one main revision. Its changes get sub revisions 0, 1, ... in order.
3. The index agrees with the engine's KEY table, including uncommitted writes. The only exception is that the index
   may still list a removed tombstone from before the compacted revision.
4. `deleted` holds exactly the keys that are in the index but do not exist at the current revision.

Source: etcd server/storage/mvcc/kvstore.go, kvstore_txn.go.
"""

from typing import Final, final

from etcdcore.errors import CoreError, RevisionCompacted, RevisionInFuture
from etcdcore.mvcc.compaction import FINISHED, SCHEDULED, CompactionRun
from etcdcore.mvcc.engine import KEY, META, SCAN_BYTES_MAX, Engine
from etcdcore.mvcc.key_index import KeyIndex, tombstone_item
from etcdcore.mvcc.loading import load_index
from etcdcore.mvcc.revision import (
    decode_record,
    decode_record_key,
    encode_mod_field,
    encode_record,
    encode_tombstone,
    record_key,
    record_key_in,
    tombstone_key,
)
from etcdcore.mvcc.sorted_keys import SortedKeys
from etcdcore.mvcc.superseded import Superseded
from etcdcore.statistics import StoreCounts
from etcdcore.types import DELETE, PUT, KeyEvent, KeyValue

OPEN_END: Final = b"\0"
_SCAN_RECORDS: Final = 512
_QUICK_COUNT_DELETED_MAX: Final = 8192
_HISTORY_EVENTS_MAX: Final = 4096


@final
class Store:
    """The MVCC store on top of a storage engine. The store is not thread-safe.

    The constructor builds the key index by reading all records. `compaction` is the compaction in progress, or None.
    """

    __slots__ = (
        "_change_count",
        "_main_bytes",
        "_mod_field",
        "compacted_before",
        "compacted_revision",
        "compaction",
        "counts",
        "current_revision",
        "deleted",
        "engine",
        "index",
        "pins",
        "sorted_keys",
        "superseded",
    )

    def __init__(self, engine: Engine) -> None:
        self.engine: Final = engine
        self.counts = StoreCounts()
        self.index: Final[dict[bytes, KeyIndex]] = {}
        self.sorted_keys: Final = SortedKeys()
        self.deleted: Final[dict[bytes, KeyIndex]] = {}
        self.superseded: Final = Superseded()
        self.pins: Final[dict[object, int]] = {}
        """Maps each read in progress to the oldest revision that the read needs.

        A compaction at a higher revision waits for that read to end before removing any records.
        """
        self._change_count = 0
        """The number of keys that the write request being applied has changed so far. It is the next sub revision."""
        self._main_bytes = b""
        self._mod_field = b""
        newest = load_index(engine, self.index, self.sorted_keys, self.deleted, self.superseded)
        finished = self._read_mark(FINISHED)
        scheduled = max(self._read_mark(SCHEDULED), finished)
        self.compacted_revision: int = scheduled
        self.current_revision: int = max(newest, scheduled, 1)
        self.compacted_before: int = finished
        """The value of `compacted_revision` before the last call of `compact`.

        At startup, this is the revision of the last compaction that had finished.
        """
        self.compaction: CompactionRun | None = None
        if scheduled > finished:
            self._begin_compaction(scheduled)

    def _read_mark(self, name: bytes) -> int:
        data = self.engine.get(META, name)
        return -1 if data is None else decode_record_key(data)[0]

    # Writing.

    @property
    def visible_revision(self) -> int:
        """The revision that reads see: `current_revision`, plus one if the request being applied has changed a key."""
        return self.current_revision + 1 if self._change_count else self.current_revision

    def put(self, key: bytes, value: bytes, lease: int, events: list[KeyEvent] | None = None) -> int:
        """Sets a key and appends the event to `events`, if given. Returns the key's previous lease id, or 0."""
        main = self.current_revision + 1
        sub = self._change_count
        self._change_count = sub + 1
        if sub == 0:
            self._main_bytes = main.to_bytes(8, "big")
            self._mod_field = encode_mod_field(main)
        stored_key = record_key_in(self._main_bytes, sub)
        entry = self.index.get(key)
        if entry is None:
            self.index[key] = KeyIndex(main, main, sub, 1, lease)
            self.sorted_keys.add(key)
            create = main
            version = 1
            former_lease = 0
        else:
            former_lease = entry.lease
            if not entry.version:
                del self.deleted[key]
            self.superseded.keys.append(entry)
            entry.put(main, sub, lease, stored_key)
            create = entry.create
            version = entry.version
        self.engine.append(KEY, stored_key, encode_record(key, create, self._mod_field, version, value, lease))
        if events is not None:
            events.append(KeyEvent(PUT, KeyValue(key, create, main, version, value, lease), None))
        counts = self.counts
        counts.put_count += 1
        counts.put_bytes += len(key) + len(value)
        return former_lease

    def delete(self, key: bytes, events: list[KeyEvent] | None = None) -> int:
        """Deletes an existing key and appends the event to `events`, if given. Returns the key's lease id, or 0."""
        entry = self.index[key]
        assert entry.version, f"{key!r} is deleted already"
        main = self.current_revision + 1
        sub = self._change_count
        self._change_count = sub + 1
        if sub == 0:
            self._main_bytes = main.to_bytes(8, "big")
            self._mod_field = encode_mod_field(main)
        former_lease = entry.lease
        self.superseded.keys.append(entry)
        self.deleted[key] = entry
        entry.tombstone(main, sub, tombstone_item(self._main_bytes, sub))
        self.engine.append(KEY, tombstone_key(main, sub), encode_tombstone(key))
        if events is not None:
            events.append(KeyEvent(DELETE, KeyValue(key, 0, main, 0, b"", 0), None))
        return former_lease

    def end_revision(self) -> int:
        """Completes the request being applied and returns the store's revision, which advances if a key was changed."""
        if self._change_count:
            self.current_revision += 1
            self._change_count = 0
        return self.current_revision

    # Reading.

    def keys_between(self, key: bytes, range_end: bytes, limit: int = 0) -> list[bytes]:
        """Returns the first `limit` keys of an interval, or all for a `limit` of 0.

        The result includes deleted keys whose history is not compacted yet.
        """
        if not range_end:
            return [key] if key in self.index else []
        return self.sorted_keys.between(key, b"" if range_end == OPEN_END else range_end, limit)

    def count_known(self, key: bytes, range_end: bytes) -> int:
        """Counts the indexed keys of an interval, including deleted ones. `range_end` must not be empty."""
        return self.sorted_keys.count(key, b"" if range_end == OPEN_END else range_end)

    def count_quickly(self, key: bytes, range_end: bytes) -> int:
        """Counts the existing keys of an interval, or returns -1 if that would mean visiting too many deleted keys."""
        if len(self.deleted) > _QUICK_COUNT_DELETED_MAX:
            return -1
        count = self.count_known(key, range_end)
        for deleted in self.deleted:
            if key <= deleted and (range_end == OPEN_END or deleted < range_end):
                count -= 1
        return count

    def exists(self, key: bytes) -> bool:
        entry = self.index.get(key)
        return entry is not None and entry.version != 0

    def live_keys_between(self, key: bytes, range_end: bytes) -> list[bytes]:
        """Returns the keys of an interval that currently exist, in order."""
        if not range_end:
            return [key] if self.exists(key) else []
        index = self.index
        return [found for found in self.keys_between(key, range_end) if index[found].version]

    def current_pair(self, key: bytes) -> KeyValue | None:
        """Returns the key's latest KeyValue, or None if the key does not exist.

        The changes of the request being applied are visible.
        """
        entry = self.index.get(key)
        if entry is None or entry.version == 0:
            return None
        return self._read(entry.mod_main, entry.mod_sub)

    def key_at(self, key: bytes, revision: int) -> KeyValue | None:
        """Returns the KeyValue at a revision, or None if the key did not exist then or the revision is compacted."""
        entry = self.index.get(key)
        if entry is None or revision < self.compacted_revision:
            return None
        found = entry.find(revision)
        return None if found is None else self._read(found[0], found[1])

    def collect(
        self, key: bytes, range_end: bytes, revision: int, limit: int, keys_only: bool
    ) -> tuple[list[KeyValue], int]:
        """Returns the key-value pairs of an interval at a revision, and the number of keys in the interval.

        At most `limit` pairs are returned. A `limit` of 0 returns all pairs, and -1 returns none.
        """
        if not keys_only:
            records, count = self.collect_records(self.keys_between(key, range_end), revision, limit)
            return [decode_record(record) for record in records], count
        index = self.index
        pairs: list[KeyValue] = []
        count = 0
        keys = self.keys_between(key, range_end)
        is_latest = revision >= self.visible_revision
        for position, found_key in enumerate(keys):
            if limit and len(pairs) >= limit and is_latest:
                return pairs, count + self._count_live(keys, position)
            entry = index[found_key]
            if entry.mod_main <= revision:
                version = entry.version
                if version:
                    count += 1
                    if not limit or len(pairs) < limit:
                        pairs.append(KeyValue(found_key, entry.create, entry.mod_main, version, b"", entry.lease))
                continue
            found = entry.find(revision)
            if found is not None:
                count += 1
                if not limit or len(pairs) < limit:
                    pair = self._read(found[0], found[1])
                    pairs.append(
                        KeyValue(pair.key, pair.create_revision, pair.mod_revision, pair.version, b"", pair.lease)
                    )
        return pairs, count

    def collect_records(
        self, keys: list[bytes], revision: int, limit: int, bytes_max: int = 1 << 60
    ) -> tuple[list[bytes], int]:
        """Reads `keys` at a revision. Returns their serialized KeyValues, and how many of the keys existed then.

        - `keys` must all be in the key index, like those from `keys_between`.
        - `limit` is the most KeyValues to return: 0 for all, -1 for only the count.
        - `bytes_max` limits their total size. If it stops the read early, the returned count is -1.
        """
        index = self.index
        records: list[bytes] = []
        count = 0
        is_latest = revision >= self.visible_revision
        for position, found_key in enumerate(keys):
            is_enough = limit != 0 and len(records) >= limit
            if is_enough and is_latest:
                return records, count + self._count_live(keys, position)
            if bytes_max < 0:
                return records, -1
            entry = index[found_key]
            if entry.mod_main <= revision:
                if entry.version:
                    count += 1
                    if not is_enough:
                        record = self.read_record(entry.mod_main, entry.mod_sub)
                        records.append(record)
                        bytes_max -= len(record)
                continue
            found = entry.find(revision)
            if found is not None:
                count += 1
                if not is_enough:
                    record = self.read_record(found[0], found[1])
                    records.append(record)
                    bytes_max -= len(record)
        return records, count

    def _count_live(self, keys: list[bytes], position: int) -> int:
        """Counts the keys from `position` on that currently exist."""
        count = len(keys) - position
        if count <= len(self.deleted):
            index = self.index
            return sum(1 for key in keys[position:] if index[key].version)
        first = keys[position]
        last = keys[-1]
        for key in self.deleted:
            if first <= key <= last:
                count -= 1
        return count

    def page(self, key: bytes, range_end: bytes, revision: int, limit: int) -> list[KeyValue]:
        """Returns the first `limit` key-value pairs of an interval at a revision. The remaining keys are not counted.

        The next page starts at the last key plus a zero byte. A page with fewer than `limit` pairs is the last.
        """
        index = self.index
        pairs: list[KeyValue] = []
        end = b"" if range_end == OPEN_END else range_end or key + b"\0"
        start = key
        while len(pairs) < limit:
            keys = self.sorted_keys.between(start, end, limit)
            for found_key in keys:
                found = index[found_key].find(revision)
                if found is not None:
                    pairs.append(self._read(found[0], found[1]))
                    if len(pairs) == limit:
                        return pairs
            if len(keys) < limit:
                return pairs
            start = keys[-1] + b"\0"
        return pairs

    def _read(self, main: int, sub: int) -> KeyValue:
        return decode_record(self.read_record(main, sub))

    def read_record(self, main: int, sub: int) -> bytes:
        data = self.engine.get(KEY, record_key(main, sub))
        assert data is not None, f"the index names revision {main}.{sub}, the engine has no such record"  # Invariant 3.
        return data

    def read_history(self, first_revision: int, revisions_max: int, bytes_max: int) -> tuple[list[list[KeyEvent]], int]:
        """Reads past events from `first_revision` on. Returns one list per revision, and the next revision.

        Reading stops after `revisions_max` revisions, `bytes_max` bytes or `_HISTORY_EVENTS_MAX` events, but never in
        the middle of a revision. `first_revision` must not be below the compacted revision.
        """
        revisions: list[list[KeyEvent]] = []
        current = -1
        size = event_count = 0
        start = record_key(max(first_revision, 0), 0)
        while True:
            page = self.engine.scan(KEY, start, b"", _SCAN_RECORDS, bytes_max=SCAN_BYTES_MAX)
            for stored_key, data in page:
                main, _, is_tombstone = decode_record_key(stored_key)
                if main != current:
                    if len(revisions) == revisions_max or size >= bytes_max or event_count >= _HISTORY_EVENTS_MAX:
                        return revisions, main
                    current = main
                    revisions.append([])
                size += len(data)
                event_count += 1
                pair = decode_record(data)
                if is_tombstone:
                    pair = KeyValue(pair.key, 0, main, 0, b"", 0)
                revisions[-1].append(KeyEvent(DELETE if is_tombstone else PUT, pair, None))
            if not page:
                return revisions, self.current_revision + 1
            start = page[-1][0] + b"\0"

    def check_revision(self, revision: int) -> CoreError | None:
        """Returns RevisionInFuture or RevisionCompacted if the revision cannot be read, otherwise None."""
        if revision > self.visible_revision:
            return RevisionInFuture()
        if revision < self.compacted_revision:
            return RevisionCompacted()
        return None

    # Compaction.

    def compact(self, revision: int) -> CoreError | None:
        """Makes all revisions before `revision` unreadable. The caller then frees their space with `step_compaction`.

        Returns RevisionCompacted or RevisionInFuture for an invalid revision.
        """
        if revision <= self.compacted_revision:
            return RevisionCompacted()
        if revision > self.current_revision:
            return RevisionInFuture()
        self.engine.put(META, SCHEDULED, record_key(max(revision, 0), 0))
        self.compacted_before = self.compacted_revision
        self.compacted_revision = revision
        replaced = self.compaction
        self._begin_compaction(revision).follow(self.compacted_before, replaced)
        return None

    def _begin_compaction(self, revision: int) -> CompactionRun:
        """Starts removing the records that are obsolete at `revision`. Replaces any unfinished compaction."""
        run = self.compaction = CompactionRun(
            self.engine, self.index, self.sorted_keys, self.deleted, self.superseded, revision
        )
        return run

    def is_pinned_below(self, revision: int) -> bool:
        """Returns True if a read in progress still needs records that a compaction at this revision would remove."""
        return bool(self.pins) and min(self.pins.values()) < revision

    def step_compaction(self, budget: int) -> bool:
        """Runs one step of the compaction in progress. Returns True if no work remains."""
        run = self.compaction
        if run is None:
            return True
        if self.is_pinned_below(run.revision):
            return False
        if run.step(budget):
            self.compaction = None
            return True
        return False

    def check_invariants(self) -> None:
        self.sorted_keys.check_invariants()
        assert len(self.sorted_keys) == len(self.index)
        assert {key: entry for key, entry in self.index.items() if not entry.version} == self.deleted  # Invariant 4.
        records: set[bytes] = set()
        removable: set[bytes] = set()
        due: list[tuple[int, int, KeyIndex]] = []
        for entry in self.index.values():
            pairs = entry.items()
            assert pairs == sorted(pairs)
            assert pairs[-1] == (entry.mod_main, entry.marked_sub())
            for main, marked_sub in pairs:
                encode = tombstone_key if marked_sub & 1 else record_key
                records.add(encode(main, marked_sub >> 1))
            for main, marked_sub in pairs[:-1]:
                if marked_sub & 1 and main < self.compacted_revision:
                    removable.add(tombstone_key(main, marked_sub >> 1))
            due += [(main, marked_sub >> 1, entry) for main, marked_sub in pairs[1:]]
        stored = {stored_key for stored_key, _ in self.engine.scan(KEY, b"", b"")}
        assert stored <= records and records - stored <= removable, "index and engine disagree"  # Invariant 3.
        due.sort(key=lambda replaced: replaced[:2])
        superseded = self.superseded
        assert superseded.keys[superseded.taken_count :] == [entry for _, _, entry in due]
        assert superseded.kept_tombstones == sorted(superseded.kept_tombstones)
        assert self.compacted_revision <= self.current_revision  # Invariant 1.
