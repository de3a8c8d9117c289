"""Removes the records that a compaction made unreachable, in steps of bounded size.

A record is superseded when its key is overwritten or deleted. Example: "a" is put at revisions 2, 5 and 8, and the
store is compacted at 6. Record 2 was superseded at 5, so it is removed. Record 5 was superseded only at 8, so it stays.

Records are removed in the order in which they were superseded. The work is proportional to their number, and only
tombstones are read. Neighbours in this order mostly share a page of the storage engine, which is then written only
once.

Invariants, for a compaction at revision N:
1. Each key keeps its newest record at or before N, unless that record is a tombstone before N.
2. A compaction that is interrupted and restarted, also by a crash, ends in the same state.
3. If a key was deleted before N and recreated after N, its tombstone is removed from the engine. The in-memory index
   still lists that tombstone, which is harmless.

Source: etcd key_index.compact, docs/etcd-api.md#compaction.
"""

from typing import Final, final

from etcdcore.mvcc.engine import KEY, META, Engine
from etcdcore.mvcc.key_index import KeyIndex
from etcdcore.mvcc.revision import decode_record_key, key_of_record, record_key, tombstone_key
from etcdcore.mvcc.sorted_keys import SortedKeys
from etcdcore.mvcc.superseded import Superseded

SCHEDULED: Final = b"scheduledCompactRev"
FINISHED: Final = b"finishedCompactRev"
HASHES_KEPT_MAX: Final = 10
"""The number of past compactions whose hashes are kept, as in etcd."""


@final
class CompactionRun:
    """A compaction in progress.

    The caller calls `step` until the compaction is done, and may do other work between the steps. A compaction at a
    later revision may replace an unfinished one.
    """

    __slots__ = (
        "_deleted",
        "_engine",
        "_index",
        "_mark",
        "_sorted_keys",
        "_superseded",
        "done",
        "removed_count",
        "revision",
        "revisions",
        "unhashed",
    )

    def __init__(
        self,
        engine: Engine,
        index: dict[bytes, KeyIndex],
        sorted_keys: SortedKeys,
        deleted: dict[bytes, KeyIndex],
        superseded: Superseded,
        revision: int,
    ) -> None:
        self._engine: Final = engine
        self._index: Final = index
        self._sorted_keys: Final = sorted_keys
        self._deleted: Final = deleted
        self._superseded: Final = superseded
        self._mark: Final = record_key(max(revision, 0), 0)
        self.revision: Final = revision
        self.removed_count = 0
        self.done = False
        self.revisions: Final = [revision]
        """The revisions of the compactions that this run completes, oldest first.

        The last is this run's own revision. The others belong to unfinished compactions that this run replaced.
        """
        self.unhashed: Final[dict[int, int]] = {}
        """The compactions whose hash (etcd's HashKV, for corruption checks) has not been computed yet.

        Each key is a compaction's revision, and its value is the revision of the compaction before that one. The hashes
        can be computed only before the first `step`, because `step` removes records that the hashes cover.
        """

    def follow(self, compacted_before: int, replaced: "CompactionRun | None") -> None:
        """Adds this compaction to `unhashed`, the compactions whose HashKV has yet to be computed.

        `compacted_before` is the revision of the previous compaction. `replaced` is that compaction if it is
        unfinished, and its `unhashed` items are then copied too.
        """
        if replaced is not None:
            self.revisions[:0] = replaced.revisions[1 - HASHES_KEPT_MAX :]
            for revision, before in replaced.unhashed.items():
                if revision >= self.revisions[0]:
                    self.unhashed[revision] = before
        self.unhashed[self.revision] = compacted_before

    def step(self, budget: int) -> bool:
        """Removes the next `budget` obsolete records. Returns True when the compaction is complete.

        If a removed record is followed by an obsolete tombstone, the tombstone is removed too, at no cost to `budget`.
        """
        if self.done:
            return True
        left = budget - self._remove_kept_tombstones(budget)
        if left:
            left -= self._remove_superseded(left)
        if not left:
            return False
        self._engine.put(META, FINISHED, self._mark)
        self.done = True
        return True

    def _remove_kept_tombstones(self, budget: int) -> int:
        """Removes up to `budget` tombstones that earlier compactions left, and returns how many were removed.

        As in etcd, a compaction at revision N leaves the tombstones written at N. The next compaction removes them.
        """
        tombstones = self._superseded.kept_tombstones
        count = 0
        while count < budget and count < len(tombstones) and tombstones[count] < self._mark:
            self._remove_tombstone(tombstones[count])
            count += 1
        if count:
            del tombstones[:count]
        return count

    def _remove_superseded(self, budget: int) -> int:
        """Removes up to `budget` records whose key was overwritten or deleted at or before the compaction's revision.

        Returns how many such records were processed.
        """
        superseded = self._superseded
        keys = superseded.keys
        revision = self.revision
        at = first = superseded.taken_count
        end = min(len(keys), first + budget)
        while at < end:
            entry = keys[at]
            assert entry.history is not None, "a key is queued more often than it has superseded records"
            oldest, former = entry.item(0)
            main, marked_sub = entry.item(1)
            is_present = entry.former_count == 1
            if main > revision:
                break
            encode = tombstone_key if former & 1 else record_key
            # The record is missing if it is a tombstone that an earlier compaction removed (invariant 3).
            if self._engine.delete(KEY, encode(oldest, former >> 1)):
                self.removed_count += 1
            entry.forget_oldest()
            if marked_sub & 1:
                tombstone = tombstone_key(main, marked_sub >> 1)
                if main == revision:
                    superseded.kept_tombstones.append(tombstone)
                elif is_present:
                    self._remove_tombstone(tombstone)
                elif self._engine.delete(KEY, tombstone):
                    self.removed_count += 1
            at += 1
        superseded.take(at - first)
        return at - first

    def _remove_tombstone(self, stored_key: bytes) -> None:
        """Deletes a tombstone, and removes its key from the index if the tombstone was the key's last record."""
        data = self._engine.get(KEY, stored_key)
        if data is None:
            return  # It is already gone, because its key was put again in the same revision.
        self._engine.delete(KEY, stored_key)
        self.removed_count += 1
        key = key_of_record(data)
        main, sub, _ = decode_record_key(stored_key)
        entry = self._index[key]
        if entry.version == 0 and entry.mod_main == main and entry.mod_sub == sub:
            del self._deleted[key]
            del self._index[key]
            self._sorted_keys.discard(key)
