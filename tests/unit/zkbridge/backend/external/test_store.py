"""Tests the backend for an external etcd, on a fake gRPC channel that imitates etcd."""

import asyncio
import selectors
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager

import pytest
from structlog.testing import capture_logs

from etcdcore.client.caller import Caller
from etcdcore.client.client import Client
from etcdcore.client.h2.link import KEEPALIVE_CHECK_INTERVAL_S
from etcdcore.errors import CANCELED, INTERNAL, OUT_OF_RANGE, UNAVAILABLE, AuthRevisionOld, NoSpace, RevisionCompacted
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.channel import Channel, Stream
from etcdcore.rpc.status import EtcdError, unavailable
from tests.unit.zkbridge.backend.external.test_arrivals import Listener
from zkbridge.backend.external.batches import Limits
from zkbridge.backend.external.interface import GuardedWrite
from zkbridge.backend.external.store import CONTACT_INTERVAL_S, KEEPALIVE_S, UNREACHABLE_AFTER_S, EtcdBackend
from zkbridge.backend.interface import BarrierToken, RevisionGone, WriteToken

LIMIT_S = 60


class Watched(Stream):
    """A watch on an idle prefix, which answers each request with a progress notification."""

    def __init__(self, etcd: "Etcd") -> None:
        self._etcd = etcd
        self._answers: asyncio.Queue[bytes] = asyncio.Queue()

    async def send(self, message: bytes) -> None:
        self.send_progress(rpc_pb2.WatchRequest.FromString(message).HasField("create_request"))

    def send_progress(self, is_created: bool = False) -> None:
        """Queues a progress notification."""
        response = rpc_pb2.WatchResponse(header=self._etcd.header(), created=is_created)
        self._answers.put_nowait(response.SerializeToString())

    def send_put(self, key: bytes, revision: int) -> None:
        response = rpc_pb2.WatchResponse(header=self._etcd.header())
        pair = response.events.add().kv
        pair.key, pair.mod_revision = key, revision
        self._answers.put_nowait(response.SerializeToString())

    async def receive(self) -> bytes | None:
        await self._etcd.may_watch.wait()
        if self._etcd.watch_errors:
            raise self._etcd.watch_errors.pop()
        return await self._answers.get()

    def end_input(self) -> None: ...

    def cancel(self) -> None: ...


class Etcd(Channel):
    """A fake etcd on which other clients write outside the tree's prefix. By default all compares fail."""

    def __init__(self) -> None:
        self.revision = 6
        self.may_watch = asyncio.Event()
        self.may_watch.set()
        self.reads: asyncio.Queue[int] = asyncio.Queue()
        self.errors: list[EtcdError] = []
        """Errors to raise for the next transactions."""
        self.answers: list[rpc_pb2.TxnResponse] = []
        """Responses for the next transactions, instead of the default failure."""
        self.watch_errors: list[EtcdError] = []
        """Errors to raise instead of the watch's next responses."""
        self.compacted = 0
        """The compaction revision. Older revisions cannot be read."""
        self.is_silent = False
        """If True, reads never get a response."""
        self.watched = Watched(self)

    def header(self) -> rpc_pb2.ResponseHeader:
        return rpc_pb2.ResponseHeader(cluster_id=1, revision=self.revision)

    async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
        if path.endswith("/Txn"):
            self.revision += 1
            if self.errors:
                raise self.errors.pop()
            if self.answers:
                answer = self.answers.pop(0)
                answer.header.CopyFrom(self.header())
                return answer.SerializeToString()
            answer = rpc_pb2.TxnResponse(header=self.header())
            if not rpc_pb2.TxnRequest.FromString(request).compare:
                for _ in range(2):  # One failed nested transaction for each of two writes.
                    answer.responses.add().response_txn.SetInParent()
            return answer.SerializeToString()
        if self.is_silent:
            await asyncio.Future()
        if 0 < rpc_pb2.RangeRequest.FromString(request).revision < self.compacted:
            raise EtcdError(OUT_OF_RANGE, RevisionCompacted.text)
        self.reads.put_nowait(self.revision)
        return rpc_pb2.RangeResponse(header=self.header()).SerializeToString()

    def stream(self, path: str, metadata: Mapping[str, str]) -> Stream:
        return self.watched

    def try_another(self) -> None: ...

    async def close(self) -> None: ...


