"""The abstract ensemble that a server belongs to: its members, their Raft status, and messages between servers."""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import StoreEvent


@final
class EnsembleMember:
    """An entry of the store's membership table. `name` is empty until the member has started once."""

    __slots__ = ("is_learner", "member_id", "name", "peer_urls")

    def __init__(self, member_id: int, name: str, peer_urls: tuple[str, ...], *, is_learner: bool) -> None:
        self.member_id: Final = member_id
        self.name: Final = name
        self.peer_urls: Final = peer_urls
        self.is_learner: Final = is_learner


@final
class Follower:
    """The leader's view of another member.

    With `is_synced` the member has the leader's log, except for entries in flight. With `is_recently_active` it has
    responded within the last election timeout.
    """

    __slots__ = ("is_learner", "is_recently_active", "is_synced", "member_id")

    def __init__(self, member_id: int, *, is_learner: bool, is_recently_active: bool, is_synced: bool) -> None:
        self.member_id: Final = member_id
        self.is_learner: Final = is_learner
        self.is_recently_active: Final = is_recently_active
        self.is_synced: Final = is_synced


class MembershipRefused(Exception):
    """A membership change failed. With `is_retryable` it may succeed later, once enough members run and have caught up.

    The membership is unchanged, unless `is_undecided` is set. Then the change may have been applied, or may still be.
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
        """Delivers data from that member's server. Between `connection_lost` calls, it arrives in order and once."""

    @abstractmethod
    def connection_lost(self, member_id: int) -> None:
        """Reports that data in flight in either direction may be lost. Both servers get this call before any later
        data.
        """


@mypyc_attr(allow_interpreted_subclasses=True)
class Ensemble(ABC):
    """A server's access to its ensemble: the Raft status, membership changes, and messages to the other servers."""

    __slots__ = ()

    @property
    @abstractmethod
    def member_id(self) -> int:
        """The id of this server's member; see `FencedBackend.member_id`."""

    @property
    @abstractmethod
    def leader_id(self) -> int:
        """The member id of the current leader, or 0 if none is known."""

    @abstractmethod
    def cut_off_ms(self) -> int:
        """Returns how long this member has had no contact with a leader or a majority, not counting its own pauses."""

    @abstractmethod
    def is_stranded(self) -> bool:
        """Returns True if writes in flight cannot complete: all committed entries are applied and no quorum is left."""

    @abstractmethod
    def relies_on_survivors(self) -> bool:
        """Returns True if this member has lost its connection to a voter, but the connected voters are still a
        majority.
        """

    @abstractmethod
    def is_connected(self, member_id: int) -> bool:
        """Returns True if `member_id` is this member, or one that it is connected to now."""

    @abstractmethod
    def log_positions(self) -> tuple[int, int]:
        """Returns this member's applied index, and the highest commit index that any leader has reported to it."""

    @abstractmethod
    def read_state(self, prefix: bytes, revision: int) -> Iterator[list[StoreEvent]]:
        """Yields the same pages as `Backend.load`, but synchronously.

        The caller must read them in one event-loop iteration, since a leader's snapshot may replace the store in the
        next.
        """

    @abstractmethod
    def members(self) -> list[EnsembleMember]:
        """Returns all members, including this one, ordered by id."""

    @abstractmethod
    async def add_member(self, peer_urls: Sequence[str], is_learner: bool) -> None:
        """Adds a member, which may then join the cluster. Raises MembershipRefused."""

    @abstractmethod
    def check_removal(self, member_id: int) -> None:
        """Raises MembershipRefused if the cluster could not work without this member now. It changes nothing."""

    @abstractmethod
    async def remove_member(self, member_id: int) -> None:
        """Removes a member permanently. Raises MembershipRefused."""

    @abstractmethod
    async def update_member(self, member_id: int, peer_urls: Sequence[str]) -> None:
        """Changes the URLs at which the other members reach a member. Raises MembershipRefused."""

    @abstractmethod
    async def promote_member(self, member_id: int) -> None:
        """Makes a learner that has caught up a voter. Raises MembershipRefused."""

    @abstractmethod
    def followers(self) -> list[Follower]:
        """Returns the status of the other members if this member is the leader, and an empty list otherwise."""

    @abstractmethod
    def proposal_bytes(self) -> tuple[int, int, int]:
        """Returns the sizes of the last, the smallest and the largest write to the log. All are -1 before the first."""

    @abstractmethod
    def join(self, listener: EnsembleListener) -> None:
        """Passes the other servers' messages to the listener from now on."""

    @abstractmethod
    def send(self, member_id: int, data: bytes) -> bool:
        """Sends data to that member's server. Returns False if there is no connection or buffer space."""
