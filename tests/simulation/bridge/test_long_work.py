"""Tests that long work is spread over event-loop iterations, and that small requests are answered in between.

The fake clock makes each step of long work use up the time allowed for one iteration. So the tests count iterations and
never measure time.
"""

import asyncio
import struct

import pytest

from etcdcore.slicing import SLICE_S
from tests.simulation.bridge.world import run_world
from tests.simulation.harness.zookeeper.client import OPEN
from tests.simulation.harness.zookeeper.peer import Peer
from zkbridge import opcodes
from zkbridge.errors import OK
from zkbridge.jute.records import ACL, ConnectRequest, CreateRequest, GetDataRequest, Id, SetDataRequest, SetWatches
from zkbridge.jute.wire import read_int
from zkbridge.tree.quota import FIGURES_BYTES_MAX
from zkbridge.watches.table import SWEEP_STEP

END_OF_MULTI = struct.pack(">i?i", -1, True, -1)


def frame(body):
    return struct.pack(">i", len(body)) + body


def request(xid, opcode, record=b""):
    return frame(struct.pack(">ii", xid, opcode) + record)


def create(path, data=b""):
    return CreateRequest(path, data, OPEN, 0).encode()


def multi(opcode, records):
    return b"".join(struct.pack(">i?i", opcode, False, -1) + record for record in records) + END_OF_MULTI


def run_sliced(script, tmp_path):
    run_world(script, tmp_path, step_s=SLICE_S * 1.01)


async def replies_by_iteration(world, peers, count):
    """Runs the event loop and the store until the clients have `count` replies.

    Also checks that pings are answered at once during that time.
    """
    other = world.open_session()
    iterations = []
    while sum(map(len, iterations)) < count:
        world.backend.apply_all()
        iterations.append([reply for peer in peers for reply in peer.take()])
        other.send(opcodes.PING, xid=opcodes.PING_XID)
        assert other.codes() == [(opcodes.PING_XID, OK)]
        await asyncio.sleep(0)
    return iterations


async def call(world, peer, opcode, record):
    peer.send(opcode, record)
    (reply,) = (await replies_by_iteration(world, [peer], 1))[-1]
    return reply


LONG_REQUESTS = {
    "getEphemerals": (opcodes.GET_EPHEMERALS, frame(b"/")),
    "multiRead": (opcodes.MULTI_READ, multi(opcodes.GET_DATA, [GetDataRequest("/", False).encode()])),
    "setWatches": (opcodes.SET_WATCHES, SetWatches(0, [], ["/absent"], []).encode()),
    "large multi": (opcodes.MULTI, multi(opcodes.SET_DATA, [SetDataRequest("/", b"", -1).encode()] * 1000)),
}


@pytest.mark.parametrize("name", LONG_REQUESTS)
@pytest.mark.parametrize("is_behind_a_write", [False, True])
def test_long_requests_of_many_connections_are_spread_over_iterations(tmp_path, name, is_behind_a_write):
    async def script(world):
        peers = [world.open_session() for _ in range(5)]
        for peer in peers:
            if is_behind_a_write:
                peer.client.data_received(request(-7, opcodes.SET_DATA, SetDataRequest("/", b"", -1).encode()))
            peer.client.data_received(b"".join(request(xid, *LONG_REQUESTS[name]) for xid in range(3)))
        iterations = await replies_by_iteration(world, peers, 5 * (3 + is_behind_a_write))
        assert max(sum(reply.xid >= 0 for reply in replies) for replies in iterations) == 1
        assert {reply.code for replies in iterations for reply in replies} == {OK}

    run_sliced(script, tmp_path)


@pytest.mark.parametrize("first", [b"", request(-7, opcodes.SYNC, frame(b"/"))], ids=["direct", "behind a sync"])
def test_a_deep_pipeline_of_small_writes_is_taken_in_steps_and_answered_in_order(tmp_path, first):
    async def script(world):
        peer = world.open_session()
        peer.client.data_received(first + b"".join(request(n, opcodes.CREATE, create(f"/{n}")) for n in range(900)))
        assert peer.transport.is_paused
        for _ in range(30 * bool(first)):
            await asyncio.sleep(0)
        iterations = await replies_by_iteration(world, [peer], 900 + bool(first))
        assert max(map(len, iterations)) < 200
        answered = [(reply.xid, reply.code) for replies in iterations for reply in replies if reply.xid >= 0]
        assert answered == [(n, OK) for n in range(900)]
        assert not peer.transport.is_paused

    run_sliced(script, tmp_path)


@pytest.mark.parametrize("iteration_count", [0, 3, 40])
def test_a_deep_pipeline_behind_the_handshake_keeps_its_order(tmp_path, iteration_count):
    async def script(world):
        peer = Peer(world.bridge)
        hello = frame(ConnectRequest(0, 0, 10_000, 0, bytes(16), False).encode())
        read = GetDataRequest("/", False).encode()
        peer.client.data_received(hello + b"".join(request(n, opcodes.GET_DATA, read) for n in range(900)))
        for _ in range(iteration_count):
            await asyncio.sleep(0)
        iterations = await replies_by_iteration(world, [peer], 900)
        assert max(map(len, iterations)) < 200
        assert [reply.xid for replies in iterations for reply in replies] == list(range(900))

    run_sliced(script, tmp_path)


