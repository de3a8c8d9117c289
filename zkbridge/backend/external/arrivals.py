"""Revisions from the watch and answers to our own transactions, joined into one ordered story. Pure.

The watch tells what changed, the answer to a transaction whose change it was. They come over different streams, in
either order. A revision that touches a key of an undecided write waits for that write's answer:

    watch: 7 (n/a)      n/a is being written by us: held
    watch: 8 (n/b)      behind 7
    answer: our write made revision 7      told: 7 with our write, 8 with its events
    answer: our write made revision 9      told: nothing can lie between, so nobody waits for the watch

Invariants:
1. The sink hears of revisions in order, of each once: with the writes of ours that made it, or with its events.
2. A revision is held only as long as a write of ours that has one of its keys is undecided.
3. Who waits for a revision hears when the sink has heard of it, whoever made it.
4. Between `lose_history` and `replaced` the replica may be stale, so neither the sink nor a waiter is notified.
"""

from abc import abstractmethod
from collections import deque
from collections.abc import Iterable
from heapq import heappop, heappush
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import RevisionSink, StoreEvent, WriteToken


@mypyc_attr(allow_interpreted_subclasses=True)
class RevisionWaiter:
    """Has something to say once the sink knows a revision."""

    __slots__ = ()

    @abstractmethod
    def revision_delivered(self, revision: int) -> None:
        """The sink has heard of all up to this revision."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SeenEvents:
    """What the watch has shown of one revision. Most are our own, of which nobody has to read more than a key."""

    __slots__ = ()

    @abstractmethod
    def touch(self, keys: set[bytes]) -> bool:
        """Whether one of these keys has changed."""

    @abstractmethod
    def read(self) -> list[StoreEvent]:
        """All that has changed."""


@final
class EventList(SeenEvents):
    """Events that were read already."""

    __slots__ = ("_events",)

    def __init__(self, events: list[StoreEvent]) -> None:
        self._events: Final = events

    def touch(self, keys: set[bytes]) -> bool:
        return any(event.key in keys for event in self._events)

    def read(self) -> list[StoreEvent]:
        return self._events


@final
class Arrivals:
    """`told`: the last revision that the sink has heard of."""

    def __init__(self, sink: RevisionSink, revision: int) -> None:
        self._sink: Final = sink
        self.delivered = revision
        self._seen: Final[deque[tuple[int, SeenEvents]]] = deque()
        self._undecided: Final[set[bytes]] = set()
        self._own: Final[dict[int, list[WriteToken]]] = {}
        self._waiters: Final[list[tuple[int, int, RevisionWaiter]]] = []
        self._waiter_count = 0
        self._loaded_revision = revision
        self._has_history = True

    # What comes in

    def sent(self, keys: Iterable[bytes]) -> None:
        """Writes of ours that touch these are on their way."""
        self._undecided.update(keys)

    def decided(self, keys: Iterable[bytes]) -> None:
        """It is known what became of them; `made` was called for those that took effect."""
        self._undecided.difference_update(keys)

    def made(self, revision: int, tokens: list[WriteToken]) -> bool:
        """These writes of ours made this revision. False if the sink is past it already: see `was_skipped`."""
        if revision <= self.delivered:
            return False
        self._own[revision] = tokens
        return True

    def was_skipped(self, revision: int) -> bool:
        """For a revision that `made` rejected: whether the watch passed over it. If not, a reload has covered it."""
        return revision > self._loaded_revision

    def seen(self, revision: int, events: SeenEvents) -> None:
        """The watch showed one whole revision, or without events that nothing up to it is missing."""
        if revision > self.shown:
            self._seen.append((revision, events))

    def lose_history(self) -> None:
        """The watch can't go on. Until `replaced` the sink hears nothing, so that it is never ahead of what is read."""
        self._has_history = False

    @property
    def has_history(self) -> bool:
        """False between `lose_history` and `replaced`."""
        return self._has_history

    # What goes out

    def wait(self, revision: int, waiter: RevisionWaiter) -> None:
        """`tell` tells the waiter, at once if the revision is known already."""
        self._waiter_count += 1
        heappush(self._waiters, (revision, self._waiter_count, waiter))

    @property
    def missing(self) -> int:
        """The oldest revision that somebody waits for and the watch has not shown; 0 if there is none."""
        if not self._waiters:
            return 0
        revision = self._waiters[0][0]
        return revision if revision > self.shown else 0

    @property
    def shown(self) -> int:
        """How far the watch is."""
        return self._seen[-1][0] if self._seen else self.delivered

    def deliver(self) -> None:
        """Tells all that can be told."""
        while True:
            while self._has_history and self._waiters and self._waiters[0][0] <= self.delivered:
                _, _, waiter = heappop(self._waiters)
                waiter.revision_delivered(self.delivered)
            if not self._deliver_next():
                break
        self._sink.batch_applied()

    def _deliver_next(self) -> bool:
        if not self._has_history:
            return False
        tokens = self._own.pop(self.delivered + 1, None)
        if tokens is not None:
            # The revision behind the last one is ours: the watch has nothing to add.
            self.delivered += 1
            if self._seen and self._seen[0][0] == self.delivered:
                self._seen.popleft()
            self._sink.writes_applied(self.delivered, tokens)
            return True
        if not self._seen:
            return False
        revision, events = self._seen[0]
        tokens = self._own.pop(revision, None)
        if tokens is None and self._undecided and events.touch(self._undecided):
            return False  # I2
        self._seen.popleft()
        self.delivered = revision
        if tokens is None:
            self._sink.revision_applied(revision, events.read())
        else:
            self._sink.writes_applied(revision, tokens)
        return True

    def replaced(self, revision: int) -> list[WriteToken]:
        """The sink was given the whole state as of this revision. Returns the writes that are in it and undelivered."""
        self._seen.clear()
        undelivered: list[WriteToken] = []
        for made in sorted(self._own):
            if made <= revision:
                undelivered += self._own.pop(made)
        self.delivered = self._loaded_revision = revision
        self._has_history = True
        return undelivered
