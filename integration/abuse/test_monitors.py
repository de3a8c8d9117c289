"""Requests very large listings from the AdminServer, which must be complete and must not block clients."""

from __future__ import annotations

import json
import socket
import threading
import time
from collections.abc import Iterator

import pytest

from integration.conformance.client import wire
from integration.conformance.client.raw_client import RawClient
from integration.conformance.monitoring.monitored import SESSION_TIMEOUT_MS, Monitored, monitored
from integration.peers.servers import Bridge

WATCHES = 60_000
WATCHES_PER_REQUEST = 20_000
"""The number of paths in one setWatches, chosen to stay below jute.maxbuffer."""
TIMEOUT_S = 60.0


@pytest.fixture(scope="module")
def watched(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Monitored]:
    """A zkbridge server with one client that watches `WATCHES` paths."""
    server = monitored(Bridge, tmp_path_factory.mktemp("monitors") / "server", with_metrics=True)
    with server.server:
        client = RawClient(server.server.port)
        client.connect(timeout_ms=SESSION_TIMEOUT_MS)
        for first in range(0, WATCHES, WATCHES_PER_REQUEST):
            paths = [wire.buffer(b"/watched/path/%d" % number) for number in range(first, first + WATCHES_PER_REQUEST)]
            lists = wire.vector([]) + wire.vector(paths) + wire.vector([])
            client.call(wire.SET_WATCHES, wire.i64(client.last_zxid) + lists)
        server.clients.append(client)
        yield server
        client.drop()


def test_a_listing_of_all_watches_is_complete_and_does_not_block_clients(watched: Monitored) -> None:
    """Three listings run at once, and the server must answer a client's pings while it builds them."""
    answers: list[int] = []

    def ask_for_all() -> None:
        fields = json.loads(watched.admin("/commands/watches_by_path").body)
        answers.append(len(fields["path_to_session_ids"]))

    monitors = [threading.Thread(target=ask_for_all) for _ in range(3)]
    for monitor in monitors:
        monitor.start()
    pings = 0
    while any(monitor.is_alive() for monitor in monitors):
        watched.clients[0].call(wire.PING, xid=wire.XID_PING)
        pings += 1
    assert answers == [WATCHES] * len(monitors)
    # A listing that was built in one piece would let no ping through.
    assert pings > 50


def test_all_listings_of_the_watches_agree(watched: Monitored) -> None:
    session_id = str(watched.clients[0].session_id)
    assert len(watched.command("watches")["session_id_to_watched_paths"][session_id]) == WATCHES
    assert watched.command("watch_summary")["num_total_watches"] == WATCHES
    assert watched.mntr()["watch_count"] == str(WATCHES)


def test_monitors_that_do_not_read_their_response_do_not_block_the_server(watched: Monitored) -> None:
    """The server builds a response only as fast as the socket accepts it."""
    lazy: list[socket.socket] = []
    for _ in range(10):
        conn = socket.create_connection(("127.0.0.1", watched.admin_port), timeout=TIMEOUT_S)
        conn.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        conn.sendall(b"GET /commands/watches HTTP/1.1\r\nHost: h\r\n\r\n")
        lazy.append(conn)
    deadline = time.monotonic() + TIMEOUT_S
    for _ in range(20):
        watched.clients[0].call(wire.PING, xid=wire.XID_PING)
        assert watched.command("ruok")["error"] is None
        assert b"watch_count" in watched.metrics().body
        assert time.monotonic() < deadline
    for conn in lazy:
        conn.close()
