"""Manages the two connections between this member and one peer, one opened by each side.

Besides Raft messages, the connections carry application data. That data must arrive in order and without duplicates,
and both members must learn of any loss. So the data flows only while both connections are up.

Data that was sent before a reconnect must not be delivered after it. To recognize such data, each member numbers the
connections that it opens. When A sends data to B, A tags the data with the number of B's connection to A.

Example: B's connection 4 to A breaks, and B opens connection 5. B now drops arriving data that A tagged with 4. When A
accepts connection 5, A learns of the loss, before it receives any later data.

Invariants:
1. When one of the two connections breaks, the local member is notified once (`peer_lost`), before any later data is
   delivered.
2. Nothing is queued for a disconnected peer. Messages are dropped, and Raft is notified in a later event-loop
   iteration.
3. Snapshot transfers are aborted when the outgoing connection to the peer closes. Pings on that connection detect a
   dead machine within seconds.
"""

import asyncio
from random import Random
from typing import Final, cast, final

from etcdcore.logs.logger import get_logger
from etcdcore.raft.messages import Message
from etcdcore.transport.batches import Encoder
from etcdcore.transport.counts import PeerCounts
from etcdcore.transport.dialer import DIAL_TIMEOUT_S, Dialer
from etcdcore.transport.hello import REMOVED, Answer, Hello, Identity
from etcdcore.transport.incoming import IncomingLink, LinkReceiver
from etcdcore.transport.outgoing import LINK, LinkOwner, OutgoingLink
from etcdcore.transport.own_member import OwnMember
from etcdcore.types import MemberId

_log = get_logger()

RETRY_S_MIN: Final = 0.05
RETRY_S_MAX: Final = 1.0
"""The upper limit of the backoff between connection attempts. The actual pause is a random 50 to 100% of the backoff.
"""
REFUSED_PAUSE_S: Final = 2.0
"""The pause before reconnecting to a peer that has refused this member.

The peer may not have applied the latest membership change yet, and the pause gives it time to do so.
"""
EARLY_MAX: Final = 1024
"""The limit on application messages that are buffered from one peer until the connections in both directions are up.

The peer may start sending before this member's connection to the peer is established.
"""


