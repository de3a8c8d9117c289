"""Tests the Watch service from a client's point of view (docs/etcd-api.md#watches)."""

import asyncio
from pathlib import Path

import pytest

from etcdcore.api import watch
from etcdcore.api.kv.service import COMPACT, DELETE_RANGE, PUT, TXN
from etcdcore.api.settings import OVERHEAD_BYTES, ApiSettings
from etcdcore.mvcc.watch_stream import RESPONSES_MAX
from etcdcore.pb import kv_pb2
from etcdcore.pb import rpc_pb2 as pb
from etcdcore.storage.memory_engine import MemoryEngine
from tests.unit.etcdcore.api.harness import Client, Refused, Stream, serving
from tests.unit.etcdcore.member.fakes import on_loop
from tests.waiting import until

_CREATE = pb.WatchCreateRequest
_DELETE = kv_pb2.Event.DELETE


async def put(client: Client, key: bytes, value: bytes = b"v") -> int:
    answer = await client.call(PUT, pb.PutRequest(key=key, value=value), pb.PutResponse)
    return answer.header.revision


async def delete(client: Client, key: bytes, range_end: bytes = b"") -> int:
    request = pb.DeleteRangeRequest(key=key, range_end=range_end)
    return (await client.call(DELETE_RANGE, request, pb.DeleteRangeResponse)).header.revision


async def create(stream: Stream, request: pb.WatchCreateRequest) -> pb.WatchResponse:
    stream.write(pb.WatchRequest(create_request=request))
    response = await stream.read(pb.WatchResponse)
    assert response.created
    return response


async def read_events(stream: Stream) -> tuple[int, list[tuple[str, bytes, int]]]:
    """Reads the next response and returns its watch id and the type, key and revision of each event."""
    response = await stream.read(pb.WatchResponse)
    return response.watch_id, [
        ("delete" if event.type == _DELETE else "put", event.kv.key, event.kv.mod_revision) for event in response.events
    ]


