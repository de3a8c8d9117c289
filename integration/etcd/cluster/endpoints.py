"""Runs peer transports on real local sockets, with a stub for the member that records what its peers send."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Container, Sequence
from contextlib import asynccontextmanager
from random import Random

from etcdcore.apply.members import ClusterMember
from etcdcore.config.settings import TlsConfig
from etcdcore.raft.messages import MSG_APPEND, MSG_HEARTBEAT, Entry, Message
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.http import HttpHandler, HttpRequest, HttpResponse
from etcdcore.rpc.limits import RpcLimits
from etcdcore.rpc.listener import ClientVerifier, Listener
from etcdcore.snapshot.ports import SnapshotPort
from etcdcore.tls.certificates import ServerTls
from etcdcore.transport.dialer import Dialer
from etcdcore.transport.hello import Identity
from etcdcore.transport.own_member import OwnMember
from etcdcore.transport.transport import PeerTransport
from etcdcore.types import LogIndex, MemberId, Term
from integration.peers.process import free_port

SILENCE_S = 20.0


class NotFoundHandler(HttpHandler):
    async def handle(self, request: HttpRequest) -> HttpResponse:
        return HttpResponse(404)


class Endpoint(OwnMember):
    """A stub member with a real transport and port. `events` lists received data, lost peers and removals in order."""

    def __init__(
        self,
        member_id: int,
        *,
        cluster_id: int = 0xC,
        started: int = 1,
        url: str = "",
        tls: TlsConfig | None = None,
        snapshots: SnapshotPort | None = None,
        silence_s: float = SILENCE_S,
    ) -> None:
        self.url = url or f"{'https' if tls else 'http'}://127.0.0.1:{free_port()}"
        self.known: list[ClusterMember] = []
        self.removed_ids: set[int] = set()
        self.messages: list[Message] = []
        self.events: list[tuple[str, int, bytes]] = []
        self.unreachable: list[int] = []
        self.snapshot_outcomes: list[tuple[int, bool]] = []
        self.tls = tls or TlsConfig()
        self._identity = Identity(cluster_id, member_id, started, (self.url,))
        self._snapshots = snapshots
        self.transport = PeerTransport(self, Dialer(self.tls), silence_s, Random(member_id))

    def identity(self) -> Identity:
        return self._identity

    @property
    def snapshots(self) -> SnapshotPort | None:
        return self._snapshots

    def members(self) -> Sequence[ClusterMember]:
        return self.known

    def removed(self) -> Container[int]:
        return self.removed_ids

    def messages_received(self, messages: Sequence[Message]) -> None:
        self.messages += messages

    def peer_unreachable(self, member_id: MemberId) -> None:
        self.unreachable.append(member_id)

    def snapshot_sent(self, member_id: MemberId, is_delivered: bool) -> None:
        self.snapshot_outcomes.append((member_id, is_delivered))

    def peer_data_received(self, member_id: MemberId, data: bytes) -> None:
        self.events.append(("data", member_id, data))

    def peer_lost(self, member_id: MemberId) -> None:
        self.events.append(("lost", member_id, b""))

    def was_removed(self) -> None:
        self.events.append(("removed", 0, b""))

    @property
    def member_id(self) -> int:
        return self._identity.member_id

    def data(self) -> list[bytes]:
        """Returns the payloads that peers have sent with `send_data`."""
        return [data for kind, _, data in self.events if kind == "data"]

    def set_peers(self, *others: Endpoint) -> None:
        """Replaces the list of peers."""
        self.known = [ClusterMember(one.member_id, f"m{one.member_id}", (one.url,), (), False) for one in others]
        self.transport.members_changed()

    @asynccontextmanager
    async def served(self, verifier: ClientVerifier | None = None) -> AsyncIterator[None]:
        """Opens the port and runs the transport for the duration of the block."""
        async with asyncio.TaskGroup() as group:
            listener = Listener(group, MethodTable(), NotFoundHandler(), RpcLimits(1 << 20), secondary=self.transport)
            context = ServerTls(self.tls).context if self.tls.is_set else None
            await listener.start(self.url, context, verifier=verifier)
            serving = group.create_task(self.transport.serve(), name=f"transport {self.member_id}")
            try:
                yield
            finally:
                serving.cancel()
                await listener.stop(0)


def heartbeat(sender: Endpoint, target: Endpoint, commit: int = 0) -> Message:
    """Returns a heartbeat, as an example of a small and urgent message."""
    to, by = MemberId(target.member_id), MemberId(sender.member_id)
    return Message(MSG_HEARTBEAT, to, by, Term(1), commit=LogIndex(commit))


def append(sender: Endpoint, target: Endpoint, index: int, size: int) -> Message:
    """Returns an append message with one entry of `size` bytes."""
    to, by = MemberId(target.member_id), MemberId(sender.member_id)
    entries = [Entry(LogIndex(index), Term(1), data=b"e" * size)]
    return Message(MSG_APPEND, to, by, Term(1), LogIndex(index - 1), entries=entries)
