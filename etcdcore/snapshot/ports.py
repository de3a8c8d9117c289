"""The interface between a member's snapshots and the transport: the leader reads a source, the receiver writes a sink.

    leader:   Raft's message -> open_source -> send `source.message` and the bytes -> report the outcome to the driver
    receiver: `source.message` -> open_sink -> bytes from `sink.offset` on -> finish -> pass the message to Raft

All calls run on the member's loop. A broken connection only costs time: the copy and the received part are kept for a
while, Raft retries, and the next sink for the same snapshot resumes at its offset.
"""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr

from etcdcore.raft.messages import Message


class SnapshotBroken(Exception):
    """A snapshot cannot be sent or received completely. The text gives the cause. Raft retries later."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SnapshotSource(ABC):
    """The stream of one snapshot, for one receiver."""

    @property
    @abstractmethod
    def message(self) -> Message:
        """The message to send instead of Raft's own. It names the index of the copied state, which may differ."""

    @abstractmethod
    async def read(self, offset: int, bytes_max: int) -> bytes:
        """Returns bytes of the stream from `offset` on, and waits if they are not written yet. Empty bytes mark the
        end.

        Raises SnapshotBroken.
        """

    @abstractmethod
    def close(self) -> None:
        """Releases the source."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SnapshotSink(ABC):
    """Receives the stream of one snapshot."""

    @property
    @abstractmethod
    def offset(self) -> int:
        """The number of bytes already received. The sender continues from there."""

    @abstractmethod
    async def write(self, data: bytes) -> None:
        """Appends the next piece of the stream, of any size. Raises SnapshotBroken."""

    @abstractmethod
    async def finish(self) -> None:
        """Verifies and syncs the complete snapshot. The caller then notifies Raft. Raises SnapshotBroken."""

    @abstractmethod
    def close(self) -> None:
        """Releases the sink. If `finish` was not called, another sink may resume the snapshot."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SnapshotPort(ABC):
    """Opens the sources and sinks of a member's snapshots, for the transport."""

    @abstractmethod
    def open_source(self, message: Message) -> SnapshotSource | None:
        """Opens the stream for Raft's snapshot message. Returns None if no copy can be made now."""

    @abstractmethod
    def open_sink(self, message: Message) -> SnapshotSink | None:
        """Opens a sink for a source's message. Returns None if the snapshot is not needed or cannot be taken now."""
