"""The interface to an external etcd. Many servers write to it, so each write is a compare-and-swap.

A write's compares are called guards. A guard is a key and the mod_revision that this server last saw for the key, or 0
if the key was absent. If all guards match, etcd applies the write in one revision. Otherwise the write has no effect,
and `write_refused` is called with REFUSED_RACE.

Comparing with the server's zxid instead would be unsafe: if a faulty watch loses an event, the zxid still advances, so
the write would overwrite a change that the server has never seen.

A lane is a sequence of writes that must stay in order, normally the writes of one session.

Invariants:
1. The writes of one lane are applied in submission order. If one write is refused, so are all later writes of the lane.
2. No two writes in flight change the same key, and no write guards a key that an older write in flight changes. The
   caller ensures this, so several writes may share one revision.
3. `write_refused` is called only after the server has received the revision at which the write failed. So the retried
   request sees the conflicting change.
"""

from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import Backend, RevisionSink, WriteToken

REFUSED_RACE: Final = "race"
"""The reason given for a write that failed because a key that it depends on had changed in etcd."""
REFUSED_BEHIND: Final = "behind"
"""The reason given for a write that was not attempted because an earlier write of its session failed."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ViewToken(WriteToken):
    """Receives the result of a read-only etcd transaction that checks that a reply was computed from current data."""

    __slots__ = ()

    @abstractmethod
    def view_held(self) -> None:
        """Called if etcd found all keys read for the reply unchanged, so the reply may be sent."""

    @abstractmethod
    def view_changed(self) -> None:
        """Called if a key read for the reply has changed. By then this server has applied that change."""

    @abstractmethod
    def view_lost(self, reason: str, is_refused: bool) -> None:
        """Called if etcd rejected the check (`is_refused`) or did not respond in time."""


@final
class GuardedWrite:
    """A write that etcd applies only if each key in `guards` still has the given mod_revision.

    A write without puts and deletes only checks those keys. Writes with the same `lane`, normally the session id, are
    applied in order. Writes with lane 0 are unordered.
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
        """The id of a lease to revoke after this write, or 0 for none.

        It is set when the write closes a session that has too many keys to delete in one transaction. Such a write is
        reported as applied only after etcd has deleted the lease's keys. The server receives both the write and the
        deletions as watch events.
        """
        self.order = 0
        """The write's position among all submitted writes, which the store assigns."""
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
    """Receives notifications about an external etcd: whether it is reachable, and which servers are running on it.

    The backend calls these methods synchronously on the event loop. An exception from a method stops the backend.
    """

    __slots__ = ()

    @abstractmethod
    def reachability_changed(self, reason: str) -> None:
        """Reports that etcd has become unreachable (`reason` says why) or is reachable again (`reason` is empty).

        While etcd is unreachable, ZooKeeper clients should try other servers.
        """

    @abstractmethod
    def bridges_changed(self, live: frozenset[str]) -> None:
        """Reports the names of all running servers that serve this tree, whenever that set changes."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ExternalBackend(Backend):
    """A store that several servers write to concurrently, using compare-and-swap transactions."""

    __slots__ = ()

    @property
    @abstractmethod
    def operations_max(self) -> int:
        """The limit, at least 15, on the keys that one write changes. The same limit applies to its compares."""

    @abstractmethod
    def subscribe(self, sink: RevisionSink, listener: ExternalStoreListener, prefix: bytes) -> int:
        """Registers the listeners, and returns the current revision.

        `sink` receives every later revision, with the events of the keys under `prefix`.
        """

    @abstractmethod
    async def claim_name(self) -> int:
        """Reserves and returns a number from 1 to `BRIDGES_MAX` that no other server on this tree has.

        This server keeps the number until it stops. After this call, the listener is notified whenever the set of
        running servers changes.
        """

    @abstractmethod
    def submit(self, write: GuardedWrite) -> None:
        """Submits one write, in which no key may occur twice. The `RevisionSink` later receives the result."""

    @abstractmethod
    def reload(self, reason: str) -> None:
        """Reads all keys again and passes them to the `RevisionSink`, because watch events may have been missed.

        Until the reload ends, no revision is delivered, no write is sent and no linearizable read completes.
        """
