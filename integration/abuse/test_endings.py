"""Checks that zkbridge reacts to each kind of bad input as ZooKeeper 3.9 does."""

from __future__ import annotations

import struct
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from integration.abuse.cases import CASES, FAMILIES
from integration.abuse.connection import RawConnection, request
from integration.abuse.endings import CLOSE_TIMEOUT_S, SENTINEL, differs, play
from integration.abuse.probe import watch_over
from integration.conformance.client import wire
from integration.peers.servers import RealZooKeeper, ZooKeeperServer

KNOWN_DIFFERENCES = {
    "sync of a path: four byte character": "Java echoes it as two surrogates of three bytes each; we as it came",
}


@pytest.mark.parametrize("family", FAMILIES)
def test_bad_input_gets_the_same_reaction_as_on_zookeeper(
    family: str, oracle: RealZooKeeper, abused: ZooKeeperServer
) -> None:
    """Compares replies, error codes and disconnects for each input. A well-behaved client must be served meanwhile."""
    cases = [case for case in FAMILIES[family] if case.name not in KNOWN_DIFFERENCES]

    def play_all(port: int) -> list[list[str]]:
        return [play(port, case) for case in cases]

    with watch_over(abused), ThreadPoolExecutor(2) as pool:
        expected, found = pool.map(play_all, (oracle.port, abused.port))
    differences = [
        f"{case.name}\n  ZooKeeper: {there}\n  ours:      {here}"
        for case, there, here in zip(cases, expected, found, strict=True)
        if differs(case, there, here)
    ]
    assert not differences, "\n".join(differences)


def test_there_are_over_500_cases_with_unique_names() -> None:
    assert len({case.name for case in CASES}) == len(CASES)
    assert len(CASES) > 500


def test_a_connection_that_stalls_within_a_frame_is_closed_when_its_session_expires(abused: ZooKeeperServer) -> None:
    with watch_over(abused), RawConnection(abused.port) as connection:
        connection.open_session(timeout_ms=4000)
        connection.send_bytes(b"\x00\x00\x10\x00half a frame")
        assert connection.is_open(0.5)
        assert not connection.is_open(CLOSE_TIMEOUT_S)


def test_a_connection_that_stalls_within_its_connect_request_is_closed(abused: ZooKeeperServer) -> None:
    """The connection has no session yet, so the timeout for sessionless connections applies."""
    with watch_over(abused), RawConnection(abused.port) as connection:
        connection.send_bytes(b"\x00\x00\x00\x2d\x00\x00")
        assert connection.is_open(1.0)
        assert not connection.is_open(CLOSE_TIMEOUT_S)


@pytest.mark.parametrize(
    "refused",
    [
        request(wire.XID_AUTH, wire.AUTH, wire.i32(0) + wire.buffer(b"nosuch") + wire.buffer(b"x")),
        request(1, 9999, b""),
    ],
    ids=["auth", "opcode"],
)
def test_a_client_that_keeps_sending_after_a_refusal_can_still_read_the_refusal(
    abused: ZooKeeperServer, refused: bytes
) -> None:
    """If the server reset the TCP connection, the Java client would lose the unread error reply and reconnect."""
    with RawConnection(abused.port) as connection:
        connection.open_session()
        connection.socket.sendall(refused)
        for _ in range(5):
            time.sleep(0.02)
            connection.socket.sendall(SENTINEL)
        reply = connection.read_frame()
        assert struct.unpack_from(">i", reply, 12)[0] in (-115, -6)
        connection.socket.sendall(SENTINEL)
        assert connection.socket.recv(1) == b""


def test_a_refused_client_that_keeps_its_socket_open_is_eventually_reset(abused: ZooKeeperServer) -> None:
    with RawConnection(abused.port) as connection:
        connection.open_session()
        connection.socket.sendall(request(1, 9999, b""))
        connection.read_frame()
        assert not connection.is_open(CLOSE_TIMEOUT_S)
        with pytest.raises((BrokenPipeError, ConnectionResetError)):
            for _ in range(3000):
                time.sleep(0.02)
                connection.socket.sendall(SENTINEL)
