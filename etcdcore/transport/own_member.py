"""The interface through which the transport queries and notifies the local member, on the member's event loop."""

from abc import ABC, abstractmethod
from collections.abc import Container, Sequence

from mypy_extensions import mypyc_attr

from etcdcore.apply.members import ClusterMember
from etcdcore.raft.messages import Message
from etcdcore.snapshot.ports import SnapshotPort
from etcdcore.transport.hello import Identity
from etcdcore.types import MemberId


@mypyc_attr(allow_interpreted_subclasses=True)
class OwnMember(ABC):
    """The local member as the transport sees it. No method may raise or block."""

    @abstractmethod
    def identity(self) -> Identity:
        """Returns the ids and URLs that the member presents to peers. Called when the transport starts serving."""

    @property
    @abstractmethod
    def snapshots(self) -> SnapshotPort | None:
        """The interface for reading and writing the member's snapshots, or None if the member supports none."""

    @abstractmethod
    def members(self) -> Sequence[ClusterMember]:
        """Returns all cluster members that the local member knows, including itself."""

    @abstractmethod
    def removed(self) -> Container[int]:
        """Returns the ids of the members that have been removed from the cluster."""

    @abstractmethod
    def messages_received(self, messages: Sequence[Message]) -> None:
        """Receives messages from one peer, in arrival order."""

    @abstractmethod
    def peer_unreachable(self, member_id: MemberId) -> None:
        """Called when messages to the peer were lost."""

    @abstractmethod
    def snapshot_sent(self, member_id: MemberId, is_delivered: bool) -> None:
        """Called once for each snapshot message, with the outcome of its transfer."""

    @abstractmethod
    def peer_data_received(self, member_id: MemberId, data: bytes) -> None:
        """Receives the data that the peer passed to `PeerTransport.send_data`.

        Data arrives in order and without duplicates, and any loss is reported through `peer_lost`.
        """

    @abstractmethod
    def peer_lost(self, member_id: MemberId) -> None:
        """Called when data in flight to or from the peer is lost."""

    def excuses_silence(self) -> bool:
        """Returns True if connections to peers that do not answer pings should stay open for now.

        That is the case after this member took long to apply a log entry. The peers are probably too busy applying the
        same entry to answer.
        """
        return False

    @abstractmethod
    def was_removed(self) -> None:
        """Called when a peer reports that this member has been removed from the cluster."""
