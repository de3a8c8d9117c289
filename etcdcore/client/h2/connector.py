"""Keeps one connection to an etcd cluster. Dials all endpoints at once, and uses the first usable one in list order.

Invariants:
1. At most one connection attempt runs for each endpoint. The attempt has its own task, so cancelling the gRPC call that
   needed the connection does not cancel the attempt. A failed endpoint is retried after a backoff.
2. Each attempt resolves the host name again. Addresses that failed, or that the client switched away from, are tried
   last.
3. If the application supplies an `EndpointCheck`, a new connection must pass that check before it carries calls.
4. When the client switches away from a server (`abandon`), new calls use a new connection. That helps even with a
   single endpoint, because a load balancer may route the new connection to another etcd member.
"""

import asyncio
import random
import ssl
from collections.abc import Sequence
from functools import partial
from typing import Final, final

from google.protobuf.message import DecodeError

from etcdcore.client.certificates import Certificates, ClientTls, credentials_of
from etcdcore.client.h2.dial import DialError, Endpoint, dial
from etcdcore.client.h2.link import H2Link
from etcdcore.client.h2.link_channel import LinkChannel
from etcdcore.client.h2.probe import EndpointCheck, Login, Probe
from etcdcore.errors import UNAVAILABLE, UNIMPLEMENTED
from etcdcore.rpc.status import EtcdError
from etcdcore.tls.context import make_context

CHECK_TIMEOUT_S: Final = 5.0
HEAD_START_S: Final = 0.2
"""How long the client waits for a preferred endpoint when a less preferred one has connected first.

The time is multiplied by the number of endpoints that precede the connected one in the client's list.
"""
BACKOFF_S: Final = (0.1, 1.0)
"""The initial and the maximum backoff between attempts to connect to an endpoint. Each failure doubles the backoff."""
POLL_S: Final = 0.1
CLOSED: Final = "the client was closed"


