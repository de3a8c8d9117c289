"""The queue of superseded records, in the order in which they were superseded. Compactions consume it.

Example: "a" is put at 2 and 5 and deleted at 7, and "b" is put at 3 and 8. The queue is a, a, b, because records were
superseded at 5, 7 and 8. A compaction takes keys from the front and removes each key's oldest record, until it reaches
one that was superseded after its revision.

Invariants:
1. From `taken_count` on, `keys` lists a key once for each of its records other than the current one.
2. `kept_tombstones` is sorted. It holds the tombstones at a compaction's own revision, which the next one removes.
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
