"""Shares one watch on the etcd cluster (the upstream watch) among many client watchers of the gRPC proxy.

A `Broadcast` is one upstream watch, and its receivers are the client watchers. The upstream watch always requests
previous values and progress notifications, and each receiver gets only what its client requested. A response is encoded
once for each combination of options in use. Each broadcast has its own gRPC stream to the cluster, so it can be ended,
merged and resumed independently.

Invariants:
1. `next_revision` is the first revision that the cluster has not sent. Every receiver has all of its events below that
   revision.
2. A receiver gets no revision twice, and none below its `start_revision`.
3. If the stream to the cluster is lost, the broadcast resumes from `next_revision`. The receivers stay and miss
   nothing.
"""

import asyncio
from abc import ABC, abstractmethod
from typing import Final, final

from etcdcore.api.watch import WATCH
from etcdcore.errors import UNAVAILABLE
from etcdcore.logs.logger import get_logger
from etcdcore.pb import kv_pb2, rpc_pb2
from etcdcore.proxy.counts import ProxyCounts
from etcdcore.proxy.kv import is_lost
from etcdcore.proxy.namespace import Namespace
from etcdcore.proxy.upstream import Upstream
from etcdcore.rpc.channel import Stream
from etcdcore.rpc.status import EtcdError, status_text
from etcdcore.varint import encode_varint

_log = get_logger()

RETRY_S: Final = 0.1
RETRY_S_MAX: Final = 2.0
_PUT: Final = kv_pb2.Event.EventType.PUT


class Receiver(ABC):
    """A client's watcher in the proxy. It receives its events from a watch on the cluster that other clients share."""

    __slots__ = ("broadcast", "filters_delete", "filters_put", "start_revision", "wants_prev_kv", "wants_progress")

    def __init__(self, request: rpc_pb2.WatchCreateRequest, start_revision: int) -> None:
        self.start_revision = start_revision
        self.wants_prev_kv: Final = request.prev_kv
        self.wants_progress: Final = request.progress_notify
        self.filters_put: Final = rpc_pb2.WatchCreateRequest.FilterType.NOPUT in request.filters
        self.filters_delete: Final = rpc_pb2.WatchCreateRequest.FilterType.NODELETE in request.filters
        self.broadcast: Broadcast | None = None

    @abstractmethod
    def deliver(self, body: bytes, revision: int, is_progress: bool) -> None:
        """Adds this watcher's ID to the encoded WatchResponse `body`, and sends the response to the client.

        `revision` is the revision in the response's header.
        """

    @abstractmethod
    def progressed(self) -> None:
        """Called when the shared watch on the cluster has received a progress notification."""

    @abstractmethod
    def canceled(self, compact_revision: int, reason: str) -> None:
        """Called when the cluster has cancelled the shared watch, or has refused it with a permanent error."""


class BroadcastOwner(ABC):
    """Manages the proxy's shared watches on the cluster (`Broadcast`): merges duplicates and removes unused watches."""

    @abstractmethod
    def advanced(self, broadcast: "Broadcast") -> None:
        """Called each time the cluster has sent a response to the shared watch `broadcast`.

        If another shared watch on the same keys has reached the same revision, the two watches can now be merged.
        """

    @abstractmethod
    def ended(self, broadcast: "Broadcast") -> None:
        """Called when no client watcher uses this shared watch on the cluster any more."""


