"""What the bridge asks of a store to which others write, too: a write names what it was planned on.

    guards: n/a at 17, c/a at 38, n/a/b at 0      put c/a, put n/a/b
    each key has exactly that mod_revision        the transaction takes effect, in one revision
    one has another                               it does nothing: `write_refused` with REFUSED_RACE

A guard is a key with the mod_revision that the replica holds for it, 0 if it holds none. It never refers to the
replica's zxid, which also advances past events that a faulty watch has lost.

Invariants:
1. Writes of one lane take effect in the order in which they were submitted; a refused one takes along all behind it.
2. The writes that are undecided at any moment are disjoint: none writes a key that another one writes or guards, but
   for a key that only an older one guards. Whoever submits sees to that, so several may share one revision.
3. `write_refused` comes when the sink has heard of all that the store had at that moment: planning again sees it.
"""

from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import Backend, RevisionSink, WriteToken

BRIDGES_MAX: Final = 127
"""A bridge's number is the top byte of the session ids that it gives out, which are leases, and etcd's are positive."""

REFUSED_RACE: Final = "race"
"""A guard of the write did not hold."""
REFUSED_BEHIND: Final = "behind"
"""A write ahead of it in its lane failed; its own guards were not compared."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ViewToken(WriteToken):
    """Stands for an answer that changes nothing and waits until its view is confirmed."""

    __slots__ = ()

    @abstractmethod
    def view_held(self) -> None:
        """The guards held at some moment after the question came: the answer is right."""

    @abstractmethod
    def view_changed(self) -> None:
        """They did not; the sink has heard all that the store had at some moment after the question came."""

    @abstractmethod
    def view_lost(self, reason: str, is_refused: bool) -> None:
        """The store will not say, or has not answered for long."""


def is_bridge_name(name: bytes) -> bool:
    """Whether it has the form of a bridge's number. Other clients of the store may have keys that begin alike."""
    return len(name) <= len(str(BRIDGES_MAX)) and name.isdigit()


@final
class GuardedWrite:
    """One write, or with a `ViewToken` and without operations a question.

    `lane` 0 is none: such writes have no order. With `ends_lease` the lease is revoked once the write has taken effect,
    and the write counts as applied when the keys of the lease are gone: so a session ends whose keys are too many for
    one transaction. The sink hears of both revisions by their events. `order` is the store's own.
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
        """The store has taken it as its `order`th."""
        self.order = order

    def mark_outcome_unknown(self) -> None:
        """It was sent, and no answer came: it may have taken effect."""
        self.is_doubtful = True

    def size(self) -> int:
        """Bytes in a request, about."""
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
        """etcd has not answered for so long that clients should try other servers. An empty reason means it is back."""

    @abstractmethod
    def bridges_changed(self, live: frozenset[str]) -> None:
        """`live` holds the names of all servers of this tree that run now."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ExternalBackend(Backend):
    """A store with many writers."""

    __slots__ = ()

    @property
    @abstractmethod
    def operations_max(self) -> int:
        """Keys that one write may touch, and guards that it may have; 15 at least."""

    @abstractmethod
    def subscribe(self, sink: RevisionSink, listener: ExternalStoreListener, prefix: bytes) -> int:
        """Reports every later revision, with the events of the keys under the prefix. Returns the current revision."""

    @abstractmethod
    async def claim_name(self) -> int:
        """A number that no other bridge of this tree has, from 1 to `BRIDGES_MAX`, ours until the end. From then on the
        listener receives the running servers (`bridges_changed`)."""

    @abstractmethod
    def submit(self, write: GuardedWrite) -> None:
        """One write on its way. No key may occur twice in it."""

    @abstractmethod
    def reload(self, reason: str) -> None:
        """The replica may have missed events: the store's whole state is read again, and given to the sink.

        Until `state_replaced` the sink receives no revision, no write is sent and no barrier is reached.
        """
