"""Tests that a misbehaving client costs bounded time and memory, and does not disturb a well-behaved one."""

from __future__ import annotations

import random
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import grpc
import pytest

from etcdcore.http2.codes import (
    CANCEL,
    CONTINUATION,
    DATA,
    ENHANCE_YOUR_CALM,
    FLAG_ACK,
    HEADERS,
    PING,
    PREFACE,
    REFUSED_STREAM,
    RST_STREAM,
    SETTINGS,
    SETTINGS_INITIAL_WINDOW_SIZE,
)
from etcdcore.http2.frames import (
    encode_frame,
    encode_ping,
    encode_rst_stream,
    encode_settings,
    encode_window_update,
)
from integration.etcd.http2.echo_process import EchoProcess
from integration.etcd.http2.raw_connection import RawConnection

ANSWER_S_MAX = 30.0
"""The timeout of each call of the well-behaved client. It allows for a busy machine."""
MEMORY_BYTES_MAX = 96 << 20
"""The memory growth allowed in one test: what one client may make the server buffer, plus allocator overhead."""
FLOOD_FRAMES = 200_000


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EchoProcess]:
    """An echo server on our own transport. grpcio's limits are not tested here."""
    with EchoProcess("ours", tmp_path_factory.mktemp("abuse")) as started:
        yield started


class Bystander:
    """A well-behaved client that calls in a loop on its own connection, and keeps the first failure or timeout."""

    def __init__(self, port: int) -> None:
        self._channel = grpc.insecure_channel(f"127.0.0.1:{port}", [("grpc.use_local_subchannel_pool", 1)])
        self._echo = self._channel.unary_unary("/test.Echo/Echo")
        self._echo(b"hello", timeout=60)
        self._stop = threading.Event()
        self.count = 0
        self.failure: Exception | None = None
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        while True:
            try:
                assert self._echo(b"hello", timeout=ANSWER_S_MAX) == b"hello"
            except (grpc.RpcError, AssertionError) as failure:
                self.failure = failure
                return
            self.count += 1
            if self._stop.wait(0.005):
                return

    def end(self) -> None:
        """Stops the client, and fails if any of its calls failed."""
        self._stop.set()
        self._thread.join(60)
        self._channel.close()
        assert self.failure is None, self.failure
        assert self.count > 0


@pytest.fixture(autouse=True)
def _others_do_not_notice(server: EchoProcess) -> Iterator[None]:
    """Runs a well-behaved client during every test, and checks the server's memory growth afterwards."""
    bystander = Bystander(server.port)
    before = server.memory_bytes()
    yield
    bystander.end()
    grown = server.memory_bytes() - before
    assert grown < MEMORY_BYTES_MAX, f"grown by {grown >> 20} MiB"


def flood(connection: RawConnection, frame: Callable[[int], bytes]) -> tuple[int, str] | None:
    """Sends frames until the server closes the connection. Returns the GOAWAY's code and text, or None."""
    with suppress(ConnectionError, TimeoutError):
        for start in range(0, FLOOD_FRAMES, 500):
            connection.send(b"".join(frame(number) for number in range(start, start + 500)))
    with suppress(TimeoutError):
        return connection.wait_for_end()
    raise AssertionError("the server did not end the flood")


@pytest.mark.parametrize(
    "frame",
    [
        encode_ping(bytes(8), True),
        encode_settings([]),
        encode_frame(SETTINGS, FLAG_ACK, 0, b""),
        encode_frame(2, 0, 5, bytes([0, 0, 0, 1, 0])),
        encode_window_update(0, 1),
        encode_frame(0xFA, 0, 0, b"?" * 50),
    ],
    ids=["pong", "settings", "settings ack", "priority", "window update", "unknown"],
)
def test_a_flood_of_frames_closes_the_connection(server: EchoProcess, frame: bytes) -> None:
    with RawConnection(server.port) as connection:
        assert flood(connection, lambda number: frame) in (
            None,
            (ENHANCE_YOUR_CALM, "too many control or empty frames"),
        )


def test_a_flood_of_pings_gets_too_many_pings(server: EchoProcess) -> None:
    with RawConnection(server.port) as connection:
        connection.send(encode_ping(bytes(8), False) * 10)
        assert connection.wait_for_end() == (ENHANCE_YOUR_CALM, "too_many_pings")


def test_pings_between_responses_are_allowed(server: EchoProcess) -> None:
    with RawConnection(server.port) as connection:
        for number in range(1, 400, 2):
            connection.send(connection.call(number, "Echo", b"x"))
            connection.wait_for(DATA, number)
            connection.send(encode_ping(bytes(8), False))
            assert connection.wait_for(PING)[1] == FLAG_ACK