class Lagging(Watched):
    """A watch on a member whose disk hangs. It responds, but its revision never advances."""

    def send_progress(self, is_created: bool = False) -> None:
        header = rpc_pb2.ResponseHeader(cluster_id=1, revision=6)
        self._answers.put_nowait(rpc_pb2.WatchResponse(header=header, created=is_created).SerializeToString())

    async def receive(self) -> bytes | None:
        answer = await super().receive()
        if not answer:
            raise unavailable("the call was cancelled")
        return answer

    def cancel(self) -> None:
        self._answers.put_nowait(b"")


class EtcdWithLaggard(Etcd):
    """A fake etcd whose first watch goes to a lagging member."""

    def __init__(self) -> None:
        super().__init__()
        self._laggards = [Lagging(self)]

    def stream(self, path: str, metadata: Mapping[str, str]) -> Stream:
        return self._laggards.pop() if self._laggards else self.watched


class Outcomes(Listener):
    """Records the outcomes of writes."""

    def __init__(self) -> None:
        super().__init__()
        self.outcomes: asyncio.Queue[str] = asyncio.Queue()

    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        for _ in tokens:
            self.outcomes.put_nowait("applied")

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        self.outcomes.put_nowait("refused")

    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None:
        self.outcomes.put_nowait("without effect" if had_no_effect else "unknown")


class Barrier(BarrierToken):
    def __init__(self) -> None:
        self.reached = asyncio.Event()

    def barrier_reached(self, revision: int) -> None:
        self.reached.set()

    def barrier_dropped(self, reason: str) -> None: ...


class Reachability(Listener):
    """Records the changes of etcd's reachability."""

    def __init__(self) -> None:
        super().__init__()
        self.changes: asyncio.Queue[str] = asyncio.Queue()

    def reachability_changed(self, reason: str) -> None:
        self.changes.put_nowait(reason)


class SkippedTime(selectors.DefaultSelector):
    """A selector that advances a virtual clock instead of waiting, since the tests have no real I/O."""

    def __init__(self) -> None:
        super().__init__()
        self.now_s = 0.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout:
            self.now_s += max(timeout, 0.001)
        return super().select(0)


class SkippingLoop(asyncio.SelectorEventLoop):
    """An event loop on the virtual clock of `SkippedTime`."""

    def __init__(self) -> None:
        self._skipped = SkippedTime()
        super().__init__(self._skipped)

    def time(self) -> float:
        return self._skipped.now_s


@asynccontextmanager
async def bridge_on(etcd: Etcd, sink: Listener) -> AsyncIterator[EtcdBackend]:
    """Yields a backend on the fake etcd, after the backend has started its watch."""
    store = EtcdBackend(Client(Caller(etcd)), b"/zk/", Limits(128, 1 << 20, True))
    async with asyncio.timeout(LIMIT_S), asyncio.TaskGroup() as group:
        group.create_task(store.serve())
        await store.wait_writable()
        store.subscribe(sink, sink, b"/zk/")
        yield store
        await store.stop()


def test_a_partitioned_member_is_abandoned_before_clients_are_refused() -> None:
    """The deadline for leaving the etcd member and the deadline for refusing clients are each checked once a second."""
    assert sum(KEEPALIVE_S) + 2 * KEEPALIVE_CHECK_INTERVAL_S <= UNREACHABLE_AFTER_S


def a_write(key: bytes, lane: int = 0) -> GuardedWrite:
    return GuardedWrite([(key, 0)], [(key, b"", 0)], [], lane, WriteToken())


def test_a_lost_race_is_reported_even_at_a_revision_outside_the_tree() -> None:
    async def scenario() -> None:
        sink = Outcomes()
        async with bridge_on(Etcd(), sink) as store:
            store.submit(a_write(b"/zk/a"))
            assert await sink.outcomes.get() == "refused"

    asyncio.run(scenario())


