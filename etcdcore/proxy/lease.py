"""The proxy's Lease service, which combines the lease renewals of many clients.

Clients that send the same gRPC headers (such as the auth token) share one keepalive stream to the cluster. Concurrent
requests to renew the same lease are forwarded only once.

The proxy also caches each renewal response for FRESH_S seconds. A cached response reports a TTL that is one second
shorter, so that no client is promised more time than the lease has left.
"""

import asyncio
from typing import Final, final

from etcdcore.api.calls.tasks import CallStream
from etcdcore.api.codec.generated import parse
from etcdcore.api.lease.service import KEEP_ALIVE, TIME_TO_LIVE
from etcdcore.pb import rpc_pb2
from etcdcore.proxy.counts import ProxyCounts
from etcdcore.proxy.namespace import Namespace
from etcdcore.proxy.upstream import Upstream, forwarded
from etcdcore.rpc.calls import Call
from etcdcore.rpc.channel import Stream
from etcdcore.rpc.status import EtcdError, unavailable

FRESH_S: Final = 0.5
FRESH_MAX: Final = 65_536
"""The maximum number of leases whose latest renewal response is cached, per keepalive stream to the cluster."""
IDLE_S: Final = 60.0
"""A keepalive stream from the proxy to the cluster is closed after it has been unused for this long."""


@final
class _Renewals:
    """One keepalive stream from the proxy to the cluster, with the renewals in flight and the recent responses."""

    def __init__(self, upstream: Upstream, headers: dict[str, str], counts: ProxyCounts) -> None:
        self._upstream: Final = upstream
        self._headers: Final = headers
        self._counts: Final = counts
        self._stream: Stream | None = None
        self._reader: asyncio.Task[None] | None = None
        self._waiting: Final[dict[int, list[asyncio.Future[rpc_pb2.LeaseKeepAliveResponse]]]] = {}
        self._fresh: Final[dict[int, tuple[float, rpc_pb2.LeaseKeepAliveResponse]]] = {}
        self.used_s = 0.0

    @property
    def is_idle(self) -> bool:
        return not self._waiting and asyncio.get_running_loop().time() - self.used_s > IDLE_S

    async def renew(self, lease_id: int, group: asyncio.TaskGroup) -> rpc_pb2.LeaseKeepAliveResponse:
        loop = asyncio.get_running_loop()
        self.used_s = now_s = loop.time()
        self._counts.renewals += 1
        fresh = self._fresh.get(lease_id)
        if fresh is not None and now_s - fresh[0] < FRESH_S:
            self._counts.renewals_merged += 1
            answer = rpc_pb2.LeaseKeepAliveResponse()
            answer.CopyFrom(fresh[1])
            answer.TTL = max(answer.TTL - 1, 1)
            return answer
        future: asyncio.Future[rpc_pb2.LeaseKeepAliveResponse] = loop.create_future()
        waiting = self._waiting.get(lease_id)
        if waiting is not None:
            self._counts.renewals_merged += 1
            waiting.append(future)
            return await future
        self._waiting[lease_id] = [future]
        if self._stream is None:
            self._stream = self._upstream.stream(KEEP_ALIVE, self._headers)
            self._reader = group.create_task(self._read(self._stream), name="proxy_renewals")
        try:
            await self._stream.send(rpc_pb2.LeaseKeepAliveRequest(ID=lease_id).SerializeToString())
        except EtcdError as error:
            self._fail(error)
        return await future

    async def _read(self, stream: Stream) -> None:
        loop = asyncio.get_running_loop()
        try:
            while (message := await stream.receive()) is not None:
                answer = rpc_pb2.LeaseKeepAliveResponse.FromString(message)
                if answer.TTL > 1:
                    while len(self._fresh) >= FRESH_MAX:
                        del self._fresh[next(iter(self._fresh))]
                    self._fresh[answer.ID] = (loop.time(), answer)
                else:
                    self._fresh.pop(answer.ID, None)
                for future in self._waiting.pop(answer.ID, ()):
                    if not future.done():
                        future.set_result(answer)
            self._fail(unavailable("etcdserver: server stopped"))
        except EtcdError as error:
            self._fail(error)

    def _fail(self, error: EtcdError) -> None:
        """Drops the failed stream and fails all waiting renewals. The next renewal opens a new stream."""
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None
            self._upstream.try_another()
        for futures in list(self._waiting.values()):
            for future in futures:
                if not future.done():
                    future.set_exception(EtcdError(error.code, error.text))
        self._waiting.clear()

    def forget(self, lease_id: int) -> None:
        self._fresh.pop(lease_id, None)

    def close(self) -> None:
        if self._reader is not None:
            self._reader.cancel()
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None


@final
class ProxyLease:
    """Serves LeaseKeepAlive, LeaseRevoke and LeaseTimeToLive in the proxy."""

    def __init__(self, upstream: Upstream, namespace: Namespace, counts: ProxyCounts) -> None:
        self._upstream: Final = upstream
        self._namespace: Final = namespace
        self._counts: Final = counts
        self._streams: Final[dict[tuple[tuple[str, str], ...], _Renewals]] = {}
        self._tasks: asyncio.TaskGroup | None = None

    async def serve(self) -> None:
        """Runs the proxy's keepalive streams to the cluster and closes idle streams, until the task is cancelled."""
        async with asyncio.TaskGroup() as group:
            self._tasks = group
            try:
                while True:
                    await asyncio.sleep(IDLE_S)
                    for name in [name for name, renewals in self._streams.items() if renewals.is_idle]:
                        self._streams.pop(name).close()
            finally:
                self._tasks = None
                for renewals in self._streams.values():
                    renewals.close()

    async def keep_alive(self, call: CallStream) -> None:
        """Serves one client's keepalive stream, answering its requests in order."""
        headers = forwarded(call.call.metadata)
        name = tuple(sorted(headers.items()))
        revision = 0
        while (message := await call.receive()) is not None:
            request = parse(rpc_pb2.LeaseKeepAliveRequest, message)
            renewals = self._streams.setdefault(name, _Renewals(self._upstream, headers, self._counts))
            assert self._tasks is not None, "serve() is running"
            answer = await renewals.renew(request.ID, self._tasks)
            # A reused response, or one from another server, may have an older revision than the client has seen.
            revision = max(revision, answer.header.revision)
            if answer.header.revision != revision:
                seen = rpc_pb2.LeaseKeepAliveResponse()
                seen.CopyFrom(answer)
                seen.header.revision = revision
                answer = seen
            await call.send(answer.SerializeToString())

    async def revoke(self, message: bytes, call: Call) -> bytes:
        """Forwards a LeaseRevoke call, and drops the lease's cached renewal response so that no client receives it."""
        request = parse(rpc_pb2.LeaseRevokeRequest, message)
        try:
            return await self._upstream.unary("/etcdserverpb.Lease/LeaseRevoke", message, call.metadata, None)
        finally:
            for renewals in self._streams.values():
                renewals.forget(request.ID)

    async def time_to_live(self, message: bytes, call: Call) -> bytes:
        answer = await self._upstream.unary(TIME_TO_LIVE, message, call.metadata, None)
        if not self._namespace.prefix:
            return answer
        response = rpc_pb2.LeaseTimeToLiveResponse.FromString(answer)
        self._namespace.lease_down(response)
        return response.SerializeToString()