@final
class _Candidate:
    """An endpoint and the state of the attempts to connect to it."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint: Final = endpoint
        self.attempt: asyncio.Task[None] | None = None
        self.reason = ""
        self.retry_at_s = 0.0
        self._pause_s = 0.0
        self._addresses: list[str] = []

    @property
    def running(self) -> "asyncio.Task[None] | None":
        return None if self.attempt is None or self.attempt.done() else self.attempt

    def in_order(self, resolved: list[str]) -> list[str]:
        """Returns the IP addresses in `resolved`, sorted into the order in which to try them.

        Addresses that DNS has newly returned come first. Addresses that failed, or that the client switched away from,
        come last.
        """
        known = [address for address in self._addresses if address in resolved]
        self._addresses = [address for address in resolved if address not in known] + known
        return list(self._addresses)

    def avoid(self, address: str) -> None:
        self._addresses.sort(key=lambda each: each == address)

    def mark_failed(self, reason: str, now_s: float) -> None:
        self.reason = reason
        self._pause_s = min(max(2 * self._pause_s, BACKOFF_S[0]), BACKOFF_S[1])
        self.retry_at_s = now_s + self._pause_s * (0.5 + random.random() / 2)

    def mark_usable(self) -> None:
        self.reason = ""
        self._pause_s = self.retry_at_s = 0.0


@final
class Connector:
    """Provides the one connection on which an etcd client makes new calls, and dials the endpoints if there is none."""

    def __init__(
        self,
        urls: Sequence[str],
        tls: ClientTls | None,
        keepalive_s: tuple[float, float],
        check: EndpointCheck | None,
        login: Login,
    ) -> None:
        """Creates the connector without connecting. Raises OSError if the TLS files cannot be read."""
        if not urls:
            raise ValueError("a client needs at least one endpoint, as in http://127.0.0.1:2379")
        self._tls: Final = tls
        self._certificates: Final = Certificates(tls, _context_of)
        self._keepalive_s: Final = keepalive_s
        self._check: Final = check
        self._login: Final = login
        self._candidates = [_Candidate(Endpoint(url, tls is not None)) for url in dict.fromkeys(urls)]
        """The endpoints in order of preference. The endpoint of the connection in use is first."""
        self._chosen: LinkChannel | None = None
        self._chosen_address = ""
        self._links: list[H2Link] = []
        """All connections that may still be open, including those that take no new calls."""
        self._is_closed = False

    @property
    def chosen(self) -> LinkChannel | None:
        """The connection for new calls, or None if there is no usable one."""
        if self._certificates.have_changed():
            self._retire()  # New certificates apply to new connections. Open streams stay on the old one.
        chosen = self._chosen
        return chosen if chosen is not None and chosen.link.can_call else None

    async def connect(self) -> LinkChannel:
        """Returns a usable connection. If all attempts fail, raises EtcdError with each endpoint's reason."""
        awaited = self._begin_attempts()
        while (chosen := self.chosen) is None:
            awaited = [attempt for attempt in awaited if not attempt.done()]
            if self._is_closed:
                raise EtcdError(UNAVAILABLE, CLOSED, False)
            if not awaited:
                reasons = [f"{one.endpoint.name}: {one.reason or 'the connection ended'}" for one in self._candidates]
                raise EtcdError(UNAVAILABLE, f"failed to connect to {'; '.join(reasons)}", False)
            # An endpoint that fails at once is retried while the attempt on an unresponsive one still runs.
            done, _ = await asyncio.wait(self._begin_attempts(), timeout=POLL_S, return_when=asyncio.FIRST_COMPLETED)
            for attempt in done:
                if not attempt.cancelled():
                    attempt.result()
        return chosen

    def abandon(self) -> None:
        """Stops using the current connection for new calls.

        The next connection attempt prefers the other endpoints, and the other IP addresses of this endpoint.
        """
        if self._chosen is not None:
            self._candidates[0].avoid(self._chosen_address)
            self._candidates = [*self._candidates[1:], self._candidates[0]]
            self._retire()

    async def close(self) -> None:
        """Cancels all connection attempts and closes all connections."""
        self._is_closed = True
        for link in self._links:
            link.abort(CLOSED)
        if attempts := _running(self._candidates):
            for attempt in attempts:
                attempt.cancel()
            await asyncio.wait(attempts)

    def _retire(self) -> None:
        if self._chosen is not None:
            self._chosen.link.retire()
            self._chosen = None

    def _begin_attempts(self) -> "list[asyncio.Task[None]]":
        """Starts a connection attempt for each endpoint that has none running and whose backoff is over.

        Returns the tasks of all running attempts.
        """
        loop = asyncio.get_running_loop()
        for candidate in self._candidates:
            if candidate.running is None and loop.time() >= candidate.retry_at_s and not self._is_closed:
                candidate.attempt = loop.create_task(self._attempt(candidate), name="connect")
        return _running(self._candidates)

    async def _attempt(self, candidate: _Candidate) -> None:
        name = candidate.endpoint.name
        try:
            channel, address = await self._first_usable(candidate)
        except DialError as error:
            candidate.mark_failed(str(error), asyncio.get_running_loop().time())
            if self._check is not None:
                self._check.failed(name, str(error))
            return
        candidate.mark_usable()
        rank = self._candidates.index(candidate)
        if self.chosen is None and (preferred := _running(self._candidates[:rank])):
            await asyncio.wait(preferred, timeout=HEAD_START_S * rank)
        is_chosen = self.chosen is None
        if is_chosen:
            self._retire()
            self._chosen, self._chosen_address = channel, address
            rank = self._candidates.index(candidate)
            self._candidates = self._candidates[rank:] + self._candidates[:rank]
        else:
            channel.link.retire()
        if self._check is not None:
            self._check.passed(name, is_chosen)

    async def _first_usable(self, candidate: _Candidate) -> tuple[LinkChannel, str]:
        """Tries the endpoint's addresses in order. Returns the first usable connection and its address.

        Raises DialError if no address gives a usable connection.
        """
        addresses = candidate.in_order(await candidate.endpoint.resolve())
        reasons: dict[str, str] = {}
        for address in addresses:
            try:
                return await self._checked(candidate.endpoint, address), address
            except DialError as error:
                candidate.avoid(address)
                reasons[address] = str(error)
        if len(set(reasons.values())) == 1:
            raise DialError(reasons[addresses[0]])
        raise DialError(", ".join(f"at {address} {reason}" for address, reason in sorted(reasons.items())))

    async def _checked(self, endpoint: Endpoint, address: str) -> LinkChannel:
        """Connects to one address, and lets the application's `EndpointCheck`, if any, accept or reject the server.

        Raises DialError if connecting fails or the server is rejected.
        """
        context = self._certificates.loaded() if endpoint.is_secure else None
        link = await dial(endpoint, address, context, self._certificates.server_name, self._keepalive_s)
        self._links = [*[each for each in self._links if not each.lost_reason], link]
        channel = LinkChannel(endpoint, link)
        if self._check is None:
            return channel
        probe = Probe(channel, self._login, endpoint, partial(self._open_http1, endpoint, address))
        try:
            async with asyncio.timeout(CHECK_TIMEOUT_S):
                await self._check.check(endpoint.name, probe)  # Invariant 3.
        except (EtcdError, DecodeError, TimeoutError) as error:
            link.abort("the connection did not pass its check")
            raise DialError(_rejection(error)) from error
        return channel

    async def _open_http1(self, endpoint: Endpoint, address: str) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        context = name = None
        if endpoint.is_secure:
            context = _context_of(self._tls or ClientTls())
            context.set_alpn_protocols(["http/1.1"])
            name = self._certificates.server_name or endpoint.host
        if endpoint.unix_path:
            return await asyncio.open_unix_connection(address, ssl=context, server_hostname=name)
        return await asyncio.open_connection(address, endpoint.port, ssl=context, server_hostname=name)


def _running(candidates: Sequence[_Candidate]) -> "list[asyncio.Task[None]]":
    return [attempt for candidate in candidates if (attempt := candidate.running) is not None]


def _rejection(error: Exception) -> str:
    if isinstance(error, TimeoutError):
        return f"timeout, it accepts the connection but answers no call within {CHECK_TIMEOUT_S:g} s"
    if isinstance(error, EtcdError) and error.code != UNIMPLEMENTED:
        return error.text
    return f"it is not etcd's client port: {error}"


def _context_of(tls: ClientTls) -> ssl.SSLContext:
    context = make_context(credentials_of(tls), is_server=False)
    context.set_alpn_protocols(["h2"])
    return context
