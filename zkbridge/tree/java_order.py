"""Reproduces the iteration order of Java's hash tables where ZooKeeper exposes that order to clients.

ZooKeeper deletes a session's ephemerals in the order of a `HashSet` of paths. It lists a connection's ids, and expands
`auth` in a stored ACL, in the order of a `ConcurrentHashMap`. Both tables iterate bin by bin, and within a bin mostly
oldest item first. An item's bin follows from its hash code and the table's size. A table grows when it is three
quarters full, and never shrinks.

For example, "a", "b" and "q" have the hash codes 97, 98 and 113. In a table of 16 they fall into the bins 1, 2 and 1,
so the order is a, q, b.

One case is not reproduced. When a bin reaches nine items, Java converts the bin to a tree, or doubles a table smaller
than 64. In practice only paths that were chosen to collide fill a bin that far.

Source: OpenJDK 17 HashMap (putVal, resize, clone), ConcurrentHashMap (putVal, addCount, transfer), String.hashCode.
"""

from typing import Final, final

from mypy_extensions import i64, mypyc_attr

DEFAULT_TABLE_SIZE: Final = 16

ORDERED_ITEMS_MAX: Final = 5000
"""The most items that are sorted into Java's hash order.

A larger set is returned in insertion order, because hashing all its items would block the event loop.
"""


def string_hash(text: str) -> int:
    """Computes Java's `String.hashCode` over the UTF-16 code units, as an unsigned number."""
    result: i64 = 0
    for character in text:
        code: i64 = ord(character)
        if code >= 0x10000:
            code -= 0x10000
            result = (31 * result + 0xD800 + (code >> 10)) & 0xFFFFFFFF
            code = 0xDC00 + (code & 0x3FF)
        result = (31 * result + code) & 0xFFFFFFFF
    return result


def id_hash(scheme: str, id: str) -> int:
    """Computes the `hashCode` of ZooKeeper's Java class `Id`."""
    return (37 * (37 * 17 + string_hash(scheme)) + string_hash(id)) & 0xFFFFFFFF


def _spread(code: int) -> int:
    """Mixes the high half of a hash code into the low half, as Java's tables do before they choose a bin."""
    return code ^ (code >> 16)


def _in_bins(items: list[str], table_size: int) -> list[str]:
    """Sorts the items by hash bin, keeping their order within each bin."""
    if len(items) > ORDERED_ITEMS_MAX:
        return items
    mask = table_size - 1
    # Packs (bin, index) into one integer, because integers sort faster than pairs.
    sort_keys = [(_spread(string_hash(item)) & mask) << 32 | index for index, item in enumerate(items)]
    sort_keys.sort()
    return [items[key & 0xFFFFFFFF] for key in sort_keys]


@final
@mypyc_attr(acyclic=True)
class JavaHashSet:
    """A set of strings that iterates in the order of a `java.util.HashSet` after the same additions and removals."""

    __slots__ = ("_items", "_table_size")

    def __init__(self) -> None:
        # In the order in which they were added, which is the order within a bin.
        self._items: dict[str, None] = {}
        self._table_size = DEFAULT_TABLE_SIZE

    def __len__(self) -> int:
        return len(self._items)

    def __contains__(self, item: object) -> bool:
        return item in self._items

    def add(self, item: str) -> None:
        """Adds the item if it is absent."""
        items = self._items
        items[item] = None
        if len(items) * 4 > self._table_size * 3:
            self._table_size *= 2

    def discard(self, item: str) -> None:
        """Removes the item if it is present. As in Java, the table does not shrink."""
        self._items.pop(item, None)

    def total_length(self) -> int:
        """Returns the total number of characters in all items."""
        return sum([len(item) for item in self._items])

    def ordered(self) -> list[str]:
        """Returns all items in Java's iteration order."""
        items = list(self._items)
        return items if len(items) < 2 else _in_bins(items, self._table_size)

    def clone(self) -> "JavaHashSet":
        """Returns a copy like Java's `HashSet.clone`.

        Java sizes the copy's hash table for the current number of items, so the iteration order can change.
        """
        copy = JavaHashSet()
        items = self.ordered()
        if items:
            copy._items = dict.fromkeys(items)
            copy._table_size = _clone_table_size(len(items))
        return copy


def clone_order(items: list[str]) -> list[str]:
    """Returns the iteration order of a Java `HashSet`'s clone. `items` is the iteration order of the original."""
    return items if len(items) < 2 else _in_bins(items, _clone_table_size(len(items)))


def _clone_table_size(count: int) -> int:
    """Returns the table size of a cloned Java `HashSet`: the smallest power of two that is at least count / 0.75 + 1.

    Java 19 and later do not add the 1.
    """
    wanted = (4 * count + 3) // 3
    size = 1
    while size < wanted:
        size *= 2
    return size


def concurrent_order(codes: list[int]) -> list[int]:
    """Returns the iteration order of a Java `ConcurrentHashMap`, as indexes into `codes`.

    `codes` are the hash codes of the map's keys, in insertion order.
    """
    size = DEFAULT_TABLE_SIZE
    spread = [_spread(code) for code in codes]
    bins: list[list[int]] = [[] for _ in range(size)]
    for index, code in enumerate(spread):
        bins[code & (size - 1)].append(index)
        if (index + 1) * 4 >= size * 3:
            lower = [_transferred(bin, spread, size, 0) for bin in bins]
            bins = lower + [_transferred(bin, spread, size, size) for bin in bins]
            size *= 2
    return [index for bin in bins for index in bin]


def _transferred(bin: list[int], spread: list[int], bit: int, wanted: int) -> list[int]:
    """Returns one of the two bins into which a Java `ConcurrentHashMap` splits `bin` when its table doubles.

    A bin is a list of indexes into the hash codes `spread`. The result has, in Java's order, each index `i` for which
    `spread[i] & bit == wanted`.
    """
    # Java finds the longest tail of the old bin whose items all go to the same new bin, and moves that tail unchanged.
    # It then prepends the earlier items one by one, which reverses their order.
    tail = len(bin)
    while tail > 0 and spread[bin[tail - 1]] & bit == spread[bin[-1]] & bit:
        tail -= 1
    front = [index for index in bin[:tail] if spread[index] & bit == wanted]
    front.reverse()
    return front + [index for index in bin[tail:] if spread[index] & bit == wanted]
