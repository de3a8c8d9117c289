"""The tree as it will be once all writes in flight are applied. ZooKeeper calls these the outstanding changes.

A write is validated and turned into a plan (the etcd operations for one ZooKeeper write) before earlier writes have
committed. The committed tree (the replica) must not change yet, so a plan changes copies of the znodes
(`PendingZnode`). Each copy carries the sequence number of the last plan that changed it, and is dropped once that plan
is applied.

    event                 copies in the overlay
    create /a (plan 1)    /a (plan 1), / (plan 1)
    set /a    (plan 2)    /a (plan 2), / (plan 1)
    plan 1 is applied     /a (plan 2)
    plan 2 is applied     none

A multi is planned on a temporary overlay, which is merged into the main overlay only if all operations succeed.

Some writes need the revision of an earlier write, so they wait until that write is applied. For example, setACL
rewrites the znode's etcd key and must store the unchanged mzxid in it. To keep newer writes from starving the waiting
write, the znode is marked as reserved. New creates, deletes and setData requests that affect a reserved znode wait
until the writes now in flight have a result.

Invariants:
1. A copy is at least as new as the replica's znode, and never outlives the last plan that changed the copy.
2. A copy's `mzxid` and `czxid_override` hold either a known revision or a marker that the revision is not known yet.
"""

from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import WriteToken
from zkbridge.tree.acl import OPEN_ACL, Acl
from zkbridge.tree.java_order import JavaHashSet, clone_order
from zkbridge.tree.replica import Replica

IN_FLIGHT: Final = -1
"""A placeholder for the revision of a write that the store has not committed yet."""

REBORN_HERE: Final = -2
"""A placeholder for the czxid of a znode that the multi being validated has deleted and created again."""


@final
@mypyc_attr(acyclic=True)
class PendingZnode:
    """A mutable copy of a znode that includes the effect of the writes in flight. `exists` is False after a delete."""

    __slots__ = (
        "acl",
        "aversion",
        "child_count",
        "created_count",
        "ctime",
        "czxid_override",
        "data",
        "existed",
        "exists",
        "had_children_key",
        "is_count_dirty",
        "is_data_dirty",
        "mtime",
        "mzxid",
        "owner",
        "path",
        "seq",
        "version",
    )

    def __init__(
        self,
        path: str,
        exists: bool = False,
        data: bytes | None = None,
        acl: Acl = OPEN_ACL,
        owner: int = 0,
        ctime: int = 0,
        mtime: int = 0,
        mzxid: int = IN_FLIGHT,
        version: int = 0,
        aversion: int = 0,
        created_count: int = 0,
        child_count: int = 0,
        czxid_override: int = 0,
    ) -> None:
        self.path: Final = path
        self.exists = exists
        # A znode has up to two etcd keys: the data key holds its data and metadata, and the children key counts its
        # created children. These two fields record which of the keys existed before the current multi.
        self.existed = False
        self.had_children_key = False
        # These two fields record which of the keys the current multi must write.
        self.is_data_dirty = False
        self.is_count_dirty = False
        self.seq = 0
        self.data = data
        self.acl = acl
        self.owner = owner
        self.ctime = ctime
        self.mtime = mtime
        # A setACL rewrites the data key and must store the unchanged mzxid in it.
        self.mzxid = mzxid
        self.version = version
        self.aversion = aversion
        # This can exceed 2**31 - 1 while writes are in flight, where ZooKeeper's pending count wraps around. The
        # committed count stops at that maximum.
        self.created_count = created_count
        self.child_count = child_count
        # This is the czxid, or 0 if the czxid equals the create_revision of the data key.
        self.czxid_override = czxid_override

    def mark_created(self, data: bytes | None, acl: Acl, owner: int, now_ms: int) -> None:
        """Resets all fields to those of a newly created znode."""
        self.exists = True
        self.data = data
        self.acl = acl
        self.owner = owner
        self.ctime = now_ms
        self.mtime = now_ms
        self.mzxid = IN_FLIGHT
        self.version = 0
        self.aversion = 0
        self.created_count = 0
        self.child_count = 0
        self.czxid_override = 0


@final
@mypyc_attr(acyclic=True)
class PendingSession:
    """The state that a session will have once the writes in flight are applied.

    `holder` names the client connection that owns the session.
    """

    __slots__ = ("holder", "is_open", "password", "seq", "session_id", "timeout_ms")

    def __init__(self, session_id: int, is_open: bool, timeout_ms: int, password: bytes, holder: str = "") -> None:
        self.session_id: Final = session_id
        self.is_open: Final = is_open
        self.timeout_ms: Final = timeout_ms
        self.password: Final = password
        self.holder: Final = holder
        self.seq = 0


