"""Merges the watch's events and the responses to this server's transactions into one sequence of revisions. Pure.

The watch reports what changed, and a transaction's response reports that the change was this server's. The two arrive
on different streams, in either order. So a revision that changes a key of an undecided write waits for that write's
response:

    watch: 7 (n/a)          held, because a write to n/a is undecided
    watch: 8 (n/b)          held behind 7
    response: revision 7    7 is delivered with the write's token, then 8 with its events
    response: revision 9    delivered without waiting for the watch, since no revision lies between 8 and 9

Invariants:
1. The sink receives revisions in order and once each, either with the tokens of this server's writes or with events.
2. A revision is held back only while a write of this server to one of its keys is undecided.
3. A waiter is notified once the sink has received its revision, whichever client made that revision.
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
    """A callback that runs once the sink has received a given revision."""

    __slots__ = ()

    @abstractmethod
    def revision_delivered(self, revision: int) -> None:
        """Called when the sink has received all revisions up to and including this one."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SeenEvents:
    """The watch's events for one revision, converted on demand.

    Most revisions are this server's own, and then only the keys are needed.
    """

    __slots__ = ()

    @abstractmethod
    def changes_any(self, keys: set[bytes]) -> bool:
        """Returns True if the revision changed one of these keys."""

    @abstractmethod
    def read(self) -> list[StoreEvent]:
        """Returns all events of the revision."""


@final
class EventList(SeenEvents):
    """The events of one revision, already converted to `StoreEvent`."""

    __slots__ = ("_events",)

    def __init__(self, events: list[StoreEvent]) -> None:
        self._events: Final = events

    def changes_any(self, keys: set[bytes]) -> bool:
        return any(event.key in keys for event in self._events)

    def read(self) -> list[StoreEvent]:
        return self._events


@final
class Arrivals:
    """Queues revisions and delivers them to the sink in order. `delivered` is the last one delivered."""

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

    # Input

    def sent(self, keys: Iterable[bytes]) -> None:
        """Records that a transaction which writes these keys is in flight."""
        self._undecided.update(keys)

    def decided(self, keys: Iterable[bytes]) -> None:
        """Records that the writes to these keys are decided. Call `made` first for those that were applied."""
        self._undecided.difference_update(keys)

    def made(self, revision: int, tokens: list[WriteToken]) -> bool:
        """Records that these writes made this revision. Returns False if the sink is past it (`was_skipped`)."""
        if revision <= self.delivered:
            return False
        self._own[revision] = tokens
        return True

    def was_skipped(self, revision: int) -> bool:
        """Returns True if the watch skipped a revision that `made` rejected, and False if a reload covered it."""
        return revision > self._loaded_revision

    def seen(self, revision: int, events: SeenEvents) -> None:
        """Queues one complete revision from the watch. Without events, it is a progress notification."""
        if revision > self.shown:
            self._seen.append((revision, events))

    def lose_history(self) -> None:
        """Suspends delivery until `replaced`, because the watch has missed revisions.

        This keeps the sink from getting ahead of the state that is being reloaded.
        """
        self._has_history = False

    @property
    def has_history(self) -> bool:
        """False while a reload is pending, that is, between `lose_history` and `replaced`."""
        return self._has_history

    # Output

    def wait(self, revision: int, waiter: RevisionWaiter) -> None:
        """Registers a waiter. The first `deliver` at which the sink has this revision notifies it."""
        self._waiter_count += 1
        heappush(self._waiters, (revision, self._waiter_count, waiter))

    @property
    def missing(self) -> int:
        """The lowest revision that has a waiter, if the watch has not reported it yet. Otherwise 0."""
        if not self._waiters:
            return 0
        revision = self._waiters[0][0]
        return revision if revision > self.shown else 0

    @property
    def shown(self) -> int:
        """The highest revision that is queued or delivered."""
        return self._seen[-1][0] if self._seen else self.delivered

    def deliver(self) -> None:
        """Delivers all revisions that are ready to the sink, and notifies their waiters."""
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
            # This server made the very next revision, so there is no need to wait for the watch.
            self.delivered += 1
            if self._seen and self._seen[0][0] == self.delivered:
                self._seen.popleft()
            self._sink.writes_applied(self.delivered, tokens)
            return True
        if not self._seen:
            return False
        revision, events = self._seen[0]
        tokens = self._own.pop(revision, None)
        if tokens is None and self._undecided and events.changes_any(self._undecided):
            return False  # I2
        self._seen.popleft()
        self.delivered = revision
        if tokens is None:
            self._sink.revision_applied(revision, events.read())
        else:
            self._sink.writes_applied(revision, tokens)
        return True

    def replaced(self, revision: int) -> list[WriteToken]:
        """Resumes delivery after a reload at `revision`. Returns the undelivered writes that the reloaded state
        contains.
        """
        self._seen.clear()
        undelivered: list[WriteToken] = []
        for made in sorted(self._own):
            if made <= revision:
                undelivered += self._own.pop(made)
        self.delivered = self._loaded_revision = revision
        self._has_history = True
        return undelivered
