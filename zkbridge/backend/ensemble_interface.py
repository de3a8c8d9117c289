"""The interface to a server's ensemble: the Raft members, their status, and messages between servers."""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import StoreEvent


@final
class EnsembleMember:
    """An entry of the Raft cluster's member list. `name` is empty until the member has started for the first time."""

    __slots__ = ("is_learner", "member_id", "name", "peer_urls")

    def __init__(self, member_id: int, name: str, peer_urls: tuple[str, ...], *, is_learner: bool) -> None:
        self.member_id: Final = member_id
        self.name: Final = name
        self.peer_urls: Final = peer_urls
        self.is_learner: Final = is_learner


@final
class Follower:
    """The replication status of one follower or learner, as the Raft leader sees it.

    `is_synced` means that the follower has the leader's whole log, except for entries in flight. `is_recently_active`
    means that the follower has responded within the last election timeout.
    """

    __slots__ = ("is_learner", "is_recently_active", "is_synced", "member_id")

    def __init__(self, member_id: int, *, is_learner: bool, is_recently_active: bool, is_synced: bool) -> None:
        self.member_id: Final = member_id
        self.is_learner: Final = is_learner
        self.is_recently_active: Final = is_recently_active
        self.is_synced: Final = is_synced


class MembershipRefused(Exception):
    """A change of the Raft membership failed.

    `is_retryable` means that a retry may succeed once enough members are running and have caught up. `is_undecided`
    means that the change may have been applied, or may still be applied. Otherwise the membership is unchanged.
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
        """Delivers data that the server `member_id` sent.

        Data arrives in order and exactly once, as long as `connection_lost` is not called.
        """

    @abstractmethod
    def connection_lost(self, member_id: int) -> None:
        """Reports that the connection to `member_id` broke, so data in flight in either direction may be lost.

        The servers at both ends get this call before they receive any later data.
        """


@mypyc_attr(allow_interpreted_subclasses=True)
class Ensemble(ABC):
    """A server's access to its ensemble: the Raft status, membership changes, and messages to the other servers."""

    __slots__ = ()

    @property
    @abstractmethod
    def member_id(self) -> int:
        """This server's Raft member id. It is 0 until the server has formed or joined the cluster."""

    @property
    @abstractmethod
    def leader_id(self) -> int:
        """The member id of the current leader, or 0 if none is known."""

    @abstractmethod
    def cut_off_ms(self) -> int:
        """Returns how long this server has been out of contact with the leader.

        On the leader, returns the time without contact with a majority. Time during which this process was paused does
        not count.
        """

    @abstractmethod
    def is_stranded(self) -> bool:
        """Returns True if this server has lost its quorum and has applied all committed entries.

        Its writes in flight then cannot complete.
        """

    @abstractmethod
    def relies_on_survivors(self) -> bool:
        """Returns True if this server has lost its connection to a voter, but still reaches a majority of voters."""

    @abstractmethod
    def is_connected(self, member_id: int) -> bool:
        """Returns True if `member_id` is this server, or a member to which this server is connected now."""

    @abstractmethod
    def log_positions(self) -> tuple[int, int]:
        """Returns this member's applied index, and the highest commit index that any leader has reported to it."""

    @abstractmethod
    def read_state(self, prefix: bytes, revision: int) -> Iterator[list[StoreEvent]]:
        """Yields all keys under the prefix as of the revision, in pages. It is the synchronous form of `Backend.load`.

        The caller must read all pages within one event-loop iteration, because a snapshot from the leader may replace
        the store afterwards.
        """

    @abstractmethod
    def members(self) -> list[EnsembleMember]:
        """Returns all members, including this one, ordered by id."""

    @abstractmethod
    async def add_member(self, peer_urls: Sequence[str], is_learner: bool) -> None:
        """Adds a member, which may then join the cluster. Raises MembershipRefused."""

    @abstractmethod
    def check_removal(self, member_id: int) -> None:
        """Checks that the cluster would still work if `member_id` were removed now. Raises MembershipRefused if not."""

    @abstractmethod
    async def remove_member(self, member_id: int) -> None:
        """Removes a member permanently. Raises MembershipRefused."""

    @abstractmethod
    async def update_member(self, member_id: int, peer_urls: Sequence[str]) -> None:
        """Changes the URLs at which the other members reach a member. Raises MembershipRefused."""

    @abstractmethod
    async def promote_member(self, member_id: int) -> None:
        """Promotes a learner to a voter. The learner must have caught up. Raises MembershipRefused."""

    @abstractmethod
    def followers(self) -> list[Follower]:
        """Returns the status of the other members if this member is the leader, and an empty list otherwise."""

    @abstractmethod
    def proposal_bytes(self) -> tuple[int, int, int]:
        """Returns the sizes of the last, the smallest and the largest write to the Raft log.

        All three are -1 before the first write.
        """

    @abstractmethod
    def join(self, listener: EnsembleListener) -> None:
        """Passes the other servers' messages to the listener from now on."""

    @abstractmethod
    def send(self, member_id: int, data: bytes) -> bool:
        """Sends data to the server `member_id`. Returns False if that server is not connected or the buffer is full."""
