"""The layout of a ZooKeeper tree's keys in the store (schema version 1).

<prefix>format              the schema version
<prefix>n<path>             a znode
<prefix>c<path>             a znode's children key: its count of created children; its mod_revision is the pzxid
<prefix>s<16 hex digits>    a session
<prefix>b<1 to 3 digits>    a running server
<prefix>w                   the fence key, which each new leader puts so that a deposed leader's writes fail
"""

from typing import Final, final

from zkbridge.backend.interface import is_bridge_name

FORMAT_VERSION: Final = 1
PREFIX_DEFAULT: Final = b"/zk/"

KIND_ZNODE: Final = 0x6E
KIND_CHILDREN: Final = 0x63
KIND_SESSION: Final = 0x73
_KIND_BRIDGE: Final = 0x62
_SLASH: Final = 0x2F
_OPEN_END: Final = b"\0"
_TREE_RANGES: Final = ((b"c/", b"c0"), (b"n/", b"n0"), (b"s0", b"sg"))
"""The key ranges, relative to the tree's prefix, that hold the znodes' child counters, the znodes and the sessions."""
_HEX: Final = b"0123456789abcdef"


@final
class Keyspace:
    """Builds and classifies the keys of the tree that is stored under one prefix."""

    __slots__ = ("children_prefix", "fence_key", "format_key", "prefix", "session_prefix", "znode_prefix")

    def __init__(self, prefix: bytes = PREFIX_DEFAULT) -> None:
        self.prefix: Final = prefix
        self.znode_prefix: Final = prefix + b"n"
        self.children_prefix: Final = prefix + b"c"
        self.session_prefix: Final = prefix + b"s"
        self.format_key: Final = prefix + b"format"
        self.fence_key: Final = prefix + b"w"

    def znode_key(self, path: str) -> bytes:
        return self.znode_prefix + path.encode()

    def children_key(self, path: str) -> bytes:
        return self.children_prefix + path.encode()

    def session_key(self, session_id: int) -> bytes:
        """Returns a session's key, which ends in the id as 16 unsigned hexadecimal digits."""
        return self.session_prefix + b"%016x" % (session_id & 0xFFFFFFFFFFFFFFFF)

    def bridge_key(self, bridge_id: str) -> bytes:
        return self.prefix + b"b" + bridge_id.encode()

    def is_foreign(self, key: bytes) -> bool:
        """Returns True if a key below the prefix is outside the tree's layout, and so belongs to an etcd client."""
        offset = len(self.prefix)
        kind = key[offset] if len(key) > offset else 0
        if kind in (KIND_ZNODE, KIND_CHILDREN):
            return len(key) < offset + 2 or key[offset + 1] != _SLASH
        if kind == KIND_SESSION:
            digits = key[offset + 1 :]
            return len(digits) != 16 or digits.translate(None, _HEX) != b""
        if kind == _KIND_BRIDGE:
            return not is_bridge_name(key[offset + 1 :])
        return key != self.format_key and key != self.fence_key

    def overlaps(self, key: bytes, range_end: bytes) -> bool:
        """Returns True if an etcd request's key or range can include a key of a znode or of a session."""
        if not range_end:
            if not key.startswith(self.prefix) or self.is_foreign(key):
                return False
            range_end = key + b"\0"
        return any(
            key < self.prefix + end and (range_end == _OPEN_END or range_end > self.prefix + start)
            for start, end in _TREE_RANGES
        )


def session_id_of(digits: bytes) -> int:
    """Parses the 16 hexadecimal digits of a session's key into the signed session id."""
    number = int(digits, 16)
    return number - 2**64 if number >= 2**63 else number
