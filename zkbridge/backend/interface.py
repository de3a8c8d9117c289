"""The abstract store that a server writes to, the listeners that the store notifies, and the values that they pass.

Invariants:
1. The sink receives every revision above the one that `subscribe` returned, in order and exactly once. A revision that
   changes only keys outside the prefix arrives without events, so that the zxid advances.
2. Each write's token is passed to exactly one of `writes_applied`, `write_refused` and `write_dropped`.
3. All calls in both directions run on one event loop. Nothing here is thread-safe.
"""

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Sequence
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.prometheus import Family
from zkbridge.summary import Summary

REFUSED_NO_SPACE: Final = "no space is left on the disk of the data directory"
"""The reason that the store gives while it refuses writes because its disk is full."""
REFUSED_FENCE: Final = "fence"
"""A write was refused because the fence key has changed. Either this writer was deposed, or an earlier write was
refused with `REFUSED_SESSION`.
"""
REFUSED_SESSION: Final = "session"
"""A write was refused because its session's key no longer exists.

The same transaction put the fence key, so all later writes under the old fence are refused with `REFUSED_FENCE`. The
revision that comes with the refusal is the new fence.
"""

BRIDGES_MAX: Final = 127
"""The highest server number. It is the top byte of a session id, which is an etcd lease id and must be positive."""


def is_bridge_name(name: bytes) -> bool:
    """Returns True if a key's suffix has the form of a server number. etcd clients' keys may share the prefix."""
    return len(name) <= len(str(BRIDGES_MAX)) and name.isdigit()


class BackendError(Exception):
    """The store cannot be opened, has failed, or refused to read at a revision that it handed out."""


class RevisionGone(BackendError):
    """The revision was compacted while the tree was being loaded from it. The caller can retry at a later revision."""


@final
@mypyc_attr(acyclic=True)
class StoreEvent:
    """A put or a deletion of one key. A deletion has no value, create_revision or lease.

    `version` counts the puts of the key since its creation. Only an external store has to set it.
    """

    __slots__ = ("create_revision", "is_put", "key", "lease", "mod_revision", "value", "version")

    def __init__(
        self,
        is_put: bool,
        key: bytes,
        value: bytes,
        create_revision: int,
        mod_revision: int,
        lease: int,
        version: int = 0,
    ) -> None:
        self.is_put: Final = is_put
        self.key: Final = key
        self.value: Final = value
        self.create_revision: Final = create_revision
        self.mod_revision: Final = mod_revision
        self.lease: Final = lease
        self.version: Final = version

    def __repr__(self) -> str:
        kind = "put" if self.is_put else "delete"
        return f"StoreEvent({kind} {self.key!r} at {self.mod_revision}, {len(self.value)} bytes)"


@final
class StoreStatistics:
    """The counters and timings of an embedded store, for `mntr` and Prometheus.

    `checkpoint_revision` is the revision of the last checkpoint, or -1 if there is none. `open_ms` is the time that the
    store took to open, or -1 while it is not open. `slow_sync_count` counts the syncs of the log that took more than a
    second. `families` holds the store's metrics under etcd's names.
    """

    __slots__ = (
        "checkpoint_age_s",
        "checkpoint_ms",
        "checkpoint_revision",
        "families",
        "open_ms",
        "replayed_count",
        "slow_sync_count",
        "sync_ms",
    )

    def __init__(
        self,
        *,
        sync_ms: Summary,
        checkpoint_ms: Summary,
        checkpoint_revision: int,
        checkpoint_age_s: float,
        open_ms: int,
        replayed_count: int,
        slow_sync_count: int,
        families: list[Family],
    ) -> None:
        self.sync_ms: Final = sync_ms
        self.checkpoint_ms: Final = checkpoint_ms
        self.checkpoint_revision: Final = checkpoint_revision
        self.checkpoint_age_s: Final = checkpoint_age_s
        self.open_ms: Final = open_ms
        self.replayed_count: Final = replayed_count
        self.slow_sync_count: Final = slow_sync_count
        self.families: Final = families


