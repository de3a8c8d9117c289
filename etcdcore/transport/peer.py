"""One other member: the connection made to it, the one made by it, and what goes over them.

Data of the member's users (in order, once, with an end that both sides hear of) needs both connections at once. Each
piece names the link that the receiver has made to the sender: so what belongs to a pair of connections that is over is
told from what belongs to the next. Example: b's link 4 to a breaks, b makes link 5; what a had sent for link 4 and
arrives now is dropped, and a hears of the loss when link 5 comes in, before anything that follows.

Invariants:
1. `own.peer_lost` is told once for each time that both links were there, before any data of the next such time.
2. Without a way to the peer nothing waits: messages are dropped, and raft is told in a later turn.
3. Snapshot transfers end with the connection to the peer, whose pings notice a dead machine within seconds.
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
"""Pause after the first failed attempt and the longest one; each is drawn between a half and all of it."""
REFUSED_PAUSE_S: Final = 2.0
"""Until a peer that has refused this member is asked again: it may learn more meanwhile."""
EARLY_MAX: Final = 1024
"""Pieces of data that may overtake the answer to a hello, which came on another connection."""


@final
class Peer(LinkReceiver, LinkOwner):
    """`serve` keeps a connection to it; everything else may be called at any time on the loop."""

    def __init__(self, member_id: MemberId, urls: tuple[str, ...], identity: Identity, own: OwnMember) -> None:
        self.member_id: Final = member_id
        self.urls = urls
        self._identity: Final = identity
        self._own: Final = own
        self._counts: Final = PeerCounts()
        self._outgoing: OutgoingLink | None = None
        """The one that is answered; there is one at most."""
        self._incoming: IncomingLink | None = None
        self.incoming_hello: Hello | None = None
        """What the process said that is connected as this member now."""
        self._is_paired = False
        self._early: list[bytes] = []
        """Data for a link of ours whose answer is still on its way."""
        self._link = 0
        self._link_url = ""
        self._connected_at_s = 0.0
        self._wanted: Final = asyncio.Event()
        """Set to cut a pause between two attempts short."""
        self._logged_reason = ""
        self.transfers: Final[set[asyncio.WriteTransport]] = set()
        """The connections of the snapshots that go to this peer or come from it (I3)."""

    @property
    def counts(self) -> PeerCounts:
        return self._counts

    @property
    def is_active(self) -> bool:
        """Whether there is a way to it."""
        return self._outgoing is not None

    def connected_s(self) -> float:
        """See `PeersPort.connected_s`."""
        if self._outgoing is None:
            return -1.0
        return asyncio.get_running_loop().time() - self._connected_at_s

    @property
    def url(self) -> str:
        """That of the connection to it, or any."""
        if self._outgoing is not None:
            return self._link_url
        return self.urls[0] if self.urls else ""

    # --- sending ---

    def add(self, encoder: Encoder, message: Message) -> bool:
        """False: there is no way, or too much waits already. `flush` sends what was added."""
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
        """The peer has made another connection: the one before is over, whether or not that was seen here."""
        old, self._incoming = self._incoming, link
        self._unpair()
        if old is not None:
            old.abort()
        self.incoming_hello = hello
        outgoing = self._outgoing
        if outgoing is not None and outgoing.answer.result().started < hello.started:
            outgoing.abort("the peer has started anew")  # its machine may have gone without a word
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
            self._link += 1  # what still comes for the old one is late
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

    # --- the connection to it ---

    async def serve(self, dialer: Dialer, rng: Random) -> None:
        """Long-lived: connects, and again whenever the connection is lost."""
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
        """None: the peer could not be asked."""
        self._link += 1
        hello = self.hello(self._link)
        link = OutgoingLink(self, hello, self._counts)
        try:
            await dialer.open(url, cast(asyncio.Protocol, link))
            async with asyncio.timeout(DIAL_TIMEOUT_S):
                answer = await link.answer
        except asyncio.CancelledError:
            link.abort("this member stops")
            raise
        except OSError as error:  # a timeout is one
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
        """What this member says first on a connection to the peer."""
        own = self._identity
        return Hello(own.cluster_id, own.member_id, self.member_id, own.started, link, own.peer_urls, purpose)

    def _log_failure(self, url: str, reason: str) -> None:
        """Each cause once, until there was a connection again."""
        if reason != self._logged_reason:
            self._logged_reason = reason
            _log.warning("cannot connect to peer", **self._names(), url=url, error=reason)

    def _names(self) -> dict[str, str]:
        return {"local-member-id": f"{self._identity.member_id:x}", "remote-peer-id": f"{self.member_id:x}"}

    # --- life ---

    def set_urls(self, urls: tuple[str, ...]) -> None:
        """For the next connection. One that is there stays: the answer to whoever changed the URLs goes over it."""
        if urls and set(urls) != set(self.urls):
            self.urls = urls
            self._wanted.set()

    def check_alive(self, silence_s: float) -> None:
        """Called a few times in an election timeout: asks whether the peer is there, and gives up on a silent one."""
        link = self._outgoing
        if link is None:
            return
        if asyncio.get_running_loop().time() - link.received_at_s > silence_s and not self._own.excuses_silence():
            link.abort(f"nothing heard for {silence_s:g} s")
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
            outgoing.abort("this member stops")
        if incoming is not None:
            incoming.abort()
