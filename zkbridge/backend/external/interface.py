"""The abstract store of the external mode. It has many writers, so each write names the state that it was planned on.

    guards: n/a at 17, c/a at 38, n/a/b at 0      put c/a, put n/a/b
    each key has exactly that mod_revision        the transaction is applied, in one revision
    any key has another one                       it has no effect: `write_refused` with REFUSED_RACE

A guard is a key with the mod_revision that the replica holds for it, or 0 if the key is absent. So one compare checks
both presence and age. A guard never refers to the replica's zxid, which also advances past events that a faulty watch
has lost. A lane is a sequence of writes that must stay in order, normally those of one session.

Invariants:
1. The writes of one lane are applied in submission order. If one is refused, so are all later ones.
2. Undecided writes are disjoint: none writes a key that another one writes or guards, except for a key that only an
   older one guards. The committer ensures this, so several writes may share one revision.
3. `write_refused` is called only after the sink has received the revision at which the write failed. So a new plan sees
   the conflicting change.
"""

from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import Backend, RevisionSink, WriteToken

REFUSED_RACE: Final = "race"
"""A write was refused because one of its guards did not hold."""
REFUSED_BEHIND: Final = "behind"
"""A write was refused because an earlier write of its lane failed. Its own guards were not compared."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ViewToken(WriteToken):
    """Receives the result of a read-only transaction that checks whether a reply came from a current replica."""

    __slots__ = ()

    @abstractmethod
    def view_held(self) -> None:
        """Called if all guards held at some time after the check was submitted, so the reply is correct."""

    @abstractmethod
    def view_changed(self) -> None:
        """Called if a guard failed. By then the sink has received the revision at which it failed."""

    @abstractmethod
    def view_lost(self, reason: str, is_refused: bool) -> None:
        """Called if etcd rejected the check (`is_refused`) or did not respond in time."""


@final
class GuardedWrite:
    """A conditional write. With a `ViewToken` and no operations, it only checks its guards.

    Writes with `lane` 0 are unordered. `order` is the submission number, which the store assigns.

    `ends_lease` closes a session that has too many keys for one transaction. That lease is revoked after the write, and
    the write counts as applied once the lease's keys are deleted. The sink receives both revisions with their events.
    """

    __slots__ = ("deletes", "ends_lease", "guards", "is_doubtful", "lane", "order", "puts", "token")

    def __init__(
        self,
        guards: list[tuple[bytes, int]],
        puts: list[tuple[bytes, bytes, int]],
        deletes: list[bytes],
        lane: int,
        token: WriteToken,
        ends_lease: int = 0,
    ) -> None:
        self.guards: Final = guards
        self.puts: Final = puts
        self.deletes: Final = deletes
        self.lane: Final = lane
        self.token: Final = token
        self.ends_lease: Final = ends_lease
        self.order = 0
        self.is_doubtful = False

    def mark_submitted(self, order: int) -> None:
        """Records this write's position among all writes submitted to the store."""
        self.order = order

    def mark_outcome_unknown(self) -> None:
        """Records that the write was sent without getting a response, so it may have been applied."""
        self.is_doubtful = True

    def size(self) -> int:
        """Returns the approximate number of bytes that this write adds to a request."""
        total = 0
        for key, value, _ in self.puts:
            total += len(key) + len(value) + 32
        for key in self.deletes:
            total += len(key) + 16
        for key, _ in self.guards:
            total += len(key) + 32
        return total


@mypyc_attr(allow_interpreted_subclasses=True)
class ExternalStoreListener(ABC):
    """Receives the notifications that only an `ExternalBackend` sends. The rules of `RevisionSink` apply."""

    __slots__ = ()

    @abstractmethod
    def reachability_changed(self, reason: str) -> None:
        """Reports that etcd has been silent for so long that clients should try other servers.

        An empty reason means that etcd responds again.
        """

    @abstractmethod
    def bridges_changed(self, live: frozenset[str]) -> None:
        """Reports the names of all running servers of this tree, whenever that set changes."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ExternalBackend(Backend):
    """A store that several servers write to concurrently, using guarded writes."""

    __slots__ = ()

    @property
    @abstractmethod
    def operations_max(self) -> int:
        """The limit on the keys that one write may change, and on its guards. It is at least 15."""

    @abstractmethod
    def subscribe(self, sink: RevisionSink, listener: ExternalStoreListener, prefix: bytes) -> int:
        """Reports every later revision, with the events of the keys under the prefix. Returns the current revision."""

    @abstractmethod
    async def claim_name(self) -> int:
        """Reserves and returns a number from 1 to `BRIDGES_MAX` that no other server of this tree has.

        This server keeps it until it stops. From now on the listener receives `bridges_changed`.
        """

    @abstractmethod
    def submit(self, write: GuardedWrite) -> None:
        """Submits one write, whose outcome the sink receives later. No key may occur twice in it."""

    @abstractmethod
    def reload(self, reason: str) -> None:
        """Reads all keys again and passes them to the sink, because the replica may have missed events.

        Until `state_replaced` the sink receives no revision, no write is sent and no barrier is reached.
        """
