"""The keys of one tree in the store (schema version 1).

`<prefix>format` | `<prefix>n<path>` znode | `<prefix>c<path>` children | `<prefix>s<16 hex digits>` session |
`<prefix>b<1 to 3 digits>` bridge | `<prefix>w` the writer's fence.
"""

from typing import Final, final

from zkbridge.backend.external.interface import is_bridge_name

FORMAT_VERSION: Final = 1
PREFIX_DEFAULT: Final = b"/zk/"

KIND_ZNODE: Final = 0x6E
KIND_CHILDREN: Final = 0x63
KIND_SESSION: Final = 0x73
_KIND_BRIDGE: Final = 0x62
_SLASH: Final = 0x2F
_OPEN_END: Final = b"\0"
_PLANNED_ON: Final = ((b"c/", b"c0"), (b"n/", b"n0"), (b"s0", b"sg"))
"""These intervals behind the prefix hold the keys of children, znodes and sessions."""
_HEX: Final = b"0123456789abcdef"


@final
class Keyspace:
    """Key builders for one prefix."""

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
        """Session ids are signed 64 bit; the key shows them as ZooKeeper prints them, 16 digits."""
        return self.session_prefix + b"%016x" % (session_id & 0xFFFFFFFFFFFFFFFF)

    def bridge_key(self, bridge_id: str) -> bytes:
        return self.prefix + b"b" + bridge_id.encode()

    def is_foreign(self, key: bytes) -> bool:
        """Whether a key below the prefix is somebody else's, though it may begin like one of the tree's."""
        place = len(self.prefix)
        kind = key[place] if len(key) > place else 0
        if kind in (KIND_ZNODE, KIND_CHILDREN):
            return len(key) < place + 2 or key[place + 1] != _SLASH
        if kind == KIND_SESSION:
            digits = key[place + 1 :]
            return len(digits) != 16 or digits.translate(None, _HEX) != b""
        if kind == _KIND_BRIDGE:
            return not is_bridge_name(key[place + 1 :])
        return key != self.format_key and key != self.fence_key

    def overlaps(self, key: bytes, range_end: bytes) -> bool:
        """Whether a key or an interval, given as in etcd's requests, may hold a key that plans rely on."""
        if not range_end:
            if not key.startswith(self.prefix) or self.is_foreign(key):
                return False
            range_end = key + b"\0"
        return any(
            key < self.prefix + end and (range_end == _OPEN_END or range_end > self.prefix + start)
            for start, end in _PLANNED_ON
        )


def session_id_of(digits: bytes) -> int:
    """The signed session id from a session key's 16 digits."""
    number = int(digits, 16)
    return number - 2**64 if number >= 2**63 else number
