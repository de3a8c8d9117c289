"""Decides when this server may write to the store. A server that may write is called the writer.

With an embedded store, only the Raft leader may write. A new leader first writes a unique value, which contains its
member id, to a special etcd key (the fence key). That write is called a take-over. A server has three states:

- Not the leader. A server returns to this state whenever it loses the leadership.
- Taking over: the server is the leader, but its take-over is not applied yet. A failed take-over is retried.
- The writer: the take-over is applied. If an etcd client changes the fence key, the server takes over again.

A standalone server is always the leader. Only the writer expires sessions, deletes containers and repairs pzxids that
are out of date in the store.

Invariants:
1. Each `WriterTask` begins when this server becomes the writer, and ends as soon as the server stops being the writer.
2. At most one take-over is in flight, and each take-over writes a unique value.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Sequence
from struct import Struct
from typing import Final, final

import structlog
from mypy_extensions import mypyc_attr, trait

from zkbridge.backend.interface import FencedBackend, WriteToken
from zkbridge.commit.ordered import OrderedCommitter

_log = structlog.get_logger()


@trait
@mypyc_attr(allow_interpreted_subclasses=True)
class WriterTask:
    """A component that is notified when this server gains or loses the right to write to the store.

    In an ensemble, only the leader has that right.
    """

    __slots__ = ()

    @abstractmethod
    def writer_began(self) -> None:
        """Called when this server may start writing to the store. In an ensemble, it has become the leader."""

    @abstractmethod
    def writer_ended(self) -> None:
        """Called when this server may no longer write to the store. The method must not submit a write.

        The call can also come without a preceding `writer_began`, if a new leader is deposed before it could write.
        """

    def writes_resumed(self) -> None:
        """Called when the store accepts this server's writes again after the disk was full."""
        return


@mypyc_attr(allow_interpreted_subclasses=True)
class WriterRole(ABC):
    """Decides when this server may write to the store, and notifies each `WriterTask` of a change."""

    @abstractmethod
    async def acquire(self) -> bool:
        """Tries to obtain the right to write to the store. Call this only after the tree is loaded.

        Returns True once this server has that right, or another server is known to be the leader. Returns False if the
        attempt has failed, in which case the caller can try again.
        """


_FENCE_VALUE: Final = Struct("<QQI")  # member id, nonce of the process, number of the take-over


def writer_of(fence_value: bytes) -> int:
    """Returns the leader's Raft member id from a value of the fence key, or 0 if the value is malformed.

    The fence key is the etcd key to which each new leader writes its id.
    """
    return int(_FENCE_VALUE.unpack(fence_value)[0]) if len(fence_value) == _FENCE_VALUE.size else 0


@final
class WritePermit:
    """Holds `may_write`, which is True while this server is the Raft leader. Only `FencedRole` changes the value."""

    __slots__ = ("may_write",)

    def __init__(self) -> None:
        self.may_write = False

    def change(self, *, may_write: bool) -> None:
        self.may_write = may_write


