"""The in-memory index entry of one key: its current state and the revisions of its older records.

Example with revisions as (main, sub): a key is put at (2,0) and (5,0), deleted at (7,1), and put at (9,0).

| after | create | mod   | version | history             |
|-------|--------|-------|---------|---------------------|
| (2,0) | 2      | (2,0) | 1       | none                |
| (5,0) | 2      | (5,0) | 2       | 2_0 5_0             |
| (7,1) | 0      | (7,1) | 0       | 2_0 5_0 7t1         |
| (9,0) | 9      | (9,0) | 1       | 2_0 5_0 7t1 9_0     |

    history item: main u64 BE | '_', or 't' for a tombstone | sub u64 BE

For a put, these are the same bytes under which the storage engine holds the record, so they are encoded only once. The
history is a bytearray, which is cheap to extend at the end and to shorten at the front. An `array.array` would cause
long pauses, because the garbage collector traverses it.

Unlike etcd's key_index, an entry has no generations. Tombstones in the history separate a key's lifetimes. The create
revision and version that the key had in the past are read from the stored record.

Invariants:
1. The history is in ascending order and ends with the current record. It is None if the key has only one record.
2. A deleted key has version, create revision and lease 0.
"""

from struct import Struct
from typing import Final, final

from mypy_extensions import mypyc_attr

_ITEM: Final = Struct(">QBQ")
ITEM_BYTES: Final = 17
_PUT: Final = ord("_")
_TOMBSTONE: Final = ord("t")


def tombstone_item(main_bytes: bytes, sub: int) -> bytes:
    """Encodes the revision of a deletion for a key's history (`KeyIndex.history`): main revision, `t`, sub revision."""
    return b"%bt%b" % (main_bytes, sub.to_bytes(8, "big"))


@final
@mypyc_attr(acyclic=True)
class KeyIndex:
    """The index entry of one key: the current revisions, version and lease, and the history of older revisions."""

    __slots__ = ("create", "history", "lease", "mod_main", "mod_sub", "version")

    def __init__(self, create: int, mod_main: int, mod_sub: int, version: int, lease: int) -> None:
        self.create = create
        self.mod_main = mod_main
        self.mod_sub = mod_sub
        self.version = version
        self.lease = lease
        self.history: bytearray | None = None

    def marked_sub(self) -> int:
        """Returns the current record's sub revision, shifted left by one, with the lowest bit set for a tombstone."""
        return self.mod_sub << 1 if self.version else self.mod_sub << 1 | 1

    def put(self, main: int, sub: int, lease: int, item: bytes) -> None:
        """Records a put, which recreates the key if it was deleted. `item` is the encoded revision of the put."""
        version = self.version
        self.replace(self.create if version else main, main, sub, version + 1, lease, item)

    def tombstone(self, main: int, sub: int, item: bytes) -> None:
        """Records the deletion of the key."""
        self.replace(0, main, sub, 0, 0, item)

    def replace(self, create: int, main: int, sub: int, version: int, lease: int, item: bytes) -> None:
        """Sets the key's current revisions, version and lease. Appends `item`, the encoded revision, to `history`."""
        history = self.history
        if history is None:
            mark = _PUT if self.version else _TOMBSTONE
            self.history = bytearray(_ITEM.pack(self.mod_main, mark, self.mod_sub) + item)
        else:
            history += item
        self.create = create
        self.mod_main = main
        self.mod_sub = sub
        self.version = version
        self.lease = lease

    def forget_oldest(self) -> None:
        """Drops the key's oldest revision from `history`, after a compaction has removed that revision's record.

        The key must have a newer revision.
        """
        history = self.history
        assert history is not None
        if len(history) == 2 * ITEM_BYTES:
            self.history = None
        else:
            del history[:ITEM_BYTES]

    @property
    def former_count(self) -> int:
        """The number of records that are older than the current one."""
        return 0 if self.history is None else len(self.history) // ITEM_BYTES - 1

    def items(self) -> list[tuple[int, int]]:
        """Returns (main revision, sub revision * 2 + tombstone bit) for each of the key's records, oldest first."""
        if self.history is None:
            return [(self.mod_main, self.marked_sub())]
        return [self.item(position) for position in range(self.former_count + 1)]

    def item(self, position: int) -> tuple[int, int]:
        """Returns (main revision, sub revision * 2 + tombstone bit) of one record. Position 0 is the key's oldest."""
        history = self.history
        assert history is not None
        main, mark, sub = _ITEM.unpack_from(history, position * ITEM_BYTES)
        return main, sub << 1 | (mark == _TOMBSTONE)

    def position_at(self, revision: int) -> int:
        """Returns the position in `history` of the key's newest record at or before `revision`.

        Returns -1 if that record is the key's current one, and -2 if there is no such record.
        """
        if self.mod_main <= revision:
            return -1
        low = 0
        high = self.former_count
        while low < high:
            middle = (low + high) >> 1
            if self.item(middle)[0] <= revision:
                low = middle + 1
            else:
                high = middle
        return low - 1 if low else -2

    def find(self, revision: int) -> tuple[int, int] | None:
        """Returns the main and sub revision of the key's value at `revision`, or None if the key did not exist then."""
        position = self.position_at(revision)
        if position == -1:
            return (self.mod_main, self.mod_sub) if self.version else None
        if position == -2:
            return None
        main, marked_sub = self.item(position)
        return None if marked_sub & 1 else (main, marked_sub >> 1)

    def find_before(self, main: int, sub: int) -> tuple[int, int] | None:
        """Returns the main and sub revision of the value that the key had just before the revision (`main`, `sub`).

        Returns None if the key did not exist then.
        """
        position = self.position_at(main)
        if position == -2 or self.history is None:
            return self.find(main) if self.mod_main < main or self.mod_sub < sub else None
        if position == -1:
            position = self.former_count
        while position >= 0:
            found_main, marked_sub = self.item(position)
            if found_main < main or marked_sub >> 1 < sub:
                return None if marked_sub & 1 else (found_main, marked_sub >> 1)
            position -= 1
        return None


NO_KEY: Final = KeyIndex(0, 0, 0, 0, 0)
"""The index entry against which a transaction's compare is evaluated if the key is missing. All its numbers are 0."""