def test_a_lost_race_does_not_fail_earlier_writes_of_its_session() -> None:
    async def scenario() -> None:
        etcd, sink = Etcd(), Outcomes()
        flat = rpc_pb2.TxnResponse(succeeded=False)
        nested = rpc_pb2.TxnResponse(succeeded=True)
        nested.responses.add().response_put.SetInParent()
        nested.responses.add().response_txn.SetInParent()
        etcd.answers = [flat, nested]
        async with bridge_on(etcd, sink) as store:
            store.submit(a_write(b"/zk/a", 1))
            store.submit(a_write(b"/zk/b", 1))
            assert [await sink.outcomes.get(), await sink.outcomes.get()] == ["applied", "refused"]

    asyncio.run(scenario())


def test_a_write_is_retried_while_users_and_roles_change() -> None:
    async def scenario() -> None:
        etcd, sink = Etcd(), Outcomes()
        etcd.errors = [EtcdError(AuthRevisionOld.grpc_code, AuthRevisionOld.text)]
        async with bridge_on(etcd, sink) as store:
            store.submit(a_write(b"/zk/a"))
            # The retry has failed on a conflict, which the client never sees.
            assert await sink.outcomes.get() == "refused"

    asyncio.run(scenario())


def test_writes_whose_call_broke_may_have_taken_effect() -> None:
    """If the compares of the retry fail, the reason may be that the first attempt was applied."""

    async def scenario() -> None:
        for code in (INTERNAL, UNAVAILABLE):
            etcd, sink = Etcd(), Outcomes()
            etcd.errors = [EtcdError(code, "the server has reset the call")]
            async with bridge_on(etcd, sink) as store:
                store.submit(a_write(b"/zk/a"))
                store.submit(a_write(b"/zk/b"))
                assert [await sink.outcomes.get(), await sink.outcomes.get()] == ["unknown", "unknown"]

    asyncio.run(scenario())


@pytest.mark.parametrize(
    ("code", "text", "outcome"),
    [
        (7, "etcdserver: permission denied", "without effect"),
        (5, "etcdserver: requested lease not found", "without effect"),
        (3, "etcdserver: request is too large", "without effect"),
        (8, "grpc: received message larger than max (3000000 vs. 2097152)", "without effect"),
        (15, "etcdserver: corrupt cluster", "without effect"),
        (2, "etcdserver: too many requests", "refused"),
        (8, "etcdserver: mvcc: database space exceeded", "unknown"),
        (14, "etcdserver: server stopped", "unknown"),
        (9, "etcdserver: an error of a later release", "unknown"),
        (8, "a proxy's rate limit", "unknown"),
    ],
)
def test_only_a_known_error_proves_that_a_write_was_not_applied(code: int, text: str, outcome: str) -> None:
    """The compares fail on every retry, which is also what happens if the first attempt was applied."""

    async def scenario() -> None:
        etcd, sink = Etcd(), Outcomes()
        etcd.errors = [EtcdError(code, text)]
        async with bridge_on(etcd, sink) as store:
            store.submit(a_write(b"/zk/a"))
            assert await sink.outcomes.get() == outcome

    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(scenario())


def test_a_write_whose_guards_still_hold_after_a_quota_error_was_not_applied() -> None:
    async def scenario() -> None:
        etcd, sink = Etcd(), Outcomes()
        etcd.errors = [EtcdError(NoSpace.grpc_code, NoSpace.text)]
        etcd.answers = [rpc_pb2.TxnResponse(succeeded=True)]
        async with bridge_on(etcd, sink) as store:
            store.submit(a_write(b"/zk/a"))
            assert await sink.outcomes.get() == "without effect"

    asyncio.run(scenario())


def test_a_barrier_that_comes_before_the_watch_is_reached_on_a_quiet_tree() -> None:
    async def scenario() -> None:
        etcd = Etcd()
        etcd.may_watch.clear()
        async with bridge_on(etcd, Listener()) as store:
            etcd.revision = 9
            barrier = Barrier()
            store.request_barrier(barrier)
            while not etcd.reads.empty():
                etcd.reads.get_nowait()
            for _ in range(2):  # One linearizable read, and the next periodic read that checks the contact with etcd.
                await etcd.reads.get()
            etcd.may_watch.set()
            await barrier.reached.wait()

    asyncio.run(scenario())


def test_the_sink_advances_to_revisions_outside_the_tree_without_a_barrier() -> None:
    """Otherwise this server would refuse a client that got such a revision as a zxid from another server."""

    async def scenario() -> None:
        etcd, sink = Etcd(), Listener()
        async with bridge_on(etcd, sink) as store:
            etcd.revision = 9
            await asyncio.sleep(2 * CONTACT_INTERVAL_S)
            assert store.revision() == 9

    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(scenario())


