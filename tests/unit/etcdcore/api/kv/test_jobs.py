"""Tests large KV responses: they have a size limit, show a single revision, and do not delay small requests."""

import asyncio
from random import Random

import pytest

from etcdcore.api import watch
from etcdcore.api.calls import response_queue
from etcdcore.api.codec.kv import encode_range, encode_txn
from etcdcore.api.kv.range_stream import RANGE_STREAM
from etcdcore.api.kv.response_builder import ResponseBuilder
from etcdcore.api.kv.service import DELETE_RANGE, PUT, RANGE, TXN
from etcdcore.api.lease.service import LEASES, TIME_TO_LIVE
from etcdcore.api.settings import ApiSettings
from etcdcore.apply import demands, scans
from etcdcore.apply.applier import Applier
from etcdcore.apply.commands import Compaction, Compare, DeleteRange, LeaseGrant, Put, Range, Txn
from etcdcore.apply.compare import holds
from etcdcore.apply.reads import read_range
from etcdcore.errors import AppliedResponseLost, AppliedResponseTooLarge, ResponseTooLarge, TooManyKeysVisited
from etcdcore.lease.lessor import Lessor
from etcdcore.mvcc import sorted_keys
from etcdcore.mvcc.store import Store
from etcdcore.mvcc.watchers import TOO_LARGE
from etcdcore.pb import rpc_pb2 as pb
from etcdcore.storage.memory_engine import MemoryEngine
from tests.unit.etcdcore.api.harness import FakeCall, Refused, serving
from tests.unit.etcdcore.member.fakes import decide, on_loop
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("one_step_per_slice")

MIB = 1 << 20
ALL = pb.RangeRequest(key=b"k", range_end=b"l")
DELETE_ALL = pb.DeleteRangeRequest(key=b"k", range_end=b"l", prev_kv=True)
READ_ALL = pb.RequestOp(request_range=ALL)
MARK = pb.RequestOp(request_put=pb.PutRequest(key=b"mark", value=b"1"))


class BackloggedCall(FakeCall):
    """A call whose client reads no responses until the test sets `is_reading`."""

    is_reading = False

    def is_backlogged(self):
        return not self.is_reading


async def fill(client, count, value_bytes, lease_id=0):
    puts = [Put(b"k%06d" % number, bytes(value_bytes), lease_id) for number in range(count)]
    await decide(client.services.member, Txn((), puts, ()))
    return client.services.member


def begin(client, path, request, call=None):
    call = call or FakeCall()
    client.services.table.unary[path].call(request.SerializeToString(), call)
    return call


async def response_of(call, kind):
    await until(lambda: call.is_done)
    if call.status is not None:
        raise call.status
    return kind.FromString(call.sent[0])


async def until_pinned(member):
    while not member.store.pins:  # noqa: ASYNC110  # The test acts between two steps.
        await asyncio.sleep(0)


def random_key(rng):
    return b"%c" % rng.randrange(97, 117)


def random_range(rng, revision):
    filters = [rng.randrange(revision + 1) if rng.random() < 0.1 else 0 for _ in range(4)]
    end = rng.choice([b"", b"\0", b"\0", random_key(rng)])
    options = (rng.randrange(3), rng.randrange(5), False, rng.random() < 0.3, rng.random() < 0.1)
    return Range(
        random_key(rng), end, rng.choice([0, 0, 1, 2, 7]), rng.choice([0, rng.randint(1, revision)]), *options, *filters
    )


def random_op(rng, revision, depth=0):
    kind = rng.random()
    if kind < 0.55:
        return Put(random_key(rng), b"%d" % rng.randrange(4), prev_kv=rng.random() < 0.5)
    if kind < 0.62:
        return DeleteRange(random_key(rng), rng.choice([b"", random_key(rng)]), rng.random() < 0.7)
    return random_range(rng, revision) if kind < 0.9 or depth == 2 else random_txn(rng, revision, depth + 1)


def random_compare(rng):
    target = rng.randrange(5)
    operand = b"%d" % rng.randrange(4) if target == 3 else rng.randrange(4)
    return Compare(target, rng.randrange(4), random_key(rng), operand, rng.choice([b"", b"\0", random_key(rng)]))


def random_txn(rng, revision, depth=0):
    branches = [[random_op(rng, revision, depth) for _ in range(rng.randrange(7))] for _ in range(2)]
    return Txn([random_compare(rng) for _ in range(rng.randrange(2))], *branches)


def new_applier():
    engine = MemoryEngine()
    return Applier(Store(engine), Lessor(engine))


