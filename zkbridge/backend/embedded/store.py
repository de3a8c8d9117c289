"""The embedded store: implements `FencedBackend` on a Raft member of etcdcore that runs in this process."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from typing import TYPE_CHECKING, Final, final

import structlog

from etcdcore import (
    CoreError,
    EngineError,
    LeaseGrant,
    LeaseRevoke,
    Member,
    Outcome,
    Proposal,
    ServerConfig,
    ServerStopped,
    StorageError,
)
from zkbridge.backend.barriers import reach_barrier
from zkbridge.backend.embedded.ensemble import EmbeddedEnsemble
from zkbridge.backend.embedded.listener import ForeignWrites, StoreListener
from zkbridge.backend.embedded.pages import Pages
from zkbridge.backend.embedded.statistics import MemberStatistics
from zkbridge.backend.embedded.writes import FencedWrites
from zkbridge.backend.ensemble_interface import Ensemble
from zkbridge.backend.interface import (
    BackendError,
    BarrierToken,
    Fence,
    FencedBackend,
    FencedStoreListener,
    LeadershipListener,
    RevisionSink,
    StoreEvent,
    StoreStatistics,
    WriteToken,
)

if TYPE_CHECKING:
    from etcdcore import PeerPort

_log = structlog.get_logger()

BARRIER_PAUSE_S: Final = 0.05
"""The delay before retrying a linearizable read that failed because the leader changed."""


@final
class _Barrier(Proposal):
    __slots__ = ("token",)

    def __init__(self, token: BarrierToken) -> None:
        self.token: Final = token

    def applied(self, result: Outcome | int) -> None:
        assert isinstance(result, int), f"a barrier is answered by a revision, got {result!r}"
        self.token.barrier_reached(result)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self.token.barrier_dropped(error.text)


@final
class OpenedMember:
    """This server's Raft member, with its data loaded from disk but not running yet.

    `etcd_urls` are the addresses for etcd clients, and `peers` is the port for the other members of an ensemble.
    """

    __slots__ = ("etcd_urls", "member", "open_ms", "peers")

    def __init__(
        self, member: Member, *, etcd_urls: tuple[str, ...] = (), open_ms: int = 0, peers: "PeerPort | None" = None
    ) -> None:
        self.member: Final = member
        self.etcd_urls: Final = etcd_urls
        self.open_ms: Final = open_ms
        self.peers: Final = peers


class EmbeddedBackend(FencedBackend):
    """The store that runs inside this process. The caller runs `serve` in a task and calls `subscribe` once."""

    __slots__ = ("_ensemble", "_etcd_urls", "_peers", "_statistics", "_writes", "member")

    def __init__(self, member: Member | None, ensemble: EmbeddedEnsemble | None = None) -> None:
        """Creates the backend. If `member` is None, call `attach` with the Raft member before using the backend."""
        self._ensemble: Final = EmbeddedEnsemble() if ensemble is None else ensemble
        if member is not None:
            self.attach(OpenedMember(member))

    def attach(self, opened: OpenedMember) -> None:
        """Makes this backend use the given Raft member, which has just been opened."""
        self.member = opened.member
        self._peers = opened.peers
        self._etcd_urls = opened.etcd_urls
        self._statistics = MemberStatistics(opened.member, opened.open_ms)
        self._ensemble.attach(opened.member)

    def log_opening(self) -> None:
        """Logs how the store recovered its state from disk at startup."""
        for entry in self._statistics.recovery_events():
            getattr(_log, entry.level)(entry.event, **entry.fields)

    async def serve(self) -> None:
        try:
            if self._peers is None:
                await self.member.serve()
            else:
                await self._peers.serve(self.member)
        except (EngineError, StorageError) as error:
            raise BackendError(str(error)) from error

    async def serve_etcd(
        self, stop: asyncio.Event, serving: Callable[[list[str]], None], response_bytes_max: int
    ) -> None:
        """Waits until the store is writable, then serves etcd's client API on `etcd_urls` until `stop` is set.

        Calls `serving` with the bound addresses. Raises BackendError, for example if the port is in use.
        """
        # Imported late, so that a server without this port starts faster.
        from etcdcore import EtcdServer, StartError

        try:
            await self.member.wait_writable()
        except ServerStopped:
            return
        config = ServerConfig(listen_client_urls=self._etcd_urls, max_response_bytes=response_bytes_max)
        server = EtcdServer(config, self.member, self._peers)
        try:
            await server.serve(stop, serving)
        except StartError as error:
            raise BackendError(str(error)) from error

    async def wait_writable(self) -> None:
        """Waits until the store accepts writes and, in an ensemble, until this server has caught up with the leader.

        Before that, the local data may be far behind, and a snapshot may replace it.
        """
        try:
            await self.member.wait_writable()
        except ServerStopped:
            # `serve` raises the cause, which cancels this task. An error raised here would hide that cause.
            await asyncio.Event().wait()
        while self.has_other_members():
            if await reach_barrier(self):
                return
            await asyncio.sleep(BARRIER_PAUSE_S)

    def unavailable_reason(self) -> str:
        if self.member.has_leader:
            return ""
        voters = [one for one in self.member.admin.members() if not one.is_learner]
        count = len(voters)
        if self._peers is not None:
            return f"no leader is known: of {count} members {count // 2 + 1} must run and reach each other"
        if count == 1:
            return ""
        own = next((url for one in voters if one.member_id == self.member.member_id for url in one.peer_urls), "URL")
        return f"it is one of {count} members, but has no port for the others: start it with --listen-peer-urls {own}"

    def is_catching_up(self) -> bool:
        return self.member.snapshots.is_receiving

    def is_out_of_space(self) -> bool:
        return self.member.is_out_of_room

    async def stop(self) -> None:
        await self.member.stop()

    @property
    def member_id(self) -> int:
        return self._ensemble.member_id

    def has_other_members(self) -> bool:
        return not self.member.is_alone

    def subscribe(self, sink: RevisionSink, listener: FencedStoreListener, prefix: bytes) -> int:
        self._writes = FencedWrites(self.member, sink)
        self.member.subscribe_order(ForeignWrites(self.member, listener))
        return self.member.subscribe(StoreListener(sink, listener, prefix, self._ensemble))

    def watch_leadership(self, listener: LeadershipListener) -> None:
        self._ensemble.watch_leadership(listener)

    def load(self, prefix: bytes, revision: int, page: int) -> AsyncIterator[list[StoreEvent]]:
        return Pages(self.member, prefix, revision, page)

    def revision(self) -> int:
        return self.member.revision()

    def ensemble(self) -> Ensemble:
        """Returns the interface to the Raft status, membership changes and messages to the other servers."""
        return self._ensemble

    def take_over(self, fence_key: bytes, value: bytes, token: WriteToken) -> None:
        self._writes.take_over(fence_key, value, token)

    def submit(
        self,
        fence: Fence,
        session_key: bytes | None,
        puts: list[tuple[bytes, bytes, int]],
        deletes: list[bytes],
        token: WriteToken,
        note: bytes = b"",
    ) -> None:
        self._writes.submit(fence, session_key, puts, deletes, token, note)

    def grant_lease(self, lease_id: int, ttl_s: int) -> None:
        self.member.submit(LeaseGrant(lease_id, ttl_s), None, leader_only=True)

    def revoke_lease(self, lease_id: int) -> None:
        self.member.submit(LeaseRevoke(lease_id), None, leader_only=True)

    def renew_leases(self, lease_ids: Sequence[int]) -> None:
        self.member.renew_leases(lease_ids)

    def expiry_delay_ms(self) -> int:
        return self.member.expiry_delay_ms()

    def statistics(self) -> StoreStatistics | None:
        return self._statistics.now()

    def reset_statistics(self) -> None:
        self._statistics.reset()

    def request_barrier(self, token: BarrierToken) -> None:
        self.member.read_index(_Barrier(token))