@final
class Fence:
    """A writer's claim on the tree: the fence key, its expected mod_revision, and the value that names the writer.

    Reuse one object for as long as the fence is valid, because the backend caches its compares by object identity.
    """

    __slots__ = ("key", "revision", "value")

    def __init__(self, key: bytes, revision: int, value: bytes = b"") -> None:
        self.key: Final = key
        self.revision: Final = revision
        self.value: Final = value

    def __repr__(self) -> str:
        return f"Fence({self.key!r} at {self.revision})"


@mypyc_attr(allow_interpreted_subclasses=True)
class WriteToken:
    """Identifies a write in flight. The caller submits it with the write, and the store returns it with the outcome."""

    __slots__ = ()


@mypyc_attr(allow_interpreted_subclasses=True)
class BarrierToken(ABC):
    """Receives the outcome of a barrier, which is the linearizable read behind ZooKeeper's `sync`."""

    __slots__ = ()

    @abstractmethod
    def barrier_reached(self, revision: int) -> None:
        """Called when the sink has received every revision that was committed when the barrier was requested."""

    @abstractmethod
    def barrier_dropped(self, reason: str) -> None:
        """Called if the store cannot complete the barrier, for example because the leader changed or it is stopping."""


@mypyc_attr(allow_interpreted_subclasses=True)
class RevisionSink(ABC):
    """Receives the revisions of any store, and the outcomes of this server's writes.

    Calls are direct, on the loop, and must not await; an exception out of one stops the store.
    """

    __slots__ = ()

    @abstractmethod
    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        """Reports a revision that this server's own writes made. It has no events, since the plans hold the changes.

        `tokens` is in submission order, and has several entries if the writes shared one transaction.
        """

    @abstractmethod
    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None:
        """Reports all events of a revision that another server, an etcd client or the store itself made."""

    @abstractmethod
    def state_read(self, pairs: list[StoreEvent]) -> None:
        """Delivers one page of keys during a reload, which replaces missed revisions. `state_replaced` follows the
        last.
        """

    @abstractmethod
    def state_replaced(self, revision: int) -> None:
        """Ends a reload. The pages passed to `state_read` are the complete state at `revision`."""

    @abstractmethod
    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        """Reports that the store rejected a write, which therefore had no effect.

        A fenced store gives one of these reasons (see `external.interface` for those of an external store):
        - `REFUSED_FENCE`, with `revision` 0.
        - `REFUSED_SESSION`, with the new fence as `revision`. The sink has just received that revision as an event of
          the fence key.
        - The store's own error text. The fence is unchanged, so writes planned on top of this one may have been
          applied.
        """

    @abstractmethod
    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None:
        """Reports that the store gave up on a write. With `had_no_effect` it had no effect, otherwise its outcome is
        unknown.
        """

    @abstractmethod
    def batch_applied(self) -> None:
        """Marks the end of a batch of notifications, after which the server can flush its sockets."""


@mypyc_attr(allow_interpreted_subclasses=True)
class FencedStoreListener(ABC):
    """Receives the notifications that only a `FencedBackend` sends. The rules of `RevisionSink` apply."""

    __slots__ = ()

    @abstractmethod
    def decision_applied(self, revision: int, events: list[StoreEvent], note: bytes) -> None:
        """Reports a revision that another server made as the writer, with the `note` that describes its changes.

        The sink does not receive this revision. Without events the transaction changed nothing, and `revision` repeats
        the previous one.
        """

    @abstractmethod
    def foreign_write_submitted(self, intervals: list[tuple[bytes, bytes]]) -> None:
        """Announces an etcd client's write, which the store will apply after the writes submitted so far.

        Writes submitted later are applied after it. It may change the keys in `intervals`, which are pairs of key and
        range end as in etcd's requests.
        """

    @abstractmethod
    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        """Reports expired leases, and returns those that the listener will revoke after it has closed their sessions.

        The store revokes the others. It reports a lease again every few seconds until it is revoked, in case the close
        was lost.
        """

    @abstractmethod
    def write_state_changed(self, reason: str | None) -> None:
        """Reports why the store drops writes from now on, such as a full disk. None means that writes work again."""

    @abstractmethod
    def backend_failed(self, error: BaseException) -> None:
        """Reports that the store has stopped because of a fatal error. `serve` raises the same error."""


@mypyc_attr(allow_interpreted_subclasses=True)
class LeadershipListener(ABC):
    """Receives the changes of leader that this server's member observes."""

    __slots__ = ()

    @abstractmethod
    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        """Reports the leader, or 0 if unknown. With `is_writer` this server may put the fence until the next call."""