def test_rapid_resets_close_the_connection(server: EchoProcess) -> None:
    """Covers CVE-2023-44487, in which a client opens and resets streams in a loop."""
    with RawConnection(server.port) as connection:
        ended = flood(
            connection,
            lambda number: (
                connection.call_head(2 * number + 1, "Silent", is_end=False)
                + encode_frame(DATA, 1, 2 * number + 1, bytes(5))
                + encode_rst_stream(2 * number + 1, CANCEL)
            ),
        )
        assert ended in (None, (ENHANCE_YOUR_CALM, "too many control or empty frames"))


def test_a_flood_of_empty_data_frames_closes_the_connection(server: EchoProcess) -> None:
    with RawConnection(server.port) as connection:
        connection.send(connection.call_head(1, "Collect"))
        assert flood(connection, lambda number: encode_frame(DATA, 0, 1, b"")) in (
            None,
            (ENHANCE_YOUR_CALM, "too many control or empty frames"),
        )


@pytest.mark.parametrize("part", [b"", b"\x00\x01a\x01b" * 1000], ids=["empty", "long"])
def test_endless_continuations_close_the_connection(server: EchoProcess, part: bytes) -> None:
    """Covers CVE-2024-27316, in which a client never ends a header block."""
    with RawConnection(server.port) as connection:
        connection.send(encode_frame(HEADERS, 0, 1, b"\x82"))
        ended = flood(connection, lambda number: encode_frame(CONTINUATION, 0, 1, part))
        assert ended is None or ended[0] == ENHANCE_YOUR_CALM


def test_a_header_bomb_is_refused_and_the_connection_lives(server: EchoProcess) -> None:
    """Covers CVE-2016-6581, in which a header block refers many times to one large entry of the HPACK table."""
    bomb = b"\x83\x86\x44\x05/test\x40\x01a\x7f\xa1\x1e" + b"v" * 4000 + b"\xbe" * 8000
    with RawConnection(server.port) as connection:
        connection.send(encode_frame(HEADERS, 5, 1, bomb))
        assert int.from_bytes(connection.wait_for(RST_STREAM, 1)[3], "big") == ENHANCE_YOUR_CALM
        connection.send(encode_frame(HEADERS, 5, 3, b"\x82\x86\x84"))
        assert connection.wait_for(HEADERS, 3)


def test_garbage_closes_the_connection_without_waiting_for_a_timeout(server: EchoProcess) -> None:
    """If each of the fifty connections lasted until its 20 s timeout, the test itself would time out."""
    rng = random.Random(4)
    for _ in range(50):
        with RawConnection(server.port) as connection, suppress(ConnectionError):
            connection.send(rng.randbytes(2000))
            connection.wait_for_end()


def test_only_the_streams_past_the_limit_are_refused(tmp_path: Path) -> None:
    with EchoProcess("ours", tmp_path, "--streams-max", "10") as small, RawConnection(small.port) as connection:
        connection.send(b"".join(connection.call(2 * number + 1, "Silent") for number in range(11)))
        assert connection.wait_for(RST_STREAM)[2] == 21
        connection.send(encode_rst_stream(1, CANCEL) + connection.call(23, "Echo", b"accepted"))
        assert connection.wait_for(DATA, 23)[3][5:] == b"accepted"


@pytest.mark.parametrize("repetition", range(3))
def test_unfinished_messages_are_bounded_by_the_connection(server: EchoProcess, repetition: int) -> None:
    """Starts forty calls with incomplete messages of almost 2 MiB. The calls beyond the connection's 64 MiB limit fail.

    The test is repeated, to show that no memory leaks.
    """
    before = server.memory_bytes()
    with RawConnection(server.port, settings=((SETTINGS_INITIAL_WINDOW_SIZE, 1 << 20),)) as connection:
        size = (2 << 20) - 100
        piece = bytes(16_384)
        for number in range(40):
            stream_id = 2 * number + 1
            head = connection.call_head(stream_id, "Echo") + encode_frame(DATA, 0, stream_id, size.to_bytes(5, "big"))
            connection.send(head + encode_frame(DATA, 0, stream_id, piece) * 125)
        frame = connection.wait_for(HEADERS)
        assert b"too many bytes" in frame[3]
        assert server.memory_bytes() - before < 160 << 20
    time.sleep(0.5)


def test_a_client_with_closed_windows_uses_bounded_memory(server: EchoProcess) -> None:
    """The client's flow-control window is zero. The server must stop sending, then stop starting calls, then stop
    reading.
    """
    before = server.memory_bytes()
    with RawConnection(server.port, settings=((SETTINGS_INITIAL_WINDOW_SIZE, 0),)) as connection:
        connection.socket.settimeout(1.0)
        sent = 0
        with suppress(TimeoutError):
            for number in range(3000):
                connection.send(connection.call(2 * number + 1, "Large", b"1000000"))
                sent += 1
        assert server.memory_bytes() - before < 64 << 20, f"after {sent} calls"