@final
class Broadcast:
    """One watch on the etcd cluster, whose events the proxy copies to any number of client watchers (`receivers`).

    `name` holds the key, the range end and the client's forwarded headers, such as the auth token. Only client watchers
    that agree in all three share a watch.
    """

    def __init__(
        self,
        owner: BroadcastOwner,
        upstream: Upstream,
        namespace: Namespace,
        counts: ProxyCounts,
        name: tuple[bytes, bytes, tuple[tuple[str, str], ...]],
        start_revision: int,
    ) -> None:
        self._owner: Final = owner
        self._upstream: Final = upstream
        self._namespace: Final = namespace
        self._counts: Final = counts
        self.name: Final = name
        self.next_revision = start_revision
        self.confirmed_revision = 0
        """The revision up to which (inclusive) the proxy has received all events of this watch from the cluster."""
        self.receivers: Final[dict[Receiver, None]] = {}
        self.task: asyncio.Task[None] | None = None
        self._stream: Stream | None = None
        self._is_progress_due = False
        self._header = rpc_pb2.ResponseHeader()

    def join(self, receiver: Receiver) -> None:
        assert receiver.start_revision >= self.next_revision, "the broadcast has passed the receiver's start revision"
        receiver.broadcast = self
        self.receivers[receiver] = None

    def leave(self, receiver: Receiver) -> None:
        receiver.broadcast = None
        del self.receivers[receiver]
        if not self.receivers:
            self._owner.ended(self)

    async def request_progress(self) -> None:
        """Sends a watch progress request to the cluster. The reply triggers `Receiver.progressed`."""
        stream = self._stream
        if stream is None:
            self._is_progress_due = True
            return
        request = rpc_pb2.WatchRequest(progress_request=rpc_pb2.WatchProgressRequest())
        try:
            await stream.send(request.SerializeToString())
        except EtcdError:
            self._is_progress_due = True  # The next stream repeats the request.

    async def serve(self) -> None:
        """Runs the watch on the cluster until the proxy or the cluster cancels it. Resumes after a disconnect."""
        retry_s = RETRY_S
        while True:
            try:
                await self._follow()
                return
            except EtcdError as error:
                self._stream = None
                if not is_lost(error):
                    self._cancel(0, status_text(error.code, error.text))
                    return
                _log.warning("watch_lost", error=error.text, next_revision=self.next_revision)
                self._upstream.try_another()
            await asyncio.sleep(retry_s)
            retry_s = min(retry_s * 2, RETRY_S_MAX)

    async def _follow(self) -> None:
        key, range_end, headers = self.name
        stream = self._upstream.stream(WATCH, dict(headers))
        try:
            create = rpc_pb2.WatchCreateRequest(
                key=key, range_end=range_end, start_revision=self.next_revision, prev_kv=True, progress_notify=True
            )
            await stream.send(rpc_pb2.WatchRequest(create_request=create).SerializeToString())
            while (message := await stream.receive()) is not None:
                response = rpc_pb2.WatchResponse.FromString(message)
                if response.canceled:
                    self._cancel(response.compact_revision, response.cancel_reason)
                    return
                if response.created:
                    self._stream = stream
                    if self._is_progress_due:
                        self._is_progress_due = False
                        await self.request_progress()
                else:
                    self._distribute(response)
        finally:
            self._stream = None
            stream.cancel()
        raise EtcdError(UNAVAILABLE, "etcdserver: server stopped")

    def _cancel(self, compact_revision: int, reason: str) -> None:
        for receiver in list(self.receivers):
            self.leave(receiver)
            receiver.canceled(compact_revision, reason)

    def _distribute(self, response: rpc_pb2.WatchResponse) -> None:
        self._header.CopyFrom(response.header)
        if not response.events:
            self.confirmed_revision = max(self.confirmed_revision, response.header.revision)
            self.next_revision = max(self.next_revision, response.header.revision + 1)
            if response.watch_id >= 0:
                self._distribute_progress()
            for receiver in list(self.receivers):
                receiver.progressed()
            self._owner.advanced(self)
            return
        last = response.events[-1].kv.mod_revision
        self.confirmed_revision = max(self.confirmed_revision, last)
        self.next_revision = max(self.next_revision, last + 1)
        self._namespace.events_down(response)
        first = response.events[0].kv.mod_revision
        bodies: dict[tuple[bool, bool, bool], bytes] = {}
        for receiver in list(self.receivers):
            if receiver.start_revision > first:
                body = _encode(response, receiver, receiver.start_revision)
            else:
                form = (receiver.wants_prev_kv, receiver.filters_put, receiver.filters_delete)
                if form not in bodies:
                    bodies[form] = _encode(response, receiver, 0)
                else:
                    self._counts.events_merged += len(response.events)
                body = bodies[form]
            receiver.start_revision = max(receiver.start_revision, last + 1)
            if body:
                receiver.deliver(body, response.header.revision, False)
        self._owner.advanced(self)

    def _distribute_progress(self) -> None:
        """Passes the cluster's periodic progress notification to the client watchers that set `progress_notify`."""
        body = rpc_pb2.WatchResponse(header=self._header).SerializeToString()
        for receiver in list(self.receivers):
            if receiver.wants_progress and receiver.start_revision <= self.next_revision:
                receiver.deliver(body, self._header.revision, True)


def _encode(response: rpc_pb2.WatchResponse, receiver: Receiver, start_revision: int) -> bytes:
    """Encodes a watch response for one client watcher, applying the watcher's filters and `prev_kv` option.

    Events before `start_revision` are omitted. Returns b"" if no event remains.
    """
    wanted = rpc_pb2.WatchResponse(header=response.header)
    for event in response.events:
        if event.kv.mod_revision < start_revision:
            continue
        if receiver.filters_put if event.type == _PUT else receiver.filters_delete:
            continue
        if receiver.wants_prev_kv:
            wanted.events.append(event)
        else:
            wanted.events.append(kv_pb2.Event(type=event.type, kv=event.kv))
    return wanted.SerializeToString() if wanted.events else b""


def with_watch_id(body: bytes, watch_id: int) -> bytes:
    """Appends a watch ID to an encoded WatchResponse. Protobuf allows fields in any order."""
    return body + b"\x10" + encode_varint(watch_id) if watch_id else body


def with_revision(body: bytes, revision: int) -> bytes:
    """Overrides the header's revision in an encoded WatchResponse.

    It appends a second header (tag `0a`) with only the revision (tag `18`). Protobuf merges the two, and the last value
    wins.
    """
    number = encode_varint(revision)
    return body + b"\x0a" + encode_varint(len(number) + 1) + b"\x18" + number