@mypyc_attr(allow_interpreted_subclasses=True)
class Backend(ABC):
    """A store with etcd's data model: revisions, leases and linearizable reads. Subclasses define how to write to it.

    The caller runs `serve` in a task, awaits `wait_writable`, and calls the subclass's `subscribe`. It then calls
    `load` with the revision that `subscribe` returned. `stop` ends `serve`.
    """

    __slots__ = ()

    @abstractmethod
    async def serve(self) -> None:
        """Runs the store until `stop` is called. Raises if the store fails."""

    @abstractmethod
    async def wait_writable(self) -> None: ...

    def unavailable_reason(self) -> str:
        """Returns why the store is unreachable, or an empty string if no cause is known."""
        return ""

    def is_catching_up(self) -> bool:
        """Returns True while this server's member is receiving a snapshot. A store without a local member never is."""
        return False

    def is_out_of_space(self) -> bool:
        """Returns True while a full local disk blocks writes. This never applies to a store without a local disk."""
        return False

    @abstractmethod
    async def stop(self) -> None:
        """Finishes the writes in flight, makes them durable and closes the store. Later writes are dropped."""

    @abstractmethod
    def load(self, prefix: bytes, revision: int, page: int) -> AsyncIterator[list[StoreEvent]]:
        """Yields all keys under the prefix as of the revision, in key order, in lists of at most `page` keys.

        Raises RevisionGone if the revision is compacted meanwhile.
        """

    @abstractmethod
    def revision(self) -> int:
        """Returns the last revision that was applied on this server."""

    @abstractmethod
    def grant_lease(self, lease_id: int, ttl_s: int) -> None:
        """Creates a lease before any later write can use it. An existing lease is left unchanged."""

    @abstractmethod
    def revoke_lease(self, lease_id: int) -> None:
        """Revokes a lease, which deletes the keys attached to it. An unknown lease is ignored."""

    @abstractmethod
    def renew_leases(self, lease_ids: Sequence[int]) -> None:
        """Restarts the TTL of each lease. Unknown leases are ignored."""

    def expiry_delay_ms(self) -> int:
        """Returns how long session expiry must be postponed because the store's members were recently paused."""
        return 0

    def statistics(self) -> StoreStatistics | None:
        """Returns the store's counters and timings, or None for an external store, which publishes its own."""
        return None

    def reset_statistics(self) -> None:  # noqa: B027  # an external store has no statistics
        """Resets the summaries in `statistics`, for ZooKeeper's `srst`."""

    @abstractmethod
    def request_barrier(self, token: BarrierToken) -> None: ...


@mypyc_attr(allow_interpreted_subclasses=True)
class FencedBackend(Backend):
    """A store with one writer at a time, which decides writes in the order in which they were submitted."""

    __slots__ = ()

    @property
    @abstractmethod
    def member_id(self) -> int:
        """The id of this server's member. It is 0 while the member bootstraps, and final once the store is writable."""

    @abstractmethod
    def has_other_members(self) -> bool:
        """Returns True if the cluster has another member. If not, notes have no reader and no other writer exists."""

    @abstractmethod
    def subscribe(self, sink: RevisionSink, listener: FencedStoreListener, prefix: bytes) -> int:
        """Reports every later revision, with the events of the keys under the prefix. Returns the current revision."""

    @abstractmethod
    def watch_leadership(self, listener: LeadershipListener) -> None:
        """Reports the current leader and every change. Until this call the member avoids becoming the leader."""

    @abstractmethod
    def take_over(self, fence_key: bytes, value: bytes, token: WriteToken) -> None:
        """Puts the fence key to make this server the writer. The revision reported with `token` is the new fence."""

    @abstractmethod
    def submit(
        self,
        fence: Fence,
        session_key: bytes | None,
        puts: list[tuple[bytes, bytes, int]],
        deletes: list[bytes],
        token: WriteToken,
        note: bytes = b"",
    ) -> None:
        """Submits one transaction with the `deletes` and the `puts`, which are triples of key, value and lease.

        It takes effect if the fence is unchanged and `session_key`, if given, exists. If only the session's key is
        missing, it puts the fence key instead. No key may occur twice. The other servers receive `note` with the
        revision.
        """