@final
class FencedRole(WriterRole):
    """Makes the Raft leader the only server that may write, by writing the leader's id to an etcd key (the fence).

    The `tasks` are notified in the given order when this server gains or loses the right to write.
    """

    def __init__(
        self,
        backend: FencedBackend,
        committer: OrderedCommitter,
        permit: WritePermit,
        tasks: Sequence[WriterTask],
        nonce: int,
    ) -> None:
        self._committer: Final = committer
        self._permit: Final = permit
        self._tasks: Final = list(tasks)
        self._backend: Final = backend
        self._nonce: Final = nonce
        self._take_over_count = 0
        self._is_taking = False
        self._is_known: Final = asyncio.Event()
        self._is_held = False

    def take_over(self) -> None:
        """Claims the right to write to the store, if this server is the Raft leader and has not claimed it yet.

        The claim is a write of this server's id to a special etcd key, the fence key. The server submits no other write
        until the claim is applied.
        """
        if self._permit.may_write and not self._is_taking and not self._is_held:  # invariant 2
            self._is_taking = True
            self._is_known.clear()
            self._take_over_count += 1
            self._committer.take_over(_FENCE_VALUE.pack(self._backend.member_id, self._nonce, self._take_over_count))

    async def acquire(self) -> bool:
        self.take_over()
        await self._is_known.wait()
        return self._is_held or not self._permit.may_write

    def fence_applied(self, token: WriteToken, revision: int) -> None:
        """Called when the store has applied the write with which this new leader claims the right to write.

        The server then starts writing, unless it has lost the leadership meanwhile.
        """
        assert self._committer.fence_taken(token, revision), "a token that is not a plan must be a take-over"
        self._is_taking = False
        if not self._permit.may_write:
            self._committer.lose_fence()
            return
        self._is_held = True
        self._is_known.set()
        _log.info("writer_took_over", revision=revision)
        for task in self._tasks:
            task.writer_began()

    def fence_dropped(self) -> None:
        """Called when the write with which this new leader claims the right to write has failed.

        `acquire` then returns False, so that its caller can try again.
        """
        self._is_taking = False
        self._is_known.set()

    def check_fence(self) -> None:
        """Claims the right to write again, if this server has lost that right although it is still the Raft leader.

        That happens, for example, if an etcd client overwrites the fence key, which holds the leader's id.
        """
        if self._is_held and self._committer.is_deposed:
            self._take_back()

    def fence_seen(self, value: bytes) -> None:
        """Called with the current value of the fence key, the etcd key that holds the leader's id.

        If this server is the leader and an etcd client has overwritten the key, the server writes its id again.
        """
        # The leader cannot rely on a failed write to detect the change, since it may have nothing to write. The
        # followers need the key to know where to forward their writes.
        if self._is_held and value != self._committer.fence_value:
            self._committer.lose_fence()
            self._take_back()

    def _take_back(self) -> None:
        _log.warning("fence_moved", reason="an etcd client wrote the fence key, or wrote to the tree of a full store")
        self._end_tasks()
        self.take_over()

    def store_writable(self) -> None:
        """Called when the disk is no longer full. Notifies each `WriterTask` that it can write again.

        If this leader lost its right to write while the disk was full, it first claims that right again.
        """
        self.store_progressed()
        if self._is_held:
            for task in self._tasks:
                task.writes_resumed()

    def store_progressed(self) -> None:
        """Claims the right to write again, if this leader lost it because the overloaded store dropped writes.

        The store does not report the end of an overload, so this method is called after each batch of applied
        revisions.
        """
        self.check_fence()
        if self._take_over_count:
            self.take_over()

    # Changes of leader

    def is_under(self, fence_value: bytes) -> bool:
        """Returns True if this server is the leader and `fence_value` is its latest value for the fence key.

        The fence key is the etcd key to which each new leader writes a unique value. Followers send that value with
        forwarded requests, to identify the intended leader. The value matches even while the leader's write of it is
        still in flight.
        """
        return self._permit.may_write and fence_value == self._committer.fence_value

    def may_begin(self) -> None:
        """Claims the right to write to the store.

        Called when this server has become the Raft leader and has applied all earlier log entries.
        """
        if not self._permit.may_write:
            self._permit.change(may_write=True)
            self.take_over()

    def must_end(self) -> None:
        """Stops writing, because this server is no longer the Raft leader. Writes in flight still get their results."""
        if self._permit.may_write:
            self._permit.change(may_write=False)
            self._committer.lose_fence()
            self._end_tasks()  # Requests may also be waiting for a take-over in flight.

    def other_leads(self) -> None:
        """Called when another server is known to be the leader. Wakes a caller that waits in `acquire`."""
        self._is_known.set()

    def _end_tasks(self) -> None:
        self._is_held = False
        for task in self._tasks:
            task.writer_ended()
