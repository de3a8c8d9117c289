"""Delivers each change of the store to the matching watchers, exactly once and in revision order.

A synced watcher is up to date and receives events while their revision is applied. An unsynced watcher reads events
from the store's history, through repeated calls of `WatchHub.catch_up`. A watcher becomes unsynced when its stream's
response queue is full, so a slow client neither delays other clients nor fills the memory. etcd's third watcher state,
"victim", does not exist here.

Invariants:
1. All events that a watcher wants from one revision are in one response.
2. A watcher receives each revision at most once, and in ascending order.
3. A watcher whose next revision is compacted is canceled with the compacted revision. It never skips events.
4. A watcher with the prev_kv option is canceled if one revision's events would carry more than `prev_kv_bytes_max`
   bytes of previous values. Invariant 1 forbids splitting that response.

Source: etcd server/storage/mvcc/watchable_store.go, docs/etcd-api.md#watches.
"""

from itertools import islice
from typing import Final, final

from etcdcore.errors import RevisionCompacted
from etcdcore.mvcc.store import OPEN_END, Store
from etcdcore.mvcc.watch_groups import WatchGroup, WatchGroups
from etcdcore.mvcc.watch_outlet import WatchOutlet
from etcdcore.mvcc.watch_stream import (
    FORM_NO_DELETE,
    FORM_NO_PUT,
    FORM_PREV_KV,
    INVALID_WATCH_ID,
    RESPONSES_MAX,
    Watcher,
    WatchResponse,
    WatchStream,
)
from etcdcore.types import KeyEvent

WATCHERS_PER_ROUND_MAX: Final = 512
REVISIONS_PER_ROUND_MAX: Final = 1000
BYTES_PER_ROUND_MAX: Final = 8 << 20
"""The limit on the bytes of watch events that are sent in one go. Watchers beyond the limit get their events later.

The limit applies to each call of `WatchHub.catch_up`, and to the large responses that each new revision causes. One
revision's events are never split, so they may exceed it.
"""
EVENTS_PER_ROUND_MAX: Final = 20_000
"""The limit on the work of one `WatchHub.catch_up` call, counted as past events read times watchers served."""
LARGE_RESPONSE_BYTES: Final = 64 * 1024
PREV_KV_BYTES_MAX: Final = 64 << 20

EMPTY_RANGE: Final = "mvcc: watcher range is empty"
TOO_LARGE: Final = "etcdserver: watch response is too large; watch without prev_kv, or raise --max-response-bytes"
DUPLICATE_ID: Final = "mvcc: duplicate watch ID provided on the WatchStream"


