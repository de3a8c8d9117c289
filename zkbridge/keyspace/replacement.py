"""Compares a full read of the store with the replica, and expresses the difference as the events of one revision.

This is needed when the history between the two is unavailable: the watched revisions were compacted, the member
installed a snapshot, or the watch lost events.

    replica at 40: /a (czxid 7), /b      store at 90: /a (czxid 7, set at 60), /c
    events of 90: put n/a, delete n/b, put n/c; each value carries the revisions that the store has for it

Invariants:
1. Applying the events gives the same replica as loading the store.
2. A znode that was deleted and created again yields both events, so that its watches fire.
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
    """Computes the events that bring the replica up to the store's state, which it receives in pages of any order.

    The replica must not change meanwhile. `fence_value` identifies the writer. With `key_revisions`, the replica may
    lack changes older than its zxid. Each key is then compared with that table, which `finish` rebuilds.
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

    def add(self, pairs: Sequence[StoreEvent]) -> None:
        """Adds one page of the store's keys, and keeps those that are newer than the replica."""
        if self._key_revisions is not None:
            self._pairs.extend(pairs)
        for pair in pairs:
            self._seen.add(pair.key)
            if pair.key == self._keyspace.fence_key:
                self.fence_value = pair.value
            if pair.mod_revision > self._known_up_to(pair.key) and not self._keyspace.is_foreign(pair.key):
                self._changed.append(pair)

    def finish(self, revision: int) -> list[StoreEvent]:
        """Returns the difference as events of `revision`. Call it after the last page."""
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
        """Returns the revision up to which the replica is known to have all changes of the key."""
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
                events.append(StoreEvent(False, pair.key, b"", 0, revision, 0))  # I2
        elif kind == KIND_CHILDREN:
            count, pzxid = decode_children(value)
            value = encode_children(count, pzxid or pair.mod_revision)
        events.append(StoreEvent(True, pair.key, value, pair.create_revision, revision, pair.lease))

    def _deleted_keys(self) -> list[bytes]:
        """Returns the keys of the replica's znodes and sessions that the store no longer has."""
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
    """Re-encodes a znode's value with an explicit mzxid, and a czxid if that is not the key's create_revision."""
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
