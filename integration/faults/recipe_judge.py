"""Checks the histories of a lock and a queue. An operation with an unknown outcome never causes a failure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from itertools import count, pairwise
from typing import Final

from tests.simulation.harness.zookeeper.history import Broken

SEQUENCE_DIGITS: Final = 10


def check_holder_order(name: str, holders: Iterable[str]) -> None:
    """Raises Broken unless the znodes in `holders` held the lock in the order of their sequence numbers."""
    for earlier, later in pairwise(holders):
        if int(earlier[-SEQUENCE_DIGITS:]) >= int(later[-SEQUENCE_DIGITS:]):
            raise Broken(f"{name}: {earlier} held the lock before {later}")


class QueueHistory:
    """Records when each put into a queue and each take from it began and ended. Any thread may call it.

    Every item that it puts is unique.
    """

    def __init__(self) -> None:
        self._clock: Final = count()
        self._offered: Final[dict[bytes, int]] = {}
        self._acknowledged: Final[dict[bytes, int]] = {}
        self._takes: Final[list[tuple[bytes, int, int]]] = []
        self.maybe_taken: Final[set[bytes]] = set()
        """The items whose delete got no reply."""

    def put(self, put: Callable[[bytes], object]) -> None:
        """Calls `put` with a new item. If it raises, the item may enter the queue at any later time, or never."""
        began = next(self._clock)
        item = b"%d" % began
        self._offered[item] = began
        put(item)
        self._acknowledged[item] = next(self._clock)

    def take(self, get: Callable[[], bytes | None]) -> bool:
        """Calls `get` and returns whether it returned an item."""
        began = next(self._clock)
        item = get()
        if item is not None:
            self._takes.append((item, began, next(self._clock)))
        return item is not None

    def operation_count(self) -> int:
        return len(self._offered) + len(self._takes)

    def check(self, left: Iterable[bytes]) -> None:
        """Raises Broken if an item was lost, duplicated or reordered. `left` is the queue's final content, in order."""
        takes = self._takes + [(item, next(self._clock), next(self._clock)) for item in left]
        given = Counter(item for item, _, _ in takes)
        if surplus := given - Counter(self._offered.keys()):
            raise Broken(f"the queue gave {list(surplus)} more often than they were put")
        if lost := self._acknowledged.keys() - given.keys() - self.maybe_taken:
            raise Broken(f"the queue lost {sorted(lost)}")
        for item, began, _ in takes:
            put_at = self._acknowledged.get(item)
            if put_at is None:
                continue
            for other, _, ended in takes:
                if ended < began and put_at < self._offered[other]:
                    raise Broken(f"the queue gave {other!r} before {item!r}, which was put first")
