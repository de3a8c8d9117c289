"""Implements `ExternalBackend` on an etcd cluster.

    submit -> commits -> transaction -> response ---+
                                                    +--> arrivals -> the server's listener, in revision order
    revision_watch -> complete revisions -----------+

At startup `wait_writable` retries reading etcd's revision until a quorum responds. `subscribe` and `load` use that
revision, and the watch starts at the next revision. `serve` owns all tasks.

Invariant: the cluster's revision never decreases. If it does, a backup was restored, and clients may have seen changes
that no longer exist. `serve` then raises BackendError.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Sequence
from typing import Final, final

import structlog

from etcdcore.client import Client, EtcdError
from zkbridge.backend.external.arrivals import Arrivals, RevisionWaiter
from zkbridge.backend.external.batches import Limits
from zkbridge.backend.external.commits import Commits
from zkbridge.backend.external.endpoints import BridgeEndpoints, Endpoints, connect_checked
from zkbridge.backend.external.interface import ExternalBackend, ExternalStoreListener, GuardedWrite
from zkbridge.backend.external.leases import Leases
from zkbridge.backend.external.names import Names
from zkbridge.backend.external.outbox import Outbox
from zkbridge.backend.external.pages import LoadError, load_pages
from zkbridge.backend.external.revision_watch import RevisionWatch
from zkbridge.backend.interface import BackendError, BarrierToken, RevisionGone, RevisionSink, StoreEvent

_log = structlog.get_logger()

KEEPALIVE_S: Final = (6.0, 2.0)
"""The pair (interval between keepalive pings to etcd, timeout of each ping).

The interval must be at least 5 s, or etcd closes the connection. Interval plus timeout must be less than
`UNREACHABLE_AFTER_S`, so that the server tries another etcd member before it declares etcd unreachable.
"""
ATTEMPT_TIMEOUT_S: Final = 3.0
CONTACT_INTERVAL_S: Final = 1.0
UNREACHABLE_AFTER_S: Final = 10.0
"""How long the server keeps answering reads from memory after its last contact with etcd.

