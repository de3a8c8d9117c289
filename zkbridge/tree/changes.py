"""The changes that a revision makes to the tree and the sessions: one object per operation, in request order.

The in-memory tree (`Replica`) applies these objects, and the watch table fires events from them. A change carries final
values, so applying it takes a few assignments. A change does not carry its revision, which the store assigns only at
commit.

Invariants:
1. `ZnodeChange.stat` is None until the change is applied, and stays None unless the change's `wants_stat` is set.
2. `Replica.apply` sets `ZnodeDeleted.acl` to the znode's last ACL, which decides who may receive the watch event.
"""

from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.tree.acl import OPEN_ACL, Acl


@mypyc_attr(acyclic=True)
class Change:
    """The base class of the changes that an etcd revision makes to znodes and sessions.

    Every subclass is in this module.
    """

    __slots__ = ()


@mypyc_attr(acyclic=True)
class ZnodeChange(Change):
    """A change to one znode. If `wants_stat` is set, applying the change saves the znode's new Stat in `stat`."""

    __slots__ = ("path", "stat", "wants_stat")

    def __init__(self, path: str, wants_stat: bool = False) -> None:
        self.path = path
        self.stat: bytes | None = None
        self.wants_stat = wants_stat


@final
@mypyc_attr(acyclic=True)
class DataSet(ZnodeChange):
    """Sets a znode's data, which also updates its mzxid and mtime. `version` is the new data version."""

    __slots__ = ("data", "mtime_ms", "version")

    def __init__(self, path: str, data: bytes | None, version: int, mtime_ms: int, wants_stat: bool = True) -> None:
        self.path = path
        self.stat = None
        self.wants_stat = wants_stat
        self.data = data
        self.version = version
        self.mtime_ms = mtime_ms


@final
@mypyc_attr(acyclic=True)
class ZnodeCreated(ZnodeChange):
    """Creates a znode, increments the parent's count of created children and updates the parent's pzxid.

    `reborn` is True if one multi deleted the znode and created it again. The znode's etcd key is then only overwritten,
    so the znode's czxid differs from the key's create_revision. Normally the two are equal.
    """

    __slots__ = ("acl", "ctime_ms", "data", "owner", "parent", "reborn")

    def __init__(
        self,
        path: str,
        data: bytes | None,
        acl: Acl,
        owner: int,
        ctime_ms: int,
        reborn: bool = False,
        wants_stat: bool = False,
    ) -> None:
        self.path = path
        self.stat = None
        self.wants_stat = wants_stat
        self.parent = path[: path.rindex("/")] or "/"
        self.data = data
        self.acl = acl
        self.owner = owner
        self.ctime_ms = ctime_ms
        self.reborn = reborn


@final
@mypyc_attr(acyclic=True)
class ZnodeDeleted(ZnodeChange):
    """Deletes a znode and updates its parent's pzxid."""

    __slots__ = ("acl", "parent")

    def __init__(self, path: str) -> None:
        self.path = path
        self.stat = None
        self.wants_stat = False
        self.parent = path[: path.rindex("/")] or "/"
        self.acl = OPEN_ACL


@final
@mypyc_attr(acyclic=True)
class AclSet(ZnodeChange):
    """Sets a znode's ACL. It leaves mzxid unchanged and fires no watch."""

    __slots__ = ("acl", "aversion")

    def __init__(self, path: str, acl: Acl, aversion: int, wants_stat: bool = True) -> None:
        self.path = path
        self.stat = None
        self.wants_stat = wants_stat
        self.acl = acl
        self.aversion = aversion


@final
@mypyc_attr(acyclic=True)
class RecordSet(ZnodeChange):
    """Sets a znode's metadata (ACL, owner, times, zxids) after an etcd client wrote the znode's key directly.

    The change fires no watch. `is_reborn` means that the znode was deleted and created again while its etcd key
    remained. The czxid is then stored in the key's value, instead of being the key's create_revision.
    """

    __slots__ = ("acl", "aversion", "ctime_ms", "czxid", "is_reborn", "mtime_ms", "mzxid", "owner")

    def __init__(
        self,
        path: str,
        acl: Acl,
        aversion: int,
        owner: int,
        ctime_ms: int,
        mtime_ms: int,
        czxid: int,
        mzxid: int,
        is_reborn: bool,
    ) -> None:
        self.path = path
        self.stat = None
        self.wants_stat = False
        self.acl = acl
        self.aversion = aversion
        self.owner = owner
        self.ctime_ms = ctime_ms
        self.mtime_ms = mtime_ms
        self.czxid = czxid
        self.mzxid = mzxid
        self.is_reborn = is_reborn


OF_CZXID: Final = -1
"""A value for `CreatedCountSet.pzxid` that resets pzxid to the znode's czxid, as if it had never had a child."""


@final
@mypyc_attr(acyclic=True)
class CreatedCountSet(ZnodeChange):
    """A change that sets a znode's pzxid and its count of children ever created. It fires no watch.

    These two values have their own etcd key, separate from the znode's data. This change results from a write or
    delete of that key. `pzxid` is one of:
    - a positive revision, which becomes the znode's pzxid;
    - 0, which selects the revision that is being applied;
    - `OF_CZXID`, which resets the pzxid to the znode's czxid because the key was deleted.
    """

    __slots__ = ("count", "pzxid")

    def __init__(self, path: str, count: int, pzxid: int = 0) -> None:
        self.path = path
        self.stat = None
        self.wants_stat = False
        self.count = count
        self.pzxid = pzxid


@final
@mypyc_attr(acyclic=True)
class SessionOpened(Change):
    """Opens a session with the negotiated timeout. `bridge` names the server that the client is connected to."""

    __slots__ = ("bridge", "password", "session_id", "timeout_ms")

    def __init__(self, session_id: int, timeout_ms: int, password: bytes, bridge: str = "") -> None:
        self.session_id = session_id
        self.timeout_ms = timeout_ms
        self.password = password
        self.bridge = bridge


@final
@mypyc_attr(acyclic=True)
class SessionChanged(Change):
    """Updates a session after its client reconnected: the timeout, and the server that the client now uses (`bridge`).

    `password` is normally unchanged. It differs only if an etcd client overwrote the session's etcd key.
    """

    __slots__ = ("bridge", "password", "session_id", "timeout_ms")

    def __init__(self, session_id: int, timeout_ms: int, password: bytes, bridge: str = "") -> None:
        self.session_id = session_id
        self.timeout_ms = timeout_ms
        self.password = password
        self.bridge = bridge


@final
@mypyc_attr(acyclic=True)
class SessionClosed(Change):
    """Ends a closed or expired session. The same revision has a `ZnodeDeleted` for each ephemeral of the session."""

    __slots__ = ("session_id",)

    def __init__(self, session_id: int) -> None:
        self.session_id = session_id
