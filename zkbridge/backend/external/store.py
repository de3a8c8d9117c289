"""Implements `ExternalBackend` on an etcd cluster.

    submit -> commits -> transaction -> response ---+
                                                    +--> arrivals -> the sink, in order
    revision_watch -> complete revisions -----------+

At startup `wait_writable` reads the revision until a quorum responds. `subscribe` and `load` use that revision, and the
watch starts at the next one. `serve` owns all tasks.

Invariant: the cluster's revision never decreases. If it does, a backup was restored, and clients may have seen changes
that no longer exist. `serve` then raises BackendError.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, final

import structlog

from etcdcore import RevisionCompacted, prefix_end
from etcdcore.client import Client, EtcdError, Event, KeyValue, Watch, WatchCompacted
from zkbridge.backend.external.arrivals import Arrivals, EventList, RevisionWaiter, SeenEvents
from zkbridge.backend.external.batches import Limits
from zkbridge.backend.external.commits import Commits
from zkbridge.backend.external.endpoints import BridgeEndpoints, Endpoints, connect_checked
from zkbridge.backend.external.interface import ExternalBackend, ExternalStoreListener, GuardedWrite
from zkbridge.backend.external.leases import Leases
from zkbridge.backend.external.names import Names
from zkbridge.backend.external.outbox import Outbox
from zkbridge.backend.external.pages import read_page
from zkbridge.backend.interface import BackendError, BarrierToken, RevisionGone, RevisionSink, StoreEvent

_log = structlog.get_logger()

KEEPALIVE_S: Final = (6.0, 2.0)
"""The interval between pings, and the timeout of each.

etcd disconnects clients that ping more often than every 5 s. A partitioned member must be abandoned before
`UNREACHABLE_AFTER_S`, since another member may respond.
"""
ATTEMPT_TIMEOUT_S: Final = 3.0
CONTACT_INTERVAL_S: Final = 1.0
UNREACHABLE_AFTER_S: Final = 10.0
"""How long clients may still read the replica after the last contact with etcd. ZooKeeper's followers wait equally long
for their leader (syncLimit).
"""
RETRY_PAUSE_S: Final = 0.2
PROGRESS_PATIENCE_S: Final = 0.002
"""The delay before progress is requested. A revision with events normally arrives on the watch within this time."""
PROGRESS_PAUSE_S: Final = 0.01
WATCH_PATIENCE_S: Final = 3.0
"""How long the watch may lag without advancing before it moves to another member. This one's disk may hang."""
PAGE_BYTES: Final = 4 << 20
"""The target size of one page of the tree. The number of keys in a page adapts to it."""
PAGE_LEAST: Final = 16
PROGRESS_LINE_S: Final = 2.0
"""The interval between the log lines that report the progress of a long load."""
PAGE_TIMEOUT_S: Final = 30.0
PAGE_KEYS: Final = 10_000
HINT_OUT_OF_STEP: Final = (
    "the bridge reloads the tree; either etcd, or a proxy before it, lost watch events and needs an upgrade, or an "
    "etcd client wrote below the bridge's prefix"
)
_CHECK_KEY: Final = b"format"
_PUT: Final = 0


class LoadError(BackendError):
    """A page of the tree could not be read."""


@final
class _Barriers(RevisionWaiter):
    __slots__ = ("_tokens",)

    def __init__(self, tokens: list[BarrierToken]) -> None:
        self._tokens: Final = tokens

    def revision_delivered(self, revision: int) -> None:
        for token in self._tokens:
            token.barrier_reached(revision)


@final
class _Watched(SeenEvents):
    """The watch's events for one revision, still as etcd's protobuf messages."""

    __slots__ = ("_events",)

    def __init__(self, events: Sequence[Event]) -> None:
        self._events: Final = events

    def touch(self, keys: set[bytes]) -> bool:
        return any(event.kv.key in keys for event in self._events)

    def read(self) -> list[StoreEvent]:
        return [_event_of_pair(event.kv, event.type == _PUT) for event in self._events]


