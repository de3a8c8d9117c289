"""A member's transport: keeps the set of peers, routes messages to them and accepts their connections.

Create the transport when the member is opened, and run `serve` in a task. The listener on the peer port passes incoming
connections to `take_over`. Messages sent before `serve` starts or after it ends are dropped, which Raft tolerates.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from random import Random
from typing import Final, final

from etcdcore.logs.logger import get_logger
from etcdcore.member.ports import PeersPort
from etcdcore.raft.messages import MSG_SNAPSHOT, Message
from etcdcore.transport.batches import Encoder
from etcdcore.transport.counts import PeerCounts
from etcdcore.transport.dialer import Dialer, tune
from etcdcore.transport.hello import CLUSTER, PREFACE, REMOVED, Answer, Hello, Identity, answer_to, refuse_certificate
from etcdcore.transport.incoming import IncomingLink, LinkReceiver
from etcdcore.transport.own_member import OwnMember
from etcdcore.transport.peer import Peer
from etcdcore.transport.snapshot_transfer import SnapshotTransfers, open_streams
from etcdcore.types import MemberId

_log = get_logger()

PEERS_MAX: Final = 64
"""The limit on the number of peers.

The transport accepts even unknown members if their cluster id is right, because they may have just joined the cluster.
Without a limit, such peers could accumulate.
"""
PINGS_PER_TIMEOUT: Final = 4
"""The number of pings that a peer is sent in `silence_s` seconds, the time after which a silent connection is closed.
"""
_REASONS: Final = {
    REMOVED: "refused a connection from a removed member",
    CLUSTER: "request cluster ID mismatch",
}
"""The log messages for particular reasons to refuse a peer's connection. Other reasons share a generic message."""