@final
class WatchHub:
    """Holds all watchers of one store, and delivers the store's events to them.

    The code that applies writes calls `notify` after each revision, and calls `catch_up` while `unsynced_count` is not
    0.
    """

    __slots__ = (
        "_behind",
        "_large_bytes",
        "_store",
        "_streams",
        "_synced",
        "event_count",
        "prev_kv_bytes_max",
        "unsynced_count",
        "watcher_count",
    )

    def __init__(self, store: Store) -> None:
        self._store = store
        self._synced: Final = WatchGroups()
        self.watcher_count = 0
        self._streams: Final[dict[WatchStream, None]] = {}
        self.event_count = 0
        """The total number of delivered events, counted once for each watcher."""
        self._behind: Final[dict[WatchStream, None]] = {}
        """The streams with unsynced watchers, in the order in which they are served."""
        self.unsynced_count = 0
        self.prev_kv_bytes_max = PREV_KV_BYTES_MAX
        self._large_bytes = 0
        """The bytes of large responses sent for the revision that is being applied."""

    @property
    def stream_count(self) -> int:
        return len(self._streams)

    def count_pending(self) -> int:
        """Returns the number of events that are queued on all watch streams and not sent yet."""
        return sum(stream.pending_event_count() for stream in self._streams)

    def open_stream(self, outlet: WatchOutlet) -> WatchStream:
        stream = WatchStream(outlet)
        self._streams[stream] = None
        return stream

    def create(
        self,
        stream: WatchStream,
        key: bytes,
        range_end: bytes = b"",
        start_revision: int = 0,
        watch_id: int = 0,
        no_put: bool = False,
        no_delete: bool = False,
        prev_kv: bool = False,
        progress_notify: bool = False,
        can_fragment: bool = False,
    ) -> Watcher | None:
        """Creates a watcher and queues the `created` response for the client.

        If the request is invalid, queues a cancellation with the reason and returns None.
        """
        current = self._store.current_revision
        key = key or b"\0"
        reason = ""
        if start_revision < 0:
            reason = RevisionCompacted.text
        elif range_end and range_end != OPEN_END and key >= range_end:
            reason = EMPTY_RANGE
        elif watch_id and watch_id in stream.watchers:
            reason = DUPLICATE_ID
        if reason:
            stream.send(WatchResponse(INVALID_WATCH_ID, current, [], created=True, canceled=True, reason=reason))
            return None
        if not watch_id:
            while stream.next_id in stream.watchers:
                stream.next_id += 1
            watch_id = stream.next_id
            stream.next_id += 1
        end = None if range_end == OPEN_END else range_end
        first = start_revision or current + 1
        form = (FORM_NO_PUT if no_put else 0) | (FORM_NO_DELETE if no_delete else 0) | (FORM_PREV_KV if prev_kv else 0)
        watcher = Watcher(stream, watch_id, key, end, first, form, progress_notify, can_fragment)
        stream.watchers[watch_id] = watcher
        self.watcher_count += 1
        stream.send(WatchResponse(watch_id, current, [], created=True))
        if first > current:
            self._add_synced(watcher)
        else:
            self._add_unsynced(watcher)
        return watcher

    def cancel(self, stream: WatchStream, watch_id: int) -> None:
        """Cancels a watcher at the client's request. An unknown id is ignored."""
        watcher = stream.watchers.get(watch_id)
        if watcher is not None:
            self._remove(watcher)
            stream.send(WatchResponse(watch_id, self._store.current_revision, [], canceled=True))

    def close_stream(self, stream: WatchStream, watchers_max: int = 1 << 60) -> bool:
        """Closes the stream and removes up to `watchers_max` of its watchers. Returns True once none are left."""
        stream.is_closed = True
        self._streams.pop(stream, None)
        for _ in range(min(watchers_max, len(stream.watchers))):
            self._unlink(stream.watchers.popitem()[1])
        return not stream.watchers

    def _remove(self, watcher: Watcher) -> None:
        del watcher.stream.watchers[watcher.watch_id]
        self._unlink(watcher)

    def _unlink(self, watcher: Watcher) -> None:
        self.watcher_count -= 1
        if watcher.next_revision == watcher.stream.next_revision_max:
            watcher.stream.is_next_revision_max_stale = True
        if watcher.is_synced:
            self._remove_synced(watcher)
        else:
            self._remove_unsynced(watcher)

    def _add_unsynced(self, watcher: Watcher) -> None:
        watcher.stream.unsynced[watcher] = None
        self._behind[watcher.stream] = None
        self.unsynced_count += 1

    def _remove_unsynced(self, watcher: Watcher) -> None:
        stream = watcher.stream
        del stream.unsynced[watcher]
        if not stream.unsynced:
            del self._behind[stream]
        self.unsynced_count -= 1

    def _add_synced(self, watcher: Watcher) -> None:
        stream = watcher.stream
        stream.next_revision_max = max(stream.next_revision_max, watcher.next_revision)
        watcher.is_synced = True
        self._synced.add(watcher)

    def _remove_synced(self, watcher: Watcher) -> None:
        watcher.is_synced = False
        self._synced.remove(watcher)

    # Delivery.

    def notify(self, revision: int, events: list[KeyEvent]) -> None:
        """Delivers the events of a newly applied revision to the synced watchers."""
        synced = self._synced
        if synced.is_empty:
            return
        self._large_bytes = 0
        touched: list[WatchGroup] = []
        for event in events:
            synced.collect(event, touched)
        for group in touched:
            matched, group.events = group.events, []
            self._notify_group(group, revision, matched)

    def _notify_group(self, group: WatchGroup, revision: int, events: list[KeyEvent]) -> None:
        """Delivers one revision's events to all watchers of one key or interval.

        Watchers with the same filters and prev_kv option share one list of events.
        """
        by_form: list[list[KeyEvent] | None] = [None] * 8
        bytes_by_form = [0] * 8
        behind: list[Watcher] = []
        for watcher in group.watchers:
            if watcher.next_revision > revision:
                continue
            form = watcher.form
            wanted = by_form[form]
            if wanted is None:
                # Limit the previous values that are read during apply. Beyond the limit, the watcher becomes unsynced.
                prev_kv_bytes_max = min(max(BYTES_PER_ROUND_MAX - self._large_bytes, 0), self.prev_kv_bytes_max)
                wanted = None if bytes_by_form[form] else self._in_form(events, form, prev_kv_bytes_max)
                if wanted is None:
                    self._large_bytes = BYTES_PER_ROUND_MAX
                    bytes_by_form[form] = -1
                    behind.append(watcher)
                    continue
                by_form[form] = wanted
                bytes_by_form[form] = _event_bytes(wanted)
            if not wanted:
                continue
            event_bytes = bytes_by_form[form]
            if watcher.stream.is_full or (
                event_bytes >= LARGE_RESPONSE_BYTES and not self._admit(watcher, event_bytes)
            ):
                behind.append(watcher)
            else:
                self._deliver(watcher, revision, wanted, event_bytes)
        for watcher in behind:
            self._remove_synced(watcher)
            watcher.next_revision = revision
            self._add_unsynced(watcher)

    def _admit(self, watcher: Watcher, event_bytes: int) -> bool:
        """Decides whether a large watch response may be queued now, while a write is being applied.

        The large responses caused by one write share a budget of bytes. Returns False if the budget is used up or the
        watcher's stream is full. Otherwise charges `event_bytes` to the budget and returns True.
        """
        if self._large_bytes >= BYTES_PER_ROUND_MAX or not watcher.stream.has_capacity:
            return False
        self._large_bytes += event_bytes
        return True

    def _in_form(self, events: list[KeyEvent], form: int, prev_kv_bytes_max: int) -> list[KeyEvent] | None:
        """Returns the events with a watcher's filters and prev_kv option applied. The given events are not modified.

        Returns None if the previous values exceed `prev_kv_bytes_max`.
        """
        if form == 0:
            return events
        formed: list[KeyEvent] = []
        for event in events:
            if form & (FORM_NO_DELETE if event.kind else FORM_NO_PUT):
                continue
            if form & FORM_PREV_KV:
                event = self._with_prev_kv(event)
                prev_kv_bytes_max -= 0 if event.prev_kv is None else len(event.prev_kv.value)
                if prev_kv_bytes_max < 0:
                    return None
            formed.append(event)
        return formed

    def _deliver(self, watcher: Watcher, revision: int, events: list[KeyEvent], event_bytes: int) -> None:
        watcher.sent_since_progress = True
        self.event_count += len(events)
        watcher.stream.send(
            WatchResponse(watcher.watch_id, revision, events, False, False, 0, "", event_bytes, watcher.can_fragment)
        )

    def _with_prev_kv(self, event: KeyEvent) -> KeyEvent:
        pair = event.kv
        if not event.kind and pair.version == 1:
            return event
        return KeyEvent(event.kind, pair, self._store.key_at(pair.key, pair.mod_revision - 1))

    def catch_up(self) -> bool:
        """Runs one catch-up round, which sends a bounded amount of history to a bounded number of unsynced watchers.

        Returns True if another round should follow at once. Returns False if all watchers are synced or wait for their
        clients to read.
        """
        store = self._store
        round_watchers = self._choose_round()
        readers: list[Watcher] = []
        for watcher in round_watchers:
            if watcher.next_revision < store.compacted_revision:
                self._cancel_compacted(watcher)
            else:
                readers.append(watcher)
        if not readers:
            return bool(round_watchers)
        # Read the history from the first watcher's next revision, so that at least this watcher makes progress.
        first = readers[0].next_revision
        revisions, following = store.read_history(first, REVISIONS_PER_ROUND_MAX, BYTES_PER_ROUND_MAX)
        event_count = sum([len(events) for events in revisions])
        tested_count = sent_bytes = 0
        for watcher in readers:
            if sent_bytes >= BYTES_PER_ROUND_MAX or tested_count >= EVENTS_PER_ROUND_MAX:
                break
            if first <= watcher.next_revision <= max(following, first) and not watcher.stream.is_full:
                tested_count += event_count
                sent_bytes += self._catch_up_watcher(watcher, revisions, following)
        return self.unsynced_count > 0

    def _choose_round(self) -> list[Watcher]:
        chosen: list[Watcher] = []
        for stream in self._behind:
            if stream.has_capacity:
                chosen.extend(islice(stream.unsynced, min(RESPONSES_MAX, WATCHERS_PER_ROUND_MAX - len(chosen))))
                if len(chosen) == WATCHERS_PER_ROUND_MAX:
                    break
        return chosen

    def _catch_up_watcher(self, watcher: Watcher, revisions: list[list[KeyEvent]], following: int) -> int:
        """Sends past events to an unsynced watcher in one response, and returns their size in bytes.

        `revisions` holds the events, one list for each revision. `following` is the first revision that it does not
        cover. The response ends early once it reaches BYTES_PER_ROUND_MAX bytes.
        """
        wanted: list[KeyEvent] = []
        size = 0
        for events in revisions:
            revision = events[0].kv.mod_revision
            if revision < watcher.next_revision:
                continue
            covered = [event for event in events if watcher.covers(event.kv.key)]
            if not covered:
                continue
            formed = (
                None if size >= BYTES_PER_ROUND_MAX else self._in_form(covered, watcher.form, self.prev_kv_bytes_max)
            )
            if formed is None:
                if not wanted:
                    self._cancel_too_large(watcher)  # Invariant 4.
                    return self.prev_kv_bytes_max
                following = revision
                break
            wanted += formed
            size += _event_bytes(formed)
        current = self._store.current_revision
        # After a rollback the store may be behind the watcher, which must not receive those revisions twice.
        watcher.next_revision = max(watcher.next_revision, following)
        self._requeue(watcher, following > current)
        if wanted:
            self._deliver(watcher, current, wanted, size)
        return size

    def _requeue(self, watcher: Watcher, is_synced: bool) -> None:
        """Moves a watcher to the end of the queue of unsynced watchers, or to the synced watchers if `is_synced`.

        The watcher's stream also moves behind the other streams, so that `catch_up` serves those first.
        """
        self._remove_unsynced(watcher)
        if is_synced:
            self._add_synced(watcher)
        else:
            self._add_unsynced(watcher)
        stream = watcher.stream
        if stream.unsynced:
            del self._behind[stream]
            self._behind[stream] = None

    def _cancel_too_large(self, watcher: Watcher) -> None:
        self._remove(watcher)
        revision = self._store.current_revision
        watcher.stream.send(WatchResponse(watcher.watch_id, revision, [], canceled=True, reason=TOO_LARGE))

    def _cancel_compacted(self, watcher: Watcher) -> None:
        self._remove(watcher)
        compacted = self._store.compacted_revision
        # etcd leaves the header's revision 0 in this one response.
        watcher.stream.send(WatchResponse(watcher.watch_id, 0, [], canceled=True, compact_revision=compacted))

    def request_progress(self, stream: WatchStream) -> bool:
        """Answers a client's progress request: queues a response with the current revision and returns True.

        Returns False and queues nothing if the stream is full, has no watchers, or has a watcher that is unsynced or
        starts in the future.
        """
        current = self._store.current_revision
        if not stream.watchers or stream.is_full or stream.unsynced:
            return False
        if stream.next_revision_max > current + 1:
            if stream.is_next_revision_max_stale:
                stream.next_revision_max = max([watcher.next_revision for watcher in stream.watchers.values()])
                stream.is_next_revision_max_stale = False
            if stream.next_revision_max > current + 1:
                return False
        stream.send(WatchResponse(INVALID_WATCH_ID, current, []))
        return True

    def notify_progress(self, stream: WatchStream) -> None:
        """Sends a periodic progress notification to the stream's idle watchers that have `progress_notify` set.

        A watcher is idle if it is synced and has received no events since the previous call.
        """
        current = self._store.current_revision
        for watcher in stream.watchers.values():
            if not watcher.progress_notify:
                continue
            is_quiet = not watcher.sent_since_progress and watcher.is_synced and watcher.next_revision <= current + 1
            if is_quiet and not stream.is_full:
                stream.send(WatchResponse(watcher.watch_id, current, []))
            watcher.sent_since_progress = False

    def restore(self, store: Store) -> None:
        """Switches all watchers to a new `Store`, after a snapshot was installed or a failed commit forced a reload.

        Synced watchers become unsynced, so that they read any missed revisions from the new store's history.
        """
        delivered_revision = self._store.current_revision
        self._store = store
        for watcher in self._synced.all():
            self._remove_synced(watcher)
            watcher.next_revision = max(watcher.next_revision, delivered_revision + 1)
            self._add_unsynced(watcher)

    def check_invariants(self) -> None:
        self._synced.check_invariants()
        synced = self._synced.all()
        assert all(watcher.is_synced for watcher in synced)
        unsynced = [watcher for stream in self._behind for watcher in stream.unsynced]
        assert all(stream.unsynced for stream in self._behind) and len(unsynced) == self.unsynced_count
        assert not any(watcher.is_synced for watcher in unsynced)
        assert self.watcher_count == len(synced) + len(unsynced)
        for watcher in [*synced, *unsynced]:
            assert watcher.stream.watchers[watcher.watch_id] is watcher


def _event_bytes(events: list[KeyEvent]) -> int:
    size = 0
    for event in events:
        size += len(event.kv.key) + len(event.kv.value)
        if event.prev_kv is not None:
            size += len(event.prev_kv.value)
    return size
