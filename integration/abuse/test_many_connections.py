"""Opens many connections at once: silent ones, stalled ones, slow ones, and more than the server has descriptors."""

from __future__ import annotations

import resource
import select
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

from integration.abuse.conftest import SESSIONLESS_TIMEOUT_MS, SETTINGS
from integration.abuse.connection import RawConnection, get_data
from integration.abuse.memory import PeakMemory
from integration.abuse.probe import watch_over
from integration.conformance.client import wire
from integration.peers.process import ChildProcess
from integration.peers.requirements import refuse
from integration.peers.servers import ZooKeeperServer
from integration.peers.target import target_class
from tests.waiting import wait_until

SILENT_COUNT = 10_000
DESCRIPTORS_SPARE = 300
ANNOUNCING_COUNT = 2_000
SLOW_COUNT = 200
CLOSED_WITHIN_S = 30.0
DESCRIPTOR_LIMIT = 300
ACCEPT_PAUSE_EVERY = 100


@contextmanager
def open_connections(port: int, count: int, first_bytes: bytes = b"") -> Iterator[list[socket.socket]]:
    """Opens `count` connections and sends `first_bytes` on each."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < count + DESCRIPTORS_SPARE:
        refuse(f"{count} connections need as many descriptors; the hard limit is {hard}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, count + DESCRIPTORS_SPARE), hard))
    connections: list[socket.socket] = []
    try:
        for number in range(count):
            connection = socket.socket()
            connections.append(connection)
            connection.settimeout(60)
            connection.connect(("127.0.0.1", port))
            if first_bytes:
                connection.sendall(first_bytes)
            if number % ACCEPT_PAUSE_EVERY == 0:
                time.sleep(0.01)  # The listen backlog is short, and a lost SYN costs a second.
        yield connections
    finally:
        for connection in connections:
            connection.close()
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def wait_all_closed(connections: list[socket.socket], timeout_s: float) -> None:
    """Waits until the server has closed all the connections."""
    poll = select.poll()
    waiting = {connection.fileno(): connection for connection in connections}
    for number in waiting:
        poll.register(number, select.POLLIN)
    deadline = time.monotonic() + timeout_s
    while waiting:
        assert time.monotonic() < deadline, f"{len(waiting)} of {len(connections)} connections are still open"
        for number, _ in poll.poll(200):
            connection = waiting.pop(number)
            poll.unregister(number)
            try:
                assert connection.recv(100) == b"", "an answer to nothing"
            except ConnectionResetError:
                continue


def descriptor_count(server: ZooKeeperServer) -> int:
    return int(psutil.Process(server.child.pid).num_fds())


def test_ten_thousand_silent_connections_are_closed_after_the_sessionless_timeout(abused: ZooKeeperServer) -> None:
    """Other clients are served meanwhile, and the descriptors and memory are released."""
    before = descriptor_count(abused)
    with watch_over(abused), PeakMemory(abused) as memory:
        with open_connections(abused.port, SILENT_COUNT) as connections:
            wait_all_closed(connections, SESSIONLESS_TIMEOUT_MS / 1000 + CLOSED_WITHIN_S)
        wait_until(lambda: descriptor_count(abused) <= before + 20, CLOSED_WITHIN_S, "the descriptors are released")
    assert memory.growth_mib < 200, f"{memory.growth_mib:.0f} MiB for {SILENT_COUNT} silent connections"
    memory.wait_returned(100)


@pytest.mark.parametrize("has_session", [False, True], ids=["before-a-session", "in-a-session"])
def test_announced_lengths_take_no_memory(abused: ZooKeeperServer, has_session: bool) -> None:
    """Two thousand connections each announce the largest allowed frame, 2 GB in total."""
    start = wire.connect_request(0, 30_000, 0, bytes(16)) if has_session else b""
    first_bytes = start + wire.i32(0xFFFFF) + b"begun"
    with (
        watch_over(abused),
        PeakMemory(abused) as memory,
        open_connections(abused.port, ANNOUNCING_COUNT, first_bytes) as connections,
    ):
        if has_session:
            for connection in connections:
                assert len(connection.recv(41)) == 41
        time.sleep(0.5)
    if "org.apache.zookeeper" not in " ".join(abused.child.command):  # ZooKeeper allocates the announced size.
        assert memory.growth_mib < 100, f"{memory.growth_mib:.0f} MiB for {ANNOUNCING_COUNT} announced frames"


def test_requests_that_come_byte_by_byte_are_answered(abused: ZooKeeperServer) -> None:
    """Two hundred connections send a valid request concurrently."""
    request = get_data(5, b"/none")
    with watch_over(abused):
        connections = []
        for _ in range(SLOW_COUNT):
            connections.append(RawConnection(abused.port))
            connections[-1].open_session()  # A connection without a session is closed after three seconds.
        for number in range(len(request)):
            for connection in connections:
                connection.send_bytes(request[number : number + 1])
        for connection in connections:
            reply = wire.Cursor(connection.read_frame())
            assert (reply.i32(), reply.i64() > 0, reply.i32()) == (5, True, -101)
            connection.socket.close()


class DescriptorLimit:
    """Lowers the descriptor limit of a server's process."""

    @staticmethod
    def apply(server: ZooKeeperServer) -> None:
        """Wraps the server's command in `ulimit`. Call it before the server starts."""
        child = server.child
        command = ["sh", "-c", f'ulimit -n {DESCRIPTOR_LIMIT}; exec "$@"', "sh", *child.command]
        server.child = ChildProcess(command, child.log_path, child.environment)


def test_beyond_its_descriptors_the_server_refuses_and_recovers(tmp_path: Path) -> None:
    """Opens twice as many connections as the server has file descriptors.

    Existing clients must still be served, and new clients must be able to connect afterwards.
    """
    server = target_class()(tmp_path / "server", SETTINGS)
    DescriptorLimit.apply(server)
    with server, RawConnection(server.port) as inside, watch_over(server):
        inside.open_session()
        with open_connections(server.port, 2 * DESCRIPTOR_LIMIT):
            for _ in range(20):
                assert inside.call(get_data(1, b"/none"))[0] == -101
                time.sleep(0.1)
        wait_until(lambda: descriptor_count(server) < DESCRIPTOR_LIMIT // 2, CLOSED_WITHIN_S, "the excess is closed")
        with RawConnection(server.port) as late:
            late.open_session()
        assert server.child.log_path.stat().st_size < 2_000_000, "the refusals flood the log"