@pytest.mark.parametrize("seed", range(20))
def test_reads_in_steps_between_later_writes_equal_reads_in_one_step(seed, monkeypatch):
    monkeypatch.setattr(scans, "_RUN_LENGTH", 3)
    monkeypatch.setattr(sorted_keys, "PENDING_KEYS_HIGH", 4)
    rng = Random(seed)
    eager, deferred = new_applier(), new_applier()
    store = deferred.store
    pending = []
    compares = []
    for _ in range(60):
        before = store.current_revision
        txn = random_txn(rng, before)
        expected, result = eager.apply(txn), deferred.apply(txn, None, False)
        assert demands.has_changed(result) == (store.current_revision > before)
        builder = ResponseBuilder(b"", store.current_revision)
        builder.add_applied(txn, result, before)
        pending.append((builder, encode_txn(b"", expected)))
        wanted = random_range(rng, store.current_revision)
        builder = ResponseBuilder(b"", store.current_revision)
        builder.add_range(wanted)
        pending.append((builder, encode_range(b"", read_range(eager.store, wanted))))
        compare = random_compare(rng)
        compares.append((scans.CompareScan(compare, store.current_revision), holds(eager.store, compare)))
        for builder, _ in pending:
            builder.step(store, rng.choice([1, 700]))
    for builder, encoded in pending:
        while not builder.is_done:
            builder.step(store, 700)
        assert b"".join(builder.parts()) == encoded and builder.size_bytes == len(encoded)
    for scan, expected in compares:
        while not scan.is_done:
            scan.step(store, 300)
        assert scan.holds == expected
    assert store.engine.scan(0, b"", b"") == eager.store.engine.scan(0, b"", b"")


@on_loop
@pytest.mark.parametrize(
    ("path", "request_"),
    [
        (RANGE, ALL),
        (RANGE, pb.RangeRequest(key=b"k", range_end=b"l", sort_order=2, sort_target=4, keys_only=True)),
        (RANGE, pb.RangeRequest(key=b"k", range_end=b"l", min_mod_revision=1)),
        (TXN, pb.TxnRequest(success=[pb.RequestOp(request_range=pb.RangeRequest(key=b"k000001"))] * 128)),
        (TXN, pb.TxnRequest(success=[MARK, READ_ALL])),
        (TXN, pb.TxnRequest(success=[MARK, pb.RequestOp(request_txn=pb.TxnRequest(success=[READ_ALL]))])),
        (DELETE_RANGE, DELETE_ALL),
        (
            TXN,
            pb.TxnRequest(
                success=[pb.RequestOp(request_put=pb.PutRequest(key=b"k%06d" % n, prev_kv=True)) for n in range(30)]
            ),
        ),
    ],
)
async def test_a_response_above_the_limit_is_refused_and_nothing_is_applied(tmp_path, path, request_):
    async with serving(tmp_path, ApiSettings(response_bytes_max=MIB)) as client:
        member = await fill(client, 30, 50_000)
        with pytest.raises(Refused) as refusal:
            await client.call(path, request_, pb.TxnResponse)
        assert (refusal.value.code, refusal.value.text) == (8, ResponseTooLarge.text)
        assert (member.revision(), member.store.pins, client.services.table.memory.held_bytes) == (2, {}, 0)


@on_loop
async def test_a_sorted_range_with_a_small_limit_may_scan_more_bytes_than_the_response_limit(tmp_path):
    async with serving(tmp_path, ApiSettings(response_bytes_max=MIB)) as client:
        await fill(client, 30, 50_000)
        wanted = pb.RangeRequest(key=b"k", range_end=b"l", sort_order=2, sort_target=4, limit=1)
        found = await client.call(RANGE, wanted, pb.RangeResponse)
        assert (found.count, found.more, len(found.kvs)) == (30, True, 1)


@on_loop
async def test_an_applied_write_with_an_oversized_response_reports_that_it_was_applied(tmp_path):
    async with serving(tmp_path, ApiSettings(response_bytes_max=MIB)) as client:
        large = pb.RequestOp(request_put=pb.PutRequest(key=b"k", value=bytes(600_000)))
        with pytest.raises(Refused) as refusal:
            await client.call(TXN, pb.TxnRequest(success=[large, READ_ALL, READ_ALL]), pb.TxnResponse)
        assert (refusal.value.code, refusal.value.text) == (2, AppliedResponseTooLarge.text)
        assert client.services.member.revision() == 2


@on_loop
async def test_a_member_reads_no_pairs_for_a_command_that_it_does_not_answer(tmp_path):
    async with serving(tmp_path) as client:
        member = await fill(client, 30, 100)
        for number in range(30):
            member.store.engine.delete(0, (2).to_bytes(8, "big") + b"_" + number.to_bytes(8, "big"))
        # Reading one of these records would stop the member.
        member.submit(Txn((), (Range(b"k", b"l"), DeleteRange(b"k", b"l", True)), ()), None)
        assert (await decide(member, Put(b"a", b""))).revision == 4


