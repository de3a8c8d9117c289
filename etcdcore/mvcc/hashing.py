"""Computes etcd's HashKV, the hash of a store's history with which members detect corruption.

It is the CRC-32C of the table's name, followed by the stored key and value of each record up to a revision. Records
that a compaction removes are skipped, so two members agree however far each one's compaction has progressed. The result
equals etcd's bit for bit. Source: etcd server/storage/mvcc/hash.go, docs/etcd-api.md#compaction.
"""

from typing import Final, final

from google_crc32c import extend

from etcdcore.errors import CoreError, RevisionCompacted, RevisionInFuture
from etcdcore.mvcc.compaction import HASHES_KEPT_MAX
from etcdcore.mvcc.engine import KEY, SCAN_BYTES_MAX, TABLE_NAMES
from etcdcore.mvcc.key_index import KeyIndex
from etcdcore.mvcc.revision import decode_record_key, key_of_record, record_key
from etcdcore.mvcc.store import Store


def crc32c(data: bytes, crc: int = 0) -> int:
    """Returns the CRC-32C of `data`, continuing from the checksum `crc`."""
    return int(extend(crc, data))


@final
class KvHash:
    """A HashKV result: the hash, the last hashed revision, and the store's compacted revision at the time."""

    __slots__ = ("compacted_revision", "hash", "revision")

    def __init__(self, digest: int, revision: int, compacted_revision: int) -> None:
        self.hash: Final = digest
        self.revision: Final = revision
        self.compacted_revision: Final = compacted_revision


@final
class CompactionHashes:
    """The HashKV values at the revisions of the most recent compactions.

    They are kept because they cannot be recomputed once a compaction has removed the records.
    """

    __slots__ = ("_kept",)

    def __init__(self) -> None:
        self._kept: Final[dict[int, KvHash]] = {}

    def keep(self, made: KvHash) -> None:
        """Stores a hash, and evicts the one with the lowest revision if there are more than HASHES_KEPT_MAX."""
        self._kept[made.revision] = made
        if len(self._kept) > HASHES_KEPT_MAX:
            del self._kept[min(self._kept)]

    def find(self, revision: int) -> KvHash | None:
        return self._kept.get(revision)

    def newest(self) -> KvHash | None:
        """Returns the hash of the latest compaction since the process started, or None."""
        return self._kept[max(self._kept)] if self._kept else None


@final
class HashRun:
    """A HashKV computation in progress. The caller calls `step` until `done`, and may do other work in between.

    To compute the hash that belongs to a new compaction, pass the previous compaction's revision as `compacted_before`.
    The new compaction must not remove any records until this hash is done.
    """

    __slots__ = (
        "_compacted_before",
        "_has_live_keys",
        "_start",
        "_store",
        "compacted_revision",
        "done",
        "hash",
        "revision",
    )

    def __init__(self, store: Store, revision: int, compacted_before: int | None = None) -> None:
        self._store: Final = store
        self._compacted_before: Final = compacted_before
        self.revision: Final = revision
        self.done = False
        self._has_live_keys = False
        self._begin()

    def result(self) -> "KvHash":
        """Returns the hash. It is valid only once `done` is True."""
        return KvHash(self.hash, self.revision, self.compacted_revision)

    def _begin(self) -> None:
        before = self._compacted_before
        self.compacted_revision = self._store.compacted_revision if before is None else before
        self._start = b""
        self._has_live_keys = any(self._is_kept(entry) for entry in self._store.index.values())
        self.hash = crc32c(TABLE_NAMES[KEY])

    def step(self, budget: int) -> CoreError | None:
        """Hashes up to `budget` more records, fewer if they are large, and sets `done` at the end.

        Returns RevisionCompacted if the revision being hashed has been compacted meanwhile.
        """
        store = self._store
        if self._compacted_before is None and store.compacted_revision != self.compacted_revision:
            # A compaction has changed which records count, so start over.
            if self.revision < store.compacted_revision:
                return RevisionCompacted()
            self._begin()
        end = record_key(max(self.revision, 0) + 1, 0)
        page = store.engine.scan(KEY, self._start, end, budget, bytes_max=SCAN_BYTES_MAX)
        crc = self.hash
        for stored_key, data in page:
            main, sub, _ = decode_record_key(stored_key)
            if main <= self.compacted_revision and not self._stays(data, main, sub):
                continue
            crc = crc32c(data, crc32c(stored_key, crc))
        self.hash = crc
        if page:
            self._start = page[-1][0] + b"\0"
        else:
            self.done = True
        return None

    def _is_kept(self, entry: KeyIndex) -> bool:
        """Returns True if etcd would keep a record of this key in a compaction at `self.revision`."""
        if entry.find(self.revision) is not None:
            return True
        if self._compacted_before is None:
            return False
        # Any record found here is a tombstone, which is kept only if it has exactly this revision.
        position = entry.position_at(self.revision)
        if position == -1:
            return entry.mod_main == self.revision
        return position >= 0 and entry.item(position)[0] == self.revision

    def _stays(self, data: bytes, main: int, sub: int) -> bool:
        """Returns whether HashKV includes a record that is at or below the compacted revision.

        As in etcd, the record is included if it is its key's current value at the revision being hashed.
        """
        entry = self._store.index.get(key_of_record(data))
        # If the store is empty at the hashed revision, etcd includes the key's value at the compacted revision instead.
        at = self.revision if self._has_live_keys else self.compacted_revision
        return entry is not None and entry.find(at) == (main, sub)


def begin_hash(store: Store, revision: int) -> HashRun | CoreError:
    """Starts hashing up to a revision (0: the current one), or returns RevisionCompacted or RevisionInFuture."""
    current = store.current_revision
    if revision == 0:
        revision = current
    if revision > current:
        return RevisionInFuture()
    if 0 < revision < store.compacted_revision:
        return RevisionCompacted()
    return HashRun(store, revision)
