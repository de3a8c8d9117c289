"""Tests which responses are queued for a watch stream, and in which order. Source: docs/etcd-api.md#watches."""

import pytest

from etcdcore.mvcc.store import Store
from etcdcore.mvcc.watch_outlet import WatchOutlet
from etcdcore.mvcc.watch_stream import RESPONSES_MAX, WatchResponse, WatchStream
from etcdcore.mvcc.watchers import DUPLICATE_ID, EMPTY_RANGE, REVISIONS_PER_ROUND_MAX, WatchHub
from etcdcore.storage.memory_engine import MemoryEngine
from etcdcore.types import KeyEvent, KeyValue


class CountingOutlet(WatchOutlet):
    def __init__(self) -> None:
        self.calls = 0

    def responses_ready(self) -> None:
        self.calls += 1


class WatchedStore:
    """An MVCC store with its watchers (`WatchHub`) and one watch stream. The watchers see every write at once."""

    def __init__(self) -> None:
        self.store = Store(MemoryEngine())
        self.hub = WatchHub(self.store)
        self.outlet = CountingOutlet()
        self.stream = self.hub.open_stream(self.outlet)
        self.events: list[KeyEvent] = []

    def put(self, *keys: bytes) -> int:
        for key in keys:
            self.store.put(key, b"v%d" % self.store.current_revision, 0, self.events)
        return self._end()

    def delete(self, *keys: bytes) -> int:
        for key in keys:
            self.store.delete(key, self.events)
        return self._end()

    def _end(self) -> int:
        events, self.events = self.events, []
        self.hub.notify(self.store.end_revision(), events)
        self.hub.check_invariants()
        return self.store.current_revision

    def catch_up(self) -> None:
        while self.hub.catch_up():
            self.hub.check_invariants()

    def compact(self, revision: int) -> None:
        assert self.store.compact(revision) is None
        while not self.store.step_compaction(10):
            pass


@pytest.fixture
def watched() -> WatchedStore:
    return WatchedStore()


def take_summaries(stream: WatchStream) -> list[tuple[int, int, str]]:
    """Takes all queued responses and returns the watch id, header revision and description of each."""
    return [(response.watch_id, response.revision, describe(response)) for response in stream.take_responses()]


def describe(response: WatchResponse) -> str:
    if response.created:
        return "created" + (" canceled " + response.reason if response.canceled else "")
    if response.canceled:
        return f"canceled {response.compact_revision}"
    return " ".join(
        f"{'delete' if event.kind else 'put'}:{event.kv.key.decode()}@{event.kv.mod_revision}"
        for event in response.events
    )


def test_a_watcher_receives_the_changes_after_its_creation(watched: WatchedStore) -> None:
    watched.put(b"a")
    watched.hub.create(watched.stream, b"a")
    watched.put(b"a")
    watched.put(b"b")
    watched.delete(b"a")
    assert take_summaries(watched.stream) == [(0, 2, "created"), (0, 3, "put:a@3"), (0, 5, "delete:a@5")]


def test_a_start_revision_replays_the_history_from_that_revision_inclusive(watched: WatchedStore) -> None:
    watched.put(b"a")
    watched.put(b"a")
    watched.put(b"b")
    watched.hub.create(watched.stream, b"a", start_revision=3)
    assert take_summaries(watched.stream) == [(0, 4, "created")]
    watched.put(b"a")
    assert take_summaries(watched.stream) == []
    watched.catch_up()
    watched.put(b"a")
    assert take_summaries(watched.stream) == [(0, 5, "put:a@3 put:a@5"), (0, 6, "put:a@6")]


