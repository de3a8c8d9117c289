"""A queue of superseded records, that is, records whose key was later overwritten or deleted. Compactions consume it.

Each item is a key, and represents that key's oldest remaining record. Items are in the order in which the records were
superseded. A compaction at revision N takes items from the front and removes their records. It stops at the first
record that was superseded after N.

Example: "a" is put at revisions 2 and 5 and deleted at 7, and "b" is put at 3 and 8. Records are superseded at 5 ("a"),
7 ("a") and 8 ("b"), so the queue is a, a, b.

Invariants:
1. The queue, `keys[taken_count:]`, lists a key once for each of the key's records other than the current one.
2. A compaction at N does not remove the tombstones written at N. It adds them to the sorted list `kept_tombstones`, and
   the next compaction removes them.
"""

from typing import Final, final

from etcdcore.mvcc.key_index import KeyIndex


@final
class Superseded:
    """A queue of the records whose key was later overwritten or deleted, in the order of those changes.

    The store appends to the queue, and compactions take records from the front to remove them.
    """

    __slots__ = ("kept_tombstones", "keys", "taken_count")

    def __init__(self) -> None:
        self.keys: Final[list[KeyIndex]] = []
        self.taken_count = 0
        self.kept_tombstones: Final[list[bytes]] = []

    def take(self, count: int) -> None:
        """Removes `count` items from the front of the queue.

        To amortize copying, the list is shortened only once half of its items have been removed.
        """
        taken_count = self.taken_count + count
        if taken_count << 1 >= len(self.keys):
            del self.keys[:taken_count]
            taken_count = 0
        self.taken_count = taken_count
