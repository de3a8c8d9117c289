"""The replica: an in-memory copy of all znodes and sessions in the store, as of one etcd revision.

Invariants:
1. `zxid` never decreases.
2. Every path's parent is in `znodes`, and a znode's `children` are exactly the names of the paths directly below it.
3. `ephemerals`, `containers`, `ttl_znodes`, `subtrees` and the counters agree with the znodes' owners and data.
4. Each entry of `child_lists` is the encoding of that znode's current children.
"""

from typing import Final, final

from zkbridge.tree.acl import OPEN_ACL, READ, AclEntry
from zkbridge.tree.changes import (
    OF_CZXID,
    AclSet,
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
from zkbridge.tree.java_order import JavaHashSet
from zkbridge.tree.paths import CONFIG_PATH, SYSTEM_PATHS, parent_of
from zkbridge.tree.quota import (
    BYTES,
    COUNT,
    NO_LIMIT,
    QUOTA_PATH,
    QUOTA_PREFIX,
    STATS_NAME,
    Quotas,
    encode_figures,
    parse_figures,
)
from zkbridge.tree.subtrees import Subtrees
from zkbridge.tree.znode import CONTAINER_OWNER, INT32_MAX, Znode, is_session_owner

_CONFIG_ENTRIES: Final = [AclEntry(READ, "world", "anyone")]
CONFIG_ACL: Final = tuple(_CONFIG_ENTRIES)
CONFIG_AVERSION: Final = -1
"""The initial ACL version (aversion) of `/zookeeper/config`, the only built-in znode with a read-only ACL."""
CONFIG_VERSION: Final = -1
"""The data version that marks the data of `/zookeeper/config` as the ensemble's member list.

Data that a client wrote has another version, unless the 32-bit version counter overflows.
"""

CHILD_LISTS_MAX: Final = 10_000
"""The most getChildren results that are cached. They are large and cheap to rebuild, so a full cache is cleared."""


_STATS_END: Final = "/" + STATS_NAME


def _size_of(data: bytes | None) -> int:
    return 0 if data is None else len(data)


@final
class SessionRecord:
    """A session's stored timeout and password. `bridge` names the server that the client is connected to."""

    __slots__ = ("bridge", "password", "session_id", "timeout_ms")

    def __init__(self, session_id: int, timeout_ms: int, password: bytes, bridge: str) -> None:
        self.session_id: Final = session_id
        self.timeout_ms: Final = timeout_ms
        self.password: Final = password
        self.bridge: Final = bridge


def with_version(members: bytes | None, revision: int) -> bytes:
    """Returns the data of /zookeeper/config: the `members` text plus `version=<revision>`.

    A text that already has a version is returned unchanged.
    """
    text = members or b""
    return text if b"version=" in text else text + b"version=%x" % revision


@final
class Replica:
    """The in-memory tree of znodes, with the sessions and indexes.

    Any code may read it. Only `apply` and the code that loads the tree from the store may change it.
    """

    __slots__ = (
        "child_lists",
        "containers",
        "data_bytes",
        "ephemeral_count",
        "ephemerals",
        "quotas",
        "reborn",
        "sessions",
        "subtrees",
        "ttl_znodes",
        "znodes",
        "zxid",
    )

    def __init__(self) -> None:
        self.zxid = 0
        self.znodes: Final[dict[str, Znode]] = {}
        # Paths by owning session. As in ZooKeeper, an open session's empty set is kept, so its table keeps its size.
        self.ephemerals: Final[dict[int, JavaHashSet]] = {}
        self.sessions: Final[dict[int, SessionRecord]] = {}
        self.containers: Final[set[str]] = set()
        self.ttl_znodes: Final[set[str]] = set()
        # Paths whose key in the store is older than the znode. Every new value of such a key must include the czxid.
        self.reborn: Final[set[str]] = set()
        self.child_lists: Final[dict[str, bytes]] = {}
        self.quotas: Final = Quotas()
        self.subtrees: Final = Subtrees()
        self.ephemeral_count = 0
        # The total size of all paths and data, which ZooKeeper reports as the approximate data size.
        self.data_bytes = 0
        self._make_system_znodes()

    def _make_system_znodes(self) -> None:
        """Creates the four built-in znodes, such as `/zookeeper`, in memory.

        A built-in znode is not stored in etcd until a write changes it.
        """
        for path in sorted(SYSTEM_PATHS):
            self.znodes[path] = Znode(b"", OPEN_ACL, 0, 0, 0)
            self.data_bytes += len(path)
            if path != "/":
                self.subtrees.add(parent_of(path), 1, 0)
        self.znodes["/"].children = {"zookeeper"}
        self.znodes["/zookeeper"].children = {"config", "quota"}
        config = self.znodes[CONFIG_PATH]
        config.acl = CONFIG_ACL
        config.aversion = CONFIG_AVERSION

    def show_config(self, text: bytes, version: int, now_ms: int) -> None:
        """Puts the ensemble's initial member list into /zookeeper/config, without writing it to the store.

        `version` is the version of the ensemble's configuration, and becomes the znode's mzxid.
        """
        config = self.znodes[CONFIG_PATH]
        self.set_data(CONFIG_PATH, config, text)
        config.version = CONFIG_VERSION
        config.mzxid = version
        config.mtime = now_ms

    def set_data(self, path: str, znode: Znode, data: bytes | None) -> int:
        """Replaces a znode's data and updates the tree's size statistics. Returns by how many bytes the data grew."""
        added_bytes = _size_of(data) - _size_of(znode.data)
        znode.data = data
        znode.stat_cache = None
        if added_bytes:
            self.data_bytes += added_bytes
            if path != "/":
                self.subtrees.add(parent_of(path), 0, added_bytes)
        return added_bytes

    def clear(self) -> None:
        """Empties the tree before it is reloaded from the store. Keeps the content of /zookeeper/config."""
        config = self.znodes[CONFIG_PATH]
        self.znodes.clear()
        self.ephemerals.clear()
        self.sessions.clear()
        self.containers.clear()
        self.ttl_znodes.clear()
        self.reborn.clear()
        self.subtrees.clear()
        self.ephemeral_count = self.data_bytes = 0
        self._make_system_znodes()
        self.set_data(CONFIG_PATH, self.znodes[CONFIG_PATH], config.data)
        self.znodes[CONFIG_PATH] = config

    # Applying

    def apply(self, revision: int, changes: list[Change]) -> None:
        """Applies the changes of one etcd revision to the tree.

        It also fills in two results on the change objects: the new Stat if `wants_stat` is set, and the last ACL of a
        deleted znode.
        """
        for change in changes:
            if isinstance(change, DataSet):
                znode = self.znodes[change.path]
                if change.version == CONFIG_VERSION and change.path == CONFIG_PATH:
                    change.data = with_version(change.data, revision)
                added_bytes = self.set_data(change.path, znode, change.data)
                znode.version = change.version
                znode.mtime = change.mtime_ms
                znode.mzxid = revision
                if change.wants_stat:
                    change.stat = znode.stat()
                if self.quotas.limited:
                    self._update_quota(change.path, 0, added_bytes)
            elif isinstance(change, ZnodeCreated):
                self._create(revision, change)
            elif isinstance(change, ZnodeDeleted):
                self._delete(revision, change)
            else:
                self._apply_rare(revision, change)
        assert revision >= self.zxid  # invariant 1
        self.zxid = revision

    def _create(self, revision: int, change: ZnodeCreated) -> None:
        path = change.path
        parent_path = change.parent
        assert path not in self.znodes, path
        data = change.data
        owner = change.owner
        znode = Znode(data, change.acl, owner, revision, change.ctime_ms)
        self.znodes[path] = znode
        parent = self.znodes[parent_path]
        name = path[len(parent_path) + 1 :] if parent_path != "/" else path[1:]
        children = parent.children
        if children is None:
            parent.children = {name}
        else:
            children.add(name)
        if parent.created_count < INT32_MAX:
            parent.created_count += 1
        parent.pzxid = revision
        parent.stat_cache = None
        if self.child_lists:
            self.child_lists.pop(parent_path, None)
        self.count_znode(path, parent_path, data, 1)
        if owner != 0:
            self.index_owner(path, owner)
        if change.reborn:
            self.reborn.add(path)
        if change.wants_stat:
            change.stat = znode.stat()
        if path.startswith(QUOTA_PREFIX):
            self.quotas.znode_created(path)
            if path.endswith(_STATS_END):
                self._recount_quota(path)
        if self.quotas.limited:
            self._update_quota(path, 1, _size_of(data))

    def _delete(self, revision: int, change: ZnodeDeleted) -> None:
        path = change.path
        parent_path = change.parent
        znode = self.znodes.pop(path)
        assert znode.children is None, path
        change.acl = znode.acl
        parent = self.znodes[parent_path]
        children = parent.children
        assert children is not None
        children.remove(path[len(parent_path) + 1 :] if parent_path != "/" else path[1:])
        if not children:
            parent.children = None
        parent.pzxid = revision
        parent.stat_cache = None
        if self.child_lists:
            self.child_lists.pop(parent_path, None)
            self.child_lists.pop(path, None)
        data = znode.data
        self.count_znode(path, parent_path, data, -1)
        if znode.owner != 0:
            self._unindex_owner(path, znode.owner)
        if self.reborn:
            self.reborn.discard(path)
        if self.quotas.limited:
            if path.startswith(QUOTA_PREFIX):
                self.quotas.znode_deleted(path)
            self._update_quota(path, -1, -_size_of(data))

    def _apply_rare(self, revision: int, change: Change) -> None:
        if isinstance(change, AclSet):
            znode = self.znodes[change.path]
            znode.acl = change.acl
            znode.aversion = change.aversion
            znode.stat_cache = None
            if change.wants_stat:
                change.stat = znode.stat()
        elif isinstance(change, CreatedCountSet):
            znode = self.znodes[change.path]
            znode.created_count = change.count
            znode.pzxid = znode.czxid if change.pzxid == OF_CZXID else change.pzxid or revision
            znode.stat_cache = None
        elif isinstance(change, RecordSet):
            self._set_record(change)
        elif isinstance(change, (SessionOpened, SessionChanged)):
            self.sessions[change.session_id] = SessionRecord(
                change.session_id, change.timeout_ms, change.password, change.bridge
            )
        elif isinstance(change, SessionClosed):
            self.sessions.pop(change.session_id, None)
            paths = self.ephemerals.get(change.session_id)
            if paths is not None and not len(paths):
                del self.ephemerals[change.session_id]
        else:
            raise AssertionError(f"unknown change {change!r}")

    def _set_record(self, change: RecordSet) -> None:
        path = change.path
        znode = self.znodes[path]
        if znode.owner != change.owner:
            if znode.owner != 0:
                self._unindex_owner(path, znode.owner)
            znode.owner = change.owner
            if znode.owner != 0:
                self.index_owner(path, znode.owner)
        if change.czxid != znode.czxid:
            # The stored child count is ignored if its etcd key is older than the znode. A znode that never had children
            # has no such key.
            if znode.pzxid < change.czxid or (znode.created_count == 0 and znode.pzxid == znode.czxid):
                znode.created_count = 0
                znode.pzxid = change.czxid
            znode.czxid = change.czxid
        if change.is_reborn:
            self.reborn.add(path)
        elif self.reborn:
            self.reborn.discard(path)
        znode.acl = change.acl
        znode.aversion = change.aversion
        znode.ctime = change.ctime_ms
        znode.mtime = change.mtime_ms
        znode.mzxid = change.mzxid
        znode.stat_cache = None

    # Quotas

    def _update_quota(self, path: str, added: int, added_bytes: int) -> None:
        """Adds `added` znodes and `added_bytes` bytes to the usage statistics of the quota that covers `path`.

        Source: ZooKeeper DataTree.updateQuotaStat.
        """
        over = self.quotas.covering_path(path)
        if over == "":
            return
        stats_path = QUOTA_PATH + over + _STATS_END
        znode = self.znodes.get(stats_path)
        if znode is None:
            return
        figures = parse_figures(znode.data)
        if figures is None:
            self._recount_quota(stats_path)
            return
        figures[COUNT] = figures.get(COUNT, NO_LIMIT) + added
        figures[BYTES] = figures.get(BYTES, NO_LIMIT) + added_bytes
        self.set_data(stats_path, znode, encode_figures(figures))

    def _recount_quota(self, stats_path: str) -> None:
        """Recomputes the usage in a quota's `zookeeper_stats` znode from the subtree that the quota covers.

        This is needed when that znode is new, just loaded or unparsable. Source: ZooKeeper DataTree.getCounts.
        """
        path = stats_path[len(QUOTA_PATH) : -len(_STATS_END)] or "/"
        count, size = self.subtrees.below(path)
        znode = self.znodes.get(path)
        if znode is not None:
            count += 1
            size += _size_of(znode.data)
        self.set_data(stats_path, self.znodes[stats_path], encode_figures({COUNT: count, BYTES: size}))

    def count_quotas(self) -> None:
        """Finds all quotas in a newly loaded tree and computes their usage. Source: ZooKeeper DataTree.setupQuota."""
        paths = [QUOTA_PATH]
        stats: list[str] = []
        while paths:
            path = paths.pop()
            children = self.znodes[path].children
            if children is not None:
                paths.extend([f"{path}/{name}" for name in children])
            self.quotas.znode_created(path)
            if path.endswith(_STATS_END):
                stats.append(path)
        # Deepest first: a quota that covers other quotas counts the bytes of their stats, which must be final by then.
        stats.sort(key=len, reverse=True)
        for path in stats:
            self._recount_quota(path)

    # Indexes

    def count_znode(self, path: str, parent_path: str, data: bytes | None, sign: int) -> None:
        """Updates the tree's size and descendant counts for a znode that was added (`sign` 1) or removed (-1)."""
        size = _size_of(data)
        self.data_bytes += sign * (len(path) + size)
        self.subtrees.add(parent_path, sign, sign * size)

    def index_owner(self, path: str, owner: int) -> None:
        """Adds a znode to the index of ephemerals, containers or TTL znodes. `owner` encodes which kind it is."""
        if is_session_owner(owner):
            paths = self.ephemerals.get(owner)
            if paths is None:
                paths = self.ephemerals[owner] = JavaHashSet()
            paths.add(path)
            self.ephemeral_count += 1
        elif owner == CONTAINER_OWNER:
            self.containers.add(path)
        else:
            self.ttl_znodes.add(path)

    def _unindex_owner(self, path: str, owner: int) -> None:
        if is_session_owner(owner):
            paths = self.ephemerals[owner]
            paths.discard(path)
            if not len(paths) and owner not in self.sessions:
                del self.ephemerals[owner]
            self.ephemeral_count -= 1
        elif owner == CONTAINER_OWNER:
            self.containers.remove(path)
        else:
            self.ttl_znodes.remove(path)

    def znode_count(self) -> int:
        """Returns the number of znodes, including the built-in ones.

        This is one less than ZooKeeper's "Node count", which counts the root twice.
        """
        return len(self.znodes)

    # Self-check

    def check_invariants(self) -> None:
        """Raises AssertionError if an index disagrees with the znodes. Takes time linear in the number of znodes."""
        children: dict[str, set[str]] = {}
        ephemerals: dict[int, set[str]] = {}
        containers: set[str] = set()
        ttl_znodes: set[str] = set()
        data_bytes = 0
        for path, znode in self.znodes.items():
            data_bytes += len(path) + len(znode.data or b"")
            cached = znode.stat_cache
            znode.stat_cache = None
            assert cached is None or cached == znode.stat(), path
            znode.stat_cache = cached
            if path != "/":
                parent_path, _, name = path.rpartition("/")
                children.setdefault(parent_path or "/", set()).add(name)
            if is_session_owner(znode.owner):
                ephemerals.setdefault(znode.owner, set()).add(path)
                assert znode.children is None, path
            elif znode.owner == CONTAINER_OWNER:
                containers.add(path)
            elif znode.owner != 0:
                ttl_znodes.add(path)
        assert {
            path: znode.children for path, znode in self.znodes.items() if znode.children is not None
        } == children  # invariant 2
        indexed = {owner: set(paths.ordered()) for owner, paths in self.ephemerals.items() if len(paths)}
        assert ephemerals == indexed  # invariant 3
        assert containers == self.containers
        assert ttl_znodes == self.ttl_znodes
        assert data_bytes == self.data_bytes
        assert sum(map(len, ephemerals.values())) == self.ephemeral_count
        assert self.reborn <= self.znodes.keys()
        self._check_subtrees()

    def _check_subtrees(self) -> None:
        totals: dict[str, tuple[int, int]] = {}
        for path in sorted(self.znodes, key=len, reverse=True):
            count, size = totals.get(path, (0, 0))
            assert self.subtrees.below(path) == (count, size), path  # invariant 3
            parent_count, parent_size = totals.get(parent_of(path), (0, 0))
            totals[parent_of(path)] = (parent_count + count + 1, parent_size + size + _size_of(self.znodes[path].data))
