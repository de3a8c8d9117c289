"""A gRPC channel to an etcd cluster that uses this project's HTTP/2 client instead of grpcio.

The channel is meant for programs that make many calls. With grpcio, a busy zkbridge server spends more than half of a
write's CPU time in grpcio.

If a call fails before a connection exists, `was_sent` is False in the call's EtcdError.
"""

from collections.abc import Mapping, Sequence
from typing import Final, final

from etcdcore.client.caller import Caller
from etcdcore.client.certificates import ClientTls
from etcdcore.client.client import Client
from etcdcore.client.h2.call import ClientCall
from etcdcore.client.h2.connector import Connector
from etcdcore.client.h2.link_channel import H2Stream
from etcdcore.client.h2.probe import EndpointCheck, Login
from etcdcore.rpc.channel import Channel, Stream


@final
class H2Channel(Channel):
    """A gRPC channel that sends all calls over one HTTP/2 connection at a time, and can fail over to another endpoint.

    `keepalive_s` is (ping interval, ping timeout).
    """

    def __init__(
        self,
        endpoints: Sequence[str],
        tls: ClientTls | None = None,
        keepalive_s: tuple[float, float] = (0.0, 0.0),
        check: EndpointCheck | None = None,
        login: Login | None = None,
    ) -> None:
        """Creates the channel without connecting. Raises OSError if the TLS files cannot be read."""
        self._connector: Final = Connector(endpoints, tls, keepalive_s, check, login or Login())

    async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
        channel = self._connector.chosen or await self._connector.connect()
        return await channel.unary(path, request, metadata, timeout_s)

    def stream(self, path: str, metadata: Mapping[str, str]) -> Stream:
        async def open_call() -> ClientCall:
            channel = self._connector.chosen or await self._connector.connect()
            return channel.open(path, metadata, None, False)

        return H2Stream(open_call)

    def try_another(self) -> None:
        self._connector.abandon()

    async def close(self) -> None:
        await self._connector.close()


def connect_http2(
    endpoints: str | Sequence[str],
    *,
    user: str = "",
    password: str = "",
    tls: ClientTls | None = None,
    timeout_s: float | None = None,
    keepalive_s: tuple[float, float] = (0.0, 0.0),
    check: EndpointCheck | None = None,
) -> Client:
    """Returns an etcd client that uses this project's HTTP/2 implementation, which needs less CPU than grpcio.

    The client dials all endpoints in parallel. Of those that work, it uses the one that comes first in `endpoints`. The
    optional `check` can examine each new connection and reject it. Raises OSError if the TLS files cannot be read.
    """
    names = [endpoints] if isinstance(endpoints, str) else endpoints
    channel = H2Channel(names, tls, keepalive_s, check, Login(user, password))
    return Client(Caller(channel, user, password, timeout_s))
