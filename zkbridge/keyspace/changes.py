"""Loads the in-memory tree from the store's keys, and converts the store's events into changes of that tree.

Events are converted only for writes by another server, an etcd client or a lease expiry. The resulting `Change` objects
update the tree and fire watches. If a multi changed one key several times, only the final state is visible.

Invariants:
1. Applying a revision's changes gives the same tree as loading the store at that revision. The exception is a parent
   whose stored pzxid and child counter are stale. `unsettled_parents` finds such parents, and `plan_settle_parents`
   repairs them.
2. Deletes come before creates. Children are deleted before their parents, and created after them.
"""

from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Final, final

from zkbridge.backend.interface import StoreEvent
from zkbridge.keyspace.keys import FORMAT_VERSION, KIND_CHILDREN, KIND_SESSION, KIND_ZNODE, Keyspace, session_id_of
from zkbridge.keyspace.records import (
    NO_OVERRIDE,
    KeyspaceError,
    ZnodeRecord,
    check_format,
    decode_children,
    decode_session,
    decode_znode,
)
from zkbridge.keyspace.revisions import KeyRevisions
from zkbridge.tree.changes import (
    OF_CZXID,
    Change,
    CreatedCountSet,
    DataSet,
    RecordSet,
    SessionChanged,
    SessionClosed,
    SessionOpened,
    ZnodeCreated,
    ZnodeDeleted,
)
from zkbridge.tree.paths import CONFIG_PATH, SYSTEM_PATHS, parent_of
from zkbridge.tree.replica import (
    CONFIG_ACL,
    CONFIG_AVERSION,
    CONFIG_VERSION,
    Replica,
    SessionRecord,
    with_version,
)
from zkbridge.tree.znode import Znode, is_session_owner
from zkbridge.types import hex_of

BAD_KEY_HINT: Final = (
    "an etcd client wrote it, or it is damaged: run `etcdcore --data-dir …` on the same directory, "
    "delete or repair the key with etcdctl, and start again"
)


async def load_changes(
    pages: AsyncIterator[list[StoreEvent]],
    replica: Replica,
    keyspace: Keyspace,
    revision: int,
    key_revisions: KeyRevisions | None = None,
) -> "ReplicaLoader":
    """Fills the empty in-memory tree `replica` from `pages`, which hold the store's keys at `revision` in key order.

    Returns the loader, from which the caller can read, for example, how many unrelated keys were skipped. Raises
    KeyspaceError if the stored tree is invalid.
    """
    loader = ReplicaLoader(replica, keyspace)
    if key_revisions is not None:
        key_revisions.reset(revision)
    async for page in pages:
        loader.add(page)
        if key_revisions is not None:
            key_revisions.record_events(page)
    loader.finish(revision)
    return loader


