"""Runs the server's single etcd watch on the tree's key prefix, and queues the reported revisions in `Arrivals`.

A revision that changes only keys outside the prefix produces no watch event. If the server waits for such a revision,
this module requests a progress notification.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final, final

import structlog

from etcdcore.client import Client, EtcdError, Event, Watch, WatchCompacted
from zkbridge.backend.external.arrivals import Arrivals, EventList, SeenEvents
from zkbridge.backend.external.pages import event_of_pair
from zkbridge.backend.interface import StoreEvent

_log = structlog.get_logger()

REFUSED_RETRY_S: Final = 1.0
PROGRESS_DELAY_S: Final = 0.002
"""How long to wait for a revision before requesting a progress notification from the etcd watch.

A revision that has events normally arrives within this time.
"""
PROGRESS_PAUSE_S: Final = 0.01
WATCH_STALL_S: Final = 3.0
"""How long a lagging watch may make no progress before the server moves it to another etcd member.

Moving the watch helps if the current member is stuck, for example on a hanging disk.
"""
HINT_OUT_OF_STEP: Final = (
    "the server reloads the tree; either etcd, or a proxy in between, lost watch events and needs an upgrade, or an "
    "etcd client wrote below the tree's prefix"
)
_PUT: Final = 0


@final
class _Watched(SeenEvents):
    """The watch's events for one revision, still as etcd's protobuf messages."""

    __slots__ = ("_events",)

    def __init__(self, events: Sequence[Event]) -> None:
        self._events: Final = events

    def changes_any(self, keys: set[bytes]) -> bool:
        return any(event.kv.key in keys for event in self._events)

    def read(self) -> list[StoreEvent]:
        return [event_of_pair(event.kv, event.type == _PUT) for event in self._events]


@final
class RevisionWatch:
    """Runs the etcd watch on the tree's keys, and sends the watch's progress requests.

    It awaits `reload_tree` when revisions were missed, and calls `record_contact` for each response from etcd.
    """

    def __init__(
        self,
        client: Client,
        prefix: bytes,
        arrivals: Arrivals,
        *,
        reload_tree: Callable[[], Awaitable[None]],
        record_contact: Callable[[], None],
    ) -> None:
        self._client: Final = client
        self._prefix: Final = prefix
        self._arrivals: Final = arrivals
        self._reload_tree: Final = reload_tree
        self._record_contact: Final = record_contact
        self._watch: Watch | None = None
        self._watch_scope: asyncio.Timeout | None = None
        self._is_progress_wanted: Final = asyncio.Event()

    def reload(self, reason: str) -> None:
        """Interrupts the watch so that `serve` reloads the tree, unless a reload is already pending."""
        if self._arrivals.has_history:
            _log.error("replica_out_of_step", reason=reason, revision=self._arrivals.delivered, hint=HINT_OUT_OF_STEP)
            self._arrivals.lose_history()
            if self._watch_scope is not None:
                self._watch_scope.reschedule(0)

    async def serve(self) -> None:
        """Runs the etcd watch, and reloads the in-memory tree whenever the watch has missed revisions.

        The watch is resumed after a broken connection, and retried if etcd rejects it.
        """
        while True:
            if not self._arrivals.has_history:
                await self._reload_tree()
            try:
                await self._watch_until_reload()
            except WatchCompacted:
                self._arrivals.lose_history()
            except EtcdError as error:
                # A password change is one cause. Reads from etcd then fail too, so the server refuses ZooKeeper
                # clients in the meantime.
                _log.warning("watch_refused", reason=error.text)
                await asyncio.sleep(REFUSED_RETRY_S)

    async def _watch_until_reload(self) -> None:
        """Runs the etcd watch until `reload` is called, which cancels the watch by expiring an `asyncio.timeout`."""
        if not self._arrivals.has_history:
            return
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(None) as self._watch_scope:
                    await self._run_watch()
        finally:
            self._watch = self._watch_scope = None

    async def _run_watch(self) -> None:
        async with self._client.watch(
            self._prefix,
            prefix=True,
            start_revision=self._arrivals.delivered + 1,
            progress_notify=True,
            fragment=True,
            needs_leader=True,
        ) as watch:
            self._watch = watch
            self.check_progress()
            progress = 0
            async for response in watch:
                self._record_contact()
                if not response.events:
                    self._arrivals.seen(response.header.revision, EventList([]))
                    progress = max(progress, response.header.revision)
                elif response.events[0].kv.mod_revision <= progress:
                    self.reload(f"etcd reported progress up to revision {progress} before it sent earlier events")
                elif response.events[-1].kv.mod_revision > self._arrivals.delivered:
                    self._queue_events(response.events)
                else:
                    continue  # These are this server's own writes, which were delivered when etcd responded to them.
                self.deliver()

    def _queue_events(self, events: Sequence[Event]) -> None:
        """Splits the events of one watch response by revision and queues them. Usually there is only one revision."""
        start = 0
        revision = events[0].kv.mod_revision
        if revision != events[-1].kv.mod_revision:
            for index, event in enumerate(events):
                if event.kv.mod_revision != revision:
                    self._arrivals.seen(revision, _Watched(events[start:index]))
                    start, revision = index, event.kv.mod_revision
        self._arrivals.seen(revision, _Watched(events[start:] if start else events))

    def deliver(self) -> None:
        """Delivers the queued revisions to the server, and requests watch progress if a later revision is awaited."""
        self._arrivals.deliver()
        self.check_progress()

    def check_progress(self) -> None:
        """Schedules a progress request if the server waits for a revision that the etcd watch has not reported.

        That revision may have changed only keys outside the watched prefix, and then no event will arrive.
        """
        if self._arrivals.missing:
            self._is_progress_wanted.set()

    async def serve_progress(self) -> None:
        """Sends progress requests whenever the server waits for a revision that the etcd watch has not reported."""
        while True:
            await self._is_progress_wanted.wait()
            self._is_progress_wanted.clear()
            await asyncio.sleep(PROGRESS_DELAY_S)
            shown, since_s = 0, 0.0
            while self._arrivals.missing and self._watch is not None:
                now_s = asyncio.get_running_loop().time()
                if self._arrivals.shown != shown:
                    shown, since_s = self._arrivals.shown, now_s
                elif now_s - since_s >= WATCH_STALL_S:
                    _log.warning("watch_lagging", revision=shown, wanted=self._arrivals.missing)
                    since_s = now_s
                    self._watch.go_elsewhere()
                try:
                    await self._watch.request_progress()
                except EtcdError as error:
                    _log.info("watch_progress_not_asked", reason=error.text)
                await asyncio.sleep(PROGRESS_PAUSE_S)
