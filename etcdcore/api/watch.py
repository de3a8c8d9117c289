"""The Watch service: sends the store's events to gRPC streams. For the matching, see `etcdcore.mvcc.watchers`.

When a revision is applied, its events are queued for each affected stream and sent as fast as the client reads. If a
stream's queue fills up, the stream's watchers fall behind the store (etcd calls them unsynced). Once the client reads
again, a background task sends the missed events from the store's history.

Invariants:
1. The service is notified of new revisions only while a stream is open. Without streams, it does not slow down writes.
2. There are at most WATCHERS_MAX watchers, and the unsent data of each stream is bounded (see `mvcc.watch_stream`).
3. A stream stays open after the client has finished sending, because clients of the JSON gateway send all their
   requests at once.
"""

import asyncio
from functools import partial
from random import Random
from typing import Final, final

from etcdcore.api.calls.gate import Gate, Identity
from etcdcore.api.calls.leader_watch import LeaderWatch
from etcdcore.api.calls.refused_stream import REFUSED
from etcdcore.api.codec.generated import MessageInvalid, parse
from etcdcore.api.codec.header import Headers
from etcdcore.api.codec.watch import WatchEncoder
from etcdcore.api.settings import OVERHEAD_BYTES, ApiSettings
from etcdcore.errors import INTERNAL, CoreError, ServerStopped, TooManyRequests
from etcdcore.member.member import Member
from etcdcore.member.proposals import Proposal, RevisionListener
from etcdcore.mvcc.watch_outlet import WatchOutlet
from etcdcore.mvcc.watch_stream import INVALID_WATCH_ID, WatchResponse, WatchStream
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.calls import Call, CallListener, MethodTable, StreamMethod
from etcdcore.rpc.response_memory import ResponseMemory
from etcdcore.rpc.status import status_text
from etcdcore.slicing import current_slicer
from etcdcore.types import KeyEvent

WATCH: Final = "/etcdserverpb.Watch/Watch"
WATCHERS_MAX: Final = 4 << 20
"""The limit on watchers per member. A watcher takes about 400 bytes."""
RESPONSES_WAITING_MAX: Final = 65_536
"""A watch stream fails if the client sends another request while this many responses wait to be sent."""
CATCH_UP_INTERVAL_S: Final = 0.1
"""How often to check for watchers that lag behind the store (unsynced watchers) and send them their missed events."""
PROGRESS_STEPS: Final = 20
"""How many times per progress interval the service checks which streams are due a progress notification.

A notification is late by at most the time between two checks.
"""
PROGRESS_CHECK_INTERVAL_MAX_S: Final = 1.0
REMOVED_WATCHERS_PER_STEP: Final = 64
"""How many watchers of a closed stream are removed in one step, so that the event loop is not blocked for long.

The first step runs as soon as the stream closes.
"""
PREV_KV_SHARE: Final = 4
"""Limits the previous values (`prev_kv`) in one watch response to 1 / PREV_KV_SHARE of the response size limit.

They get only a fraction of the limit because a response is copied several times in memory before it is sent.
"""

_NOPUT: Final = 0
_NODELETE: Final = 1


@final
class _Outlet(WatchOutlet):
    """The adapter through which the store (`mvcc.watchers`) notifies one gRPC Watch call of new responses.

    The store also uses it to check whether the call can take more responses.
    """

    __slots__ = ("_session",)

    def __init__(self, session: "WatchSession") -> None:
        self._session: Final = session

    def responses_ready(self) -> None:
        self._session.responses_ready()

    def has_capacity(self) -> bool:
        return self._session.has_capacity()


