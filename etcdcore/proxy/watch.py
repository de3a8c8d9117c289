"""The proxy's Watch service. Client watchers of the same key range share one watch on the cluster (a `Broadcast`).

A new watcher joins a shared watch that has not yet reached the watcher's start revision. If there is none, the proxy
starts one. Two identical shared watches merge when they reach the same revision. Unlike etcd's proxy, this proxy
supports progress requests and client-chosen watch IDs, and resumes watches after the loss of a server.

Invariants:
1. Before creating a watcher, the proxy reads the key range with the client's credentials. This checks the client's
   permission and gives the current revision.
2. Header revisions on a client's stream never decrease. The exception, as in etcd, is revision 0 in the response that
   cancels a watcher because of compaction.
3. A client that stops reading delays no other client, and uses no memory beyond its connection's buffer. Its watchers
   leave their shared watches, and later resume where they stopped.
"""

import asyncio
from collections.abc import Coroutine, Mapping
from typing import Final, final

from etcdcore.api.calls.tasks import CallStream
from etcdcore.api.codec.generated import parse
from etcdcore.api.kv.service import RANGE
from etcdcore.errors import INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED
from etcdcore.mvcc.store import OPEN_END
from etcdcore.pb import rpc_pb2
from etcdcore.proxy.broadcast import Broadcast, BroadcastOwner, Receiver, with_revision, with_watch_id
from etcdcore.proxy.counts import ProxyCounts
from etcdcore.proxy.namespace import Namespace
from etcdcore.proxy.upstream import Upstream, forwarded
from etcdcore.rpc.status import EtcdError, status_text

INVALID_WATCH_ID: Final = -1
_REFUSALS: Final = (INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED)