@on_loop
async def test_the_created_response_comes_first_and_ids_count_from_zero(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        assert (await create(stream, _CREATE(key=b"a"))).watch_id == 0
        assert (await create(stream, _CREATE(key=b"b", range_end=b"c"))).watch_id == 1
        assert (await create(stream, _CREATE(key=b"c", watch_id=7))).watch_id == 7
        await put(client, b"a")
        await put(client, b"bb")
        await delete(client, b"a")
        assert await read_events(stream) == (0, [("put", b"a", 2)])
        assert await read_events(stream) == (1, [("put", b"bb", 3)])
        assert await read_events(stream) == (0, [("delete", b"a", 4)])
        assert await stream.is_silent()


@on_loop
@pytest.mark.parametrize(
    ("request_", "reason"),
    [
        (_CREATE(key=b"b", range_end=b"a"), "mvcc: watcher range is empty"),
        (_CREATE(key=b"a", start_revision=-1), "etcdserver: mvcc: required revision has been compacted"),
        (_CREATE(key=b"a", watch_id=3), "mvcc: duplicate watch ID provided on the WatchStream"),
    ],
)
async def test_an_invalid_watch_is_answered_as_both_created_and_cancelled(
    tmp_path: Path, request_: pb.WatchCreateRequest, reason: str
) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a", watch_id=3))
        answer = await create(stream, request_)
        assert (answer.watch_id, answer.canceled, answer.cancel_reason) == (-1, True, reason)
        assert answer.compact_revision == 0


@on_loop
async def test_a_watcher_receives_the_history_from_its_start_revision_and_then_new_events(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        for _ in range(3):
            await put(client, b"a")
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a", start_revision=3))
        assert await read_events(stream) == (0, [("put", b"a", 3), ("put", b"a", 4)])
        await put(client, b"a")
        assert await read_events(stream) == (0, [("put", b"a", 5)])


@on_loop
async def test_a_watch_below_the_compacted_revision_is_cancelled_with_that_revision(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        for _ in range(4):
            await put(client, b"a")
        await client.call(COMPACT, pb.CompactionRequest(revision=4), pb.CompactionResponse)
        stream = client.open(watch.WATCH)
        assert not (await create(stream, _CREATE(key=b"a", start_revision=3))).canceled
        cancelled = await stream.read(pb.WatchResponse)
        assert (cancelled.canceled, cancelled.created, cancelled.compact_revision) == (True, False, 4)
        assert (cancelled.header.revision, cancelled.cancel_reason) == (0, "")
        await create(stream, _CREATE(key=b"a", start_revision=4))
        assert await read_events(stream) == (1, [("put", b"a", 4), ("put", b"a", 5)])


@on_loop
async def test_filters_and_prev_kv_apply_to_each_watcher_separately(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a", filters=[_CREATE.NOPUT], prev_kv=True))
        await create(stream, _CREATE(key=b"a", filters=[_CREATE.NODELETE]))
        await put(client, b"a", b"one")
        await delete(client, b"a")
        first, second = await stream.read(pb.WatchResponse), await stream.read(pb.WatchResponse)
        assert (first.watch_id, first.events[0].type, first.events[0].HasField("prev_kv")) == (1, 0, False)
        assert (second.watch_id, second.events[0].prev_kv.value) == (0, b"one")
        assert (second.events[0].kv.key, second.events[0].kv.mod_revision) == (b"a", 3)
        assert second.events[0].kv.create_revision == second.events[0].kv.version == 0
        assert await stream.is_silent()


@on_loop
async def test_a_cancellation_is_confirmed_once_and_an_unknown_watch_id_is_ignored(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a"))
        for watch_id in (5, 0, 0):
            stream.write(pb.WatchRequest(cancel_request=pb.WatchCancelRequest(watch_id=watch_id)))
        answer = await stream.read(pb.WatchResponse)
        assert (answer.watch_id, answer.canceled, answer.created, answer.header.revision) == (0, True, False, 1)
        await put(client, b"a")
        assert await stream.is_silent()


@on_loop
async def test_all_events_of_a_revision_come_together(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a", range_end=b"b"))
        ops = [pb.RequestOp(request_put=pb.PutRequest(key=b"a%d" % number)) for number in range(3)]
        await client.call(TXN, pb.TxnRequest(success=ops), pb.TxnResponse)
        await delete(client, b"a", b"b")
        assert await read_events(stream) == (0, [("put", b"a%d" % number, 2) for number in range(3)])
        assert await read_events(stream) == (0, [("delete", b"a%d" % number, 3) for number in range(3)])


@on_loop
async def test_a_large_response_is_fragmented_only_on_request(tmp_path: Path) -> None:
    async with serving(tmp_path, ApiSettings(request_bytes_max=100_000)) as client:
        stream = client.open(watch.WATCH)
        for _ in range(8):
            await put(client, b"a", bytes(99_000))
        await create(stream, _CREATE(key=b"a", start_revision=2, fragment=True))
        await create(stream, _CREATE(key=b"a", start_revision=2))
        by_id: dict[int, list[tuple[bool, int]]] = {0: [], 1: []}
        while sum(count for responses in by_id.values() for _, count in responses) < 16:
            response = await stream.read(pb.WatchResponse)
            assert response.watch_id or response.ByteSize() <= 100_000 + OVERHEAD_BYTES
            by_id[response.watch_id].append((response.fragment, len(response.events)))
        assert by_id == {0: [(True, 6), (False, 2)], 1: [(False, 8)]}


@on_loop
async def test_a_progress_request_gets_one_response_for_the_whole_stream(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        progress = pb.WatchRequest(progress_request=pb.WatchProgressRequest())
        stream.write(progress)
        assert await stream.is_silent()
        await create(stream, _CREATE(key=b"a"))
        await create(stream, _CREATE(key=b"b"))
        await put(client, b"x")
        stream.write(progress)
        answer = await stream.read(pb.WatchResponse)
        assert (answer.watch_id, answer.header.revision, len(answer.events), answer.created) == (-1, 2, 0, False)
        await create(stream, _CREATE(key=b"c", start_revision=50))
        stream.write(progress)
        assert await stream.is_silent()


@on_loop
async def test_idle_watchers_with_progress_notify_receive_the_revision_after_each_interval(tmp_path: Path) -> None:
    async with serving(tmp_path, ApiSettings(progress_interval_s=0.1)) as client:
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a"))
        await create(stream, _CREATE(key=b"a", progress_notify=True))
        await put(client, b"x")
        answer = await stream.read(pb.WatchResponse)
        assert (answer.watch_id, answer.header.revision, len(answer.events)) == (1, 2, 0)
        assert (await stream.read(pb.WatchResponse)).watch_id == 1


@on_loop
async def test_a_client_that_does_not_read_catches_up_from_history_and_does_not_delay_others(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        slow, quick = client.open(watch.WATCH), client.open(watch.WATCH)
        for stream in (slow, quick):
            await create(stream, _CREATE(key=b"a"))
        slow.set_writable(False)
        count = 3 * RESPONSES_MAX
        for _ in range(count):
            await put(client, b"a")
        received: list[int] = []
        while len(received) < count:
            received += [revision for _, _, revision in (await read_events(quick))[1]]
        assert received == list(range(2, count + 2))
        assert await slow.is_silent()
        assert client.services.watches.hub.unsynced_count == 1
        slow.set_writable(True)
        received = []
        while len(received) < count:
            received += [revision for _, _, revision in (await read_events(slow))[1]]
        assert received == list(range(2, count + 2))
        await put(client, b"a")
        assert await read_events(slow) == (0, [("put", b"a", count + 2)])


@on_loop
async def test_a_watch_continues_across_a_store_rebuild_without_gaps_or_duplicates(tmp_path: Path) -> None:
    engine = MemoryEngine()
    async with serving(tmp_path, engine=engine) as client:
        member = client.services.member
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a", prev_kv=True))
        await put(client, b"a", b"1")
        former = member.store
        engine.fail_next_commit = True
        await put(client, b"a", b"2")
        await until(lambda: member.store is not former)
        await member.wait_writable()
        await put(client, b"a", b"3")
        received: list[tuple[int, bytes]] = []
        while len(received) < 3:
            response = await stream.read(pb.WatchResponse)
            received += [(event.kv.mod_revision, event.prev_kv.value) for event in response.events]
        assert received == [(2, b""), (3, b"1"), (4, b"2")]
        assert await stream.is_silent()


@on_loop
async def test_a_client_that_keeps_sending_requests_without_reading_is_disconnected(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        stream.set_writable(False)
        await put(client, b"a")
        request = pb.WatchRequest(create_request=_CREATE(key=b"b", range_end=b"a")).SerializeToString()
        for _ in range(watch.RESPONSES_WAITING_MAX):
            stream.listener.message_received(request)
        assert not stream.call.is_done
        stream.listener.message_received(request)
        assert stream.call.status is not None
        assert stream.call.status.text == "etcdserver: too many requests"
        assert not client.services.watches.sessions


@on_loop
async def test_a_cancelled_stream_leaves_no_watch_state_behind(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        watches = client.services.watches
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a"))
        assert watches.sessions
        stream.cancel()
        assert not watches.sessions and watches.watcher_count == 0
        await put(client, b"a")
        assert not watches.ready


@on_loop
async def test_a_half_closed_stream_still_receives_events(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a"))
        stream.listener.input_ended()
        await put(client, b"a")
        assert await read_events(stream) == (0, [("put", b"a", 2)])


@on_loop
async def test_streams_end_as_unavailable_when_the_services_stop(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        await create(stream, _CREATE(key=b"a"))
    with pytest.raises(Refused) as refused:
        await stream.read(pb.WatchResponse)
    assert (refused.value.code, refused.value.text) == (14, "etcdserver: server stopped")


@on_loop
async def test_a_malformed_message_ends_the_stream(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        stream = client.open(watch.WATCH)
        stream.listener.message_received(b"\xff\xff")
        with pytest.raises(Refused) as refused:
            await stream.read(pb.WatchResponse)
        assert refused.value.code == 13
        assert not client.services.watches.sessions


@on_loop
async def test_watchers_of_the_same_change_receive_identical_bytes(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        streams = [client.open(watch.WATCH) for _ in range(3)]
        for stream in streams:
            await create(stream, _CREATE(key=b"a"))
        await put(client, b"a")
        await asyncio.gather(*(read_events(stream) for stream in streams))
        assert len({stream.call.sent[1] for stream in streams}) == 1
