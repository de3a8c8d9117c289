"""Tests the Watch service (docs/etcd-api.md#watches)."""

from __future__ import annotations

import time

import pytest

from etcdcore.pb import rpc_pb2 as pb
from integration.etcd.behaviour.client import Client, Refused, Watch, delete_op, put_op
from integration.peers.etcd import EtcdServer

R = pb.WatchCreateRequest
LIMIT_BYTES = 1_572_864 + 524_288


def collect(watch: Watch, count: int) -> list[tuple[int, str, bytes, int]]:
    """Reads at least `count` events and returns each as (watch id, kind, key, revision)."""
    received: list[tuple[int, str, bytes, int]] = []
    while len(received) < count:
        response = watch.next()
        for event in response.events:
            assert event.kv.mod_revision <= response.header.revision
            received.append((response.watch_id, "delete" if event.type else "put", event.kv.key, event.kv.mod_revision))
    return received


def test_a_watcher_receives_the_changes_made_after_its_creation(client: Client, prefix: bytes) -> None:
    """Corresponds to etcd's integration test V3WatchFromCurrentRevision."""
    client.put(prefix + b"k")
    watch = client.watch()
    created = watch.create(R(key=prefix + b"k"))
    assert (created.watch_id, created.canceled, list(created.events)) == (0, False, [])
    revision = client.put(prefix + b"k", b"2").header.revision
    assert revision == created.header.revision + 1
    client.put(prefix + b"kk")
    response = watch.next()
    event = response.events[0]
    assert (response.watch_id, response.header.revision, len(response.events)) == (0, revision, 1)
    assert (event.type, event.kv.value, event.kv.version, event.kv.mod_revision) == (0, b"2", 2, revision)
    assert not event.HasField("prev_kv")
    deleted = client.delete(prefix + b"k").header.revision
    event = watch.next().events[0]
    assert (event.type, event.kv.key, event.kv.mod_revision) == (1, prefix + b"k", deleted)
    assert (event.kv.create_revision, event.kv.version, event.kv.value) == (0, 0, b"")


@pytest.mark.parametrize(
    ("key", "end", "expected"),
    [
        (b"b", b"", [b"b"]),
        (b"b", b"d", [b"b", b"c"]),
        (b"", b"\xff", [b"a", b"b", b"c", b"d"]),
        (b"x", b"", []),
    ],
)
@pytest.mark.parametrize("is_synced", [True, False])
def test_a_watcher_receives_only_the_events_in_its_interval(
    client: Client, prefix: bytes, key: bytes, end: bytes, expected: list[bytes], is_synced: bool
) -> None:
    watch = client.watch()
    request = R(key=prefix + key, range_end=prefix + end if end else b"")
    if is_synced:
        watch.create(request)
    else:
        request.start_revision = client.revision() + 1
    for name in (b"a", b"b", b"c", b"d"):
        client.put(prefix + name)
    if not is_synced:
        watch.create(request)
    assert [name for _, _, name, _ in collect(watch, len(expected))] == [prefix + name for name in expected]
    assert watch.is_silent()


def test_an_empty_key_is_the_zero_byte(fresh: Client) -> None:
    """Corresponds to etcd's integration test V3WatchEmptyKey."""
    watch = fresh.watch()
    watch.create(R(key=b""))
    watch.create(R(key=b"", range_end=b"\0"))
    fresh.put(b"a")
    fresh.put(b"\0")
    assert sorted(collect(watch, 3)) == [(0, "put", b"\0", 3), (1, "put", b"\0", 3), (1, "put", b"a", 2)]


def test_a_watcher_with_a_future_start_revision_waits_for_it(client: Client, prefix: bytes) -> None:
    """Corresponds to etcd's integration test V3WatchFutureRevision."""
    watch = client.watch()
    start = client.revision() + 4
    watch.create(R(key=prefix + b"k", start_revision=start))
    revisions = [client.put(prefix + b"k").header.revision for _ in range(5)]
    assert [revision for _, _, _, revision in collect(watch, 2)] == [one for one in revisions if one >= start]


@pytest.mark.parametrize(
    ("request_", "reason"),
    [
        # V3WatchWrongRange
        (R(key=b"b", range_end=b"a"), "mvcc: watcher range is empty"),
        (R(key=b"b", range_end=b"b"), "mvcc: watcher range is empty"),
        (R(key=b"b", start_revision=-1), "etcdserver: mvcc: required revision has been compacted"),
        (R(key=b"b", watch_id=9), "mvcc: duplicate watch ID provided on the WatchStream"),
    ],
)
def test_an_invalid_watch_is_created_and_cancelled_in_one_response(client: Client, request_: R, reason: str) -> None:
    watch = client.watch()
    assert watch.create(R(key=b"a", watch_id=9)).watch_id == 9
    answer = watch.create(request_)
    assert (answer.watch_id, answer.canceled, answer.cancel_reason, answer.compact_revision) == (-1, True, reason, 0)
    assert answer.header.revision > 0