def test_a_watcher_with_a_future_start_revision_skips_earlier_events(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a", start_revision=4)
    for _ in range(4):
        watched.put(b"a")
    assert take_summaries(watched.stream) == [(0, 1, "created"), (0, 4, "put:a@4"), (0, 5, "put:a@5")]


@pytest.mark.parametrize(
    ("key", "end", "expected_keys"),
    [
        (b"b", b"", "b"),
        (b"b", b"d", "bc"),
        (b"c", b"\0", "cd"),
        (b"", b"\0", "abcd"),
        (b"", b"", ""),
    ],
)
def test_watch_intervals_have_the_same_meaning_as_in_a_range(
    watched: WatchedStore, key: bytes, end: bytes, expected_keys: str
) -> None:
    watched.hub.create(watched.stream, key, end)
    watched.hub.create(watched.stream, key, end, start_revision=1)
    for letter in b"abcd":
        watched.put(bytes([letter]))
    watched.catch_up()
    answers = watched.stream.take_responses()
    for watch_id in (0, 1):
        events = [event for answer in answers if answer.watch_id == watch_id for event in answer.events]
        assert "".join(event.kv.key.decode() for event in events) == expected_keys


def test_all_events_of_a_revision_come_in_one_response_in_order(watched: WatchedStore) -> None:
    watched.put(b"old")
    watched.hub.create(watched.stream, b"\0", b"\0")
    watched.store.put(b"z", b"", 0, watched.events)
    watched.store.delete(b"old", watched.events)
    watched.put(b"a")
    assert take_summaries(watched.stream) == [(0, 2, "created"), (0, 3, "put:z@3 delete:old@3 put:a@3")]


def test_filters_drop_event_types_and_the_responses_left_empty(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a", no_put=True)
    watched.hub.create(watched.stream, b"a", no_delete=True)
    watched.put(b"a")
    watched.delete(b"a")
    assert take_summaries(watched.stream)[2:] == [(1, 2, "put:a@2"), (0, 3, "delete:a@3")]


def test_previous_pairs_are_sent_only_to_watchers_with_prev_kv(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a")
    watched.hub.create(watched.stream, b"a", prev_kv=True)
    watched.put(b"a")
    watched.put(b"a")
    watched.delete(b"a")
    answers = watched.stream.take_responses()[2:]
    prev_kvs = {0: [], 1: []}
    for answer in answers:
        prev_kvs[answer.watch_id] += [event.prev_kv for event in answer.events]
    first = KeyValue(b"a", 2, 2, 1, b"v1", 0)
    assert prev_kvs == {0: [None, None, None], 1: [None, first, KeyValue(b"a", 2, 3, 2, b"v2", 0)]}


def test_a_compacted_previous_pair_is_omitted(watched: WatchedStore) -> None:
    watched.put(b"a")
    watched.put(b"a")
    watched.put(b"a")
    watched.compact(3)
    watched.hub.create(watched.stream, b"a", prev_kv=True, start_revision=3)
    watched.catch_up()
    events: list[KeyEvent] = watched.stream.take_responses()[1].events
    assert [event.prev_kv for event in events] == [None, KeyValue(b"a", 2, 3, 2, b"v2", 0)]


def test_ids_count_up_for_each_stream_and_may_be_chosen(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a", watch_id=1)
    watched.hub.create(watched.stream, b"a")
    watched.hub.create(watched.stream, b"a")
    assert watched.hub.create(watched.stream, b"a", watch_id=1) is None
    watched.hub.create(watched.hub.open_stream(watched.outlet), b"a")
    assert take_summaries(watched.stream) == [
        (1, 1, "created"),
        (0, 1, "created"),
        (2, 1, "created"),
        (-1, 1, f"created canceled {DUPLICATE_ID}"),
    ]


def test_an_empty_interval_and_a_negative_start_are_refused(watched: WatchedStore) -> None:
    assert watched.hub.create(watched.stream, b"b", b"b") is None
    assert watched.hub.create(watched.stream, b"b", start_revision=-1) is None
    assert watched.hub.create(watched.stream, b"b", b"a", start_revision=-1) is None
    assert take_summaries(watched.stream) == [
        (-1, 1, f"created canceled {EMPTY_RANGE}"),
        (-1, 1, "created canceled etcdserver: mvcc: required revision has been compacted"),
        (-1, 1, "created canceled etcdserver: mvcc: required revision has been compacted"),
    ]


def test_a_canceled_watcher_receives_no_more_events(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a")
    watched.hub.create(watched.stream, b"\0", b"\0", start_revision=1)
    watched.hub.cancel(watched.stream, 0)
    watched.hub.cancel(watched.stream, 1)
    watched.hub.cancel(watched.stream, 9)
    watched.put(b"a")
    watched.catch_up()
    assert take_summaries(watched.stream)[2:] == [(0, 1, "canceled 0"), (1, 1, "canceled 0")]


def test_closing_a_stream_removes_its_watchers(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a")
    watched.put(b"a")
    watched.hub.create(watched.stream, b"b", b"c", start_revision=1)
    watched.hub.close_stream(watched.stream)
    assert (watched.stream.watchers, watched.hub.unsynced_count) == ({}, 0)


def test_a_start_below_the_compacted_revision_is_canceled_after_created(watched: WatchedStore) -> None:
    for _ in range(4):
        watched.put(b"a")
    watched.compact(4)
    watched.hub.create(watched.stream, b"a", start_revision=3)
    watched.hub.create(watched.stream, b"a", start_revision=4)
    watched.catch_up()
    assert take_summaries(watched.stream) == [
        (0, 5, "created"),
        (1, 5, "created"),
        (0, 0, "canceled 4"),
        (1, 5, "put:a@4 put:a@5"),
    ]
    assert list(watched.stream.watchers) == [1]


def test_compaction_between_creation_and_catching_up_cancels(watched: WatchedStore) -> None:
    watched.put(b"a")
    watched.put(b"a")
    watched.hub.create(watched.stream, b"a", start_revision=2)
    watched.compact(3)
    watched.catch_up()
    assert take_summaries(watched.stream) == [(0, 3, "created"), (0, 0, "canceled 3")]


def test_a_client_that_does_not_read_has_a_bounded_queue_and_loses_no_events(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a")
    other = watched.hub.open_stream(CountingOutlet())
    watched.hub.create(other, b"a")
    watched.stream.take_responses()
    other.take_responses()
    other_response_count = 0
    for _ in range(RESPONSES_MAX + 50):
        watched.put(b"a")
        other_response_count += len(other.take_responses())
    assert other_response_count == RESPONSES_MAX + 50
    assert not watched.hub.catch_up()
    first = watched.stream.take_responses()
    assert len(first) == RESPONSES_MAX
    watched.catch_up()
    revisions = [event.kv.mod_revision for answer in first + watched.stream.take_responses() for event in answer.events]
    assert revisions == list(range(2, RESPONSES_MAX + 52))


def test_history_is_sent_in_bounded_responses(watched: WatchedStore) -> None:
    for _ in range(REVISIONS_PER_ROUND_MAX + 5):
        watched.put(b"a")
    watched.hub.create(watched.stream, b"a", start_revision=1)
    watched.catch_up()
    sizes = [len(answer.events) for answer in watched.stream.take_responses()]
    assert sizes == [0, REVISIONS_PER_ROUND_MAX, 5]


def test_progress_is_answered_only_when_every_watcher_is_synced(watched: WatchedStore) -> None:
    assert not watched.hub.request_progress(watched.stream)
    watched.put(b"a")
    watched.hub.create(watched.stream, b"a")
    watched.hub.create(watched.stream, b"a", start_revision=2)
    assert not watched.hub.request_progress(watched.stream)
    watched.catch_up()
    assert watched.hub.request_progress(watched.stream)
    assert take_summaries(watched.stream)[2:] == [(1, 2, "put:a@2"), (-1, 2, "")]
    watched.hub.create(watched.stream, b"a", start_revision=9)
    assert not watched.hub.request_progress(watched.stream)


def test_periodic_progress_goes_only_to_idle_synced_watchers_that_requested_it(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a", progress_notify=True)
    watched.hub.create(watched.stream, b"b", progress_notify=True)
    watched.hub.create(watched.stream, b"c")
    watched.hub.create(watched.stream, b"b", progress_notify=True, start_revision=9)
    watched.put(b"a")
    watched.stream.take_responses()
    watched.hub.notify_progress(watched.stream)
    assert take_summaries(watched.stream) == [(1, 2, "")]
    watched.hub.notify_progress(watched.stream)
    assert take_summaries(watched.stream) == [(0, 2, ""), (1, 2, "")]


def test_the_outlet_is_called_only_when_the_queue_becomes_non_empty(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a")
    watched.put(b"a")
    assert watched.outlet.calls == 1
    watched.stream.take_responses()
    watched.put(b"a")
    assert watched.outlet.calls == 2


def test_a_restored_store_continues_without_gap_or_repetition(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"\0", b"\0")
    watched.put(b"a")
    watched.put(b"b")
    newer = Store(MemoryEngine())
    for key in (b"a", b"b", b"c"):
        newer.put(key, b"", 0)
        newer.end_revision()
    watched.hub.restore(newer)
    watched.catch_up()
    assert take_summaries(watched.stream) == [
        (0, 1, "created"),
        (0, 2, "put:a@2"),
        (0, 3, "put:b@3"),
        (0, 4, "put:c@4"),
    ]


def test_a_store_that_was_rolled_back_sends_no_event_twice(watched: WatchedStore) -> None:
    watched.hub.create(watched.stream, b"a")
    watched.put(b"a")
    watched.put(b"a")
    behind = Store(MemoryEngine())
    watched.hub.restore(behind)
    watched.catch_up()
    for _ in range(3):
        events: list[KeyEvent] = []
        behind.put(b"a", b"", 0, events)
        watched.hub.notify(behind.end_revision(), events)
    assert take_summaries(watched.stream) == [
        (0, 1, "created"),
        (0, 2, "put:a@2"),
        (0, 3, "put:a@3"),
        (0, 4, "put:a@4"),
    ]


def test_the_hub_counts_delivered_events_pending_events_and_open_streams(watched: WatchedStore) -> None:
    """The `/metrics` page reports these counts of watch events and watch streams."""
    other = watched.hub.open_stream(CountingOutlet())
    watched.put(b"a")
    watched.hub.create(watched.stream, b"a", start_revision=2)
    watched.catch_up()
    watched.hub.create(other, b"", b"\0")
    watched.put(b"a", b"b")
    assert (watched.hub.event_count, watched.hub.count_pending()) == (4, 4)
    watched.stream.take_responses()
    assert watched.hub.count_pending() == 2
    assert watched.hub.stream_count == 2
    watched.hub.close_stream(other)
    assert (watched.hub.stream_count, watched.hub.count_pending(), watched.hub.event_count) == (1, 0, 4)