def test_the_server_stops_reading_from_a_client_that_does_not_read(server: EchoProcess) -> None:
    before = server.memory_bytes()
    with RawConnection(server.port, settings=((SETTINGS_INITIAL_WINDOW_SIZE, 0x7FFFFFFF),)) as connection:
        connection.send(encode_window_update(0, 0x7FFF0000 - 65_535))
        connection.socket.settimeout(1.0)
        with pytest.raises(TimeoutError):
            for number in range(200_000):
                connection.send(connection.call(2 * number + 1, "Large", b"100000"))
        assert server.memory_bytes() - before < 64 << 20


def test_an_echo_stream_that_is_not_read_is_bounded(server: EchoProcess) -> None:
    before = server.memory_bytes()
    with RawConnection(server.port, settings=((SETTINGS_INITIAL_WINDOW_SIZE, 1000),)) as connection:
        connection.send(connection.call_head(1, "EchoStream"))
        message = (16_000).to_bytes(5, "big") + bytes(16_000)
        for _ in range((4 << 20) // len(message)):
            connection.send(encode_frame(DATA, 0, 1, message))
        assert server.memory_bytes() - before < 32 << 20
        connection.send(encode_frame(DATA, 0, 1, message) * 40)
        code = int.from_bytes(connection.wait_for(RST_STREAM, 1)[3], "big")
        assert code == 3, "a client that exceeds its window is reset"


def test_concurrent_plain_http_requests_are_bounded(server: EchoProcess) -> None:
    with RawConnection(server.port) as connection:
        block = b"\x82\x86\x44\x05/slow"
        connection.send(b"".join(encode_frame(HEADERS, 5, 2 * number + 1, block) for number in range(257)))
        frame = connection.wait_for(RST_STREAM)
        assert (frame[2], int.from_bytes(frame[3], "big")) == (513, REFUSED_STREAM)
        connection.send(encode_rst_stream(1, CANCEL) + encode_rst_stream(3, CANCEL))
        connection.send(encode_ping(bytes(8), False))
        connection.wait_for(PING)
        connection.send(encode_frame(HEADERS, 5, 515, b"\x82\x86\x84"))
        assert connection.wait_for(HEADERS, 515)


@pytest.mark.parametrize("repetition", range(3))
def test_unread_request_bodies_are_bounded(server: EchoProcess, repetition: int) -> None:
    """The `/slow` handler never reads its request body. Each stream may fill its window, but the total is limited."""
    before = server.memory_bytes()
    with RawConnection(server.port) as connection:
        block, piece = b"\x83\x86\x44\x05/slow", bytes(16_384)
        for stream_id in range(1, 41, 2):
            connection.send(encode_frame(HEADERS, 4, stream_id, block) + encode_frame(DATA, 0, stream_id, piece) * 255)
        assert int.from_bytes(connection.wait_for(RST_STREAM)[3], "big") == ENHANCE_YOUR_CALM
        assert server.memory_bytes() - before < 160 << 20
    time.sleep(0.5)


def test_incomplete_prefaces_and_frames_time_out(server: EchoProcess) -> None:
    """A slowloris client sends nothing, half a preface or half a frame. An established idle connection stays open."""
    beginnings = [
        b"",
        b"PR",
        b"GET / HTTP/1.1\r\nHost: h\r\n",
        PREFACE[:10],
        PREFACE,
        PREFACE + encode_settings([]) + b"\0\0",
    ]
    beginnings.append(PREFACE + encode_settings([]) + encode_frame(HEADERS, 0, 1, b"\x82"))
    slow = [RawConnection(server.port, greets=False) for _ in beginnings]
    with RawConnection(server.port) as idle:
        for connection, beginning in zip(slow, beginnings, strict=True):
            if beginning:
                connection.send(beginning)
        for connection in slow:
            with suppress(ConnectionError):
                connection.wait_for_end()
            connection.socket.close()
        idle.send(idle.call(1, "Echo", b"still here"))
        assert idle.wait_for(DATA, 1)[3][5:] == b"still here"


def test_a_thousand_silent_connections_use_little_memory(server: EchoProcess) -> None:
    before = server.memory_bytes()
    connections = [socket.create_connection(("127.0.0.1", server.port)) for _ in range(1000)]
    time.sleep(1)
    assert server.memory_bytes() - before < 32 << 20
    for connection in connections:
        connection.close()