# This class also implements the protocols `GuestProtocol`, for the peer listener, and `LinkAcceptor`.
@final
class PeerTransport(PeersPort):
    """Carries a member's Raft messages over the network: dials every peer, and accepts the peers' connections.

    A connection on which the peer is silent for `silence_s` seconds is closed and opened again.
    """

    def __init__(self, own: OwnMember, dialer: Dialer, silence_s: float, rng: Random, takes_peers: bool = True) -> None:
        """Creates the transport for the local member `own`. `takes_peers` is True if that member has a peer port.

        This constructor calls no method of `own`, so `own` may still be under construction.
        """
        self._takes_peers: Final = takes_peers
        self._own: Final = own
        self._dialer: Final = dialer
        self._silence_s: Final = silence_s
        self._rng: Final = rng
        self._identity = Identity(0, 0, 0, ())
        """The ids and URLs that this member presents to peers. The value is a placeholder until `serve` starts."""
        self._peers: Final[dict[int, Peer]] = {}
        self._tasks: Final[dict[int, asyncio.Task[None]]] = {}
        self._group: asyncio.TaskGroup | None = None
        self._unreachable: Final[dict[MemberId, None]] = {}
        self._transfers: Final = SnapshotTransfers(own, dialer)

    # --- for the member ---

    def send(self, messages: Sequence[Message]) -> None:
        encoder = Encoder()
        touched: dict[int, Peer] = {}
        for message in messages:
            peer = self._peers.get(message.target)
            if message.kind == MSG_SNAPSHOT:
                self._send_snapshot(peer, message)
            elif peer is not None and peer.add(encoder, message):
                touched[message.target] = peer
            else:
                self._lost(message.target)
        for peer in touched.values():
            peer.flush()

    def send_data(self, member_id: MemberId, data: bytes) -> bool:
        peer = self._peers.get(member_id)
        return peer is not None and peer.send_data(data)

    def takes_peers(self) -> bool:
        return self._takes_peers

    def connected_s(self, member_id: MemberId) -> float:
        peer = self._peers.get(member_id)
        return -1.0 if peer is None else peer.connected_s()

    def members_changed(self) -> None:
        if self._group is None:
            return  # `serve` calls this again when it starts.
        removed = self._own.removed()
        for member in self._own.members():
            if member.member_id == self._identity.member_id:
                continue
            peer = self._peers.get(member.member_id)
            if peer is None:
                self._add(member.member_id, member.peer_urls)
            else:
                peer.set_urls(member.peer_urls)
        for member_id in [known for known in self._peers if known in removed]:
            self._remove(member_id)

    # --- statistics ---

    def counts(self) -> dict[int, PeerCounts]:
        """Returns each peer's counters, by member id."""
        return {member_id: peer.counts for member_id, peer in self._peers.items()}

    def active(self) -> list[int]:
        """Returns the ids of the connected peers."""
        return [member_id for member_id, peer in self._peers.items() if peer.is_active]

    # --- lifecycle ---

    async def serve(self) -> None:
        """Keeps the connections to all peers open, until it is cancelled."""
        try:
            async with asyncio.TaskGroup() as group:
                self._group = group
                self._identity = self._own.identity()
                self.members_changed()
                try:
                    await self._serve_pings()
                finally:
                    self._group = None  # A group that waits for its cancelled tasks accepts no new one.
        finally:
            self._group = None
            for peer in self._peers.values():
                peer.close()
            self._peers.clear()

    async def _serve_pings(self) -> None:
        while True:
            await asyncio.sleep(self._silence_s / PINGS_PER_TIMEOUT)
            # A member publishes its name without a membership change, and the configuration may list more URLs for that
            # name.
            self.members_changed()
            for peer in self._peers.values():
                peer.check_alive(self._silence_s)

    def _add(self, member_id: int, urls: Sequence[str]) -> None:
        peer = Peer(MemberId(member_id), tuple(urls), self._identity, self._own)
        self._peers[member_id] = peer
        names = {"local-member-id": f"{self._identity.member_id:x}", "remote-peer-id": f"{member_id:x}"}
        _log.info("added remote peer", **names, **{"remote-peer-urls": list(urls)})
        if self._group is not None:
            serving = peer.serve(self._dialer, self._rng)
            self._tasks[member_id] = self._group.create_task(serving, name=f"peer {member_id:x}")

    def _remove(self, member_id: int) -> None:
        peer = self._peers.pop(member_id)
        task = self._tasks.pop(member_id, None)
        if task is not None:
            task.cancel()
        peer.close()
        names = {"local-member-id": f"{self._identity.member_id:x}", "removed-remote-peer-id": f"{member_id:x}"}
        _log.info("removed remote peer", **names)

    def _lost(self, member_id: MemberId) -> None:
        """Schedules a report to Raft that the peer is unreachable.

        The report waits for the next event-loop iteration, because Raft is in the middle of sending and is not
        reentrant.
        """
        if not self._unreachable:
            asyncio.get_running_loop().call_soon(self._report_unreachable)
        self._unreachable[member_id] = None

    def _report_unreachable(self) -> None:
        lost = list(self._unreachable)
        self._unreachable.clear()
        for member_id in lost:
            self._own.peer_unreachable(member_id)

    def _send_snapshot(self, peer: Peer | None, message: Message) -> None:
        if self._group is None or peer is None or not peer.is_active:
            asyncio.get_running_loop().call_soon(self._own.snapshot_sent, message.target, False)
            return
        self._group.create_task(self._transfers.send(peer, message), name=f"snapshot to {message.target:x}")

    # --- for the peer port ---

    @property
    def preface(self) -> bytes:
        return PREFACE

    def take_over(self, transport: asyncio.Transport, data: bytes) -> None:
        """Takes over a new connection from a Raft peer. `data` holds the bytes received so far, including PREFACE."""
        with suppress(OSError):  # The connection may already be closed.
            tune(transport)
        IncomingLink(self).begin(transport, data)

    def encode_refusal(self, data: bytes) -> bytes:
        return refuse_certificate(data)

    def greet(self, hello: Hello, address: str) -> Answer:
        known = self._peers.get(hello.sender)
        if self._group is None:
            answer = Answer(0, "this member is starting or stopping", "stopped")
        else:
            connected = None if known is None else known.incoming_hello
            since = 0 if connected is None else connected.started
            answer = answer_to(hello, self._identity, self._own.removed(), since)
        if not answer.refusal and known is None and len(self._peers) >= PEERS_MAX:
            answer = Answer(0, f"this member already has the maximum of {PEERS_MAX} peers", "peers")
        if answer.refusal:
            fields = {"local-member-id": f"{self._identity.member_id:x}", "remote-peer-id": f"{hello.sender:x}"}
            fields |= {"local-member-cluster-id": f"{self._identity.cluster_id:x}", "remote-addr": address}
            _log.warning(_REASONS.get(answer.kind, "rejected remote peer"), **fields, reason=answer.refusal)
        elif known is None:
            # This member's log may be behind, while the unknown member already leads and waits for responses.
            self._add(hello.sender, hello.peer_urls)
        return answer

    def take_link(self, link: IncomingLink, hello: Hello) -> LinkReceiver:
        peer = self._peers[hello.sender]
        peer.accept_incoming(link, hello)
        return peer

    def take_snapshot(self, transport: asyncio.Transport, hello: Hello, data: bytes) -> None:
        assert self._group is not None, "a hello is accepted only while the transport serves"
        peer = self._peers[hello.sender]
        reader, writer = open_streams(transport, data)
        peer.transfers.add(transport)
        self._group.create_task(self._transfers.receive(reader, writer, peer), name=f"snapshot from {hello.sender:x}")
