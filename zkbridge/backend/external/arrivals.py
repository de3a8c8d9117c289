"""Merges etcd's watch events and its responses to this server's transactions into one sequence of revisions.

The watch reports what changed, and a transaction's response shows that this server made the change. The two arrive on
different streams, in either order. So a watched revision is held back if it changes a key for which this server has a
write in flight:

    watch: revision 7 changes key a    held, because a write to a is in flight
    watch: revision 8 changes key b    held behind 7
    response: revision 7               7 is delivered as this server's own write, then 8 with its events
    response: revision 9               delivered without waiting for the watch, since 9 directly follows 8

Invariants:
1. The server receives each revision once and in order, either as its own writes or as events.
2. The oldest queued revision is held back only while this server has a write in flight to one of its keys.
3. A `RevisionWaiter` is notified once its revision is delivered, whichever etcd client made that revision.
4. If the watch has missed revisions, nothing is delivered and no waiter is notified until the in-memory tree is
   reloaded.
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
    """A callback that runs once this server has applied a given etcd revision to its in-memory tree."""

    __slots__ = ()

    @abstractmethod
    def revision_delivered(self, revision: int) -> None:
        """Called when this server has applied all revisions up to and including `revision`."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SeenEvents:
    """The etcd watch's events for one revision, converted to `StoreEvent` only on demand.

    Most revisions come from this server's own writes, and for those only the events' keys are needed.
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
    """Queues etcd revisions and delivers them in order to the listener `sink`, which updates the in-memory tree.

    `delivered` is the last revision that the listener has received.
    """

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
        """Records that the transaction which writes these keys is no longer in flight.

        Watch events for the keys are then no longer held back. So if the transaction succeeded, call `made` first, or
        its events would be mistaken for another server's write.
        """
        self._undecided.difference_update(keys)

    def made(self, revision: int, tokens: list[WriteToken]) -> bool:
        """Records that etcd applied this server's own writes, identified by `tokens`, at `revision`.

        Returns False if that is too late, because the in-memory tree has already reached `revision`.
        """
        if revision <= self.delivered:
            return False
        self._own[revision] = tokens
        return True

    def was_skipped(self, revision: int) -> bool:
        """Returns True if the etcd watch skipped `revision`, at which this server made a write.

        Call it only if the in-memory tree has reached `revision` but the write was never delivered. Returns False if a
        reload of the tree from etcd already included the write.
        """
        return revision > self._loaded_revision

    def seen(self, revision: int, events: SeenEvents) -> None:
        """Queues all events of one revision from the etcd watch. A progress notification is queued with no events."""
        if revision > self.shown:
            self._seen.append((revision, events))

    def lose_history(self) -> None:
        """Records that the etcd watch has missed revisions, and stops delivering any until the tree is reloaded.

        Otherwise the in-memory tree could become newer than the data that the reload is reading.
        """
        self._has_history = False

    @property
    def has_history(self) -> bool:
        """False if the watch has missed revisions and the tree has not been reloaded yet."""
        return self._has_history

    # Output

    def wait(self, revision: int, waiter: RevisionWaiter) -> None:
        """Registers a callback to run once this server has applied `revision` to its in-memory tree."""
        self._waiter_count += 1
        heappush(self._waiters, (revision, self._waiter_count, waiter))

    @property
    def missing(self) -> int:
        """The lowest revision that any callback waits for. It is 0 if none waits, or if that revision has arrived."""
        if not self._waiters:
            return 0
        revision = self._waiters[0][0]
        return revision if revision > self.shown else 0

    @property
    def shown(self) -> int:
        """The highest etcd revision that this server has received, whether already applied or still queued."""
        return self._seen[-1][0] if self._seen else self.delivered

    def deliver(self) -> None:
        """Passes all revisions that are ready to the server's listener, and runs the callbacks that waited for them."""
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
            return False  # invariant 2
        self._seen.popleft()
        self.delivered = revision
        if tokens is None:
            self._sink.revision_applied(revision, events.read())
        else:
            self._sink.writes_applied(revision, tokens)
        return True

    def replaced(self, revision: int) -> list[WriteToken]:
        """Resumes delivering revisions after the in-memory tree was reloaded from etcd at `revision`.

        Returns this server's own writes that etcd applied at or before `revision` and whose results are still
        unreported. Their revisions will never be delivered, so the caller must report these writes.
        """
        self._seen.clear()
        undelivered: list[WriteToken] = []
        for made in sorted(self._own):
            if made <= revision:
                undelivered += self._own.pop(made)
        self.delivered = self._loaded_revision = revision
        self._has_history = True
        return undelivered
