"""The interfaces through which the Raft driver does all I/O: log, peers, clock and scheduling.

The member and the simulators implement these interfaces. Every call returns at once. Slow work reports its completion
later, by calling the driver.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence

from mypy_extensions import mypyc_attr

from etcdcore.errors import CoreError
from etcdcore.raft.messages import Entry, HardState, Message, Snapshot, SnapshotMeta
from etcdcore.types import LogIndex, MemberId


@mypyc_attr(allow_interpreted_subclasses=True)
class LogPort(ABC):
    """The write-ahead log.

    The caller gives each write an increasing sequence number, `token`. The log passes that number to `Driver.durable`
    once the write is durable.
    """

    __slots__ = ()

    @abstractmethod
    def append(self, entries: Sequence[Entry], hard_state: HardState | None, must_sync: bool, token: int) -> None:
        """Queues entries and hard state for writing. Without `must_sync` they may wait for a later write that syncs."""

    @abstractmethod
    def append_snapshot(self, meta: SnapshotMeta, is_installed: bool, token: int) -> None:
        """Queues a record of a snapshot's position.

        `is_installed` means that the snapshot came from the leader and replaces the log.
        """

    @abstractmethod
    def release_before(self, index: LogIndex) -> None:
        """Deletes the log segments that hold only entries before `index`, once all earlier writes are durable."""


@mypyc_attr(allow_interpreted_subclasses=True)
class PeersPort(ABC):
    """The transport to the other members. Messages may be lost, late or repeated.

    The receiving member passes each message to `Driver.step`.
    """

    __slots__ = ()

    @abstractmethod
    def send(self, messages: Sequence[Message]) -> None:
        """Sends messages. An unreachable peer or an undelivered snapshot is reported to the driver later."""

    @abstractmethod
    def send_data(self, member_id: MemberId, data: bytes) -> bool:
        """Sends data to a peer's `RevisionListener.peer_data_received`. Returns False if nothing was sent."""

    def takes_peers(self) -> bool:
        """Returns whether this member has a port on which peers can connect."""
        return True

    def connected_s(self, member_id: MemberId) -> float:
        """Returns how long the peer has been connected without a break, or a negative number if it is disconnected."""
        return float("inf")

    def is_connected(self, member_id: MemberId) -> bool:
        """Returns whether the peer is connected now."""
        return self.connected_s(member_id) >= 0

    def members_changed(self) -> None:
        """Called after a membership change or a snapshot was applied."""
        return


@mypyc_attr(allow_interpreted_subclasses=True)
class Clock(ABC):
    """A monotonic clock. It never goes back, and a jump of the wall clock does not move it."""

    __slots__ = ()

    @abstractmethod
    def now_s(self) -> float:
        """Returns the seconds since an arbitrary fixed moment."""

    def now_ms(self) -> int:
        """Returns `now_s` in whole milliseconds, the unit in which leases and auth tokens expire."""
        return int(self.now_s() * 1000)


@mypyc_attr(allow_interpreted_subclasses=True)
class Host(ABC):
    """The owner of a Raft `Driver`. It schedules the driver's work and receives the driver's notifications.

    After calling `want_flush` or `want_apply`, the driver does not call that method again until the scheduled work has
    run.
    """

    __slots__ = ()

    @abstractmethod
    def want_flush(self) -> None:
        """Schedules `Driver.run_flush` for the next event-loop iteration."""

    @abstractmethod
    def want_apply(self) -> None:
        """Schedules `Driver.run_apply` for the next event-loop iteration."""

    @abstractmethod
    def progressed(self) -> None:
        """Called when entries were applied, the leader changed, the log's disk filled up or the member failed."""

    @abstractmethod
    def refusal_changed(self) -> None:
        """Called when the member starts or stops refusing commands, or queuing them because it has no leader."""

    @abstractmethod
    def apply_was_slow(self, index: LogIndex, took_s: float) -> None:
        """Called when applying an entry took longer than `MemberConfig.slow_apply_s`."""

    @abstractmethod
    def committed(self) -> None:
        """Called after each attempt to commit the storage engine's open transaction."""

    @abstractmethod
    def has_snapshot(self, snapshot: Snapshot) -> bool:
        """Returns whether the snapshot's state has been received completely and is durable."""

    @abstractmethod
    def install_snapshot(self, snapshot: Snapshot) -> None:
        """Starts replacing the store with the snapshot's contents, and calls `Driver.snapshot_installed` when done."""

    @abstractmethod
    def membership_changed(self, change: bytes, error: CoreError | None) -> None:
        """Called when a membership change was applied, or was refused with `error`.

        `change` is the encoded MemberChange. It is empty if a snapshot has replaced the membership.
        """
