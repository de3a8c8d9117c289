"""Judges what clients saw of a lock and of a queue. An operation whose end nobody knows never raises an alarm."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from itertools import count, pairwise
from typing import Final

from tests.simulation.harness.zookeeper.history import Broken

SEQUENCE_DIGITS: Final = 10


def check_turns(name: str, holders: Iterable[str]) -> None:
    """`holders` are the znodes that held a lock, one after the other. Raises Broken unless they had queued up so."""
    for earlier, later in pairwise(holders):
        if int(earlier[-SEQUENCE_DIGITS:]) >= int(later[-SEQUENCE_DIGITS:]):
            raise Broken(f"{name}: {earlier} had its turn before {later}")


class QueueHistory:
    """Notes when each put and take began and ended, from any thread. It makes the items, so that all differ."""

    def __init__(self) -> None:
        self._clock: Final = count()
        self._offered: Final[dict[bytes, int]] = {}
        self._acknowledged: Final[dict[bytes, int]] = {}
        self._takes: Final[list[tuple[bytes, int, int]]] = []
        self.maybe_taken: Final[set[bytes]] = set()
        """A consumer has asked to delete these items, and got no answer."""

    def put(self, put: Callable[[bytes], object]) -> None:
        """If `put` raises, its item may enter the queue at any later time, or never."""
        began = next(self._clock)
        item = b"%d" % began
        self._offered[item] = began
        put(item)
        self._acknowledged[item] = next(self._clock)

    def take(self, get: Callable[[], bytes | None]) -> bool:
        """Returns whether `get` gave an item."""
        began = next(self._clock)
        item = get()
        if item is not None:
            self._takes.append((item, began, next(self._clock)))
        return item is not None

    def operation_count(self) -> int:
        return len(self._offered) + len(self._takes)

    def check(self, left: Iterable[bytes]) -> None:
        """`left` is what the queue holds at the end, in its order. Raises Broken."""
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
