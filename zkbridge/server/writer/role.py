"""The writer role, which a server holds from the moment its write of the fence key is applied.

    IDLE --may write--> TAKING --fence applied--> HELD
      ^                    ^---dropped, or an etcd client has changed the fence
      '---- may no longer write, from any state

On the embedded store, the server whose member leads may write. The member of a standalone server always leads. Only
the writer expires sessions, deletes containers and repairs parents.

Invariants:
1. The writer tasks begin when the role is held, and end as soon as it is lost.
2. At most one take-over (a write of the fence key) is in flight, and each has a unique value.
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
    """A component that is notified when this server starts or stops being the writer."""

    __slots__ = ()

    @abstractmethod
    def writer_began(self) -> None:
        """Called when this server has become the writer."""

    @abstractmethod
    def writer_ended(self) -> None:
        """Called when this server has lost the writer role or stopped acquiring it. Nothing may be submitted."""

    def writes_resumed(self) -> None:
        """Called on the writer when the store accepts writes again after its disk was full."""
        return


@mypyc_attr(allow_interpreted_subclasses=True)
class WriterRole(ABC):
    """Decides when this server may write. Its writer tasks begin and end accordingly."""

    @abstractmethod
    async def acquire(self) -> bool:
        """Becomes a writer, or learns which server is. Returns False if the store dropped the attempt.

        The replica must be loaded.
        """


_FENCE_VALUE: Final = Struct("<QQI")  # member id, nonce of the process, number of the take-over


def writer_of(fence_value: bytes) -> int:
    """Returns the member id of the writer that wrote this fence, or 0 if the value is not a fence's."""
    return int(_FENCE_VALUE.unpack(fence_value)[0]) if len(fence_value) == _FENCE_VALUE.size else 0


@final
class WritePermit:
    """A shared flag that is set while this server's member leads, so that it may write. Only the role changes it."""

    __slots__ = ("may_write",)

    def __init__(self) -> None:
        self.may_write = False

    def change(self, *, may_write: bool) -> None:
        self.may_write = may_write


@final
class FencedRole(WriterRole):
    """Acquires the writer role by writing the fence key. It begins and ends `tasks` in the given order."""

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
        """Writes the fence key if this server may write. The role is held once that write is applied."""
        if self._permit.may_write and not self._is_taking and not self._is_held:  # I2
            self._is_taking = True
            self._is_known.clear()
            self._take_over_count += 1
            self._committer.take_over(_FENCE_VALUE.pack(self._backend.member_id, self._nonce, self._take_over_count))

    async def acquire(self) -> bool:
        self.take_over()
        await self._is_known.wait()
        return self._is_held or not self._permit.may_write

    def fence_applied(self, token: WriteToken, revision: int) -> None:
        """Begins the writer tasks, now that the store has applied this server's fence, unless it no longer leads."""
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
        """Records that the store did not write the fence, and wakes `acquire` so that its caller retries."""
        self._is_taking = False
        self._is_known.set()

    def check_fence(self) -> None:
        """Takes the fence back if the committer has lost it while the role is held, as after an etcd client's write."""
        if self._is_held and self._committer.is_deposed:
            self._take_back()

    def fence_seen(self, value: bytes) -> None:
        """Takes the fence back if another value has replaced it while the role is held.

        Followers cannot find the writer under a foreign value, and no refused write of this server may ever reveal the
        change.
        """
        if self._is_held and value != self._committer.fence_value:
            self._committer.lose_fence()
            self._take_back()

    def _take_back(self) -> None:
        _log.warning("fence_moved", reason="an etcd client wrote the fence key, or wrote to the tree of a full store")
        self._end_tasks()
        self.take_over()

    def store_writable(self) -> None:
        """Retries a dropped take-over and resumes the writer tasks, now that the store accepts writes again."""
        self.store_progressed()
        if self._is_held:
            for task in self._tasks:
                task.writes_resumed()

    def store_progressed(self) -> None:
        """Restores the fence if an overloaded store has dropped a take-over or cost the committer its fence.

        The feed calls this after each batch, because there is no notification that an overload has ended.
        """
        self.check_fence()
        if self._take_over_count:
            self.take_over()

    # Changes of leader

    def is_under(self, fence_value: bytes) -> bool:
        """Returns whether this is the server's current fence, which others may apply before this server does."""
        return self._permit.may_write and fence_value == self._committer.fence_value

    def may_begin(self) -> None:
        """Starts a take-over, because this server's member leads and has applied all earlier entries."""
        if not self._permit.may_write:
            self._permit.change(may_write=True)
            self.take_over()

    def must_end(self) -> None:
        """Gives up the role, because this server's member no longer leads. Writes in flight are still decided."""
        if self._permit.may_write:
            self._permit.change(may_write=False)
            self._committer.lose_fence()
            self._end_tasks()  # Requests may also be waiting for a take-over in flight.

    def other_leads(self) -> None:
        """Ends the wait in `acquire`, because another server is the writer or is about to be."""
        self._is_known.set()

    def _end_tasks(self) -> None:
        self._is_held = False
        for task in self._tasks:
            task.writer_ended()
