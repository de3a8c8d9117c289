"""The writer's role on a store with many writers: every bridge has it once it has a name and its replica is loaded."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, final

from zkbridge.backend.external.interface import ExternalBackend
from zkbridge.backend.interface import WriteToken
from zkbridge.commit.external import ExternalCommitter
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.writer.role import WriterRole, WriterTask


@final
class ExternalRole(WriterRole):
    """There is no fence."""

    def __init__(
        self,
        backend: ExternalBackend,
        committer: ExternalCommitter,
        duties: Sequence[WriterTask],
        keeper: SessionTracker,
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._duties: Final = list(duties)
        self._keeper: Final = keeper

    def reach_changed(self, is_reached: bool) -> None:
        if is_reached:
            self._begin()
            # Nobody could come back while the store was away, so silence until now means nothing.
            self._keeper.give_time()
        else:
            self._committer.close()
            for duty in self._duties:
                duty.writer_ended()

    def take_over(self) -> None:
        """`wait_known` does it all."""

    async def wait_known(self) -> bool:
        self._keeper.be(await self._backend.claim_name())
        self._begin()
        return True

    def _begin(self) -> None:
        self._committer.open()
        for duty in self._duties:
            duty.writer_began()

    def fence_applied(self, token: WriteToken, revision: int) -> None:
        raise AssertionError(f"a store with many writers has no fence, got {token!r}")

    def fence_dropped(self) -> None:
        raise AssertionError("a store with many writers has no fence")

    def look_at_fence(self) -> None:
        """A refused write has lost a race."""

    def store_writable(self) -> None:
        """The committer waits by itself."""
