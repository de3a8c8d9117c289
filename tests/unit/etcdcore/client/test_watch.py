"""A watch resumes after a disconnect without repeating or skipping an event."""

import asyncio

import pytest

from etcdcore.client.caller import Caller
from etcdcore.client.errors import WatchCompacted
from etcdcore.client.requests import watch
from etcdcore.client.watch import Watch
from etcdcore.errors import NotSupportedForLearner
from etcdcore.pb import kv_pb2, rpc_pb2
from etcdcore.rpc.status import EtcdError, unavailable
from tests.unit.etcdcore.client.fakes import ScriptedChannel, ScriptedStream


def _created(revision: int) -> bytes:
    header = rpc_pb2.ResponseHeader(revision=revision)
    return rpc_pb2.WatchResponse(header=header, created=True).SerializeToString()


def _events(*revisions: int, fragment: bool = False) -> bytes:
    events = [kv_pb2.Event(kv=kv_pb2.KeyValue(key=b"k", mod_revision=revision)) for revision in revisions]
    header = rpc_pb2.ResponseHeader(revision=revisions[-1])
    return rpc_pb2.WatchResponse(header=header, events=events, fragment=fragment).SerializeToString()


def _progress(revision: int) -> bytes:
    return rpc_pb2.WatchResponse(header=rpc_pb2.ResponseHeader(revision=revision)).SerializeToString()


def _started_at(stream: ScriptedStream) -> int:
    return rpc_pb2.WatchRequest.FromString(stream.sent[0]).create_request.start_revision


async def _revisions(watching: Watch, count: int) -> list[list[int]]:
    return [[event.kv.mod_revision for event in (await anext(watching)).events] for _ in range(count)]


def test_a_watch_resumes_after_the_last_event() -> None:
    first = ScriptedStream([_created(7), _events(8, 9), unavailable("gone")])
    second = ScriptedStream([unavailable("still gone")])
    third = ScriptedStream([_created(12), _events(10, 11)])
    channel = ScriptedChannel(streams=[first, second, third])
    watching = Watch(Caller(channel), watch("k"), False)
    assert asyncio.run(_revisions(watching, 2)) == [[8, 9], [10, 11]]
    assert [_started_at(stream) for stream in (first, second, third)] == [0, 10, 10]
    assert first.is_cancelled and second.is_cancelled


def test_a_watch_without_events_resumes_after_the_revision_of_its_creation() -> None:
    first, second = ScriptedStream([_created(7), None]), ScriptedStream([_created(9), _events(8)])
    watching = Watch(Caller(ScriptedChannel(streams=[first, second])), watch("k"), False)
    assert asyncio.run(_revisions(watching, 1)) == [[8]]
    assert _started_at(second) == 8


def test_a_progress_notification_advances_the_resume_revision() -> None:
    first, second = ScriptedStream([_created(7), _progress(20), None]), ScriptedStream([_created(30), _events(25)])
    watching = Watch(Caller(ScriptedChannel(streams=[first, second])), watch("k"), False)
    assert asyncio.run(_revisions(watching, 2)) == [[], [25]]
    assert _started_at(second) == 21


def test_a_watch_switches_from_a_learner_to_another_member() -> None:
    refusal = EtcdError(NotSupportedForLearner.grpc_code, NotSupportedForLearner.text)
    channel = ScriptedChannel(streams=[ScriptedStream([refusal]), ScriptedStream([_created(7), _events(8)])])
    assert asyncio.run(_revisions(Watch(Caller(channel), watch("k"), False), 1)) == [[8]]
    assert channel.switch_count == 1


def test_fragments_come_as_one_response() -> None:
    stream = ScriptedStream([_created(7), _events(8, fragment=True), _events(8, fragment=True), _events(9)])
    watching = Watch(Caller(ScriptedChannel(streams=[stream])), watch("k"), False)
    assert asyncio.run(_revisions(watching, 1)) == [[8, 8, 9]]


def test_compaction_and_refusals_end_the_watch() -> None:
    compacted = rpc_pb2.WatchResponse(canceled=True, compact_revision=5).SerializeToString()
    watching = Watch(Caller(ScriptedChannel(streams=[ScriptedStream([_created(7), compacted])])), watch("k"), False)
    with pytest.raises(WatchCompacted) as caught:
        asyncio.run(_revisions(watching, 1))
    assert caught.value.compact_revision == 5
    reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    refused = rpc_pb2.WatchResponse(created=True, canceled=True, watch_id=-1, cancel_reason=reason).SerializeToString()
    watching = Watch(Caller(ScriptedChannel(streams=[ScriptedStream([refused])])), watch("k"), False)
    with pytest.raises(EtcdError, match=r"^etcdserver: permission denied$"):
        asyncio.run(_revisions(watching, 1))


def test_a_permanent_error_is_raised() -> None:
    stream = ScriptedStream([_created(7), EtcdError(3, "etcdserver: bad")])
    watching = Watch(Caller(ScriptedChannel(streams=[stream])), watch("k"), False)
    with pytest.raises(EtcdError, match="bad"):
        asyncio.run(_revisions(watching, 1))


def test_a_progress_request_during_creation_uses_the_same_stream() -> None:
    """If the progress request opened a second stream, its response would never be read."""

    class Slow(ScriptedStream):
        async def receive(self) -> bytes | None:
            await is_asked.wait()
            return await super().receive()

    is_asked = asyncio.Event()
    stream = Slow([_created(7), _progress(20)])
    watching = Watch(Caller(ScriptedChannel(streams=[stream])), watch("k"), False)

    async def story() -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(_revisions(watching, 1))
            await asyncio.sleep(0)
            asking = group.create_task(watching.request_progress())
            await asyncio.sleep(0)
            is_asked.set()
            await asking

    asyncio.run(story())
    assert len(stream.sent) == 2
