"""The basic types of etcdcore: Raft's integer types, key-value pairs and their change events."""

from typing import Final, NewType, final

from mypy_extensions import mypyc_attr

Term = NewType("Term", int)
"""A Raft term, an unsigned 64-bit number."""

LogIndex = NewType("LogIndex", int)
"""A position in the Raft log, starting at 1. An empty log has the last index 0."""

MemberId = NewType("MemberId", int)
"""The id of a member, an unsigned 64-bit number that is printed in hexadecimal. 0 means no member."""

PUT: Final = 0
DELETE: Final = 1


def prefix_end(prefix: bytes) -> bytes:
    """Returns the range end that selects all keys with this prefix.

    If the range has no upper bound, the result is a single zero byte, as in etcd.
    """
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes((stem[-1] + 1,)) if stem else b"\0"


@final
@mypyc_attr(acyclic=True)
class KeyValue:
    """One key at one revision, like etcd's mvccpb.KeyValue. It is immutable.

    For a deleted key, only `key` and `mod_revision`, the revision of the deletion, are set.
    """

    __slots__ = ("create_revision", "key", "lease", "mod_revision", "value", "version")

    def __init__(
        self, key: bytes, create_revision: int, mod_revision: int, version: int, value: bytes, lease: int
    ) -> None:
        self.key: Final = key
        self.create_revision: Final = create_revision
        self.mod_revision: Final = mod_revision
        self.version: Final = version
        self.value: Final = value
        self.lease: Final = lease

    def fields(self) -> tuple[bytes, int, int, int, bytes, int]:
        """Returns all fields as a tuple, in the order of the constructor."""
        return (self.key, self.create_revision, self.mod_revision, self.version, self.value, self.lease)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, KeyValue) and self.fields() == other.fields()

    def __hash__(self) -> int:
        return hash(self.fields())

    def __repr__(self) -> str:
        return f"KeyValue{self.fields()!r}"


@final
@mypyc_attr(acyclic=True)
class KeyEvent:
    """A change of one key. `kind` is PUT or DELETE, and `prev_kv` is set only if the watcher asked for it."""

    __slots__ = ("kind", "kv", "prev_kv")

    def __init__(self, kind: int, kv: KeyValue, prev_kv: KeyValue | None) -> None:
        self.kind: Final = kind
        self.kv: Final = kv
        self.prev_kv: Final = prev_kv

    def __eq__(self, other: object) -> bool:
        return (
            isinstance(other, KeyEvent)
            and self.kind == other.kind
            and self.kv == other.kv
            and self.prev_kv == other.prev_kv
        )

    def __hash__(self) -> int:
        return hash((self.kind, self.kv))

    def __repr__(self) -> str:
        return f"KeyEvent({'DELETE' if self.kind else 'PUT'}, {self.kv!r}, prev_kv={self.prev_kv!r})"