@on_loop
@pytest.mark.parametrize(
    ("path", "request_"),
    [
        (RANGE, ALL),
        (RANGE, pb.RangeRequest(key=b"k", range_end=b"l", count_only=True, revision=2)),
        (RANGE, pb.RangeRequest(key=b"k", range_end=b"l", sort_order=2, sort_target=3, limit=1)),
        (TXN, pb.TxnRequest(compare=[pb.Compare(key=b"k", range_end=b"l", version=2)])),
        (TIME_TO_LIVE, pb.LeaseTimeToLiveRequest(ID=7, keys=True)),
    ],
)
async def test_small_reads_overtake_a_long_one(tmp_path, path, request_):
    async with serving(tmp_path) as client:
        member = await fill(client, 12_000, 10)
        await decide(member, LeaseGrant(7, 600))
        await fill(client, 12_000, 10, 7)
        long_call = begin(client, path, request_)
        iteration_count = 0
        while not long_call.is_done:
            assert begin(client, RANGE, pb.RangeRequest(key=b"k000001")).is_done
            if member.store.sorted_keys.sort_some_pending():
                assert begin(client, RANGE, pb.RangeRequest(key=b"k000001", range_end=b"k000050")).is_done
            iteration_count += 1
            await asyncio.sleep(0)
        assert long_call.status is None and iteration_count >= 3


@on_loop
async def test_a_long_range_keeps_its_revision_through_a_delete_and_a_compaction(tmp_path):
    async with serving(tmp_path) as client:
        member = await fill(client, 50, 100_000)
        call = begin(client, RANGE, ALL, BackloggedCall())
        call.is_reading = True
        await until_pinned(member)
        call.is_reading = False
        await decide(member, DeleteRange(b"k", b"l"))
        await decide(member, Put(b"k-new", b""))
        await decide(member, Compaction(4))
        assert not member.store.step_compaction(1000) and not call.is_done
        call.is_reading = True
        found = await response_of(call, pb.RangeResponse)
        assert (found.header.revision, found.count, len(found.kvs)) == (2, 50, 50)
        assert member.store.step_compaction(1000)


@on_loop
@pytest.mark.parametrize("is_compacted", [False, True])
async def test_long_responses_survive_a_store_rebuild_unless_their_revision_is_compacted(tmp_path, is_compacted):
    async with serving(tmp_path) as client:
        member = await fill(client, 50, 100_000)
        read = begin(client, RANGE, ALL, BackloggedCall())
        read.is_reading = True
        await until_pinned(member)
        read.is_reading = False
        write = begin(client, PUT, pb.PutRequest(key=b"k000001", prev_kv=True), BackloggedCall())
        await until(lambda: member.revision() == 3)
        if is_compacted:
            await decide(member, Compaction(3))
        member._state.commit()
        member._state._rebuild()
        read.is_reading = write.is_reading = True
        found = await response_of(read, pb.RangeResponse)
        assert (found.header.revision, len(found.kvs[1].value)) == ((3, 0) if is_compacted else (2, 100_000))
        await until(lambda: write.is_done)
        if is_compacted:
            assert write.status.text == AppliedResponseLost.text
        else:
            assert len(pb.PutResponse.FromString(write.sent[0]).prev_kv.value) == 100_000


@on_loop
async def test_many_long_ranges_share_the_memory_and_all_are_answered(tmp_path):
    async with serving(tmp_path, ApiSettings(response_bytes_max=4 * MIB)) as client:
        member = await fill(client, 30, 100_000)
        memory = client.services.table.memory
        calls = [begin(client, RANGE, ALL) for _ in range(20)]
        calls[3].is_done = True  # This client has disconnected.
        peak_bytes = 0
        while not all(call.is_done for call in calls):
            peak_bytes = max(peak_bytes, memory.held_bytes)
            await asyncio.sleep(0)
        assert 2 * MIB < peak_bytes < 6 * MIB + 2 * response_queue.STEP_BYTES
        assert sum(len(call.sent) for call in calls) == 19 and not memory.holders and not member.store.pins


@on_loop
async def test_a_transaction_that_visits_the_same_keys_too_often_is_refused(tmp_path):
    async with serving(tmp_path) as client:
        await fill(client, 9000, 0)
        compares = [pb.Compare(key=b"k", range_end=b"l", version=1)] * 128
        with pytest.raises(Refused) as refusal:
            await client.call(TXN, pb.TxnRequest(compare=compares, success=[MARK]), pb.TxnResponse)
        assert refusal.value.text == TooManyKeysVisited.text