@final
class WatchSession(CallListener):
    """One Watch call: handles the client's create, cancel and progress requests, and sends the responses."""

    __slots__ = ("_call", "_service", "next_progress_s", "stream")

    def __init__(self, service: "WatchService", call: Call, next_progress_s: float) -> None:
        self._service: Final = service
        self._call: Final = call
        self.next_progress_s = next_progress_s
        self.stream: Final = service.hub.open_stream(_Outlet(self))

    def message_received(self, message: bytes) -> None:
        if self.stream.waiting_count >= RESPONSES_WAITING_MAX:
            self.refuse(TooManyRequests())
            return
        try:
            request = parse(rpc_pb2.WatchRequest, message)
        except MessageInvalid as invalid:
            self.close()
            self._call.fail(INTERNAL, invalid.in_stream)
            return
        kind = request.WhichOneof("request_union")
        service = self._service
        if kind == "create_request":
            self._create(request.create_request)
        elif kind == "cancel_request":
            service.hub.cancel(self.stream, request.cancel_request.watch_id)
        elif kind == "progress_request":
            service.hub.request_progress(self.stream)
        service.flush()

    def _create(self, wanted: rpc_pb2.WatchCreateRequest) -> None:
        service = self._service
        key = wanted.key or b"\0"
        error: CoreError | None = None
        if service.watcher_count >= WATCHERS_MAX:
            error = TooManyRequests()
        else:
            identity = service.gate.identify(self._call)
            if isinstance(identity, Identity):
                error = service.gate.check_watch(identity, key, wanted.range_end)
            else:
                error = identity
        if error is not None:
            revision = service.member.revision()
            reason = status_text(error.grpc_code, error.text)
            refusal = WatchResponse(INVALID_WATCH_ID, revision, [], created=True, canceled=True, reason=reason)
            self.stream.send(refusal)
            return
        watcher = service.hub.create(
            self.stream,
            key,
            wanted.range_end,
            wanted.start_revision,
            wanted.watch_id,
            _NOPUT in wanted.filters,
            _NODELETE in wanted.filters,
            wanted.prev_kv,
            wanted.progress_notify,
            wanted.fragment,
        )
        if watcher is not None and not watcher.is_synced:
            service.wake()

    def responses_ready(self) -> None:
        """Marks this watch stream as having queued responses, which the next `WatchService.flush` sends."""
        self._service.ready.append(self)

    def has_capacity(self) -> bool:
        return self._call.is_writable and self._service.has_memory_for(self._call)

    def send_waiting(self) -> None:
        """Sends the stream's queued watch responses, until the queue is empty or the client reads too slowly."""
        call = self._call
        stream = self.stream
        encoder = self._service.encoder
        while call.is_writable and not call.is_done:
            response = stream.take_response()
            if response is None:
                return
            if response.can_fragment:
                for message in encoder.fragments(response):
                    call.send(message)
            else:
                call.send(encoder.encode(response))

    def input_ended(self) -> None:
        return  # Invariant 3.

    def call_cancelled(self) -> None:
        self.close()

    def writable(self) -> None:
        service = self._service
        self.send_waiting()
        service.encoder.forget()
        if service.hub.unsynced_count:
            service.wake()

    def close(self) -> None:
        """Removes the stream's watchers. Does not end the gRPC call, which the caller of this method must do."""
        self._service.close(self)

    def refuse(self, error: CoreError) -> None:
        self.close()
        self._call.refuse(error)

    @property
    def call(self) -> Call:
        return self._call


