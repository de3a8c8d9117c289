"""Selects and converts a tree's keys for a copy to another store, where the revisions will differ."""

from typing import Final

from zkbridge.keyspace.keys import KIND_CHILDREN, KIND_ZNODE, Keyspace
from zkbridge.keyspace.records import NO_OVERRIDE, decode_children, decode_znode, encode_children, encode_znode

_UNPREFIXED: Final = Keyspace(b"")


def carried_value(key: bytes, value: bytes, lease: int) -> bytes | None:
    """Returns the value to write when a key is copied to another store, or None to skip the key.

    `key` excludes the tree's prefix. Only persistent znodes and their child counters are copied. Sessions, ephemerals,
    the servers' bookkeeping keys and the keys of etcd clients are skipped. Explicitly stored zxids are removed, because
    they refer to revisions of the source store.
    """
    if lease or _UNPREFIXED.is_foreign(key):
        return None
    if key[0] == KIND_ZNODE:
        record = decode_znode(value)
        if record.mzxid == NO_OVERRIDE and record.czxid == 0 and not record.reborn:
            return value
        return encode_znode(
            record.ctime, record.mtime, record.version, record.data, record.aversion, record.owner, record.acl
        )
    if key[0] == KIND_CHILDREN:
        return encode_children(decode_children(value)[0])
    return None