ZooKeeper's followers wait equally long for their leader (syncLimit).
"""
RETRY_PAUSE_S: Final = 0.2
PAGE_KEYS: Final = 10_000
_CHECK_KEY: Final = b"format"


@final
class _Barriers(RevisionWaiter):
    __slots__ = ("_tokens",)

    def __init__(self, tokens: list[BarrierToken]) -> None:
        self._tokens: Final = tokens

    def revision_delivered(self, revision: int) -> None:
        for token in self._tokens:
            token.barrier_reached(revision)


@final
class EtcdBackend(ExternalBackend):
    """The backend for one ZooKeeper tree under `prefix` in an external etcd. Other prefixes may hold other trees.

    `endpoints` must be the object with which `client` checks its new connections. It records each endpoint's problems.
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
        self._unreachable_reason = ""
        self._last_contact_s = 0.0
        """When etcd last answered a read or sent a watch response. Either one shows that etcd has a quorum."""
        self._barriers: list[BarrierToken] = []
        self._has_barrier_task = False
        self._arrivals: Arrivals
        self._watch: RevisionWatch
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
        """Waits until a linearizable read from etcd has succeeded. The retries continue if the caller is cancelled."""
        await self._is_serving.wait()
        assert self._group is not None
        if self._reaching is None:
            self._is_reached.clear()
            # The reads have their own task so that cancelling the caller does not cancel a read. The etcd client
            # switches away from an unresponsive member only if the read reaches its timeout.
            self._reaching = self._group.create_task(self._reach(), name="reach etcd")
        await self._is_reached.wait()

    async def _reach(self) -> None:
        """Retries a read until it succeeds. Raises BackendError if every endpoint is unsupported."""
        while True:
            try:
                await self._read_revision()
                break
            except EtcdError as error:
                self._read_error = error
            self._endpoints.check_supported()
            await asyncio.sleep(RETRY_PAUSE_S * (1 + random.random()))
        self._reaching = self._read_error = None
        self._is_reached.set()

    def unavailable_reason(self) -> str:
        return self._unreachable_reason if self._reaching is None else self._endpoints.explain(self._read_error)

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
        self._watch = RevisionWatch(
            self._client, prefix, self._arrivals, reload_tree=self._reload_tree, record_contact=self._record_contact
        )
        outbox = self._outbox = Outbox(sink, self._arrivals, self._limits, self.reload)
        self._commits = Commits(self._client, outbox, self._limits.is_merging, group, self._watch.check_progress)
        self._names = Names(self._client, prefix, listener)
        self._leases = Leases(self._client, outbox, self._commits, group)
        self._tasks = [
            group.create_task(self._watch.serve(), name="watch"),
            group.create_task(self._watch.serve_progress(), name="progress"),
            group.create_task(self._leases.serve(), name="leases"),
            group.create_task(self._serve_contact(), name="contact"),
        ]
        return revision

    def load(self, prefix: bytes, revision: int, page: int) -> AsyncIterator[list[StoreEvent]]:
        return load_pages(self._client, prefix, revision, page)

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
        """Requests a linearizable read, and calls `token.barrier_reached` once this server has caught up with it.

        If the read fails, `token.barrier_dropped` is called instead. All requests that arrive while a read is in flight
        share the next read.
        """
        self._barriers.append(token)
        if not self._has_barrier_task:
            assert self._group is not None
            self._has_barrier_task = True
            self._group.create_task(self._serve_barriers(), name="barriers")

    async def _serve_barriers(self) -> None:
        while self._barriers:
            tokens, self._barriers = self._barriers, []
            try:
                revision = await self._read_revision()
            except EtcdError as error:
                for token in tokens:
                    token.barrier_dropped(error.text)
                continue
            self._arrivals.wait(revision, _Barriers(tokens))
            self._watch.deliver()
        self._has_barrier_task = False

    async def _serve_contact(self) -> None:
        """Reports to the listener when etcd becomes unreachable, and when it answers again."""
        loop = asyncio.get_running_loop()
        while True:
            await asyncio.sleep(CONTACT_INTERVAL_S)
            limit_s = ATTEMPT_TIMEOUT_S
            if not self._unreachable_reason:  # The read must not outlast the time for which clients are still served.
                limit_s = min(
                    limit_s, max(self._last_contact_s + UNREACHABLE_AFTER_S - loop.time(), CONTACT_INTERVAL_S)
                )
            try:
                self._keep_up_with(await self._read_revision(limit_s))
                if self._unreachable_reason:
                    self._unreachable_reason = ""
                    self._listener.reachability_changed("")
            except EtcdError as error:
                if not self._unreachable_reason and loop.time() - self._last_contact_s >= UNREACHABLE_AFTER_S:
                    self._unreachable_reason = (
                        f"no read has succeeded for {UNREACHABLE_AFTER_S:.0f} s: {self._endpoints.explain(error)}"
                    )
                    self._listener.reachability_changed(self._unreachable_reason)

    def _keep_up_with(self, revision: int) -> None:
        """Makes this server's zxid advance to `revision`, even if only keys outside the tree's prefix have changed.

        Otherwise this server would refuse clients that have already seen that zxid on another server.
        """
        if revision > self._arrivals.delivered and not self._arrivals.missing:
            self._arrivals.wait(revision, _Barriers([]))
            self._watch.check_progress()

    async def _read_revision(self, timeout_s: float = ATTEMPT_TIMEOUT_S) -> int:
        """Returns etcd's current revision from a linearizable read, or raises EtcdError.

        Raises BackendError if the cluster id has changed or the revision has gone backward, as after restoring a
        backup.
        """
        key = self._prefix + _CHECK_KEY
        # Take the bound before the read, since the watch may overtake the response.
        known = max(self._revision, self._arrivals.delivered if self._tasks else 0)
        answer = await self._client.get(key, count_only=True, timeout_s=timeout_s)
        header = answer.header
        if self._cluster_id not in (0, header.cluster_id):
            raise BackendError(
                f"etcd answers as cluster {header.cluster_id:x}, it was {self._cluster_id:x}: the endpoints lead to "
                "another cluster, or it was recreated; restart this server if that is intended"
            )
        self._cluster_id = header.cluster_id
        if header.revision < known:
            raise BackendError(
                f"etcd's revision went back from {known} to {header.revision}: a backup was restored; start "
                "this server again, and let every ZooKeeper client open a new session"
            )  # invariant 1
        self._revision = header.revision
        self._record_contact()
        return self._revision

    def _record_contact(self) -> None:
        self._last_contact_s = asyncio.get_running_loop().time()

    # Reloading

    def reload(self, reason: str) -> None:
        self._watch.reload(reason)

    async def _reload_tree(self) -> None:
        """Reads the whole tree from etcd and passes it to the server, to make up for missed revisions."""
        while True:
            try:
                revision = await self._read_revision()
                pages = [page async for page in self.load(self._prefix, revision, PAGE_KEYS)]
                break
            except (LoadError, RevisionGone, EtcdError) as error:
                _log.warning("tree_not_read", reason=str(error))
            await asyncio.sleep(RETRY_PAUSE_S * (1 + random.random()))
        for page in pages:
            self._sink.state_read(page)
        self._sink.state_replaced(revision)
        self._outbox.overtaken(self._arrivals.replaced(revision))
        self._watch.deliver()
        self._commits.schedule()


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
