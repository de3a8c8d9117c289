"""What the bridge asks of a store and what it is told: values and ABCs only, no store behind them.

Invariants:
1. The sink hears of every revision above the one that `subscribe` returned, in order, each exactly once, foreign keys
   included (with an empty list of events, so that the zxid advances).
2. Each token ends in exactly one of: `writes_applied` with it, `write_refused`, `write_dropped`.
3. All calls come from, and go to, one event loop; nothing here is thread-safe.
"""

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.prometheus import Family
from zkbridge.summary import Summary

REFUSED_NO_SPACE: Final = "no space is left on the disk of the data directory"
"""Nothing was written, as the store takes no writes until there is room."""
REFUSED_FENCE: Final = "fence"
"""Another put moved the fence key: nothing was written. Either this writer was deposed, or a refusal for
`REFUSED_SESSION` ahead of this write took it along."""
REFUSED_SESSION: Final = "session"
"""The session's key is gone. The fence key was put in the same transaction, so every write behind it that carries the
old fence is refused with `REFUSED_FENCE`; the revision given with the refusal is the new fence."""


class BackendError(Exception):
    """The store cannot be opened, has failed, or refused to read at a revision that it handed out."""


class RevisionGone(BackendError):
    """The revision was compacted while the tree was read at it. A later one can be read."""


@final
@mypyc_attr(acyclic=True)
class StoreEvent:
    """One key after one revision: its record if `is_put`; a deletion has no value, create_revision or lease.

    `version` counts the key's puts since it was created. Only an external store has to fill it in.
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
    """What a store in this process counts and times, for `mntr` and Prometheus.

    `checkpoint_revision` is that of the last checkpoint, `checkpoint_age_s` seconds ago; -1 if there was none yet.
    `slow_sync_count`: syncs of the log that took more than a second.
    `families` are the store's metrics, under etcd's names.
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
    """The fence key, the mod_revision with which this writer took over, and the value that names the writer. Keep one
    object as long as it holds: the backend caches what it builds from it by identity."""

    __slots__ = ("key", "revision", "value")

    def __init__(self, key: bytes, revision: int, value: bytes = b"") -> None:
        self.key: Final = key
        self.revision: Final = revision
        self.value: Final = value

    def __repr__(self) -> str:
        return f"Fence({self.key!r} at {self.revision})"


@mypyc_attr(allow_interpreted_subclasses=True)
class WriteToken:
    """Base of whatever stands for a write in flight (`plan.Plan`): handed in with it, handed back with its fate."""

    __slots__ = ()


@mypyc_attr(allow_interpreted_subclasses=True)
class BarrierToken(ABC):
    """Base of whatever waits for a linearizable barrier (`sync`)."""

    __slots__ = ()

    @abstractmethod
    def barrier_reached(self, revision: int) -> None:
        """The sink has been given every revision that was committed when the barrier was asked for."""

    @abstractmethod
    def barrier_dropped(self, reason: str) -> None:
        """No answer can be given: not the leader, stopping."""


@mypyc_attr(allow_interpreted_subclasses=True)
class RevisionSink(ABC):
    """Receives the revisions of any store, and the outcomes of this server's writes.

    Calls are direct, on the loop, and must not await; an exception out of one stops the store.
    """

    __slots__ = ()

    @abstractmethod
    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        """One whole revision that writes of ours have made, in their order: their plans know the changes. A revision
        decides several where the store was sent several at once."""

    @abstractmethod
    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None:
        """One whole revision that somebody else has made."""

    @abstractmethod
    def state_read(self, pairs: list[StoreEvent]) -> None:
        """A page of the store's state, which is read anew since its history is gone. `state_replaced` ends it."""

    @abstractmethod
    def state_replaced(self, revision: int) -> None:
        """All pages were handed over, and are the state as of this revision, the next that the sink knows."""

    @abstractmethod
    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        """The transaction went to its else branch. `reason` is `REFUSED_FENCE` or `REFUSED_SESSION`; for the latter
        `revision` is the new fence (the sink got that revision just before, as an event of the fence key without a
        token), else 0. Any other reason is the store's own error text: nothing was written, nothing moved the fence,
        so writes planned on top of this one may have gone through."""

    @abstractmethod
    def write_dropped(self, token: WriteToken, reason: str, is_decided: bool) -> None:
        """The write never reached the log (`is_decided`: it has surely no effect), or its fate is unknown."""

    @abstractmethod
    def batch_applied(self) -> None:
        """Nothing more comes for now: time to write to the sockets."""