@on_loop
async def test_a_put_overtakes_writes_that_visit_many_keys(tmp_path):
    async with serving(tmp_path) as client:
        await fill(client, 12_000, 0)
        heavy = pb.TxnRequest(compare=[pb.Compare(key=b"k", range_end=b"l", version=1)], success=[MARK])
        calls = [begin(client, TXN, heavy) for _ in range(5)]
        put = await client.call(PUT, pb.PutRequest(key=b"a"), pb.PutResponse)
        revisions = [(await response_of(call, pb.TxnResponse)).header.revision for call in calls]
        assert (put.header.revision, revisions) == (4, [3, 5, 6, 7, 8])


@on_loop
async def test_a_range_stream_splits_its_responses_by_size(tmp_path):
    async with serving(tmp_path) as client:
        await fill(client, 10, MIB)
        stream = client.open(RANGE_STREAM)
        stream.write(ALL)
        await until(lambda: stream.call.is_done)
        pieces = [pb.RangeStreamResponse.FromString(piece).range_response for piece in stream.call.sent]
        assert [len(piece.kvs) for piece in pieces] == [8, 2] and pieces[-1].count == 10


def create_watch(stream, **fields):
    stream.write(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k", range_end=b"l", **fields)))


@on_loop
@pytest.mark.parametrize("is_from_history", [False, True])
async def test_a_watcher_is_canceled_if_the_previous_values_of_a_revision_are_too_large(tmp_path, is_from_history):
    async with serving(tmp_path, ApiSettings(response_bytes_max=MIB)) as client:
        member = await fill(client, 30, 50_000)
        stream = client.open(watch.WATCH)
        if is_from_history:
            await decide(member, DeleteRange(b"k", b"l"))
        create_watch(stream, start_revision=3, prev_kv=True, watch_id=1)
        create_watch(stream, start_revision=3, watch_id=2)
        await decide(member, DeleteRange(b"k", b"l"))
        responses = [await stream.read(pb.WatchResponse) for _ in range(4)]
        last = {response.watch_id: response for response in responses}
        assert (last[1].canceled, last[1].cancel_reason, len(last[2].events)) == (True, TOO_LARGE, 30)


@on_loop
async def test_previous_values_from_the_history_come_in_bounded_responses(tmp_path):
    async with serving(tmp_path) as client:
        member = await fill(client, 20, MIB)
        for number in range(20):
            await decide(member, DeleteRange(b"k%06d" % number))
        stream = client.open(watch.WATCH)
        create_watch(stream, start_revision=3, prev_kv=True)
        assert [len((await stream.read(pb.WatchResponse)).events) for _ in range(4)] == [0, 8, 8, 4]


@on_loop
async def test_the_watchers_of_a_closed_stream_are_removed_over_many_event_loop_iterations(tmp_path):
    async with serving(tmp_path) as client:
        hub = client.services.member.watch_hub
        stream = client.open(watch.WATCH)
        for _ in range(2000):
            create_watch(stream)
        stream.cancel()
        assert hub.watcher_count > 1500
        await client.call(PUT, pb.PutRequest(key=b"k"), pb.PutResponse)
        await until(lambda: not hub.watcher_count)
        hub.check_invariants()
        assert len(stream.call.sent) == 2000


@on_loop
async def test_listing_the_keys_of_a_lease_is_refused_above_the_response_limit(tmp_path):
    async with serving(tmp_path, ApiSettings(response_bytes_max=MIB)) as client:
        member = client.services.member
        await decide(member, LeaseGrant(7, 100))
        await decide(member, Txn((), [Put(b"%02d" % number + bytes(50_000), b"", 7) for number in range(30)], ()))
        with pytest.raises(Refused) as refusal:
            await client.call(TIME_TO_LIVE, pb.LeaseTimeToLiveRequest(ID=7, keys=True), pb.LeaseTimeToLiveResponse)
        assert (refusal.value.code, refusal.value.text) == (8, ResponseTooLarge.text)
        assert client.services.table.memory.held_bytes == 0
        times = await client.call(TIME_TO_LIVE, pb.LeaseTimeToLiveRequest(ID=7), pb.LeaseTimeToLiveResponse)
        assert times.grantedTTL == 100


@on_loop
async def test_a_long_list_of_leases_is_built_in_steps(tmp_path):
    async with serving(tmp_path) as client:
        member = client.services.member
        ids = [-5, *range(1, 5000)]
        for ttl_s, lease_id in enumerate(ids, 100):
            member.submit(LeaseGrant(lease_id, ttl_s), None)
        await until(lambda: len(member.lessor.leases) == len(ids))
        call = begin(client, LEASES, pb.LeaseLeasesRequest())
        await asyncio.sleep(0)
        assert not call.is_done
        assert [one.ID for one in (await response_of(call, pb.LeaseLeasesResponse)).leases] == ids
