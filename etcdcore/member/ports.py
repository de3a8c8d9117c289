"""The interfaces through which the driver acts: log, peers, clock and host. The member and simulators implement them.

Every call returns at once. Slow work reports its completion later, by calling the driver.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence

from mypy_extensions import mypyc_attr

from etcdcore.errors import CoreError
from etcdcore.raft.messages import Entry, HardState, Message, Snapshot, SnapshotMeta
from etcdcore.types import LogIndex, MemberId


@mypyc_attr(allow_interpreted_subclasses=True)
class LogPort(ABC):
    """The write-ahead log. It calls `Driver.durable` with increasing tokens as the writes become durable."""

    __slots__ = ()

    @abstractmethod
    def append(self, entries: Sequence[Entry], hard_state: HardState | None, must_sync: bool, token: int) -> None:
        """Queues entries and hard state. Without `must_sync` they may wait for the next write that has it."""

    @abstractmethod
    def append_snapshot(self, meta: SnapshotMeta, is_installed: bool, token: int) -> None:
        """Queues a snapshot marker. `is_installed` means that the snapshot is the leader's and replaces the log."""

    @abstractmethod
    def release_before(self, index: LogIndex) -> None:
        """Deletes the log segments that hold only entries before `index`, once all earlier writes are durable."""


@mypyc_attr(allow_interpreted_subclasses=True)
class PeersPort(ABC):
    """The transport to the other members. Messages may be lost, late or repeated; they arrive at `Driver.step`."""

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
        """Returns `now_s` in whole milliseconds, the unit of leases and tokens."""
        return int(self.now_s() * 1000)


@mypyc_attr(allow_interpreted_subclasses=True)
class Host(ABC):
    """The driver's owner, which schedules its work and receives its notifications.

    The driver repeats `want_flush` or `want_apply` only after the requested call has run.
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
        """Called when `WriteState.refusal` changed, or commands began or ceased to wait for a leader."""

    @abstractmethod
    def apply_was_slow(self, index: LogIndex, took_s: float) -> None:
        """Called when applying an entry took longer than `MemberConfig.slow_apply_s`."""

    @abstractmethod
    def committed(self) -> None:
        """Called after each attempt to commit the engine's batch."""

    @abstractmethod
    def has_snapshot(self, snapshot: Snapshot) -> bool:
        """Returns whether the snapshot's state has been received completely and is durable."""

    @abstractmethod
    def install_snapshot(self, snapshot: Snapshot) -> None:
        """Starts replacing the applied state with the snapshot's. The host calls `Driver.snapshot_installed` later."""

    @abstractmethod
    def membership_changed(self, change: bytes, error: CoreError | None) -> None:
        """Called when a membership change was applied, or refused with `error`. `change` is empty after a snapshot."""
