"""The interface through which the transport reads a snapshot on the leader and writes it on the receiving member.

On the leader, the transport calls `open_source`, sends the source's message and bytes, and reports the outcome to Raft.
On the receiver, it calls `open_sink` with that message, writes the bytes from the sink's `offset` on, calls `finish`,
and passes the message to Raft.

If the connection breaks, both members keep the snapshot data for a while. When Raft retries, the transfer resumes where
it stopped. All calls run on the member's event loop.
"""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr

from etcdcore.raft.messages import Message


class SnapshotBroken(Exception):
    """A snapshot cannot be sent or received completely. The text gives the cause. Raft retries later."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SnapshotSource(ABC):
    """Reads the bytes of one snapshot, for sending to one member."""

    @property
    @abstractmethod
    def message(self) -> Message:
        """The snapshot message to send in place of the one that Raft produced.

        It carries the log index of the state that is actually sent, which may differ from the index in Raft's message.
        """

    @abstractmethod
    async def read(self, offset: int, bytes_max: int) -> bytes:
        """Returns up to `bytes_max` bytes of the snapshot from `offset` on, or empty bytes at the end.

        Waits if those bytes are not written yet. Raises SnapshotBroken.
        """

    @abstractmethod
    def close(self) -> None:
        """Ends this reader's use of the snapshot file, so that the file can be deleted later."""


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
        """Ends this transfer. If `finish` was not called, a later transfer may resume the same snapshot."""


@mypyc_attr(allow_interpreted_subclasses=True)
class SnapshotPort(ABC):
    """Lets the transport read a member's outgoing snapshots and write its incoming ones."""

    @abstractmethod
    def open_source(self, message: Message) -> SnapshotSource | None:
        """Opens a reader for the snapshot that Raft's `message` asks to send. Returns None if none can be made now."""

    @abstractmethod
    def open_sink(self, message: Message) -> SnapshotSink | None:
        """Opens a writer for the snapshot that the leader announces in `message`.

        Returns None if this member does not need the snapshot or cannot receive it now.
        """