class OverlayWrite(WriteToken):
    """The znodes and the session that one write in flight changes, and the write's sequence number.

    The only subclass is `plan.Plan`, which adds the etcd operations of the write.
    """

    __slots__ = ("changed_session", "changed_znodes", "seq")

    def __init__(self, changed_znodes: list[PendingZnode]) -> None:
        self.seq = 0
        self.changed_znodes = changed_znodes
        self.changed_session: PendingSession | None = None


@final
class Overlay:
    """The committed in-memory tree (`replica`) plus the writes in flight. New writes are validated against it.

    A multi is validated on a temporary overlay, so that a failed multi is easy to discard. For a temporary overlay,
    `under` is the server's main overlay. For the main overlay, it is None.
    """

    __slots__ = (
        "_ephemerals",
        "_newest_seq",
        "_pending",
        "_reads",
        "_records_reads",
        "_sessions",
        "_under",
        "replica",
        "reserved",
    )

    def __init__(self, replica: Replica, under: "Overlay | None" = None, records_reads: bool = False) -> None:
        self.replica: Final = replica
        self._under: Final = under
        # If set, `_reads` collects every path that is looked up in the replica, even for rejected requests.
        self._records_reads: Final = records_reads
        self._reads: dict[str, None] = {}
        self._pending: dict[str, PendingZnode] = {}
        self._ephemerals: dict[int, dict[str, None]] = {}
        self._sessions: dict[int, PendingSession] = {}
        self._newest_seq = 0
        # New writes to each of these paths wait for the write with the given sequence number.
        self.reserved: Final[dict[str, int]] = {} if under is None else under.reserved

    # Reading

    def get(self, path: str) -> PendingZnode | None:
        """Returns the znode as it will be after the writes in flight, or None for an unknown path.

        A znode that a write in flight deletes is returned with `exists` False. The returned object may be shared with
        earlier writes, so the caller may modify it only after its own request has passed all checks.
        """
        pending = self._pending.get(path)
        if pending is not None:
            return pending
        under = self._under
        if under is not None:
            return self._copy_from(under, path)
        if self._records_reads:
            self._reads[path] = None
        znode = self.replica.znodes.get(path)
        if znode is None:
            return None
        children = znode.children
        reborn = self.replica.reborn
        return PendingZnode(
            path,
            True,
            znode.data,
            znode.acl,
            znode.owner,
            znode.ctime,
            znode.mtime,
            znode.mzxid,
            znode.version,
            znode.aversion,
            znode.created_count,
            0 if children is None else len(children),
            znode.czxid if reborn and path in reborn else 0,
        )

    def _copy_from(self, under: "Overlay", path: str) -> PendingZnode | None:
        original = under.get(path)
        if original is None:
            return None
        copy = PendingZnode(
            path,
            original.exists,
            original.data,
            original.acl,
            original.owner,
            original.ctime,
            original.mtime,
            original.mzxid,
            original.version,
            original.aversion,
            original.created_count,
            original.child_count,
            original.czxid_override,
        )
        copy.existed = original.exists
        copy.had_children_key = original.exists and original.created_count > 0
        return copy

    def is_session_open(self, session_id: int) -> bool:
        """Returns True if the session will be open once the writes in flight are applied."""
        sessions = self._sessions
        if sessions:
            pending = sessions.get(session_id)
            if pending is not None:
                return pending.is_open
        under = self._under
        if under is not None:
            return under.is_session_open(session_id)
        return session_id in self.replica.sessions

    def session_password(self, session_id: int) -> bytes:
        """Returns the password of a session, which must be open."""
        pending = self._sessions.get(session_id)
        return self.replica.sessions[session_id].password if pending is None else pending.password

    def session_holder(self, session_id: int) -> str | None:
        """Returns the name of the client connection that owns the session once the writes in flight are applied.

        Returns None if the session is not open at that point.
        """
        if self._sessions:
            pending = self._sessions.get(session_id)
            if pending is not None:
                return pending.holder if pending.is_open else None
        record = self.replica.sessions.get(session_id)
        return None if record is None else record.bridge

    def ephemerals_of(self, session_id: int) -> list[str]:
        """Returns the paths of the ephemerals that the session will own once the writes in flight are applied.

        The paths are in the order in which ZooKeeper deletes them. Source: ZooKeeper PrepRequestProcessor,
        closeSession.
        """
        # ZooKeeper clones the HashSet of the session's committed ephemerals and replays the writes in flight on it.
        applied = self.replica.ephemerals.get(session_id)
        pending = self._pending
        created = self._ephemerals.get(session_id)
        if created is None:
            items = [] if applied is None else applied.ordered()
            if not pending or pending.keys().isdisjoint(items):
                return clone_order(items)
        paths = JavaHashSet() if applied is None else applied.clone()
        if applied is not None:
            for path in applied.ordered():
                znode = pending.get(path)
                if znode is not None and not (znode.exists and znode.owner == session_id):
                    paths.discard(path)
        if created is not None:
            for path in created:
                znode = pending.get(path)
                if znode is not None and znode.exists and znode.owner == session_id:
                    paths.discard(path)  # The znode was deleted and created again.
                    paths.add(path)
        return paths.ordered()

    def take_reads(self) -> dict[str, None]:
        """Returns the paths that `get` has looked up in the committed tree since the previous call of this method."""
        reads, self._reads = self._reads, {}
        return reads

    # Writing

    def put_znode(self, znode: PendingZnode) -> None:
        """Stores a znode that an uncommitted write has changed, so that `get` returns the changed znode."""
        self._pending[znode.path] = znode

    def put_ephemeral(self, znode: PendingZnode) -> None:
        """Registers an ephemeral whose create is in flight, so that closing its session also deletes this znode."""
        paths = self._ephemerals.get(znode.owner)
        if paths is None:
            paths = self._ephemerals[znode.owner] = {}
        paths[znode.path] = None

    def forget_ephemeral(self, znode: PendingZnode) -> None:
        """Removes a znode from the list of ephemerals whose create is in flight.

        Called when the create has been applied, or when a later write has created the path again with another owner.
        """
        paths = self._ephemerals.get(znode.owner)
        if paths is not None:
            paths.pop(znode.path, None)
            if not paths:
                del self._ephemerals[znode.owner]

    def reserve(self, path: str) -> None:
        """Makes new writes to `path` wait until all writes that are now in flight have a result.

        This keeps new writes from starving a write to `path` that is already waiting.
        """
        if self._under is not None:
            self._under.reserve(path)
        elif path not in self.reserved:
            self.reserved[path] = self._newest_seq

    def put_session(self, session: PendingSession) -> None:
        """Stores the new state of a session that an uncommitted write has opened, changed or closed."""
        self._sessions[session.session_id] = session

    def pending(self, path: str) -> PendingZnode:
        """Returns the changed copy of a znode that an uncommitted write affects. Raises KeyError for other paths."""
        return self._pending[path]

    def is_pending(self, path: str) -> bool:
        """Returns True if a write in flight changes the znode."""
        return path in self._pending

    def changed_znodes(self) -> list[PendingZnode]:
        """Returns all znodes that uncommitted writes have changed, in the order of their first change."""
        return list(self._pending.values())

    def merge(self, scratch: "Overlay") -> None:
        """Takes over the changes of a valid multi from `scratch`, the temporary overlay that the multi was run on."""
        for znode in scratch._pending.values():
            if znode.czxid_override == REBORN_HERE:
                znode.czxid_override = IN_FLIGHT
            znode.existed = False
            znode.had_children_key = False
            znode.is_data_dirty = False
            znode.is_count_dirty = False
            replaced = self._pending.get(znode.path)
            if replaced is not None and replaced.owner != znode.owner:
                self.forget_ephemeral(replaced)
            self._pending[znode.path] = znode
        for session_id, paths in scratch._ephemerals.items():
            self._ephemerals.setdefault(session_id, {}).update(paths)

    # The life cycle of a plan

    def record(self, plan: OverlayWrite) -> None:
        """Stores the sequence number of the write `plan` in each znode and session that the write changed.

        Call it before validating the next write.
        """
        # `settle` compares these numbers to find out whether a later write has changed the same znode again.
        seq = self._newest_seq = plan.seq
        for znode in plan.changed_znodes:
            znode.seq = seq
        session = plan.changed_session
        if session is not None:
            session.seq = seq

    def settle(self, plan: OverlayWrite) -> None:
        """Drops the copies of the znodes and the session that a write changed, once the committed tree has the write.

        A copy stays if a later write has changed it too.
        """
        seq = plan.seq
        pending = self._pending
        for znode in plan.changed_znodes:
            if znode.seq == seq and pending.get(znode.path) is znode:
                del pending[znode.path]
                if znode.owner != 0 and self._ephemerals:
                    self.forget_ephemeral(znode)
        session = plan.changed_session
        if session is not None and self._sessions.get(session.session_id) is session:
            del self._sessions[session.session_id]
        if self.reserved:
            for path, last_seq in list(self.reserved.items()):
                if last_seq <= seq:
                    del self.reserved[path]

    def clear(self) -> None:
        """Discards the changes of all writes in flight, so that lookups return the committed tree."""
        self._pending.clear()
        self._ephemerals.clear()
        self._sessions.clear()
        self.reserved.clear()

    def pending_ephemeral_count(self) -> int:
        """Returns the number of ephemerals whose create is in flight."""
        return sum(map(len, self._ephemerals.values()))

    def pending_count(self) -> int:
        """Returns the number of znodes and sessions that writes in flight have changed."""
        return len(self._pending) + len(self._sessions)
