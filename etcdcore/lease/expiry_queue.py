"""A priority queue of lease deadlines.

Renewing a lease does not update the queue. When the outdated entry comes due, `Lessor` pushes a new entry with the
lease's real deadline.

Invariant: each lease with a deadline has an entry at or before that deadline. Entries of leases that were revoked, or
revoked and granted again, stay until they are due, and `Lessor` skips them.
"""

from heapq import heappop, heappush
from typing import Final, final


@final
class ExpiryQueue:
    """A heap of (deadline in ms, lease id)."""

    __slots__ = ("_heap",)

    def __init__(self) -> None:
        self._heap: Final[list[tuple[int, int]]] = []

    def push(self, deadline_ms: int, lease_id: int) -> None:
        heappush(self._heap, (deadline_ms, lease_id))

    def next_deadline(self) -> int | None:
        return self._heap[0][0] if self._heap else None

    def pop_due(self, now_ms: int) -> tuple[int, int] | None:
        """Removes and returns the earliest (deadline, lease id) if it is due, otherwise returns None."""
        if self._heap and self._heap[0][0] <= now_ms:
            return heappop(self._heap)
        return None

    def clear(self) -> None:
        self._heap.clear()
