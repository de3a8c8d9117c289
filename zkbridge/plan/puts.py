"""Computes the etcd value and lease with which a created or changed znode is stored."""

from zkbridge.keyspace.records import NO_OVERRIDE, encode_znode
from zkbridge.tree.acl import OPEN_ACL
from zkbridge.tree.overlay import IN_FLIGHT, REBORN_HERE, PendingZnode
from zkbridge.tree.znode import is_session_owner


def encode_pending(znode: PendingZnode) -> bytes:
    """Encodes the value of a znode's key for a create or setData. The put's revision becomes the mzxid."""
    override = znode.czxid_override
    if override == 0:
        if znode.owner == 0 and znode.aversion == 0 and znode.acl is OPEN_ACL:
            return encode_znode(znode.ctime, znode.mtime, znode.version, znode.data)
        return encode_znode(znode.ctime, znode.mtime, znode.version, znode.data, znode.aversion, znode.owner, znode.acl)
    return _encode_overridden(znode, NO_OVERRIDE)


def encode_pending_acl(znode: PendingZnode) -> bytes:
    """Encodes the value of a znode's key for a setACL. The value stores the old mzxid, which must not change."""
    return _encode_overridden(znode, znode.mzxid)


def _encode_overridden(znode: PendingZnode, mzxid: int) -> bytes:
    override = znode.czxid_override
    assert override != IN_FLIGHT and (mzxid >= 0 or mzxid == NO_OVERRIDE), znode.path
    return encode_znode(
        znode.ctime,
        znode.mtime,
        znode.version,
        znode.data,
        znode.aversion,
        znode.owner,
        znode.acl,
        mzxid,
        override if override > 0 else 0,
        override == REBORN_HERE,
    )


def lease_of(owner: int) -> int:
    """Returns the lease for a znode's key: the session id if the znode is ephemeral, otherwise 0."""
    return owner if owner != 0 and is_session_owner(owner) else 0