@mypyc_attr(allow_interpreted_subclasses=True)
class FencedStoreListener(ABC):
    """Receives the notifications that only a `FencedBackend` sends. The rules of `RevisionSink` apply."""

    __slots__ = ()

    @abstractmethod
    def decision_applied(self, revision: int, events: list[StoreEvent], note: bytes) -> None:
        """Another server made this revision as the writer, and `note` describes it. The sink does not receive it.

        Without events the transaction changed nothing, and `revision` repeats the last one.
        """

    @abstractmethod
    def foreign_write_ordered(self, intervals: list[tuple[bytes, bytes]]) -> None:
        """The store will apply an etcd client's write after the writes submitted so far, and before later ones.

        The write may change the keys in `intervals`, which are pairs of key and range end as in etcd's requests.
        """

    @abstractmethod
    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        """Leases whose time is over. Returns those the sink takes care of (it closes their sessions, then revokes the
        lease); the store revokes the others. Reported again every few seconds until the lease is gone, so that one
        whose closing got lost is not forgotten."""

    @abstractmethod
    def write_state_changed(self, reason: str | None) -> None:
        """Writes are dropped for this reason until further notice (disk full, no leader); None: they go through."""

    @abstractmethod
    def backend_failed(self, error: BaseException) -> None:
        """The store has stopped for good; `serve` raises the same error."""


@mypyc_attr(allow_interpreted_subclasses=True)
class LeadershipListener(ABC):
    """Receives the changes of leader that this server's member observes."""

    __slots__ = ()

    @abstractmethod
    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        """`leader_id` is 0 if none is known. With `is_writer` this server may put the fence, until the next call."""


@mypyc_attr(allow_interpreted_subclasses=True)
class Backend(ABC):
    """A store with etcd's model: revisions, leases, linearizable barriers. How it is written to is the subclasses'.

    Life: `serve` runs in a task of the caller's group; `wait_writable` returns once writes go through; the caller calls
    the subclass's `subscribe`, then `load` at the revision that it returned; `stop` ends `serve`.
    """

    __slots__ = ()

    @abstractmethod
    async def serve(self) -> None:
        """Long-lived; returns after `stop`, raises when the store fails."""

    @abstractmethod
    async def wait_writable(self) -> None: ...

    def unavailable_reason(self) -> str:
        """Why the store can't be reached, as far as anybody knows. One that needs nobody else always can: empty."""
        return ""

    def is_catching_up(self) -> bool:
        """Whether the store is being sent a snapshot. One that has no other members never is."""
        return False

    def is_out_of_space(self) -> bool:
        """Whether writes are held up because one has found no room. A store without a disk always has room."""
        return False

    @abstractmethod
    async def stop(self) -> None:
        """Finish what is in flight, make it durable, close. Later writes are dropped."""

    @abstractmethod
    def load(self, prefix: bytes, revision: int, page: int) -> AsyncIterator[list[StoreEvent]]:
        """All keys under the prefix as of the revision, in key order, in lists of at most `page` keys.

        Raises RevisionGone if the store has forgotten the revision meanwhile."""

    @abstractmethod
    def revision(self) -> int:
        """The last revision applied here."""

    @abstractmethod
    def grant_lease(self, lease_id: int, ttl_s: int) -> None:
        """Decided before any write submitted after it. A lease that exists already stays as it is."""

    @abstractmethod
    def revoke_lease(self, lease_id: int) -> None:
        """Deletes the keys still attached to it. An unknown lease is no error."""

    @abstractmethod
    def renew_leases(self, lease_ids: Sequence[int]) -> None:
        """Each lease's time starts anew. Unknown ones are ignored."""

    def expiry_delay_ms(self) -> int:
        """How much of the recent time must not count as a client's silence, because the store's members were paused."""
        return 0

    def statistics(self) -> StoreStatistics | None:
        """What the store counts; None when it is somebody else's."""
        return None

    def reset_statistics(self) -> None:  # noqa: B027  # nothing to do for a store without facts
        """The summaries of `facts` begin anew."""

    @abstractmethod
    def request_barrier(self, token: BarrierToken) -> None: ...


@mypyc_attr(allow_interpreted_subclasses=True)
class FencedBackend(Backend):
    """A store that one writer at a time writes to. Its writes are decided in the order in which they were submitted."""

    __slots__ = ()

    @property
    @abstractmethod
    def member_id(self) -> int:
        """The id of this server's member. It is 0 while the member bootstraps, and final once the store is writable."""

    @abstractmethod
    def has_other_members(self) -> bool:
        """Whether the cluster has another member. Without one, no server reads notes and no other writer can exist."""

    @abstractmethod
    def subscribe(self, sink: RevisionSink, listener: FencedStoreListener, prefix: bytes) -> int:
        """Reports every later revision, with the events of the keys under the prefix. Returns the current revision."""

    @abstractmethod
    def watch_leadership(self, listener: LeadershipListener) -> None:
        """Reports the current leader and every change. Until this call the member avoids becoming the leader."""

    @abstractmethod
    def take_over(self, fence_key: bytes, value: bytes, token: WriteToken) -> None:
        """Put the fence key. The revision that the sink gets with the token is the fence."""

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
        """One transaction: if the fence holds and the session's key (when given) exists, then delete and put
        (key, value, lease); else, if the fence holds, put the fence key. No key may occur twice. Other bridges hear the
        note with the revision."""