def test_a_bad_length_behind_a_deep_pipeline_closes_after_the_replies(tmp_path):
    async def script(world):
        peer = world.open_session()
        read = request(1, opcodes.GET_DATA, GetDataRequest("/", False).encode())
        peer.client.data_received(read * 500 + struct.pack(">i", -1))
        await replies_by_iteration(world, [peer], 500)
        assert peer.transport.is_closed

    run_sliced(script, tmp_path)


async def watch_many(world, count):
    peer = world.open_session()
    await call(world, peer, opcodes.SET_WATCHES, SetWatches(0, [], [f"/{n}" for n in range(count)], []).encode())
    return peer


def test_the_watches_of_a_closed_connection_are_removed_in_steps(tmp_path):
    async def script(world):
        watches = world.bridge.watches
        peer = await watch_many(world, 10 * SWEEP_STEP)
        peer.client.connection_lost(None)
        assert watches.watch_count() == 0
        writer = world.open_session()
        left = []
        while watches.needs_sweep:
            left.append(watches.data_summary()[1])
            writer.create(f"/{len(left)}")
            world.backend.apply_all()
            watches.check_invariants()
            await asyncio.sleep(0)
        assert len(left) >= 9
        assert watches.data_summary() == (0, 0, 0)
        assert peer.take() == []

    run_sliced(script, tmp_path)


@pytest.mark.parametrize("word", [b"wchc", b"wchp"])
def test_a_long_listing_is_made_in_pieces_and_only_while_its_client_reads(tmp_path, word):
    async def script(world):
        await watch_many(world, 10_000)
        monitor = Peer(world.bridge)
        monitor.client.data_received(word)
        await asyncio.sleep(0)
        monitor.client.pause_writing()
        size = len(monitor.transport.written)
        for _ in range(50):
            await asyncio.sleep(0)
        assert len(monitor.transport.written) == size
        assert monitor.transport.written.count(b"/") <= 2000
        monitor.client.resume_writing()
        while not monitor.transport.is_closed:
            assert monitor.transport.is_paused
            await asyncio.sleep(0)
        assert monitor.transport.written.count(b"/") == 10_000

    run_sliced(script, tmp_path)


class Unwalkable(set):
    def __iter__(self):
        raise AssertionError("the request walked the children")


def test_descendants_and_quota_statistics_are_known_without_a_walk(tmp_path):
    async def script(world):
        peer = world.open_session()
        paths = ["/a", "/a/b", "/a/b/c", "/a/d", "/zookeeper/quota/a"]
        await call(world, peer, opcodes.MULTI, multi(opcodes.CREATE, [create(path, b"12345") for path in paths]))
        await call(world, peer, opcodes.SET_DATA, SetDataRequest("/a/b/c", b"1", -1).encode())
        znodes = world.bridge.replica.znodes
        znodes["/a"].children = Unwalkable(znodes["/a"].children)
        assert read_int((await call(world, peer, opcodes.GET_ALL_CHILDREN_NUMBER, frame(b"/a"))).body, 0) == 3
        await call(world, peer, opcodes.CREATE, create("/zookeeper/quota/a/zookeeper_stats"))
        assert znodes["/zookeeper/quota/a/zookeeper_stats"].data == b"count=4,bytes=16"
        znodes["/a"].children = {"b", "d"}

    run_sliced(script, tmp_path)


def test_oversized_quota_statistics_are_replaced_instead_of_parsed_with_every_write(tmp_path):
    async def script(world):
        peer = world.open_session()
        stats = "/zookeeper/quota/a/zookeeper_stats"
        paths = ["/a", "/zookeeper/quota/a", "/zookeeper/quota/a/zookeeper_limits", stats]
        await call(world, peer, opcodes.MULTI, multi(opcodes.CREATE, [create(path) for path in paths]))
        padded = b"count=7,bytes=7" + b"".join(b";k%d=1" % n for n in range(FIGURES_BYTES_MAX))
        await call(world, peer, opcodes.SET_DATA, SetDataRequest(stats, padded, -1).encode())
        await call(world, peer, opcodes.CREATE, create("/a/b", b"123"))
        assert world.bridge.replica.znodes[stats].data == b"count=2,bytes=3"

    run_sliced(script, tmp_path)


@pytest.mark.parametrize("opcode", [opcodes.GET_DATA, opcodes.GET_CHILDREN, opcodes.GET_CHILDREN2, opcodes.GET_ACL])
@pytest.mark.parametrize("is_behind_a_write", [False, True])
def test_large_replies_for_many_connections_are_spread_over_iterations(tmp_path, opcode, is_behind_a_write):
    async def script(world):
        small, *peers = (world.open_session() for _ in range(21))
        acl = [*OPEN, *(ACL(1, Id("digest", f"user{n}:hash")) for n in range(2000))]
        await call(world, peers[0], opcodes.CREATE, CreateRequest("/a", bytes(50_000), acl, 0).encode())
        await call(world, peers[0], opcodes.MULTI, multi(opcodes.CREATE, [create(f"/a/{n:010}") for n in range(3000)]))
        for number, peer in enumerate(peers):
            write = request(-7, opcodes.CREATE, create(f"/a/new{number}")) if is_behind_a_write else b""
            peer.client.data_received(write + request(1, opcode, GetDataRequest("/a", False).encode()))
        xid = small.get_data("/")
        assert small.codes() == [(xid, OK)]
        iterations = await replies_by_iteration(world, peers, 20 * (1 + is_behind_a_write))
        assert max(sum(reply.xid >= 0 for reply in replies) for replies in iterations) <= 3
        assert {reply.code for replies in iterations for reply in replies} == {OK}

    run_sliced(script, tmp_path)