def test_watch_ids_are_sequential_unless_the_client_chooses_them(client: Client) -> None:
    watch = client.watch()
    asked = [0, 0, 2, 0, 0, -7, 0]
    assert [watch.create(R(key=b"k", watch_id=watch_id)).watch_id for watch_id in asked] == [0, 1, 2, 3, 4, -7, 5]


def test_a_cancelled_watcher_receives_no_more_events(client: Client, prefix: bytes) -> None:
    """Corresponds to etcd's integration tests V3WatchCancelSynced, CancelUnsynced and Cancellation."""
    for start in (0, 1):
        watch = client.watch()
        none = prefix + b"none%d" % start
        watch.create(R(key=none, start_revision=start))
        watch.create(R(key=prefix + b"k"))
        watch.cancel_watcher(77)
        watch.cancel_watcher(0)
        answer = watch.next()
        assert (answer.watch_id, answer.canceled, answer.created, answer.cancel_reason) == (0, True, False, "")
        assert (answer.compact_revision, answer.header.revision) == (0, client.revision())
        watch.cancel_watcher(0)
        client.put(none)
        client.put(prefix + b"k")
        assert [key for _, _, key, _ in collect(watch, 1)] == [prefix + b"k"]
        assert watch.is_silent()
        # The id of a cancelled watcher is not reused.
        assert watch.create(R(key=prefix + b"k")).watch_id == 2


@pytest.mark.parametrize("is_synced", [True, False])
def test_many_watchers_on_one_stream_each_get_their_events(client: Client, prefix: bytes, is_synced: bool) -> None:
    """Corresponds to etcd's integration test V3WatchMultipleWatchersSynced and its unsynced variant."""
    watch = client.watch()
    start = client.revision() + 1
    requests = [R(key=prefix + b"k", start_revision=start) for _ in range(5)]
    requests.append(R(key=prefix, range_end=prefix + b"\xff", start_revision=start))
    if not is_synced:
        revision = client.put(prefix + b"k").header.revision
    for request in requests:
        watch.ask(request)
    created: set[int] = set()
    received: list[int] = []
    if is_synced:
        while len(created) < 6:
            created.add(watch.next().watch_id)
        revision = client.put(prefix + b"k").header.revision
    while len(received) < 6:
        response = watch.next()
        if response.created:
            created.add(response.watch_id)
            continue
        assert response.watch_id in created
        received += [response.watch_id for event in response.events if event.kv.mod_revision == revision]
    assert sorted(received) == [0, 1, 2, 3, 4, 5]


@pytest.mark.parametrize("is_synced", [True, False])
def test_all_events_of_a_revision_arrive_in_one_response(client: Client, prefix: bytes, is_synced: bool) -> None:
    """Corresponds to etcd's integration test V3WatchMultipleEventsTxnSynced and its unsynced variant."""
    watch = client.watch()
    request = R(key=prefix, range_end=prefix + b"\xff", start_revision=client.revision() + 1)
    if is_synced:
        watch.create(request)
    client.txn(success=[put_op(prefix + b"%d" % number) for number in range(5)])
    client.txn(success=[delete_op(prefix + b"2"), put_op(prefix + b"7"), delete_op(prefix + b"3", prefix + b"6")])
    if not is_synced:
        watch.create(request)
    revisions: list[set[int]] = []
    received: list[tuple[int, bytes]] = []
    while len(received) < 9:
        response = watch.next()
        revisions.append({event.kv.mod_revision for event in response.events})
        received += [(event.type, event.kv.key.removeprefix(prefix)) for event in response.events]
    assert received == [(0, b"%d" % number) for number in range(5)] + [(1, b"2"), (0, b"7"), (1, b"3"), (1, b"4")]
    assert all(not one & other for at, one in enumerate(revisions) for other in revisions[at + 1 :])


def test_past_and_live_events_arrive_in_order_without_a_gap(client: Client, prefix: bytes) -> None:
    """Corresponds to etcd's integration tests V3WatchCurrentPutOverlap and MultipleEventsPutUnsynced."""
    revisions = [client.put(prefix + b"k").header.revision for _ in range(50)]
    watches = [client.watch() for _ in range(3)]
    for at, watch in enumerate(watches):
        watch.ask(R(key=prefix + b"k", start_revision=revisions[at * 10]))
    revisions += [client.put(prefix + b"k").header.revision for _ in range(50)]
    for at, watch in enumerate(watches):
        expected = revisions[at * 10 :]
        assert [revision for _, _, _, revision in collect(watch, len(expected))] == expected


