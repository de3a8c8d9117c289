"""The proxy's channel to the cluster. It fails over between servers, and forwards only selected gRPC headers.

Invariant: a request that a server may have received is never sent again.
"""

import asyncio
from collections.abc import Mapping
from typing import Final, final

from etcdcore.errors import UNAVAILABLE
from etcdcore.rpc.channel import Channel, Stream
from etcdcore.rpc.status import EtcdError

FORWARDED: Final = ("token", "authorization", "hasleader", "client-api-version")
"""The request headers that the proxy forwards to the cluster. All other headers are dropped."""
CONNECT_TIMEOUT_S: Final = 5.0
"""How long the proxy retries a call while no server is reachable. This is long enough for a server to restart."""
CONNECT_PAUSE_S: Final = 0.05

Headers = Mapping[str, str]


def forwarded(metadata: Mapping[str, str]) -> dict[str, str]:
    return {name: metadata[name] for name in FORWARDED if name in metadata}


@final
class Upstream(Channel):
    """The proxy's channel to the cluster. A unary call that could not be sent is retried on the next server."""

    def __init__(self, channel: Channel) -> None:
        self._channel: Final = channel

    async def unary(self, path: str, request: bytes, metadata: Headers, timeout_s: float | None) -> bytes:
        headers = forwarded(metadata)
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + CONNECT_TIMEOUT_S
        while True:
            try:
                return await self._channel.unary(path, request, headers, timeout_s)
            except EtcdError as error:
                if error.code != UNAVAILABLE:
                    raise
                self._channel.try_another()
                if error.was_sent or loop.time() >= deadline_s:
                    raise
            await asyncio.sleep(CONNECT_PAUSE_S)

    def stream(self, path: str, metadata: Headers) -> Stream:
        return self._channel.stream(path, forwarded(metadata))

    def try_another(self) -> None:
        self._channel.try_another()

    async def close(self) -> None:
        await self._channel.close()
