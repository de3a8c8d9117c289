"""Compares a full read of the store with the in-memory tree, and expresses the difference as one revision's events.

This is needed when the server cannot replay the revisions that it has missed: they were compacted, the server installed
a Raft snapshot, or the etcd watch lost events.

    tree at revision 40: /a, /b        store at revision 90: /a (set at 60), /c
    events of revision 90: put /a, delete /b, put /c; each value states the znode's real zxids explicitly

Invariants:
1. Applying the events gives the same tree as loading the store.
2. A znode that was deleted and created again yields both a delete and a put, so that its watches fire.
"""

from collections.abc import Sequence
from typing import Final, final

from zkbridge.backend.interface import StoreEvent
from zkbridge.keyspace.keys import KIND_CHILDREN, KIND_ZNODE, Keyspace
from zkbridge.keyspace.records import (
    NO_OVERRIDE,
    KeyspaceError,
    decode_children,
    decode_znode,
    encode_children,
    encode_znode,
)
from zkbridge.keyspace.revisions import KeyRevisions
from zkbridge.tree.paths import CONFIG_PATH, SYSTEM_PATHS
from zkbridge.tree.replica import CONFIG_VERSION, Replica, with_version


@final
class Replacement:
    """Computes the events that bring the in-memory tree `replica` up to date with a full read of the store.

    Pass the pages of keys to `add` in any order, then call `finish`. The tree must not change meanwhile.

    By default, a key counts as changed if its mod_revision is above the tree's zxid. If the etcd watch has lost an
    event, older keys may have changed too, so pass `key_revisions`. Each key is then compared with its own last seen
    mod_revision, and `finish` updates `key_revisions`.
    """

    __slots__ = ("_changed", "_key_revisions", "_keyspace", "_pairs", "_replica", "_seen", "fence_value")

    def __init__(self, replica: Replica, keyspace: Keyspace, key_revisions: KeyRevisions | None = None) -> None:
        self._key_revisions: Final = key_revisions
        self._pairs: Final[list[StoreEvent]] = []
        self._replica: Final = replica
        self._keyspace: Final = keyspace
        self._seen: Final[set[bytes]] = set()
        self._changed: Final[list[StoreEvent]] = []
        self.fence_value = b""
        """The value that the most recent leader stored to identify itself, once `add` has seen its key."""

    def add(self, pairs: Sequence[StoreEvent]) -> None:
        """Adds one page of the store's keys, and keeps the keys that changed since the in-memory tree last saw them."""
        if self._key_revisions is not None:
            self._pairs.extend(pairs)
        for pair in pairs:
            self._seen.add(pair.key)
            if pair.key == self._keyspace.fence_key:
                self.fence_value = pair.value
            if pair.mod_revision > self._known_up_to(pair.key) and not self._keyspace.is_foreign(pair.key):
                self._changed.append(pair)

    def finish(self, revision: int) -> list[StoreEvent]:
        """Returns the events that update the in-memory tree to the store's state at `revision`. Call it last."""
        events = [StoreEvent(False, key, b"", 0, revision, 0) for key in self._deleted_keys()]
        for pair in self._changed:
            try:
                self._add_changed(pair, revision, events)
            except (KeyspaceError, UnicodeDecodeError):
                # An etcd client wrote a malformed value. `changes_from_events` ignores and reports it.
                events.append(pair)
        if self._key_revisions is not None:
            self._key_revisions.reset(revision)
            self._key_revisions.record_events(self._pairs)
        return events

    def _known_up_to(self, key: bytes) -> int:
        """Returns the revision up to which the in-memory tree is known to include all changes of the key."""
        return self._replica.zxid if self._key_revisions is None else self._key_revisions.revision_of(key)

    def _add_changed(self, pair: StoreEvent, revision: int, events: list[StoreEvent]) -> None:
        kind_offset = len(self._keyspace.prefix)
        kind = pair.key[kind_offset]
        value = pair.value
        if kind == KIND_ZNODE:
            path = pair.key[kind_offset + 1 :].decode()
            value = _with_revisions(pair, path)
            is_new = pair.create_revision > self._known_up_to(pair.key)
            if is_new and path in self._replica.znodes and path not in SYSTEM_PATHS:
                events.append(StoreEvent(False, pair.key, b"", 0, revision, 0))  # invariant 2
        elif kind == KIND_CHILDREN:
            count, pzxid = decode_children(value)
            value = encode_children(count, pzxid or pair.mod_revision)
        events.append(StoreEvent(True, pair.key, value, pair.create_revision, revision, pair.lease))

    def _deleted_keys(self) -> list[bytes]:
        """Returns the keys of the znodes and sessions that are in the in-memory tree but no longer in the store."""
        keyspace = self._keyspace
        gone: list[bytes] = []
        for path, znode in self._replica.znodes.items():
            # A system znode has no key until it changes.
            key = keyspace.znode_key(path)
            if key not in self._seen and (path not in SYSTEM_PATHS or znode.mzxid):
                gone.append(key)
            if znode.created_count:
                key = keyspace.children_key(path)
                if key not in self._seen:
                    gone.append(key)
        for session_id in self._replica.sessions:
            key = keyspace.session_key(session_id)
            if key not in self._seen:
                gone.append(key)
        return gone


def _with_revisions(pair: StoreEvent, path: str) -> bytes:
    """Returns a znode's stored value, re-encoded to contain its mzxid and czxid explicitly.

    The mzxid is normally taken from the revision of the event. That would be wrong here, because the caller reports all
    changes that this server missed as events of one later revision.
    """
    record = decode_znode(pair.value)
    is_members = path == CONFIG_PATH and record.version == CONFIG_VERSION
    return encode_znode(
        record.ctime,
        record.mtime,
        record.version,
        with_version(record.data, pair.mod_revision) if is_members else record.data,
        record.aversion,
        record.owner,
        record.acl,
        pair.mod_revision if record.mzxid == NO_OVERRIDE else record.mzxid,
        pair.mod_revision if record.reborn else record.czxid,
    )