def test_a_watcher_catches_up_on_more_history_than_one_batch(client: Client, prefix: bytes) -> None:
    first = client.put(prefix + b"0").header.revision
    for at in range(0, 2500, 100):
        calls = [client.put(prefix + b"%d" % (at + number)) for number in range(100)]
        assert calls
    watch = client.watch()
    watch.create(R(key=prefix, range_end=prefix + b"\xff", start_revision=first))
    received = [revision for _, _, _, revision in collect(watch, 2501)]
    assert received == list(range(first, first + 2501))


@pytest.mark.parametrize("is_synced", [True, False])
def test_filters_drop_kinds_of_events(client: Client, prefix: bytes, is_synced: bool) -> None:
    """Corresponds to etcd's integration test V3WatchWithFilter."""
    watch = client.watch()
    start = client.revision() + 1
    requests = [
        R(key=prefix + b"k", start_revision=start, filters=filters)
        for filters in ([R.NOPUT], [R.NODELETE], [R.NOPUT, R.NODELETE])
    ]
    if is_synced:
        for request in requests:
            watch.create(request)
    client.put(prefix + b"k")
    client.delete(prefix + b"k")
    if not is_synced:
        for request in requests:
            watch.ask(request)
    received = sorted((watch_id, kind) for watch_id, kind, _, _ in collect(watch, 2))
    assert received == [(0, "delete"), (1, "put")]


@pytest.mark.parametrize("is_synced", [True, False])
def test_only_watchers_with_prev_kv_get_previous_pairs(client: Client, prefix: bytes, is_synced: bool) -> None:
    """Corresponds to etcd's integration tests V3WatchWithPrevKV and WatchMixedPrevKVOnSameKeySeparateStreams."""
    key = prefix + b"k"
    with_it, without = client.watch(), client.watch()
    start = client.revision() + 1
    if is_synced:
        with_it.create(R(key=key, prev_kv=True))
        without.create(R(key=key))
    client.put(key, b"1")
    client.put(key, b"2")
    client.delete(key)
    client.put(key, b"3")
    if not is_synced:
        with_it.create(R(key=key, prev_kv=True, start_revision=start))
        without.create(R(key=key, start_revision=start))
    events = with_it.raw_events(4)
    assert [event.prev_kv.value if event.HasField("prev_kv") else None for event in events] == [None, b"1", b"2", None]
    assert events[2].prev_kv.version == 2
    assert not any(event.HasField("prev_kv") for event in without.raw_events(4))


def test_a_progress_request_gets_one_response_for_all_watchers(client: Client, prefix: bytes) -> None:
    """Corresponds to etcd's integration test WatchRequestProgress."""
    watch = client.watch()
    watch.ask_progress()
    assert watch.is_silent()
    watch.create(R(key=prefix + b"a"))
    watch.create(R(key=prefix + b"b"))
    revision = client.put(prefix + b"x").header.revision
    watch.ask_progress()
    answer = watch.next()
    assert (answer.watch_id, answer.header.revision, len(answer.events)) == (-1, revision, 0)
    assert not (answer.created or answer.canceled or answer.compact_revision)
    watch.create(R(key=prefix + b"c", start_revision=revision + 100))
    watch.ask_progress()
    assert watch.is_silent()


def test_progress_does_not_overtake_events(client: Client, prefix: bytes) -> None:
    """Corresponds to etcd's integration test V3WatchProgressWaitsForSync, and covers etcd issue 15220."""
    watch = client.watch()
    first = client.put(prefix + b"k").header.revision
    for _ in range(300):
        client.put(prefix + b"k")
    watch.ask(R(key=prefix + b"k", start_revision=first))
    received = first - 1
    last = first + 300
    while received < last:
        watch.ask_progress()
        response = watch.next()
        if response.watch_id == -1:
            assert response.header.revision <= received or response.header.revision == last == received
        for event in response.events:
            assert event.kv.mod_revision == received + 1
            received = event.kv.mod_revision


def test_idle_watchers_get_periodic_progress_notifications(client: Client, prefix: bytes) -> None:
    """Corresponds to etcd's integration tests WatchWithProgressNotify and ConfigurableWatchProgressNotifyInterval.

    The server's progress interval is 300 ms.
    """
    watch = client.watch()
    watch.create(R(key=prefix + b"k", watch_id=4, progress_notify=True))
    watch.create(R(key=prefix + b"k"))
    watch.create(R(key=prefix + b"k", progress_notify=True, start_revision=client.revision() + 50))
    revision = client.put(prefix + b"other").header.revision
    response = watch.next()
    while response.header.revision < revision:
        response = watch.next()
    assert (response.watch_id, response.header.revision, len(response.events)) == (4, revision, 0)
    assert watch.next().watch_id == 4