@final
class ReplicaLoader:
    """Fills an empty in-memory tree from pages of the store's keys. In key order, parents precede their children.

    - `has_format` is True if the schema version key was found. A store that never held a tree has no such key.
    - `fence_value` is the value that the most recent leader stored to identify itself.
    - `foreign_count` counts the skipped keys that do not belong to the tree, and `foreign_key` is the first of them.
    """

    __slots__ = ("_counts", "_keyspace", "_replica", "fence_value", "foreign_count", "foreign_key", "has_format")

    def __init__(self, replica: Replica, keyspace: Keyspace) -> None:
        self._replica: Final = replica
        self._keyspace: Final = keyspace
        self._counts: Final[dict[str, tuple[int, int]]] = {}
        self.has_format = False
        self.fence_value = b""
        self.foreign_count = 0
        self.foreign_key = b""

    def add(self, events: Sequence[StoreEvent]) -> None:
        """Loads one page of keys. Raises a KeyspaceError that names the bad key."""
        kind_offset = len(self._keyspace.prefix)
        for event in events:
            if len(event.key) > kind_offset:
                if self._keyspace.is_foreign(event.key):
                    self.foreign_count += 1
                    self.foreign_key = self.foreign_key or event.key
                    continue
                try:
                    self._add_key(event, kind_offset)
                except KeyspaceError as error:
                    if event.key == self._keyspace.format_key:
                        raise
                    raise KeyspaceError(f"key {event.key!r}: {error}; {BAD_KEY_HINT}") from None

    def _add_key(self, event: StoreEvent, kind_offset: int) -> None:
        key = event.key
        kind = key[kind_offset]
        if kind == KIND_ZNODE:
            self._add_znode(_path_of(key, kind_offset + 1), event)
        elif kind == KIND_CHILDREN:
            count, pzxid = decode_children(event.value)
            self._counts[_path_of(key, kind_offset + 1)] = (count, pzxid or event.mod_revision)
        elif kind == KIND_SESSION:
            password, timeout_ms, bridge = decode_session(event.value)
            session_id = _session_id_of(key[kind_offset + 1 :])
            self._replica.sessions[session_id] = SessionRecord(session_id, timeout_ms, password, bridge)
        elif key == self._keyspace.format_key:
            check_format(event.value, FORMAT_VERSION)
            self.has_format = True
        elif key == self._keyspace.fence_key:
            self.fence_value = event.value

    def _add_znode(self, path: str, event: StoreEvent) -> None:
        record = decode_znode(event.value)
        replica = self._replica
        mod_revision = event.mod_revision
        if path in SYSTEM_PATHS:
            znode = replica.znodes[path]
            is_members = path == CONFIG_PATH and record.version == CONFIG_VERSION
            replica.set_data(path, znode, with_version(record.data, mod_revision) if is_members else record.data)
            znode.acl = record.acl
            znode.ctime = record.ctime
            znode.mtime = record.mtime
            znode.mzxid = mod_revision
        else:
            znode = self._attach(path, record, mod_revision, event.create_revision)
        znode.version = record.version
        znode.aversion = record.aversion
        if record.mzxid != NO_OVERRIDE:
            znode.mzxid = record.mzxid

    def _attach(self, path: str, record: ZnodeRecord, mod_revision: int, create_revision: int) -> Znode:
        """Creates a znode from its decoded value, and adds the znode to its parent and to the tree's indexes."""
        replica = self._replica
        slash = path.rfind("/")
        parent_path = parent_of(path)
        parent = replica.znodes.get(parent_path)
        if parent is None or slash < 0:
            raise KeyspaceError(f"znode {path!r} has no parent in the store")
        czxid = _czxid_of(record, mod_revision, create_revision)
        if record.reborn or record.czxid:
            replica.reborn.add(path)
        data = record.data
        znode = Znode(data, record.acl, record.owner, czxid, record.ctime)
        znode.mzxid = mod_revision
        znode.mtime = record.mtime
        replica.znodes[path] = znode
        children = parent.children
        if children is None:
            parent.children = {path[slash + 1 :]}
        else:
            children.add(path[slash + 1 :])
        replica.count_znode(path, parent_path, data, 1)
        if record.owner != 0:
            replica.index_owner(path, record.owner)
        return znode

    def finish(self, revision: int) -> None:
        """Completes the load after the last page. Raises KeyspaceError if an ephemeral has children."""
        znodes = self._replica.znodes
        for paths in self._replica.ephemerals.values():
            for path in paths.ordered():
                if znodes[path].children is not None:
                    raise KeyspaceError(f"znode {path!r} is an ephemeral and has children; {BAD_KEY_HINT}")
        for path, (count, pzxid) in self._counts.items():
            znode = znodes.get(path)
            # An older counter belongs to an earlier znode at that path, which an etcd client deleted.
            if znode is not None and pzxid >= znode.czxid:
                znode.created_count = count
                znode.pzxid = pzxid
        self._counts.clear()
        self._replica.count_quotas()
        self._replica.zxid = revision


