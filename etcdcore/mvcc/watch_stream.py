"""A client's watch stream: its watchers, and the outbox, a bounded queue of the responses that wait to be sent.

Invariants:
1. The outbox keeps order. A watcher's `created` response comes first, then its events by revision. A progress response
   never overtakes events.
2. The outbox holds at most RESPONSES_MAX event responses, and at most EVENT_BYTES_MAX of events plus one response.
   Beyond that a watcher becomes unsynced and later reads its events from the store's history, so no event is lost.
"""

from collections import deque
from typing import Final, final

from etcdcore.mvcc.watch_outlet import WatchOutlet
from etcdcore.types import KeyEvent

INVALID_WATCH_ID: Final = -1
RESPONSES_MAX: Final = 128
"""The most responses queued on one watch stream, as in etcd. This bounds the memory for a client that does not read."""
EVENT_BYTES_MAX: Final = 4 << 20
"""The most bytes of events queued on one watch stream, since values may be large. The last response may exceed this."""

FORM_NO_PUT: Final = 1
FORM_NO_DELETE: Final = 2
FORM_PREV_KV: Final = 4


@final
class WatchResponse:
    """One response on a watch stream, like etcd's WatchResponse. `revision` is the revision in the response header.

    `watch_id` is -1 in a progress response for the whole stream, and in the rejection of a request to create a watcher.
    Responses with identical events share one `events` list, so that the events are encoded only once.
    """

    __slots__ = (
        "can_fragment",
        "canceled",
        "compact_revision",
        "created",
        "event_bytes",
        "events",
        "reason",
        "revision",
        "watch_id",
    )

    def __init__(
        self,
        watch_id: int,
        revision: int,
        events: list[KeyEvent],
        created: bool = False,
        canceled: bool = False,
        compact_revision: int = 0,
        reason: str = "",
        event_bytes: int = 0,
        can_fragment: bool = False,
    ) -> None:
        self.watch_id: Final = watch_id
        self.revision: Final = revision
        self.events: Final = events
        self.created: Final = created
        self.canceled: Final = canceled
        self.compact_revision: Final = compact_revision
        self.reason: Final = reason
        self.event_bytes: Final = event_bytes
        self.can_fragment: Final = can_fragment


@final
class Watcher:
    """A watch on one key or on an interval of keys.

    `end` is empty for one key, and None for an interval without an upper bound. `form` holds the watch's options
    (NOPUT, NODELETE, prev_kv) as FORM_* bits.

    `next_revision` is the first revision that the watcher still needs. It advances only while the watcher catches up on
    past events, not while the watcher receives new events as they happen.
    """

    __slots__ = (
        "can_fragment",
        "end",
        "form",
        "is_synced",
        "key",
        "next_revision",
        "progress_notify",
        "sent_since_progress",
        "stream",
        "watch_id",
    )

    def __init__(
        self,
        stream: "WatchStream",
        watch_id: int,
        key: bytes,
        end: bytes | None,
        next_revision: int,
        form: int,
        progress_notify: bool,
        can_fragment: bool,
    ) -> None:
        self.stream: Final = stream
        self.watch_id: Final = watch_id
        self.key: Final = key
        self.end: Final = end
        self.next_revision = next_revision
        self.form: Final = form
        self.progress_notify: Final = progress_notify
        self.can_fragment: Final = can_fragment
        self.is_synced = False
        self.sent_since_progress = False

    def covers(self, key: bytes) -> bool:
        end = self.end
        if end is None:
            return key >= self.key
        return self.key <= key < end if end else key == self.key


@final
class WatchStream:
    """The watchers of one client's watch stream, and the queue of responses that wait to be sent to that client.

    `WatchHub.open_stream` creates the stream.
    """

    __slots__ = (
        "_event_bytes",
        "_outbox",
        "_outlet",
        "is_closed",
        "is_next_revision_max_stale",
        "next_id",
        "next_revision_max",
        "unsynced",
        "watchers",
    )

    def __init__(self, outlet: WatchOutlet) -> None:
        self._outlet: Final = outlet
        self._outbox: Final[deque[WatchResponse]] = deque()
        self._event_bytes = 0
        self.watchers: Final[dict[int, Watcher]] = {}
        self.unsynced: Final[dict[Watcher, None]] = {}
        self.next_id = 0
        self.next_revision_max = 0
        """An upper bound on the revisions that the stream's synced watchers expect next.

        A progress request is ignored if a watcher starts at a future revision. This bound usually rules that out
        without visiting every watcher.
        """
        self.is_next_revision_max_stale = False
        """True if `next_revision_max` may be too high, because the watcher with that revision may have been removed."""
        self.is_closed = False
        """True once the stream has ended. `WatchHub` may still be removing the stream's watchers."""

    @property
    def is_full(self) -> bool:
        return len(self._outbox) >= RESPONSES_MAX or self._event_bytes >= EVENT_BYTES_MAX or self.is_closed

    @property
    def has_capacity(self) -> bool:
        """True if neither the stream's response queue nor its connection is full.

        Large responses, and past events for unsynced watchers, are sent only while this is True.
        """
        return not self.is_full and self._outlet.has_capacity()

    def pending_event_count(self) -> int:
        return sum(len(response.events) for response in self._outbox)

    @property
    def waiting_count(self) -> int:
        """The number of responses of any kind that wait to be sent to the client."""
        return len(self._outbox)

    def send(self, response: WatchResponse) -> None:
        """Queues a response for the client, even if the queue is full. Check `is_full` before queuing events."""
        self._outbox.append(response)
        self._event_bytes += response.event_bytes
        if len(self._outbox) == 1:
            self._outlet.responses_ready()

    def take_response(self) -> WatchResponse | None:
        """Removes and returns the oldest queued response, or None."""
        if not self._outbox:
            return None
        response = self._outbox.popleft()
        self._event_bytes -= response.event_bytes
        return response

    def take_responses(self) -> list[WatchResponse]:
        """Removes and returns all queued responses, oldest first."""
        taken = list(self._outbox)
        self._outbox.clear()
        self._event_bytes = 0
        return taken
