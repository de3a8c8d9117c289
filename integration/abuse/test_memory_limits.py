"""Checks that memory stays bounded, and other clients are served, when a client requests more than it reads."""

from __future__ import annotations

import contextlib
import socket
import time

import pytest

from integration.abuse.connection import ANYONE, RawConnection, create, get_data, request, set_data
from integration.abuse.memory import MIB, PeakMemory
from integration.abuse.probe import watch_over
from integration.conformance.client import wire
from integration.conformance.client.frame_socket import Closed
from integration.peers.servers import Bridge, ZooKeeperServer

BIG_PATH = b"/abuse-big"
BIG_BYTES = 1_000_000
REQUESTS_UNREAD = 20_000
SMALL_BUFFER = 4096
LONG_NAME_BYTES = 50_000
EVENTS = 4_000
MULTI_READS = 10_000
GROWTH_MAX_MIB = 300
# The store's own pages are resident, too: 200 MB of writes leave 136 to 153 MiB with no connection open.
KEPT_MAX_MIB = 200


@pytest.fixture(autouse=True)
def only_ours(abused: ZooKeeperServer) -> None:
    """Skips the test on ZooKeeper, which buffers unread replies until its heap is full."""
    if not isinstance(abused, Bridge):
        pytest.skip("ZooKeeper does not promise this")


def send_until_blocked(connection: RawConnection, data: bytes, timeout_s: float) -> int:
    """Sends until the socket blocks for `timeout_s` or is closed. Returns the number of bytes sent."""
    connection.socket.settimeout(timeout_s)
    sent = 0
    try:
        while sent < len(data):
            sent += connection.socket.send(data[sent : sent + 65536])
    except (TimeoutError, ConnectionResetError, BrokenPipeError):
        return sent
    return sent


def make_big(port: int) -> None:
    """Ensures that `BIG_PATH` exists and holds a megabyte."""
    with RawConnection(port) as maker:
        maker.open_session()
        assert maker.call(create(1, BIG_PATH))[0] in (0, -110)
        assert maker.call(set_data(2, BIG_PATH, b"b" * BIG_BYTES))[0] == 0


def test_the_server_stops_reading_from_a_client_that_never_reads_its_replies(abused: ZooKeeperServer) -> None:
    """The client requests 20,000 reads of a megabyte each, 20 GB in total."""
    make_big(abused.port)
    with watch_over(abused), PeakMemory(abused) as memory:
        with RawConnection(abused.port, SMALL_BUFFER) as greedy:
            greedy.open_session()
            send_until_blocked(greedy, get_data(1, BIG_PATH) * REQUESTS_UNREAD, 1.0)
            time.sleep(0.5)
        memory.wait_returned(KEPT_MAX_MIB)
    assert memory.growth_mib < GROWTH_MAX_MIB, f"{memory.growth_mib:.0f} MiB for one client that does not read"


def test_a_slow_reader_receives_all_replies_in_order(abused: ZooKeeperServer) -> None:
    make_big(abused.port)
    count = 200
    with watch_over(abused), RawConnection(abused.port, SMALL_BUFFER) as slow:
        slow.open_session()
        slow.send_bytes(b"".join(get_data(number, BIG_PATH) for number in range(count)))
        time.sleep(1.0)
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        for number in range(count):
            reply = wire.Cursor(slow.read_frame())
            assert reply.i32() == number
            assert (reply.i64() > 0, reply.i32(), len(reply.buffer() or b"")) == (True, 0, BIG_BYTES)


def test_pipelined_writes_without_reading_are_bounded_too(abused: ZooKeeperServer) -> None:
    """The client pipelines 60 MB of writes. The server must read them only as fast as it processes them."""
    frame = request(1, wire.SET_DATA, wire.buffer(b"/") + wire.buffer(b"w" * 60_000) + wire.i32(7_777_777))
    with watch_over(abused), PeakMemory(abused) as memory:
        with RawConnection(abused.port, SMALL_BUFFER) as greedy:
            greedy.open_session()
            send_until_blocked(greedy, frame * 1000, 2.0)
        memory.wait_returned(KEPT_MAX_MIB)
    assert memory.growth_mib < GROWTH_MAX_MIB, f"{memory.growth_mib:.0f} MiB for one client that does not read"


def test_a_client_that_never_reads_its_events_is_disconnected(abused: ZooKeeperServer) -> None:
    """A persistent watch produces 200 MB of events."""
    path = b"/" + b"n" * LONG_NAME_BYTES
    with watch_over(abused), PeakMemory(abused) as memory:
        with RawConnection(abused.port, SMALL_BUFFER) as watcher, RawConnection(abused.port) as busy:
            busy.open_session()
            assert busy.call(create(1, path))[0] == 0
            watcher.open_session()
            watcher.send_bytes(request(1, wire.ADD_WATCH, wire.buffer(path) + wire.i32(0)))
            small_write = request(2, wire.SET_DATA, wire.buffer(path) + wire.buffer(b"x") + wire.i32(-1))
            for _ in range(EVENTS // 20):
                busy.send_bytes(small_write * 20)
                for _ in range(20):
                    busy.read_frame()
            assert busy.call(request(3, wire.DELETE, wire.buffer(path) + wire.i32(-1)))[0] == 0
            with pytest.raises(Closed):
                while True:
                    watcher.fill()
                    watcher.received.clear()
        memory.wait_returned(KEPT_MAX_MIB)
    assert memory.growth_mib < GROWTH_MAX_MIB, f"{memory.growth_mib:.0f} MiB for one client that does not read"


def test_a_multi_read_with_a_huge_reply_is_refused(abused: ZooKeeperServer) -> None:
    """One frame requests 10,000 reads of a megabyte each. The server may return an error or disconnect."""
    make_big(abused.port)
    operation = wire.multi_header(wire.GET_DATA, False, -1) + wire.buffer(BIG_PATH) + wire.flag(False)
    body = operation * MULTI_READS + wire.multi_header(-1, True, -1)
    with watch_over(abused), PeakMemory(abused) as memory, RawConnection(abused.port, SMALL_BUFFER) as greedy:
        greedy.open_session()
        greedy.send_bytes(request(1, wire.MULTI_READ, body))
        with contextlib.suppress(Closed):
            assert int.from_bytes(greedy.read_frame()[12:16], "big", signed=True) != 0
    assert memory.growth_mib < GROWTH_MAX_MIB, f"{memory.growth_mib:.0f} MiB for one multiRead"


def test_vectors_of_empty_strings_take_memory_in_proportion_to_their_frame(abused: ZooKeeperServer) -> None:
    """The requests carry a megabyte of empty watch paths and of empty ACL entries."""
    paths = wire.i64(0) + wire.vector([wire.buffer(b"")] * 200_000) + wire.i32(0) * 2
    acl = wire.vector([wire.i32(31) + wire.i32(-1) * 2] * 80_000)
    with watch_over(abused), PeakMemory(abused) as memory:
        for _ in range(3):
            with RawConnection(abused.port) as odd:
                odd.open_session()
                odd.call(request(1, wire.SET_WATCHES, paths))
                odd.call(request(2, wire.CREATE, wire.buffer(b"/abuse-vector") + wire.buffer(b"") + acl + wire.i32(0)))
    assert ANYONE not in acl
    assert memory.growth_mib < GROWTH_MAX_MIB
    assert memory.growth_mib * MIB < 300 * (len(paths) + len(acl))