@final
class ForeignPut:
    """A put of a znode's key by another server or an etcd client, with the decoded value."""

    __slots__ = ("create_revision", "mod_revision", "path", "record")

    def __init__(self, path: str, record: ZnodeRecord, create_revision: int, mod_revision: int) -> None:
        self.path: Final = path
        self.record: Final = record
        self.create_revision: Final = create_revision
        self.mod_revision: Final = mod_revision


@final
class ForeignRevision:
    """Decodes the events of a revision that this server did not write, and discards any that would corrupt the tree."""

    __slots__ = ("_is_open", "_keyspace", "_replica", "counts", "deleted", "problems", "put", "sessions")

    def __init__(self, replica: Replica, keyspace: Keyspace) -> None:
        self._replica: Final = replica
        self._keyspace: Final = keyspace
        self.deleted: Final[list[str]] = []
        self.put: Final[list[ForeignPut]] = []
        self.counts: Final[list[CreatedCountSet]] = []
        self.sessions: Final[list[Change]] = []
        self._is_open: Final[dict[int, bool]] = {}
        """The new state of each session that this revision changes: True if opened, False if closed."""
        self.problems: Final[list[str]] = []
        """One message for each key whose event was discarded, with the reason."""

    def add(self, event: StoreEvent) -> None:
        """Decodes one event and adds it to the list for its kind of key. Raises KeyspaceError if it is malformed."""
        kind_offset = len(self._keyspace.prefix)
        key = event.key
        kind = key[kind_offset]
        if kind == KIND_ZNODE:
            path = _path_of(key, kind_offset + 1)
            if event.is_put:
                self.put.append(ForeignPut(path, decode_znode(event.value), event.create_revision, event.mod_revision))
            elif path in SYSTEM_PATHS:
                self.put.append(ForeignPut(path, _record_without_key(path), 0, event.mod_revision))
            elif path in self._replica.znodes:
                self.deleted.append(path)
        elif kind == KIND_CHILDREN:
            path = _path_of(key, kind_offset + 1)
            if event.is_put:
                count, pzxid = decode_children(event.value)
                self.counts.append(CreatedCountSet(path, count, pzxid))
            else:
                self.counts.append(CreatedCountSet(path, 0, OF_CZXID))
        elif kind == KIND_SESSION:
            session_id = _session_id_of(key[kind_offset + 1 :])
            change = _session_change(session_id, event, self._replica)
            self.sessions.append(change)
            if isinstance(change, (SessionOpened, SessionClosed)):
                self._is_open.setdefault(session_id, isinstance(change, SessionOpened))

    def drop_invalid(self) -> None:
        """Removes the deletes that would orphan children and the puts that would make the tree invalid."""
        znodes = self._replica.znodes
        self.put.sort(key=_path_of_put)
        self.deleted.sort(reverse=True)
        deleting: set[str] = set()
        for path in self.deleted.copy():
            if not _has_remaining_child(path, znodes[path].children, deleting):
                deleting.add(path)
            else:
                self.deleted.remove(path)
                self.problems.append(f"the key of znode {path!r} was deleted, but not those of its children")
        owners: dict[str, int] = {}
        for put in self.put.copy():
            reason = self._invalid_reason(put, owners, deleting)
            if reason == "":
                owners[put.path] = put.record.owner
            else:
                self.put.remove(put)
                self.problems.append(f"the key of znode {put.path!r} was put, but {reason}")
        for change in self.counts.copy():
            path = change.path
            if path not in owners and (path not in znodes or path in deleting):
                self.counts.remove(change)

    def _invalid_reason(self, put: ForeignPut, owners: dict[str, int], deleting: set[str]) -> str:
        """Returns why applying `put` would make the tree invalid, for example a missing parent, or "" if it is valid.

        `owners` maps the paths that were put earlier in the same revision to their ephemeralOwner. `deleting` holds the
        paths that the revision deletes.
        """
        path = put.path
        znodes = self._replica.znodes
        present = path in znodes and path not in deleting
        if path[:1] != "/":
            return "it has no parent"
        if path not in SYSTEM_PATHS:
            parent = parent_of(path)
            if parent in owners:
                parent_owner = owners[parent]
            elif parent in znodes and parent not in deleting:
                parent_owner = znodes[parent].owner
            else:
                return "it has no parent"
            if is_session_owner(parent_owner):
                return "its parent is an ephemeral"
            owner = put.record.owner
            if is_session_owner(owner) and not (present and znodes[path].owner == owner):
                if present and _has_remaining_child(path, znodes[path].children, deleting):
                    return "it has children and so cannot become an ephemeral"
                if not self._has_session(owner):
                    return f"its owner {hex_of(owner)} is not an open session"
        return ""

    def _has_session(self, session_id: int) -> bool:
        return self._is_open.get(session_id, session_id in self._replica.sessions)


