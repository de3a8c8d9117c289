"""The role of the writer: held by the one bridge that may put the tree's keys, from the moment its fence is applied.

    IDLE --may write--> TAKING --fence applied--> HELD       (only the writer ends sessions, reaps and settles)
      ^                    ^---dropped, or an etcd client has moved the fence
      '---- may write no more, from any state

On the embedded store, the server whose member leads may write. The member of a standalone server always leads.

Invariants:
1. Duties begin once the role is held and end at once when it is lost.
2. One take-over is on its way at a time, and each has a value of its own.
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
    """Something that only the writer does."""

    __slots__ = ()

    @abstractmethod
    def writer_began(self) -> None:
        """This bridge is the writer from now on."""

    @abstractmethod
    def writer_ended(self) -> None:
        """It is no more, or will not be: nothing may be submitted."""

    def writes_resumed(self) -> None:
        """The store has room again."""
        return


@mypyc_attr(allow_interpreted_subclasses=True)
class WriterRole(ABC):
    """Decides when this server may write. Its writer tasks begin and end accordingly."""

    @abstractmethod
    async def acquire(self) -> bool:
        """Becomes a writer, or learns which server is. Returns False if the store dropped the attempt.

        The replica must be loaded.
        """


_FENCE_VALUE: Final = Struct("<QQI")  # member, nonce of its bridge's start, number of the take-over


def writer_of(fence_value: bytes) -> int:
    """The member beside which the writer is, 0 if the fence does not say."""
    return int(_FENCE_VALUE.unpack(fence_value)[0]) if len(fence_value) == _FENCE_VALUE.size else 0


@final
class WritePermit:
    """Whether this bridge may be the writer. Only the role changes it."""

    __slots__ = ("may_write",)

    def __init__(self) -> None:
        self.may_write = False

    def change(self, *, may_write: bool) -> None:
        self.may_write = may_write


@final
class FencedRole(WriterRole):
    """Owner of the fence. `duties` begin and end with it, in their order."""

    def __init__(
        self,
        backend: FencedBackend,
        committer: OrderedCommitter,
        permit: WritePermit,
        duties: Sequence[WriterTask],
        nonce: int,
    ) -> None:
        self._committer: Final = committer
        self._permit: Final = permit
        self._duties: Final = list(duties)
        self._backend: Final = backend
        self._nonce: Final = nonce
        self._take_over_count = 0
        self._is_taking = False
        self._is_known: Final = asyncio.Event()
        self._is_held = False

    def take_over(self) -> None:
        """Puts the fence, if this bridge may; the role is held once that is applied."""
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
        """The store has applied the fence of this take-over."""
        assert self._committer.fence_taken(token, revision), "only a take-over has a token that is no plan"
        self._is_taking = False
        if not self._permit.may_write:
            self._committer.lose_fence()
            return
        self._is_held = True
        self._is_known.set()
        _log.info("writer_took_over", revision=revision)
        for duty in self._duties:
            duty.writer_began()

    def fence_dropped(self) -> None:
        """The store did not take it; whoever waits for it tries again."""
        self._is_taking = False
        self._is_known.set()

    def look_at_fence(self) -> None:
        """After a refusal. If the fence has moved though this bridge may write, an etcd client did it: it is taken
        back."""
        if self._is_held and self._committer.is_deposed:
            self._take_back()

    def fence_seen(self, value: bytes) -> None:
        """Other bridges don't know to whom they should turn under a fence that is no writer's, and no write of this one
        may ever be refused for it."""
        if self._is_held and value != self._committer.fence_value:
            self._committer.lose_fence()
            self._take_back()

    def _take_back(self) -> None:
        _log.warning("fence_moved", reason="an etcd client wrote the fence key, or wrote to the tree of a full store")
        self._end_duties()
        self.take_over()

    def store_writable(self) -> None:
        """The store takes writes again; it may have dropped a take-over meanwhile, the first one too."""
        self.store_progressed()
        if self._is_held:
            for duty in self._duties:
                duty.writes_resumed()

    def store_progressed(self) -> None:
        """The store may have dropped a take-over, or cost the committer its fence, since too many commands waited.
        Nobody else tells when that ends."""
        self.look_at_fence()
        if self._take_over_count:
            self.take_over()

    # Changes of leader

    def is_under(self, fence_value: bytes) -> bool:
        """Whether that is the fence of this role, applied here or on its way: others may have applied it before."""
        return self._permit.may_write and fence_value == self._committer.fence_value

    def may_begin(self) -> None:
        """This bridge's member leads, and has applied all that came before."""
        if not self._permit.may_write:
            self._permit.change(may_write=True)
            self.take_over()

    def must_end(self) -> None:
        """It leads no more. What is in flight is still decided."""
        if self._permit.may_write:
            self._permit.change(may_write=False)
            self._committer.lose_fence()
            self._end_duties()  # also if a take-over is on its way: requests wait for it

    def other_leads(self) -> None:
        """Who writes is known: another bridge, now or soon."""
        self._is_known.set()

    def _end_duties(self) -> None:
        self._is_held = False
        for duty in self._duties:
            duty.writer_ended()
