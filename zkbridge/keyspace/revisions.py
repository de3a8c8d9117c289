"""Tracks the mod_revision that this server last saw for each key, for the compares in writes to an external etcd.

A znode's zxids cannot be used instead, because some puts do not advance them: a setACL, a multi that recreates a znode,
and the repair after a lease expiry. Also, a key with an invalid value has no znode at all.

etcd counts the puts of each key in the key's `version`, so the next event of a key reveals a missed event:

    last seen: revision 7, version 2      event: put at revision 12, version 3      no gap
                                          event: put at revision 12, version 4      one put was missed

Invariants:
1. The tracked revisions change together with the in-memory tree.
2. If a key's tracked revision equals its mod_revision in etcd, the in-memory tree includes every put of that key. Each
   create or delete of a znode also puts a counter key of the parent. So a match for that key proves that the tree has
   all of the parent's children, which etcd's compares cannot check directly.
"""

from collections.abc import Sequence
from typing import Final, final

from zkbridge.backend.interface import StoreEvent
from zkbridge.keyspace.keys import Keyspace

DELETIONS_MAX: Final = 10_000
"""The maximum number of deleted keys for which the revision of the deletion is remembered.

When the limit is reached, all of them are forgotten.
"""


@final
class KeyRevisions:
    """The mod_revision and version that this server last saw for each etcd key of the ZooKeeper tree."""

    __slots__ = ("_deletions", "_deletions_known_after", "_keyspace", "_revisions", "_versions")

    def __init__(self, keyspace: Keyspace) -> None:
        self._keyspace: Final = keyspace
        self._revisions: Final[dict[bytes, int]] = {}
        # Only for keys that were put more than once.
        self._versions: Final[dict[bytes, int]] = {}
        # By the key's hash, since keys can be long. A collision costs one more attempt of a write.
        self._deletions: Final[dict[int, int]] = {}
        self._deletions_known_after = 0

    def revision_of(self, key: bytes) -> int:
        """Returns the key's mod_revision, or 0 for an absent key, as in etcd's compares."""
        return self._revisions.get(key, 0)

    def may_have_changed(self, key: bytes, revision: int, view: int) -> bool:
        """Returns True if `key` may have changed since an earlier zxid, `view`.

        `revision` is the key's mod_revision at that zxid, or 0 if the key was absent. Creating the key and deleting it
        again counts as a change.
        """
        if self._revisions.get(key, 0) != revision:
            return True
        return revision == 0 and self._deletions.get(hash(key), self._deletions_known_after) > view

    def key_with_gap(self, events: Sequence[StoreEvent]) -> bytes:
        """Returns the first key whose event shows that an earlier event was missed, or b"" if there is no gap."""
        for event in events:
            key = event.key
            revision = self._revisions.get(key, 0)
            if revision == 0:
                follows = (event.is_put and event.version == 1) or self._keyspace.is_foreign(key)
            elif event.is_put:
                follows = event.version == self._versions.get(key, 1) + 1 and event.create_revision <= revision
            else:
                follows = True
            if not follows:
                return key
        return b""

    def reset(self, revision: int) -> None:
        """Forgets all keys. The caller must then read all keys at `revision` and pass each page to `record_events`."""
        self._revisions.clear()
        self._versions.clear()
        self._forget_deletions(revision)

    def record_events(self, events: Sequence[StoreEvent]) -> None:
        """Records the events of a revision that this server did not write, or one page of a full read of the store."""
        for event in events:
            key = event.key
            if self._keyspace.is_foreign(key):
                continue
            if event.is_put:
                self._revisions[key] = event.mod_revision
                if event.version > 1:
                    self._versions[key] = event.version
            else:
                self._record_deletion(key, event.mod_revision)

    def record_write(self, puts: list[tuple[bytes, bytes, int]], deletes: list[bytes], revision: int) -> None:
        """Records the keys that one of this server's own writes put and deleted at `revision`."""
        for key, _, _ in puts:
            if key in self._revisions:
                self._versions[key] = self._versions.get(key, 1) + 1
            self._revisions[key] = revision
        for key in deletes:
            self._record_deletion(key, revision)

    def _record_deletion(self, key: bytes, revision: int) -> None:
        self._revisions.pop(key, 0)
        self._versions.pop(key, 0)
        if len(self._deletions) >= DELETIONS_MAX:
            self._forget_deletions(revision)
        self._deletions[hash(key)] = revision

    def _forget_deletions(self, revision: int) -> None:
        self._deletions.clear()
        self._deletions_known_after = revision