def test_large_responses_are_fragmented_on_request(client: Client, prefix: bytes) -> None:
    """Corresponds to etcd's integration tests WatchFragmentEnable and WatchFragmentDisable."""
    value = b"x" * 1_000_000
    first = client.revision() + 1
    for number in range(5):
        client.put(prefix + b"%d" % number, value)
    for fragment in (True, False):
        watch = client.watch()
        watch.create(R(key=prefix, range_end=prefix + b"\xff", start_revision=first, fragment=fragment))
        responses: list[tuple[bool, int]] = []
        while sum(count for _, count in responses) < 5:
            response = watch.next()
            assert not fragment or response.ByteSize() <= LIMIT_BYTES
            responses.append((response.fragment, len(response.events)))
        assert responses == ([(True, 2), (True, 2), (False, 1)] if fragment else [(False, 5)])


def test_a_watch_may_start_at_the_compacted_revision_but_not_below_it(fresh: Client) -> None:
    """Corresponds to etcd's integration tests WatchCompactRevision and WatchResumeCompacted."""
    for number in range(9):
        fresh.put(b"k", b"%d" % number)
    fresh.compact(6)
    watch = fresh.watch()
    created = watch.create(R(key=b"k", start_revision=5))
    assert not created.canceled
    cancelled = watch.next()
    assert (cancelled.watch_id, cancelled.canceled, cancelled.created) == (created.watch_id, True, False)
    assert (cancelled.compact_revision, cancelled.header.revision, cancelled.cancel_reason) == (6, 0, "")
    watch.create(R(key=b"k", start_revision=6))
    assert [revision for _, _, _, revision in collect(watch, 5)] == [6, 7, 8, 9, 10]


def test_a_delete_at_the_compacted_revision_is_still_delivered(fresh: Client) -> None:
    """Covers the lost delete events of etcd issues 18089 and 19179."""
    fresh.put(b"k")
    deleted = fresh.delete(b"k").header.revision
    fresh.put(b"x")
    fresh.compact(deleted, physical=True)
    watch = fresh.watch()
    watch.create(R(key=b"k", start_revision=deleted))
    assert collect(watch, 1) == [(0, "delete", b"k", deleted)]


def test_a_synced_watcher_survives_compaction(fresh: Client) -> None:
    """Corresponds to etcd's integration test WatchNoEventLossOnCompact."""
    watch = fresh.watch()
    watch.create(R(key=b"k"))
    for _ in range(5):
        revision = fresh.put(b"k").header.revision
        fresh.compact(revision, physical=True)
    assert [revision for _, _, _, revision in collect(watch, 5)] == [2, 3, 4, 5, 6]


def test_a_watch_resumes_from_stored_history_after_a_restart(etcd: EtcdServer) -> None:
    """Corresponds to etcd's integration test V3WatchProgressOnMemberRestart."""
    client = Client(etcd)
    watch = client.watch()
    watch.create(R(key=b"k"))
    client.put(b"k", b"1")
    assert [revision for _, _, _, revision in collect(watch, 1)] == [2]
    etcd.stop()
    with pytest.raises((Refused, EOFError)) as ended:
        watch.next()
    assert not isinstance(ended.value, Refused) or ended.value.code == 14
    client.close()
    etcd.start()
    client = Client(etcd)
    client.put(b"k", b"2")
    watch = client.watch()
    watch.create(R(key=b"k", start_revision=3))
    assert [revision for _, _, _, revision in collect(watch, 1)] == [3]
    client.close()


def test_a_half_closed_stream_still_receives_events(client: Client, prefix: bytes) -> None:
    watch = client.watch()
    watch.create(R(key=prefix + b"k"))
    watch.done_writing()
    time.sleep(0.1)
    client.put(prefix + b"k")
    assert collect(watch, 1)


def test_a_stream_that_requires_a_leader_is_served(client: Client, prefix: bytes) -> None:
    """Corresponds to the single-member part of etcd's integration test GRPCStreamRequireLeader."""
    watch = client.watch([("hasleader", "true")])
    watch.create(R(key=prefix + b"k"))
    client.put(prefix + b"k")
    assert collect(watch, 1)


def test_one_stream_serves_a_thousand_watchers(client: Client, prefix: bytes) -> None:
    watch = client.watch()
    for number in range(1000):
        watch.ask(R(key=prefix + b"%03d" % (number % 500), range_end=prefix + b"%03d~" % (number % 500)))
    assert [watch.next().watch_id for _ in range(1000)] == list(range(1000))
    for number in (0, 250, 499):
        client.put(prefix + b"%03d/x" % number)
        assert sorted(watch_id for watch_id, _, _, _ in collect(watch, 2)) == [number, number + 500]
