"""The store of a new server that has no data yet and waits for the other servers in its `server.N` lines.

Such a server cannot open its Raft member until a majority has formed the cluster, or a running cluster has admitted the
server. As in ZooKeeper, the server meanwhile answers health probes, four-letter words and read-only clients. So these
classes present an empty store without a leader until the member is open, and then act as the ordinary embedded store.
"""

import asyncio
from collections.abc import Callable, Iterator
from typing import Final, final

from zkbridge.backend.embedded.ensemble import EmbeddedEnsemble
from zkbridge.backend.embedded.statistics import bootstrap_statistics
from zkbridge.backend.embedded.store import EmbeddedBackend, OpenedMember
from zkbridge.backend.ensemble_interface import EnsembleMember, Follower
from zkbridge.backend.interface import FencedStoreListener, RevisionSink, StoreEvent, StoreStatistics

EMPTY_REVISION: Final = 1
"""The revision of a store that has never been written to. A new server's store starts at this revision."""

AWAITING_MEMBERS: Final = "no leader is known: this server has no data yet, and is waiting to form or join the ensemble"


@final
class BootstrappingEnsemble(EmbeddedEnsemble):
    """A new server's view of its ensemble, while the server is still waiting to form or join the Raft cluster.

    Until then it reports no leader, and takes the member list from the configuration file (`configured`). Real member
    ids do not exist yet, so this server appears in that list with the id 0.
    """

    __slots__ = ("_configured",)

    def __init__(self, configured: list[EnsembleMember]) -> None:
        super().__init__()
        self._configured: Final = configured

    def _is_open(self) -> bool:
        return self.member_id != 0

    @property
    def leader_id(self) -> int:
        return self.member.leader_id if self._is_open() else 0

    def members(self) -> list[EnsembleMember]:
        return super().members() if self._is_open() else self._configured

    def followers(self) -> list[Follower]:
        return super().followers() if self._is_open() else []

    def proposal_bytes(self) -> tuple[int, int, int]:
        return super().proposal_bytes() if self._is_open() else (-1, -1, -1)

    def read_state(self, prefix: bytes, revision: int) -> Iterator[list[StoreEvent]]:
        if self._is_open():
            return super().read_state(prefix, revision)
        pages: list[list[StoreEvent]] = []
        return iter(pages)


@final
class BootstrappingBackend(EmbeddedBackend):
    """An embedded store that appears empty and leaderless until the task `opening` has opened its Raft member.

    It overrides the methods that a server calls before its store is writable.
    """

    __slots__ = ("_opened", "_opening", "_subscription")

    def __init__(self, opening: asyncio.Task[OpenedMember], configured: list[EnsembleMember]) -> None:
        super().__init__(None, BootstrappingEnsemble(configured))
        self._opening: Final = opening
        self._opened: Final = asyncio.Event()
        self._subscription: tuple[RevisionSink, FencedStoreListener, bytes] | None = None

    async def _wait_open(self) -> bool:
        """Waits until the Raft member is open and starts using it. Returns False if opening was cancelled or failed.

        The error of a failed opening is raised by the task group, not by this method.
        """
        await asyncio.wait([self._opening])
        if self._opening.cancelled() or self._opening.exception() is not None:
            return False
        if not self._opened.is_set():
            self.attach(self._opening.result())
            self.log_opening()
            self._opened.set()
            if self._subscription is not None:
                sink, listener, prefix = self._subscription
                revision = self.subscribe(sink, listener, prefix)
                assert revision == EMPTY_REVISION, f"a member without data opened at revision {revision}"
        return True

    async def serve(self) -> None:
        if await self._wait_open():
            await super().serve()

    async def serve_etcd(
        self, stop: asyncio.Event, serving: Callable[[list[str]], None], response_bytes_max: int
    ) -> None:
        if await self._wait_open():
            await super().serve_etcd(stop, serving, response_bytes_max)

    async def wait_writable(self) -> None:
        await self._opened.wait()
        await super().wait_writable()

    async def stop(self) -> None:
        self._opening.cancel()
        if await self._wait_open():
            await super().stop()

    def subscribe(self, sink: RevisionSink, listener: FencedStoreListener, prefix: bytes) -> int:
        if self._opened.is_set():
            return super().subscribe(sink, listener, prefix)
        self._subscription = (sink, listener, prefix)
        return EMPTY_REVISION

    def unavailable_reason(self) -> str:
        return super().unavailable_reason() if self._opened.is_set() else AWAITING_MEMBERS

    def is_catching_up(self) -> bool:
        return self._opened.is_set() and super().is_catching_up()

    def is_out_of_space(self) -> bool:
        return self._opened.is_set() and super().is_out_of_space()

    def statistics(self) -> StoreStatistics | None:
        return super().statistics() if self._opened.is_set() else bootstrap_statistics()

    def reset_statistics(self) -> None:
        if self._opened.is_set():
            super().reset_statistics()