@final
class ProxyWatch(BroadcastOwner):
    """Serves the proxy's Watch method, and manages the watches on the cluster that clients share (`Broadcast`)."""

    def __init__(self, upstream: Upstream, namespace: Namespace, counts: ProxyCounts) -> None:
        self.upstream: Final = upstream
        self.namespace: Final = namespace
        self.counts: Final = counts
        self._groups: Final[dict[tuple[bytes, bytes, tuple[tuple[str, str], ...]], list[Broadcast]]] = {}
        self._tasks: asyncio.TaskGroup | None = None

    async def serve(self) -> None:
        """Hosts the tasks that run the proxy's watches on the cluster. Cancelling this coroutine ends all of them."""
        async with asyncio.TaskGroup() as group:
            self._tasks = group
            try:
                await asyncio.Event().wait()
            finally:
                self._tasks = None

    async def serve_stream(self, call: CallStream) -> None:
        """Serves one client's watch stream."""
        stream = _ClientStream(self, call)
        try:
            while (message := await call.receive()) is not None:
                await stream.requested(parse(rpc_pb2.WatchRequest, message))
            await asyncio.Event().wait()  # A client that has closed its sending side still receives events.
        finally:
            stream.close()

    def join(self, receiver: Receiver, key: bytes, range_end: bytes, metadata: Mapping[str, str]) -> None:
        """Attaches a client's watcher to a shared watch on the cluster, starting a new shared watch if necessary.

        An existing watch is reused if it has the same key range and gRPC headers (such as the auth token), and has yet
        to reach the watcher's start revision.
        """
        name = (key, range_end, tuple(sorted(forwarded(metadata).items())))
        group = self._groups.setdefault(name, [])
        for broadcast in group:
            # On a watch that is further ahead, the client would miss events.
            if broadcast.next_revision <= receiver.start_revision:
                broadcast.join(receiver)
                return
        assert self._tasks is not None, "serve() is running"
        broadcast = Broadcast(self, self.upstream, self.namespace, self.counts, name, receiver.start_revision)
        group.append(broadcast)
        self.counts.upstream_watches += 1
        broadcast.join(receiver)
        broadcast.task = self._tasks.create_task(broadcast.serve(), name="proxy_broadcast")

    def start_task(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        """Starts a background task that is cancelled when `serve` ends."""
        assert self._tasks is not None, "serve() is running"
        return self._tasks.create_task(work, name="proxy_watcher_waits")

    def advanced(self, broadcast: Broadcast) -> None:
        for other in self._groups.get(broadcast.name, ()):
            if other is not broadcast and other.next_revision == broadcast.next_revision:
                few, many = sorted((broadcast, other), key=lambda each: len(each.receivers))
                for receiver in list(few.receivers):
                    # Both broadcasts have already delivered everything below this revision.
                    receiver.start_revision = max(receiver.start_revision, many.next_revision)
                    many.join(receiver)
                few.receivers.clear()
                self.ended(few)
                return

    def ended(self, broadcast: Broadcast) -> None:
        group = self._groups.get(broadcast.name, [])
        if broadcast in group:
            group.remove(broadcast)
            self.counts.upstream_watches -= 1
            if not group:
                del self._groups[broadcast.name]
            if broadcast.task is not None:
                broadcast.task.cancel()


@final
class _ClientStream:
    """The watchers and the pending progress request of one client's watch stream."""

    def __init__(self, watch: ProxyWatch, call: CallStream) -> None:
        self._watch: Final = watch
        self._call: Final = call
        self.watchers: Final[dict[int, _Watcher]] = {}
        self._next_id = 0
        self._progress: dict[Broadcast, int] | None = None
        """The state of the client's pending watch progress request, or None if there is no such request.

        The proxy forwards the request to each watch on the cluster that this client uses. The dictionary maps each of
        those watches to the revision in its reply, or to -1 until the reply arrives.
        """
        self._header: Final = rpc_pb2.ResponseHeader()
        """The header with the highest revision sent on this stream (invariant 2)."""

    @property
    def call(self) -> CallStream:
        return self._call

    @property
    def watch(self) -> ProxyWatch:
        return self._watch

    async def requested(self, request: rpc_pb2.WatchRequest) -> None:
        if request.HasField("create_request"):
            await self._create(request.create_request)
        elif request.HasField("cancel_request"):
            await self._cancel(request.cancel_request.watch_id)
        elif request.HasField("progress_request"):
            await self._request_progress()

    async def _create(self, request: rpc_pb2.WatchCreateRequest) -> None:
        key, range_end = self._watch.namespace.interval(request.key or b"\0", request.range_end)
        if self._watch.namespace.prefix and not request.key:
            key = self._watch.namespace.prefix
        reason = await self._check_access(key, range_end)
        header = self._header
        if range_end and range_end != OPEN_END and key >= range_end:
            reason = reason or "mvcc: watcher range is empty"
        if request.start_revision < 0:
            reason = reason or "etcdserver: mvcc: required revision has been compacted"
        if request.watch_id and request.watch_id in self.watchers:
            reason = reason or "mvcc: duplicate watch ID provided on the WatchStream"
        if reason:
            refused = rpc_pb2.WatchResponse(
                header=header, watch_id=INVALID_WATCH_ID, created=True, canceled=True, cancel_reason=reason
            )
            await self._call.send(refused.SerializeToString())
            return
        watch_id = request.watch_id or self._new_id()
        watcher = _Watcher(self, watch_id, request, request.start_revision or header.revision + 1, key, range_end)
        created = rpc_pb2.WatchResponse(header=header, watch_id=watch_id, created=True)
        await self._call.send(created.SerializeToString())
        self.watchers[watch_id] = watcher
        self._watch.counts.client_watchers += 1
        self._watch.join(watcher, key, range_end, self._call.call.metadata)

    async def _check_access(self, key: bytes, range_end: bytes) -> str:
        """Checks that the client may watch the key range, by reading the range with the client's credentials.

        Returns the reason for a refusal, or "" if the client is permitted.

        The read also gives the proxy the cluster's current revision, which a new watcher needs as its starting point.
        The read is linearizable, so that this revision is not older than any that the client has already seen.
        """
        request = rpc_pb2.RangeRequest(key=key, range_end=range_end, limit=1, keys_only=True)
        try:
            answer = await self._watch.upstream.unary(
                RANGE, request.SerializeToString(), self._call.call.metadata, None
            )
        except EtcdError as error:
            if error.code not in _REFUSALS:
                raise
            return status_text(error.code, error.text)
        header = rpc_pb2.RangeResponse.FromString(answer).header
        header.revision = max(header.revision, self._header.revision)
        self._header.CopyFrom(header)
        return ""

    def _new_id(self) -> int:
        while self._next_id in self.watchers:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1

    async def _cancel(self, watch_id: int) -> None:
        watcher = self.watchers.get(watch_id)
        if watcher is not None:
            self._forget(watcher)
            canceled = rpc_pb2.WatchResponse(header=self._header, watch_id=watch_id, canceled=True)
            await self._call.send(canceled.SerializeToString())

    def _forget(self, watcher: "_Watcher") -> None:
        del self.watchers[watcher.watch_id]
        self._watch.counts.client_watchers -= 1
        watcher.detach()

    def close(self) -> None:
        for watcher in list(self.watchers.values()):
            self._forget(watcher)

    def canceled(self, watcher: "_Watcher", compact_revision: int, reason: str) -> None:
        """Removes a client's watcher whose watch the cluster has cancelled, and notifies the client."""
        self._forget(watcher)
        header = rpc_pb2.ResponseHeader()
        header.CopyFrom(self._header)
        if compact_revision:
            header.revision = 0  # As in etcd. The header must stay, because clientv3 crashes without one.
        response = rpc_pb2.WatchResponse(
            header=header,
            watch_id=watcher.watch_id,
            canceled=True,
            compact_revision=compact_revision,
            cancel_reason=reason,
        )
        self._call.call.send(response.SerializeToString())

    async def _request_progress(self) -> None:
        if not self.watchers or any(watcher.broadcast is None for watcher in self.watchers.values()):
            return
        broadcasts = {watcher.broadcast for watcher in self.watchers.values() if watcher.broadcast is not None}
        self._progress = dict.fromkeys(broadcasts, -1)
        for broadcast in broadcasts:
            await broadcast.request_progress()

    def progressed(self, broadcast: Broadcast) -> None:
        """Handles the cluster's reply to a watch progress request that the proxy forwarded for this client.

        The client's watchers may use several watches on the cluster, and each watch replies with its own revision. When
        all have replied, the client gets one progress notification with the lowest of these revisions.
        """
        waiting = self._progress
        if waiting is None or broadcast not in waiting:
            return
        waiting[broadcast] = broadcast.confirmed_revision
        present = {watcher.broadcast for watcher in self.watchers.values()}
        confirmed = [revision for each, revision in waiting.items() if each in present]
        if min(confirmed, default=-1) < 0 or None in present or not present <= waiting.keys():
            return
        self._progress = None
        revision = min(confirmed)
        if any(watcher.start_revision > revision + 1 for watcher in self.watchers.values()):
            return
        if revision < self._header.revision:
            # A broadcast has sent a later revision meanwhile, so request progress again (invariant 2).
            self._watch.start_task(self._request_progress())
            return
        self._header.revision = revision
        response = rpc_pb2.WatchResponse(header=self._header, watch_id=INVALID_WATCH_ID)
        self._call.call.send(response.SerializeToString())

    def send(self, body: bytes, revision: int, is_progress: bool) -> None:
        """Sends a response to the client, without letting the stream's header revision decrease (invariant 2)."""
        # The stream's watchers may use several shared watches, which are at different revisions. An older progress
        # notification is dropped, not raised: it would promise that no event below the raised revision follows.
        if revision < self._header.revision:
            if is_progress:
                return
            body = with_revision(body, self._header.revision)
        else:
            self._header.revision = revision
        self._call.call.send(body)


@final
class _Watcher(Receiver):
    __slots__ = ("_key", "_range_end", "_stream", "_waiting", "watch_id")

    def __init__(
        self,
        stream: _ClientStream,
        watch_id: int,
        request: rpc_pb2.WatchCreateRequest,
        start_revision: int,
        key: bytes,
        range_end: bytes,
    ) -> None:
        super().__init__(request, start_revision)
        self._stream: Final = stream
        self._key: Final = key
        self._range_end: Final = range_end
        self._waiting: asyncio.Task[None] | None = None
        self.watch_id: Final = watch_id

    def deliver(self, body: bytes, revision: int, is_progress: bool) -> None:
        self._stream.send(with_watch_id(body, self.watch_id), revision, is_progress)
        if not self._stream.call.call.is_writable and self.broadcast is not None:
            self.broadcast.leave(self)  # Invariant 3.
            self._waiting = self._stream.watch.start_task(self._rejoin())

    async def _rejoin(self) -> None:
        await self._stream.call.wait_writable()
        self._waiting = None
        if self._stream.watchers.get(self.watch_id) is self:
            self._stream.watch.join(self, self._key, self._range_end, self._stream.call.call.metadata)

    def progressed(self) -> None:
        if self.broadcast is not None:
            self._stream.progressed(self.broadcast)

    def canceled(self, compact_revision: int, reason: str) -> None:
        self._stream.canceled(self, compact_revision, reason)

    def detach(self) -> None:
        if self._waiting is not None:
            self._waiting.cancel()
        if self.broadcast is not None:
            self.broadcast.leave(self)
