"""The abstract key-value store that a server writes to, the listeners that the store notifies, and their arguments.

Invariants:
1. The `RevisionSink` receives every revision above the one that `subscribe` returned, in order and exactly once. A
   revision that changes only keys outside the tree's prefix arrives without events, so that the zxid still advances.
2. The `WriteToken` that identifies a write is passed to exactly one of `writes_applied`, `write_refused` and
   `write_dropped`.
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
"""The reason given for a write that failed because the fence key has changed.

Each leader puts the fence key when it takes over, and its writes require the key to be unchanged. The key changes when
a new leader takes over, or when this server cancels its own writes in flight (see `REFUSED_SESSION`).
"""
REFUSED_SESSION: Final = "session"
"""The reason given for a write that failed because its session's key no longer exists.

All later writes in flight then fail with `REFUSED_FENCE`, because they may depend on the failed write. See
`FencedBackend.submit` for the mechanism.
"""

BRIDGES_MAX: Final = 127
"""The highest number that a server on an external etcd can have.

The number is the top byte of the server's session ids. A session id is also an etcd lease id, so it must be positive.
"""


def is_bridge_name(name: bytes) -> bool:
    """Returns True if `name`, the last part of a key, is a server's number: one to three digits.

    The check is needed because etcd clients may put their own keys under the same prefix.
    """
    return len(name) <= len(str(BRIDGES_MAX)) and name.isdigit()


class BackendError(Exception):
    """The store cannot be opened, has failed, or cannot read at a revision that it reported earlier."""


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
    """A fencing token: a key that this server put when it became the leader, and the mod_revision of that put.

    Each write checks that the key still has this mod_revision, so a deposed leader's writes fail. `value` is the key's
    value, which names the server. Reuse one `Fence` object for all writes, so that the store can cache that check.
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
    """An opaque handle for a write. The caller submits it with the write, and the store returns it with the result."""

    __slots__ = ()


@mypyc_attr(allow_interpreted_subclasses=True)
class BarrierToken(ABC):
    """Receives the outcome of a barrier, which is the linearizable read behind ZooKeeper's `sync`."""

    __slots__ = ()

    @abstractmethod
    def barrier_reached(self, revision: int) -> None:
        """Called when this server has applied every revision that was committed when the read was requested."""

    @abstractmethod
    def barrier_dropped(self, reason: str) -> None:
        """Called if the linearizable read failed, for example because the leader changed or the store is stopping."""


@mypyc_attr(allow_interpreted_subclasses=True)
class RevisionSink(ABC):
    """The server's listener for the store's revisions, and for the results of the server's own writes.

    The store calls these methods synchronously on the event loop. An exception from a method stops the store.
    """

    __slots__ = ()

    @abstractmethod
    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        """Reports that this server's own writes were applied at `revision`.

        No events are passed, because the server already knows its own changes. `tokens` identifies the writes, in
        submission order. It has several entries if the writes shared one transaction.
        """

    @abstractmethod
    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None:
        """Reports all events of a revision that another server, an etcd client or the store itself made."""

    @abstractmethod
    def state_read(self, pairs: list[StoreEvent]) -> None:
        """Delivers one page of keys while the whole tree is reloaded because revisions were missed.

        The store calls `state_replaced` after the last page.
        """

    @abstractmethod
    def state_replaced(self, revision: int) -> None:
        """Ends a reload of the tree. The pages passed to `state_read` are the store's complete state at `revision`."""

    @abstractmethod
    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        """Reports that the store rejected a write, which therefore had no effect.

        Each write to the embedded store requires the leader's fence key to be unchanged. That store's reasons are:
        - `REFUSED_FENCE`: the fence key has changed, for example because a new leader took over. `revision` is 0.
        - `REFUSED_SESSION`: the session is gone. The store has put the fence key again, to cancel the later writes in
          flight. `revision` is the revision of that put, which this listener has just received.
        - The text of a store error. Later writes that depend on the rejected write may still have been applied.

        See `external.interface` for the reasons of an external etcd.
        """

    @abstractmethod
    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None:
        """Reports that the store gave up on a write. Unless `had_no_effect` is set, it may have been applied."""

    @abstractmethod
    def batch_applied(self) -> None:
        """Marks the end of a batch of notifications, after which the server can flush its sockets."""