def test_a_refused_watch_is_retried_until_it_succeeds() -> None:
    """etcd may refuse the watch because the server's etcd password has changed, or a proxy may cancel the call."""

    async def scenario() -> None:
        etcd = Etcd()
        refusal = "etcdserver: authentication failed, invalid user ID or password"
        etcd.watch_errors = [EtcdError(CANCELED, "the server has cancelled the call"), EtcdError(3, refusal)]
        async with bridge_on(etcd, Listener()) as store:
            etcd.revision = 9
            barrier = Barrier()
            store.request_barrier(barrier)
            await barrier.reached.wait()

    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(scenario())


def test_a_watch_leaves_a_member_that_lags_behind() -> None:
    async def scenario() -> None:
        etcd = EtcdWithLaggard()
        async with bridge_on(etcd, Listener()) as store:
            etcd.revision = 9
            barrier = Barrier()
            store.request_barrier(barrier)
            await barrier.reached.wait()
            assert asyncio.get_running_loop().time() < UNREACHABLE_AFTER_S

    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(scenario())


class Reloads(Listener):
    """Records the revisions at which the tree is reloaded."""

    def __init__(self) -> None:
        super().__init__()
        self.revisions: asyncio.Queue[int] = asyncio.Queue()

    def state_read(self, pairs) -> None:
        self.calls.append("page")

    def state_replaced(self, revision: int) -> None:
        self.revisions.put_nowait(revision)


def test_events_that_progress_has_overtaken_cause_a_reload_and_an_error_in_the_log() -> None:
    """While a watch catches up, etcd before 3.4.25 and 3.5.8 can send a progress notification ahead of older events."""

    async def scenario() -> None:
        etcd, sink = Etcd(), Reloads()
        async with bridge_on(etcd, sink) as store:
            for revision in (9, 12):
                etcd.revision = revision
                barrier = Barrier()
                store.request_barrier(barrier)
                await barrier.reached.wait()
                etcd.watched.send_put(b"/zk/n/a", revision - 1)
                assert await sink.revisions.get() == revision

    with capture_logs() as lines, asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(scenario())
    assert [line["event"] for line in lines].count("replica_out_of_step") == 2


def test_a_write_and_a_barrier_wait_for_the_reload() -> None:
    async def scenario() -> None:
        etcd, sink = Etcd(), Reloads()
        async with bridge_on(etcd, sink) as store:
            etcd.compacted = 7  # The tree cannot be read before the revision moves.
            store.reload("the test asks for it")
            barrier = Barrier()
            store.request_barrier(barrier)
            store.submit(a_write(b"/zk/a"))
            await asyncio.sleep(CONTACT_INTERVAL_S)
            assert etcd.revision == 6 and not barrier.reached.is_set()
            etcd.revision = 7
            await barrier.reached.wait()
            assert sink.revisions.get_nowait() == 7
            await asyncio.sleep(CONTACT_INTERVAL_S)
            assert etcd.revision == 8

    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(scenario())


def test_a_revision_that_is_compacted_while_it_is_loaded_is_gone() -> None:
    async def scenario() -> None:
        etcd = Etcd()
        async with bridge_on(etcd, Listener()) as store:
            etcd.compacted = 8
            with pytest.raises(RevisionGone, match="revision 6"):
                await anext(aiter(store.load(b"/zk/", 6, 100)))

    asyncio.run(scenario())


def test_etcd_is_reported_unreachable_at_the_deadline_after_the_last_contact() -> None:
    async def scenario() -> None:
        etcd, sink = Etcd(), Reachability()
        async with bridge_on(etcd, sink):
            etcd.is_silent = True
            await asyncio.sleep(UNREACHABLE_AFTER_S - CONTACT_INTERVAL_S / 2)
            etcd.watched.send_progress()
            contact_s = asyncio.get_running_loop().time()
            assert await sink.changes.get()
            assert (
                UNREACHABLE_AFTER_S
                <= asyncio.get_running_loop().time() - contact_s
                < UNREACHABLE_AFTER_S + CONTACT_INTERVAL_S
            )
            etcd.is_silent = False
            assert not await sink.changes.get()

    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(scenario())
