"""The in-memory znode, and the encoding of its owner field (session, container or TTL).

Invariants of the class `Znode`:
1. `created_count` counts the children ever created (ZooKeeper's internal cversion). A delete does not lower it.
2. `children` is None or a non-empty set.
3. `stat_cache` is None or the znode's encoded Stat. Code that changes a field of the Stat must clear the cache.
"""

from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.jute.wire import layout
from zkbridge.tree.acl import Acl

INT32_MAX: Final = 2**31 - 1

CONTAINER_OWNER: Final = -(2**63)
"""The value of a znode's owner field that marks a container: 0x8000000000000000 as a signed number.

Source: ZooKeeper EphemeralType.
"""

TTL_OWNER: Final = -(2**56)
"""The base value of the owner field of a TTL znode: 0xff00000000000000 as a signed number. The TTL in ms is added."""

TTL_MS_MAX: Final = 2**40 - 1
"""The largest TTL in milliseconds. The TTL is stored in the low 40 bits of a znode's owner field.

ZooKeeper reserves bits 40 to 55.
"""

STAT: Final = layout("qqqqiiiqiiq")
"""The wire layout of a Stat.

czxid | mzxid | ctime | mtime | version | cversion | aversion | ephemeralOwner | dataLength | numChildren | pzxid
"""


def is_session_owner(owner: int) -> bool:
    """Returns True if a znode's owner field is a session id, and not 0 or the marker of a container or TTL znode."""
    return owner > 0 or (owner < TTL_OWNER and owner != CONTAINER_OWNER)


def ttl_of(owner: int) -> int:
    """Returns the TTL in milliseconds that is encoded in a znode's owner field, or 0 if the znode has no TTL."""
    return owner - TTL_OWNER if TTL_OWNER < owner < 0 else 0


def wrap_int32(number: int) -> int:
    """Wraps a number to a signed 32-bit integer, like an overflow in Java."""
    return ((number + 0x80000000) & 0xFFFFFFFF) - 0x80000000


@final
@mypyc_attr(acyclic=True)
class Znode:
    """One znode of the in-memory tree. Only `Replica` and the code that loads the tree from the store may change it."""

    __slots__ = (
        "acl",
        "aversion",
        "children",
        "created_count",
        "ctime",
        "czxid",
        "data",
        "mtime",
        "mzxid",
        "owner",
        "pzxid",
        "stat_cache",
        "version",
    )

    def __init__(self, data: bytes | None, acl: Acl, owner: int, zxid: int, ctime_ms: int) -> None:
        self.data = data
        self.acl = acl
        self.owner = owner
        self.czxid = zxid
        self.mzxid = zxid
        self.pzxid = zxid
        self.ctime = ctime_ms
        self.mtime = ctime_ms
        self.version = 0
        self.aversion = 0
        self.created_count = 0
        self.children: set[str] | None = None
        self.stat_cache: bytes | None = None

    def child_count(self) -> int:
        """Number of direct children."""
        children = self.children
        return 0 if children is None else len(children)

    def stat(self) -> bytes:
        """Returns the znode's Stat in its 68-byte wire encoding. Source: ZooKeeper DataNode.copyStat.

        cversion is 2 × created_count − numChildren, which counts each create and each delete of a child. Containers and
        TTL znodes report ephemeralOwner 0.
        """
        cached = self.stat_cache
        if cached is not None:
            return cached
        data = self.data
        children = self.children
        child_count = 0 if children is None else len(children)
        owner = self.owner
        if owner < 0 and not is_session_owner(owner):
            owner = 0
        cversion = 2 * self.created_count - child_count
        if not -INT32_MAX <= cversion <= INT32_MAX:
            cversion = wrap_int32(cversion)
        packed = STAT.pack(
            self.czxid,
            self.mzxid,
            self.ctime,
            self.mtime,
            self.version,
            cversion,
            self.aversion,
            owner,
            0 if data is None else len(data),
            child_count,
            self.pzxid,
        )
        self.stat_cache = packed
        return packed