@final
class Peer(LinkReceiver, LinkOwner):
    """A remote member and this member's two connections with it. `serve` keeps the outgoing connection open."""

    def __init__(self, member_id: MemberId, urls: tuple[str, ...], identity: Identity, own: OwnMember) -> None:
        self.member_id: Final = member_id
        self.urls = urls
        self._identity: Final = identity
        self._own: Final = own
        self._counts: Final = PeerCounts()
        self._outgoing: OutgoingLink | None = None
        """The outgoing connection, once the peer has accepted the handshake."""
        self._incoming: IncomingLink | None = None
        self.incoming_hello: Hello | None = None
        """The handshake message with which the peer opened the current incoming connection."""
        self._is_paired = False
        self._early: list[bytes] = []
        """Application data that arrived before the peer's reply to this member's handshake."""
        self._link = 0
        self._link_url = ""
        self._connected_at_s = 0.0
        self._wanted: Final = asyncio.Event()
        """An event that wakes `serve`, so that it reconnects without waiting for the rest of its backoff."""
        self._logged_reason = ""
        self.transfers: Final[set[asyncio.WriteTransport]] = set()
        """The connections of the snapshot transfers to and from this peer. They are aborted if the peer disconnects."""

    @property
    def counts(self) -> PeerCounts:
        return self._counts

    @property
    def is_active(self) -> bool:
        """Whether the outgoing connection is established."""
        return self._outgoing is not None

    def connected_s(self) -> float:
        """Returns how long the outgoing connection has been established, or -1 if there is none."""
        if self._outgoing is None:
            return -1.0
        return asyncio.get_running_loop().time() - self._connected_at_s

    @property
    def url(self) -> str:
        """The URL of the outgoing connection, or else the peer's first URL."""
        if self._outgoing is not None:
            return self._link_url
        return self.urls[0] if self.urls else ""

    # --- sending ---

    def add(self, encoder: Encoder, message: Message) -> bool:
        """Queues a message for `flush`. Returns False if the peer is disconnected or its queue is full."""
        link = self._outgoing
        if link is not None and link.add(encoder, message):
            return True
        self._counts.sent_failures += 1
        return False

    def flush(self) -> None:
        if self._outgoing is not None:
            self._outgoing.flush()

    def send_data(self, data: bytes) -> bool:
        link, hello = self._outgoing, self.incoming_hello
        return link is not None and hello is not None and link.send_data(hello.link, data)

    # --- receiving ---

    def accept_incoming(self, link: IncomingLink, hello: Hello) -> None:
        """Takes over a new connection from the peer, and aborts the peer's previous connection if it is still open."""
        old, self._incoming = self._incoming, link
        self._unpair()
        if old is not None:
            old.abort()
        self.incoming_hello = hello
        outgoing = self._outgoing
        if outgoing is not None and outgoing.answer.result().started < hello.started:
            outgoing.abort("the peer has restarted")  # Its machine may have died without closing the connection.
        self._wanted.set()
        self._pair()

    def messages_received(self, messages: list[Message]) -> None:
        self._own.messages_received(messages)

    def data_received(self, body: bytes) -> None:
        if len(body) < LINK.size or LINK.unpack_from(body)[0] != self._link:
            return
        data = body[LINK.size :]
        if self._is_paired:
            self._own.peer_data_received(self.member_id, data)
        elif len(self._early) < EARLY_MAX:
            self._early.append(data)
        elif self._incoming is not None:
            self._incoming.abort()

    def incoming_lost(self, link: IncomingLink) -> None:
        if link is self._incoming:
            self._incoming = self.incoming_hello = None
            self._unpair()

    def outgoing_lost(self, link: OutgoingLink, reason: str) -> None:
        if link is self._outgoing:
            self._outgoing = None
            self._counts.disconnected += 1
            _log.warning("peer connection lost", **self._names(), error=reason)
            _log.warning("peer became inactive", **self._names(), error=reason)
            self._own.peer_unreachable(self.member_id)
            self._link += 1  # Data that still arrives for the old link is stale.
            self._unpair()
            self._abort_transfers()
            self._wanted.set()

    def _abort_transfers(self) -> None:
        for transport in list(self.transfers):
            transport.abort()
        self.transfers.clear()

    def _pair(self) -> None:
        if self._outgoing is None or self._incoming is None or self._is_paired:
            return
        self._is_paired = True
        early, self._early = self._early, []
        for data in early:
            self._own.peer_data_received(self.member_id, data)

    def _unpair(self) -> None:
        self._early.clear()
        if self._is_paired:
            self._is_paired = False
            self._own.peer_lost(self.member_id)

    # --- the outgoing connection ---

    async def serve(self, dialer: Dialer, rng: Random) -> None:
        """Connects to the peer and reconnects with backoff, until it is cancelled."""
        pause_s = RETRY_S_MIN
        attempt = 0
        while True:
            self._wanted.clear()
            url = self.urls[attempt % len(self.urls)] if self.urls else ""
            attempt += 1
            answer = await self._connect(dialer, url)
            if answer is None:
                pause_s = min(pause_s * 2, RETRY_S_MAX)
            elif answer.refusal:
                pause_s = REFUSED_PAUSE_S
            else:
                pause_s = RETRY_S_MIN
                while self._outgoing is not None:
                    await self._wanted.wait()
                    self._wanted.clear()
            try:
                async with asyncio.timeout(pause_s * rng.uniform(0.5, 1.0)):
                    await self._wanted.wait()
            except TimeoutError:
                continue

    async def _connect(self, dialer: Dialer, url: str) -> Answer | None:
        """Dials the peer and returns the peer's reply to the handshake, or None if no reply came."""
        self._link += 1
        hello = self.hello(self._link)
        link = OutgoingLink(self, hello, self._counts)
        try:
            await dialer.open(url, cast(asyncio.Protocol, link))
            async with asyncio.timeout(DIAL_TIMEOUT_S):
                answer = await link.answer
        except asyncio.CancelledError:
            link.abort("this member is stopping")
            raise
        except OSError as error:  # A timeout is an OSError.
            link.abort("it did not answer the hello")
            self._log_failure(url, str(error) or "no answer to the hello")
            return None
        if answer.refusal:
            self._log_failure(url, answer.refusal)
            link.abort("refused")
            if answer.kind == REMOVED:
                self._own.was_removed()
        elif link.is_open:
            self._outgoing, self._link_url, self._logged_reason = link, url, ""
            self._connected_at_s = asyncio.get_running_loop().time()
            _log.info("peer connection established", **self._names(), url=url)
            _log.info("peer became active", **{"peer-id": f"{self.member_id:x}"})
            self._pair()
        return answer

    def hello(self, link: int, purpose: str = "messages") -> Hello:
        """Builds the handshake message for a new connection to the peer."""
        own = self._identity
        return Hello(own.cluster_id, own.member_id, self.member_id, own.started, link, own.peer_urls, purpose)

    def _log_failure(self, url: str, reason: str) -> None:
        """Logs a failed connection attempt, unless the previous attempt failed for the same reason."""
        if reason != self._logged_reason:
            self._logged_reason = reason
            _log.warning("cannot connect to peer", **self._names(), url=url, error=reason)

    def _names(self) -> dict[str, str]:
        return {"local-member-id": f"{self._identity.member_id:x}", "remote-peer-id": f"{self.member_id:x}"}

    # --- lifecycle ---

    def set_urls(self, urls: tuple[str, ...]) -> None:
        """Sets the peer's URLs for future connections.

        The current connection stays open, because it may still have to carry the reply to the request that changed the
        URLs.
        """
        if urls and set(urls) != set(self.urls):
            self.urls = urls
            self._wanted.set()

    def check_alive(self, silence_s: float) -> None:
        """Pings the peer, or closes the connection if the peer has been silent for more than `silence_s`."""
        link = self._outgoing
        if link is None:
            return
        if asyncio.get_running_loop().time() - link.received_at_s > silence_s and not self._own.excuses_silence():
            link.abort(f"nothing received for {silence_s:g} s")
        else:
            link.ping()

    def close(self) -> None:
        """Aborts all connections to and from the peer."""
        self._abort_transfers()
        outgoing, self._outgoing = self._outgoing, None
        incoming, self._incoming = self._incoming, None
        self.incoming_hello = None
        self._unpair()
        if outgoing is not None:
            outgoing.abort("this member is stopping")
        if incoming is not None:
            incoming.abort()