def changes_from_events(
    events: Sequence[StoreEvent],
    replica: Replica,
    keyspace: Keyspace,
    problems: list[str] | None = None,
    foreign_keys: list[bytes] | None = None,
) -> list[Change]:
    """Converts the events of a revision that this server did not write into changes of the in-memory tree `replica`.

    An etcd client can write anything below the tree's prefix, so two kinds of events are skipped:
    - An event of a key that is not part of the tree. For a put, the key is appended to `foreign_keys`.
    - A write that would make the tree invalid. A message is appended to `problems`, and the znode stays unchanged. The
      server's next write to that znode repairs its key.
    """
    kind_offset = len(keyspace.prefix)
    foreign = ForeignRevision(replica, keyspace)
    for event in events:
        key = event.key
        if len(key) > kind_offset and key.startswith(keyspace.prefix):
            if keyspace.is_foreign(key):
                if foreign_keys is not None and event.is_put:
                    foreign_keys.append(key)
                continue
            try:
                foreign.add(event)
            except KeyspaceError as error:
                foreign.problems.append(f"key {key!r}: {error}")
    foreign.drop_invalid()
    znodes = replica.znodes
    deleting = set(foreign.deleted)
    for put in reversed(foreign.put):  # children first
        path = put.path
        if (
            put.record.reborn
            and path in znodes
            and path not in SYSTEM_PATHS
            and path not in deleting
            and not _has_remaining_child(path, znodes[path].children, deleting)
        ):
            deleting.add(path)
    changes: list[Change] = [ZnodeDeleted(path) for path in sorted(deleting, reverse=True)]
    czxids: dict[str, int] = {}
    for put in foreign.put:
        znode = None if put.path in deleting else znodes.get(put.path)
        _add_put(changes, put, znode)
        czxids[put.path] = _czxid_of(put.record, put.mod_revision, put.create_revision)
    for count in foreign.counts:
        path = count.path
        czxid = 0 if path in SYSTEM_PATHS else czxids[path] if path in czxids else znodes[path].czxid
        changes.append(CreatedCountSet(path, 0, OF_CZXID) if 0 < count.pzxid < czxid else count)
    changes.extend(foreign.sessions)
    if problems is not None:
        problems.extend(foreign.problems)
    return changes


def unsettled_parents(changes: Sequence[Change], replica: Replica, is_reloaded: bool = False) -> list[str]:
    """Returns the paths of the znodes whose pzxid and count of created children will be stale in the store.

    The numbers become stale when a lease expiry or an etcd client creates or deletes a child, because only zkbridge
    updates the key that holds them. Call this function before applying `changes` to the in-memory tree `replica`. Pass
    `is_reloaded` if the changes come from a full read of the store.
    """
    settled: set[str] = set()
    deleted: set[str] = set()
    paths: dict[str, None] = {}
    for change in changes:
        if isinstance(change, CreatedCountSet):
            settled.add(change.path)
        elif isinstance(change, ZnodeDeleted):
            paths[change.parent] = None
            deleted.add(change.path)
        elif isinstance(change, ZnodeCreated):
            paths[change.parent] = None
            deleted.discard(change.path)
        elif isinstance(change, RecordSet) and not is_reloaded:
            # A children key is valid only if its pzxid is not below the znode's czxid, so a new czxid calls for a
            # repair. A reload needs none, because it has read the children keys too.
            znode = replica.znodes.get(change.path)
            if znode is None or znode.czxid != change.czxid:
                paths[change.path] = None
    return [path for path in paths if path not in settled and path not in deleted]