@final
class EnsembleMember:
    """One member, as the store's table has it. `name` is empty until it has started once."""

    __slots__ = ("is_learner", "member_id", "name", "peer_urls")

    def __init__(self, member_id: int, name: str, peer_urls: tuple[str, ...], *, is_learner: bool) -> None:
        self.member_id: Final = member_id
        self.name: Final = name
        self.peer_urls: Final = peer_urls
        self.is_learner: Final = is_learner


@final
class Follower:
    """Another member, as the leader sees it. `is_synced`: it has what the leader has, but for what is on its way.
    `is_recently_active`: it has answered within the last election timeout."""

    __slots__ = ("is_learner", "is_recently_active", "is_synced", "member_id")

    def __init__(self, member_id: int, *, is_learner: bool, is_recently_active: bool, is_synced: bool) -> None:
        self.member_id: Final = member_id
        self.is_learner: Final = is_learner
        self.is_recently_active: Final = is_recently_active
        self.is_synced: Final = is_synced


class MembershipRefused(Exception):
    """A membership change failed. `is_retryable`: for want of members that are there and keep up.

    The members stay as they are, unless `is_undecided`: then the change may have been applied, or may still be.
    """

    def __init__(self, reason: str, *, is_retryable: bool, is_undecided: bool = False) -> None:
        super().__init__(reason)
        self.is_undecided = is_undecided
        self.is_retryable = is_retryable


@mypyc_attr(allow_interpreted_subclasses=True)
class EnsembleListener(ABC):
    """Receives the messages of the other servers of an ensemble."""

    __slots__ = ()

    @abstractmethod
    def data_received(self, member_id: int, data: bytes) -> None:
        """From the bridge beside that member, in order and once between two calls of `connection_lost`."""

    @abstractmethod
    def connection_lost(self, member_id: int) -> None:
        """What was on its way in either direction may be lost. Both sides hear it before any later data."""


@mypyc_attr(allow_interpreted_subclasses=True)
class Ensemble(ABC):
    """The other members, as far as a bridge has to do with them."""

    __slots__ = ()

    @property
    @abstractmethod
    def member_id(self) -> int:
        """The id of this server's member; see `FencedBackend.member_id`."""

    @property
    @abstractmethod
    def leader_id(self) -> int:
        """0: none is known."""

    @abstractmethod
    def cut_off_ms(self) -> int:
        """For how long this member has heard neither a leader nor a majority. Its own pauses do not count."""

    @abstractmethod
    def is_stranded(self) -> bool:
        """Whether waiting for writes in flight is futile: all that is committed is applied, and no quorum is left."""

    @abstractmethod
    def relies_on_survivors(self) -> bool:
        """Whether a voter's connection has ended, and those that stand still make a majority."""

    @abstractmethod
    def is_connected(self, member_id: int) -> bool:
        """Whether this member has a connection to that one now, or is that one."""

    @abstractmethod
    def log_positions(self) -> tuple[int, int]:
        """Up to where the log is applied here, and up to where it is known to be committed, by whatever leader."""

    @abstractmethod
    def read_state(self, prefix: bytes, revision: int) -> Iterator[list[StoreEvent]]:
        """As `Backend.load`, but in one turn of the loop: in the next, a leader may be there and replace it."""

    @abstractmethod
    def members(self) -> list[EnsembleMember]:
        """All, this one included, in the order of their ids."""

    @abstractmethod
    async def add_member(self, peer_urls: Sequence[str], is_learner: bool) -> None:
        """It may come from now on. Raises MembershipRefused, as do the next four."""

    @abstractmethod
    def check_removal(self, member_id: int) -> None:
        """Whether the others could do without it now. It changes nothing."""

    @abstractmethod
    async def remove_member(self, member_id: int) -> None:
        """It is none any more, and can't come back."""

    @abstractmethod
    async def update_member(self, member_id: int, peer_urls: Sequence[str]) -> None:
        """The others find it there from now on."""

    @abstractmethod
    async def promote_member(self, member_id: int) -> None:
        """A learner that keeps up gets a vote."""

    @abstractmethod
    def followers(self) -> list[Follower]:
        """The others, on the leader; nobody knows elsewhere, and the list is empty."""

    @abstractmethod
    def proposal_bytes(self) -> tuple[int, int, int]:
        """The last write to the log, the shortest and the longest; -1 before there was one."""

    @abstractmethod
    def join(self, listener: EnsembleListener) -> None:
        """Passes the other servers' messages to the listener from now on."""

    @abstractmethod
    def send(self, member_id: int, data: bytes) -> bool:
        """To the bridge beside that member. False: there is no connection or too much waits, and nothing was sent."""