@final
class EtcdBackend(ExternalBackend):
    """The store on an external etcd cluster, which can hold several trees under different prefixes.

    `endpoints` is the check that `client` runs on each new connection.
    """

    def __init__(self, client: Client, prefix: bytes, limits: Limits, endpoints: Endpoints | None = None) -> None:
        self._client: Final = client
        self._endpoints: Final = endpoints or Endpoints(())
        self._prefix: Final = prefix
        self._limits: Final = limits
        self._revision = 0
        self._cluster_id = 0
        self._group: asyncio.TaskGroup | None = None
        self._is_serving: Final = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._has_ended = False
        self._stop: Final = asyncio.Event()
        self._reaching: asyncio.Task[None] | None = None
        self._is_reached: Final = asyncio.Event()
        self._read_error: EtcdError | None = None
        self._away_reason = ""
        self._heard_s = 0.0
        """The time of the last read or watch response, each of which shows that etcd has a quorum."""
        self._barriers: list[BarrierToken] = []
        self._is_asking = False
        self._watch: Watch | None = None
        self._watch_scope: asyncio.Timeout | None = None
        self._is_progress_wanted: Final = asyncio.Event()
        self._arrivals: Arrivals
        self._sink: RevisionSink
        self._listener: ExternalStoreListener
        self._outbox: Outbox
        self._commits: Commits
        self._leases: Leases
        self._names: Names

    # Lifecycle

    async def serve(self) -> None:
        try:
            async with asyncio.TaskGroup() as group:
                self._group = group
                self._is_serving.set()
                await self._stop.wait()
                for task in (*self._tasks, self._reaching):
                    if task is not None:
                        task.cancel()
        finally:
            self._has_ended = True
            await self._client.close()

    async def wait_writable(self) -> None:
        """Returns once a read has succeeded.

        The reads continue if the caller is cancelled. So each one runs to its own timeout, and then leaves the member
        that did not respond.
        """
        await self._is_serving.wait()
        assert self._group is not None
        if self._reaching is None:
            self._is_reached.clear()
            self._reaching = self._group.create_task(self._reach(), name="reach etcd")
        await self._is_reached.wait()

    async def _reach(self) -> None:
        """Retries a read until it succeeds. Raises BackendError if every endpoint is unsupported."""
        while True:
            try:
                await self._ask_revision()
                break
            except EtcdError as error:
                self._read_error = error
            self._endpoints.check_supported()
            await asyncio.sleep(RETRY_PAUSE_S * (1 + random.random()))
        self._reaching = self._read_error = None
        self._is_reached.set()

    def unavailable_reason(self) -> str:
        return self._away_reason if self._reaching is None else self._endpoints.explain(self._read_error)

    async def stop(self) -> None:
        if self._tasks and not self._has_ended:
            await self._commits.stop()
            await asyncio.gather(self._names.leave(), self._leases.stop())
        self._stop.set()

    def subscribe(self, sink: RevisionSink, listener: ExternalStoreListener, prefix: bytes) -> int:
        group = self._group
        assert group is not None and prefix == self._prefix
        revision = self._revision
        self._arrivals = Arrivals(sink, revision)
        self._sink = sink
        self._listener = listener
        outbox = self._outbox = Outbox(sink, self._arrivals, self._limits, self.reload)
        self._commits = Commits(self._client, outbox, self._limits.is_merging, group, self._look_behind)
        self._names = Names(self._client, prefix, listener)
        self._leases = Leases(self._client, outbox, self._commits, group)
        self._tasks = [
            group.create_task(self._serve_watch(), name="watch"),
            group.create_task(self._serve_progress(), name="progress"),
            group.create_task(self._leases.serve(), name="leases"),
            group.create_task(self._serve_contact(), name="contact"),
        ]
        return revision

    async def load(self, prefix: bytes, revision: int, page: int) -> AsyncIterator[list[StoreEvent]]:
        """Yields the keys at one revision, in pages of about `PAGE_BYTES` and at most `page` keys."""
        key, end = prefix, prefix_end(prefix)
        limit = PAGE_LEAST
        count = 0
        told_s = asyncio.get_running_loop().time()
        while True:
            try:
                get = partial(self._client.get, key, range_end=end, revision=revision, timeout_s=PAGE_TIMEOUT_S)
                answer = await read_page(get, limit)
            except EtcdError as error:
                kind = RevisionGone if error.text == RevisionCompacted.text else LoadError
                raise kind(f"the tree can't be read at revision {revision}: {error.text}") from error
            events = [_event_of_pair(pair) for pair in answer.kvs]
            count += len(events)
            yield events
            if not answer.more:
                return
            key = events[-1].key + b"\0"
            size = answer.ByteSize()
            limit = min(max(len(events) * PAGE_BYTES // max(size, 1), PAGE_LEAST), limit * 4, page)
            now_s = asyncio.get_running_loop().time()
            if now_s - told_s > PROGRESS_LINE_S:
                told_s = now_s
                _log.info("tree_loading", keys=count, keys_left=answer.count - len(events), revision=revision)

    def revision(self) -> int:
        return self._arrivals.delivered

    # Writes and leases

    @property
    def operations_max(self) -> int:
        return self._limits.operations_max - 1

    async def claim_name(self) -> int:
        assert self._group is not None
        name = await self._names.claim()
        self._tasks.append(self._group.create_task(self._names.serve(), name="bridge names"))
        return name

    def submit(self, write: GuardedWrite) -> None:
        self._commits.submit(write)

    def grant_lease(self, lease_id: int, ttl_s: int) -> None:
        self._leases.grant(lease_id, ttl_s)

    def revoke_lease(self, lease_id: int) -> None:
        self._leases.revoke(lease_id)

    def renew_leases(self, lease_ids: Sequence[int]) -> None:
        self._leases.renew(lease_ids)

    # Barriers

    def request_barrier(self, token: BarrierToken) -> None:
        """Queues a barrier. All barriers that arrive while a read is in flight share the next read."""
        self._barriers.append(token)
        if not self._is_asking:
            assert self._group is not None
            self._is_asking = True
            self._group.create_task(self._ask_barriers(), name="barriers")

    async def _ask_barriers(self) -> None:
        while self._barriers:
            tokens, self._barriers = self._barriers, []
            try:
                revision = await self._ask_revision()
            except EtcdError as error:
                for token in tokens:
                    token.barrier_dropped(error.text)
                continue
            self._arrivals.wait(revision, _Barriers(tokens))
            self._tell()
        self._is_asking = False

    async def _serve_contact(self) -> None:
        """Reports to the listener when etcd becomes unreachable, and when it answers again."""
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(CONTACT_INTERVAL_S)
            limit_s = ATTEMPT_TIMEOUT_S
            if not self._away_reason:  # The read must not outlast the time for which clients are still served.
                limit_s = min(limit_s, max(self._heard_s + UNREACHABLE_AFTER_S - loop.time(), CONTACT_INTERVAL_S))
            try:
                self._keep_up_with(await self._ask_revision(limit_s))
                if self._away_reason:
                    self._away_reason = ""
                    self._listener.reachability_changed("")
            except EtcdError as error:
                if not self._away_reason and loop.time() - self._heard_s >= UNREACHABLE_AFTER_S:
                    self._away_reason = (
                        f"no read has succeeded for {UNREACHABLE_AFTER_S:.0f} s: {self._endpoints.explain(error)}"
                    )
                    self._listener.reachability_changed(self._away_reason)

    def _keep_up_with(self, revision: int) -> None:
        """Advances the sink to etcd's current revision, even if only keys outside the prefix have changed.

        A client from another server may have seen that revision, and this server refuses it until the sink has it too.
        """
        if revision > self._arrivals.delivered and not self._arrivals.missing:
            self._arrivals.wait(revision, _Barriers([]))
            self._look_behind()

    async def _ask_revision(self, timeout_s: float = ATTEMPT_TIMEOUT_S) -> int:
        """Returns etcd's revision from a linearizable read. Raises EtcdError, or BackendError for a replaced cluster.
        """
        key = self._prefix + _CHECK_KEY
        # Take the bound before the read, since the watch may overtake the response.
        known = max(self._revision, self._arrivals.delivered if self._tasks else 0)
        answer = await self._client.get(key, count_only=True, timeout_s=timeout_s)
        header = answer.header
        if self._cluster_id not in (0, header.cluster_id):
            raise BackendError(
                f"etcd answers as cluster {header.cluster_id:x}, it was {self._cluster_id:x}: the endpoints lead to "
                "another cluster, or it was made anew; start the bridge again if that is meant"
            )
        self._cluster_id = header.cluster_id
        if header.revision < known:
            raise BackendError(
                f"etcd's revision went back from {known} to {header.revision}: a backup was restored; start "
                "the bridge again, and let every ZooKeeper client open a new session"
            )  # I1
        self._revision = header.revision
        self._heard_s = asyncio.get_running_loop().time()
        return self._revision

    # The watch

    def reload(self, reason: str) -> None:
        if self._arrivals.has_history:
            _log.error("replica_out_of_step", reason=reason, revision=self._arrivals.delivered, hint=HINT_OUT_OF_STEP)
            self._arrivals.lose_history()
            if self._watch_scope is not None:
                self._watch_scope.reschedule(0)

    async def _serve_watch(self) -> None:
        """Runs the watch, and reloads the tree whenever its history is lost.

        After a broken connection the client resumes the watch, unless its revision was compacted. If etcd refuses the
        watch, for example after a password change, reads fail too, and clients are refused until that is fixed.
        """
        while True:
            if not self._arrivals.has_history:
                await self._read_anew()
            try:
                await self._watch_until_reload()
            except WatchCompacted:
                self._arrivals.lose_history()
            except EtcdError as error:
                _log.warning("watch_refused", reason=error.text)
                await asyncio.sleep(CONTACT_INTERVAL_S)

    async def _watch_until_reload(self) -> None:
        """Runs the watch until `reload` interrupts it by expiring its timeout scope."""
        if not self._arrivals.has_history:
            return
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(None) as self._watch_scope:
                    await self._watch_on()
        finally:
            self._watch = self._watch_scope = None

    async def _read_anew(self) -> None:
        """Reads the whole tree at the current revision and passes it to the sink, instead of the missed revisions."""
        while True:
            try:
                revision = await self._ask_revision()
                pages = [page async for page in self.load(self._prefix, revision, PAGE_KEYS)]
                break
            except (LoadError, RevisionGone, EtcdError) as error:
                _log.warning("tree_not_read", reason=str(error))
            await asyncio.sleep(RETRY_PAUSE_S * (1 + random.random()))
        for page in pages:
            self._sink.state_read(page)
        self._sink.state_replaced(revision)
        self._outbox.overtaken(self._arrivals.replaced(revision))
        self._tell()
        self._commits.schedule()

    async def _watch_on(self) -> None:
        async with self._client.watch(
            self._prefix,
            prefix=True,
            start_revision=self._arrivals.delivered + 1,
            progress_notify=True,
            fragment=True,
            needs_leader=True,
        ) as watch:
            self._watch = watch
            self._look_behind()
            progress = 0
            async for response in watch:
                self._heard_s = asyncio.get_running_loop().time()
                if not response.events:
                    self._arrivals.seen(response.header.revision, EventList([]))
                    progress = max(progress, response.header.revision)
                elif response.events[0].kv.mod_revision <= progress:
                    self.reload(f"etcd reported progress up to revision {progress} before it sent earlier events")
                elif response.events[-1].kv.mod_revision > self._arrivals.delivered:
                    self._see(response.events)
                else:
                    continue  # The sink already received these writes of this server with etcd's responses.
                self._tell()

    def _see(self, events: Sequence[Event]) -> None:
        """Splits the events of one watch response by revision and queues them. Usually there is only one revision."""
        start = 0
        revision = events[0].kv.mod_revision
        if revision != events[-1].kv.mod_revision:
            for index, event in enumerate(events):
                if event.kv.mod_revision != revision:
                    self._arrivals.seen(revision, _Watched(events[start:index]))
                    start, revision = index, event.kv.mod_revision
        self._arrivals.seen(revision, _Watched(events[start:] if start else events))

    def _tell(self) -> None:
        self._arrivals.deliver()
        self._look_behind()

    def _look_behind(self) -> None:
        """Requests a progress notification if a waiter needs a revision that may have no events under the prefix."""
        if self._arrivals.missing:
            self._is_progress_wanted.set()

    async def _serve_progress(self) -> None:
        """Sends progress requests for as long as a waiter needs a revision that the watch has not reported."""
        while True:
            await self._is_progress_wanted.wait()
            self._is_progress_wanted.clear()
            await asyncio.sleep(PROGRESS_PATIENCE_S)
            shown, since_s = 0, 0.0
            while self._arrivals.missing and self._watch is not None:
                now_s = asyncio.get_running_loop().time()
                if self._arrivals.shown != shown:
                    shown, since_s = self._arrivals.shown, now_s
                elif now_s - since_s >= WATCH_PATIENCE_S:
                    _log.warning("watch_lagging", revision=shown, wanted=self._arrivals.missing)
                    since_s = now_s
                    self._watch.go_elsewhere()
                try:
                    await self._watch.request_progress()
                except EtcdError as error:
                    _log.info("watch_progress_not_asked", reason=error.text)
                await asyncio.sleep(PROGRESS_PAUSE_S)


def _event_of_pair(pair: KeyValue, is_put: bool = True) -> StoreEvent:
    return StoreEvent(is_put, pair.key, pair.value, pair.create_revision, pair.mod_revision, pair.lease, pair.version)


def connect_external(
    endpoints: Sequence[str],
    user: str,
    password: str,
    certificates: tuple[str, str, str] | None,
    prefix: bytes,
    limits: Limits,
) -> EtcdBackend:
    """Returns the store for an external etcd. It connects on first use.

    `certificates` names the CA, certificate and key files, or is None without TLS. Raises BackendError if they are
    unreadable.
    """
    check = BridgeEndpoints(endpoints, prefix + _CHECK_KEY)
    client = connect_checked(endpoints, (user, password), certificates, check, keepalive_s=KEEPALIVE_S)
    return EtcdBackend(client, prefix, limits, check)