def _path_of_put(put: ForeignPut) -> str:
    return put.path


def _czxid_of(record: ZnodeRecord, mod_revision: int, create_revision: int) -> int:
    """Returns a znode's czxid, given the decoded value and the revisions of the znode's key."""
    if record.reborn:
        return mod_revision
    if record.czxid:
        return record.czxid
    # Equal revisions share one int object, which saves 32 MB per million znodes.
    return mod_revision if create_revision == mod_revision else create_revision


def _record_without_key(path: str) -> ZnodeRecord:
    """Returns the default value of a built-in znode, such as / or /zookeeper, that has no key in the store yet."""
    record = ZnodeRecord()
    record.data = b""
    record.mzxid = 0
    if path == CONFIG_PATH:
        record.acl = CONFIG_ACL
        record.aversion = CONFIG_AVERSION
    return record


def _add_put(changes: list[Change], put: ForeignPut, znode: Znode | None) -> None:
    """Appends the tree changes for a put of a znode's key by another server or an etcd client.

    `znode` is None if the put creates the znode. The put counts as a setData, and fires data watches, if it advances
    the mzxid or changes the data or the version.
    """
    path = put.path
    record = put.record
    is_system = path in SYSTEM_PATHS
    czxid = 0 if is_system else _czxid_of(record, put.mod_revision, put.create_revision)
    mzxid = put.mod_revision if record.mzxid == NO_OVERRIDE else record.mzxid
    owner = 0 if is_system else record.owner
    is_reborn = not is_system and (record.reborn or record.czxid != 0)
    if znode is None:
        changes.append(ZnodeCreated(path, record.data, record.acl, owner, record.ctime, is_reborn))
        if record.version != 0:
            changes.append(DataSet(path, record.data, record.version, record.mtime, False))
        is_complete = (
            record.aversion == 0
            and czxid == put.mod_revision
            and mzxid == put.mod_revision
            and (record.version != 0 or record.mtime == record.ctime)
        )
    else:
        is_set = record.mzxid == NO_OVERRIDE or record.data != znode.data or record.version != znode.version
        if is_set:
            changes.append(DataSet(path, record.data, record.version, record.mtime, False))
        is_complete = (
            is_set
            and mzxid == put.mod_revision
            and record.acl == znode.acl
            and record.aversion == znode.aversion
            and record.ctime == znode.ctime
            and owner == znode.owner
            and czxid == znode.czxid
            and not is_reborn
        )
    if not is_complete:
        changes.append(
            RecordSet(path, record.acl, record.aversion, owner, record.ctime, record.mtime, czxid, mzxid, is_reborn)
        )


def _session_change(session_id: int, event: StoreEvent, replica: Replica) -> Change:
    if not event.is_put:
        return SessionClosed(session_id)
    password, timeout_ms, bridge = decode_session(event.value)
    if session_id in replica.sessions:
        return SessionChanged(session_id, timeout_ms, password, bridge)
    return SessionOpened(session_id, timeout_ms, password, bridge)


def _has_remaining_child(path: str, children: Iterable[str] | None, deleting: set[str]) -> bool:
    """Returns True if `path` has a child that is not in `deleting`."""
    if children is not None:
        for name in children:
            if f"{path}/{name}" not in deleting:
                return True
    return False


def _session_id_of(digits: bytes) -> int:
    try:
        return session_id_of(digits)
    except ValueError:
        raise KeyspaceError(f"{digits!r} is not a session id") from None


def _path_of(key: bytes, offset: int) -> str:
    try:
        return key[offset:].decode()
    except UnicodeDecodeError as error:
        raise KeyspaceError(f"key {key!r} does not contain a UTF-8 path: {error}") from None