@mypyc_attr(allow_interpreted_subclasses=True)
class FencedStoreListener(ABC):
    """Receives the notifications that only the embedded store sends, such as lease expiries and a full disk.

    The store calls these methods synchronously on the event loop. An exception from a method stops the store.
    """

    __slots__ = ()

    @abstractmethod
    def decision_applied(self, revision: int, events: list[StoreEvent], note: bytes) -> None:
        """Reports to a follower a committed transaction with which the leader executed a ZooKeeper request.

        The store calls this method instead of `RevisionSink.revision_applied`. `note` is the leader's description of
        the request and its changes. If the request changed nothing, `events` is empty and `revision` is unchanged.
        """

    @abstractmethod
    def foreign_write_submitted(self, intervals: list[tuple[bytes, bytes]]) -> None:
        """Announces that an etcd client has submitted a write, which is not applied yet.

        The store applies that write after the writes submitted so far, and before all later writes. The write may
        change the keys in `intervals`, which are pairs of key and range end as in etcd's requests.
        """

    @abstractmethod
    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        """Reports expired leases. Returns the leases that the server will revoke itself, after closing their sessions.

        The store revokes the other leases. It reports a lease again every few seconds until the lease is revoked, in
        case the write that closes the session was lost.
        """

    @abstractmethod
    def write_state_changed(self, reason: str | None) -> None:
        """Reports that the store has stopped accepting writes (`reason` says why) or accepts them again (None).

        A typical reason is a full disk.
        """

    @abstractmethod
    def backend_failed(self, error: BaseException) -> None:
        """Reports that the store has stopped because of a fatal error. `serve` raises the same error."""


@mypyc_attr(allow_interpreted_subclasses=True)
class LeadershipListener(ABC):
    """Receives the changes of Raft leader that this server observes."""

    __slots__ = ()

    @abstractmethod
    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        """Reports the Raft leader's member id, or 0 if no leader is known.

        `is_writer` is True if this server is the leader and may start to commit writes. That holds until the next call.
        """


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
        """Returns True while this server is receiving a Raft snapshot. Always False with an external etcd."""
        return False

    def is_out_of_space(self) -> bool:
        """Returns True while a full local disk blocks writes. Always False with an external etcd."""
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
        """Creates a lease, in time for any write submitted after this call. An existing lease is left unchanged."""

    @abstractmethod
    def revoke_lease(self, lease_id: int) -> None:
        """Revokes a lease, which deletes the keys attached to it. An unknown lease is ignored."""

    @abstractmethod
    def renew_leases(self, lease_ids: Sequence[int]) -> None:
        """Restarts the TTL of each lease. Unknown leases are ignored."""

    def expiry_delay_ms(self) -> int:
        """Returns how long to postpone session expiry, which is normally 0.

        The result is positive for a while after the servers were too busy applying a Raft log entry to read their
        clients' pings.
        """
        return 0

    def statistics(self) -> StoreStatistics | None:
        """Returns the store's counters and timings, or None for an external store, which publishes its own."""
        return None

    def reset_statistics(self) -> None:  # noqa: B027  # an external store has no statistics
        """Resets the timings that `statistics` returns, for ZooKeeper's four-letter word `srst`."""

    @abstractmethod
    def request_barrier(self, token: BarrierToken) -> None: ...


@mypyc_attr(allow_interpreted_subclasses=True)
class FencedBackend(Backend):
    """A store that accepts writes only from the current leader, and applies them in submission order.

    Each new leader, or a standalone server, puts a special key, the fence key. Each of its writes checks that this key
    is unchanged, so a deposed leader's writes fail.
    """

    __slots__ = ()

    @property
    @abstractmethod
    def member_id(self) -> int:
        """This server's Raft member id. It is 0 while the cluster is forming, and final once the store is writable."""

    @abstractmethod
    def has_other_members(self) -> bool:
        """Returns True if the Raft cluster has more than one member.

        A sole member need not prepare for a change of leader, or attach metadata for followers to its transactions.
        """

    @abstractmethod
    def subscribe(self, sink: RevisionSink, listener: FencedStoreListener, prefix: bytes) -> int:
        """Registers the listeners, and returns the current revision.

        `sink` receives every later revision, with the events of the keys under `prefix`.
        """

    @abstractmethod
    def watch_leadership(self, listener: LeadershipListener) -> None:
        """Reports the current Raft leader and every later change of leader to `listener`.

        Until this method is called, this server avoids becoming the leader.
        """

    @abstractmethod
    def take_over(self, fence_key: bytes, value: bytes, token: WriteToken) -> None:
        """Puts `fence_key` on behalf of a new leader, which makes the previous leader's remaining writes fail.

        The `RevisionSink` receives `token` with the revision of the put. This server's later writes check that the key
        still has that mod_revision.
        """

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

        The transaction takes effect only if both conditions hold:
        1. The key in `fence` is unchanged, which shows that no other leader has taken over.
        2. `session_key` exists, or is None.

        If only the second condition fails, the transaction puts the key in `fence`, so that all later writes in flight
        fail too. No key may occur twice. `note` is metadata that the other servers receive with the revision.
        """
