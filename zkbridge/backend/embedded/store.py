"""Implements `FencedBackend` on an etcdcore member in this process."""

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
"""The delay before a barrier is requested again after a change of leader has dropped it."""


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
    """A member that is open but not running yet.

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
    """The store on an etcdcore member in this process. The caller runs `serve` in a task and subscribes once."""

    __slots__ = ("_ensemble", "_etcd_urls", "_peers", "_statistics", "_writes", "member")

    def __init__(self, member: Member | None, ensemble: EmbeddedEnsemble | None = None) -> None:
        """Without a member, the caller has to call `attach` before it uses the store."""
        self._ensemble: Final = EmbeddedEnsemble() if ensemble is None else ensemble
        if member is not None:
            self.attach(OpenedMember(member))

    def attach(self, opened: OpenedMember) -> None:
        """Connects this backend to its member, once that is open."""
        self.member = opened.member
        self._peers = opened.peers
        self._etcd_urls = opened.etcd_urls
        self._statistics = MemberStatistics(opened.member, opened.open_ms)
        self._ensemble.attach(opened.member)

    def log_opening(self) -> None:
        """Logs what the member's recovery found."""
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
        """Serves etcd's API for this store on `etcd_urls`, from the time it is writable until `stop` is set.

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
        """Waits until the store accepts writes and, in an ensemble, until this member has caught up.

        Its earlier state may be far behind, and a snapshot may replace it.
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
        """Returns the member's view of the other members, for the ensemble mode."""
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