@final
class WatchService(RevisionListener):
    """Passes the events of each applied revision to the matching watchers, and sends the responses of all watch
    streams.
    """

    __slots__ = (
        "_is_awake",
        "_is_notifying",
        "_is_short_of_memory",
        "_is_subscribed",
        "_progress_s",
        "_rng",
        "encoder",
        "gate",
        "hub",
        "leader_watch",
        "member",
        "memory",
        "ready",
        "sessions",
    )

    def __init__(
        self,
        member: Member,
        gate: Gate,
        headers: Headers,
        settings: ApiSettings,
        leader_watch: LeaderWatch,
        rng: Random,
        memory: ResponseMemory,
    ) -> None:
        self.memory: Final = memory
        self.member: Final = member
        self.hub: Final = member.watch_hub
        self.hub.prev_kv_bytes_max = settings.response_bytes_max // PREV_KV_SHARE
        self.gate: Final = gate
        self.leader_watch: Final = leader_watch
        self.encoder: Final = WatchEncoder(headers, settings.request_bytes_max + OVERHEAD_BYTES)
        self.sessions: Final[dict[WatchSession, None]] = {}
        self.ready: list[WatchSession] = []
        """The watch streams for which responses have been queued since the last `flush`."""
        self._progress_s: Final = settings.progress_interval_s
        self._rng: Final = rng
        self._is_awake: Final = asyncio.Event()
        self._is_short_of_memory = False
        self._is_subscribed = False
        self._is_notifying = False

    def has_memory_for(self, call: Call) -> bool:
        """Returns whether the server has memory for another large watch response to this call.

        One condition is that the unsent data of the call's connection is below half of the server's memory limit for
        responses. The threshold is high so that a few unread streams do not block the other streams of the connection.
        """
        if self.memory.has_reserve and call.unsent_bytes() < self.memory.bytes_max // 2:
            return True
        self._is_short_of_memory = True
        return False

    @property
    def watcher_count(self) -> int:
        return self.hub.watcher_count

    def open(self, call: Call) -> WatchSession:
        now_s = asyncio.get_running_loop().time()
        session = WatchSession(self, call, now_s + self._next_interval_s())
        if not self._is_subscribed:
            self._is_subscribed = True
            self.member.subscribe(self)  # Invariant 1.
            self.wake()
        self.sessions[session] = None
        self.leader_watch.add(call)
        return session

    def close(self, session: WatchSession) -> None:
        if session not in self.sessions:
            return
        del self.sessions[session]
        self._remove_watchers(session.stream)
        self.leader_watch.forget(session.call)
        if not self._is_notifying:
            self._unsubscribe_if_idle()

    def _remove_watchers(self, stream: WatchStream) -> None:
        while not self.hub.close_stream(stream, REMOVED_WATCHERS_PER_STEP):
            if not current_slicer().has_time():
                current_slicer().defer(partial(self._remove_watchers, stream))
                return

    def _unsubscribe_if_idle(self) -> None:
        if not self.sessions and self._is_subscribed:
            self._is_subscribed = False
            self.member.unsubscribe(self)

    def flush(self) -> None:
        """Sends the queued responses of the watch streams in `ready`, and clears the cache of encoded events."""
        if not self.ready:
            return
        ready, self.ready = self.ready, []
        for session in ready:
            session.send_waiting()
        self.encoder.forget()

    def wake(self) -> None:
        """Wakes the task `serve_catch_up`, which sends past events to the watchers that lag behind the store."""
        self._is_awake.set()

    def _next_interval_s(self) -> float:
        """Returns the progress interval with jitter, so that the streams are not all notified at once."""
        return self._progress_s * (1 + self._rng.random() / 10)

    # Callbacks of the member

    def revision_applied(
        self, revision: int, events: list[KeyEvent], proposal: Proposal | None, note: bytes = b""
    ) -> None:
        """Sends a revision's events to the watchers at once, before the writing client gets its response."""
        unsynced_count = self.hub.unsynced_count
        self.hub.notify(revision, events)
        if self.hub.unsynced_count > unsynced_count:
            self.wake()
        if self.ready:
            self._is_notifying = True  # Do not unsubscribe while the member iterates over its listeners.
            self.flush()
            self._is_notifying = False

    def state_replaced(self, revision: int) -> None:
        """Called after the whole store has been replaced, for example by a Raft snapshot.

        The watchers have missed the revisions between the old and the new state. This method wakes the task that sends
        them those events from the store's history.
        """
        self.wake()

    def batch_applied(self) -> None:
        self._unsubscribe_if_idle()

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        return []

    def write_state_changed(self, error: CoreError | None) -> None:
        return

    def member_failed(self, error: BaseException) -> None:
        self.end_all()

    def end_all(self) -> None:
        """Fails all streams with ServerStopped, so that their clients reconnect to another member."""
        for session in list(self.sessions):
            session.refuse(ServerStopped())

    # Background tasks

    async def serve_catch_up(self) -> None:
        """Sends past events to the watchers that lag behind the store (unsynced watchers), until it is cancelled.

        The work is done in small steps, so that the event loop is not blocked.
        """
        while True:
            self._is_awake.clear()
            try:
                # Poll in addition to explicit wake-ups. Rebuilding the store, for example, makes all watchers unsynced.
                async with asyncio.timeout(CATCH_UP_INTERVAL_S if self.sessions else None):
                    await self._is_awake.wait()
            except TimeoutError:
                pass
            self._is_short_of_memory = False
            has_more = True
            while has_more and self.hub.unsynced_count:
                has_more = await current_slicer().run(self._catch_up_round)
            if self._is_short_of_memory:
                self.memory.relieve(asyncio.get_running_loop().time())

    def _catch_up_round(self) -> bool:
        has_more = self.hub.catch_up()
        self.flush()
        return has_more

    async def serve_progress(self) -> None:
        """Sends periodic progress notifications to the idle watchers that requested them, until it is cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(min(self._progress_s / PROGRESS_STEPS, PROGRESS_CHECK_INTERVAL_MAX_S))
            now_s = loop.time()
            for session in [one for one in self.sessions if now_s >= one.next_progress_s]:
                session.next_progress_s = now_s + self._next_interval_s()
                await current_slicer().run(partial(self._notify_progress, session))

    def _notify_progress(self, session: WatchSession) -> None:
        if session in self.sessions:
            self.hub.notify_progress(session.stream)
            self.flush()


@final
class WatchMethod(StreamMethod):
    __slots__ = ("_service",)

    def __init__(self, service: WatchService) -> None:
        super().__init__(WATCH)
        self._service: Final = service

    def open(self, call: Call) -> CallListener:
        error = self._service.gate.check_call(call)
        if error is not None:
            call.refuse(error)
            return REFUSED
        return self._service.open(call)


def add_watch(table: MethodTable, service: WatchService) -> None:
    table.add(WatchMethod(service))
