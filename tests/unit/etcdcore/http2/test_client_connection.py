"""Tests the client side of HTTP/2 against our server side and against individual frames. Source: RFC 9113."""

import random

import pytest

from etcdcore.http2.client_connection import CONNECTION_WINDOW, ClientConnection, ResponseListener
from etcdcore.http2.codes import (
    CANCEL,
    CONTINUATION,
    DATA,
    FLAG_END_HEADERS,
    FLAG_END_STREAM,
    GOAWAY,
    HEADERS,
    PING,
    REFUSED_STREAM,
    RST_STREAM,
    SETTINGS,
    SETTINGS_INITIAL_WINDOW_SIZE,
    SETTINGS_MAX_CONCURRENT_STREAMS,
)
from etcdcore.http2.connection import Connection
from etcdcore.http2.frames import (
    encode_frame,
    encode_goaway,
    encode_ping,
    encode_rst_stream,
    encode_settings,
    encode_window_update,
)
from etcdcore.http2.header_encoder import HeaderEncoder, ResponseFields
from etcdcore.http2.stream import STREAM_WINDOW, Stream
from tests.scale import scaled
from tests.unit.etcdcore.http2.client import RecordingListener, parse_frames

REQUEST = ResponseFields(
    [(b":method", b"POST"), (b":scheme", b"http"), (b":path", b"/a.B/C"), (b":authority", b"here")], True
)
HEAD = ResponseFields([(b":status", b"200"), (b"content-type", b"application/grpc")], True)
TRAILERS = ResponseFields([(b"grpc-status", b"0")], True)


class Listener(ResponseListener):
    """Records its callbacks, and consumes body data at once so that the flow-control window reopens."""

    def __init__(self) -> None:
        self.connection: ClientConnection
        self.events: list[str] = []
        self.bodies: dict[int, bytes] = {}

    def head_received(self, stream: Stream, head: dict[str, str]) -> None:
        self.events.append(f"{stream.stream_id} head {' '.join(head.values())}")

    def body_received(self, stream: Stream, data: bytes) -> None:
        self.bodies[stream.stream_id] = self.bodies.get(stream.stream_id, b"") + data
        self.connection.consume(stream, len(data))

    def response_ended(self, stream: Stream) -> None:
        self.events.append(f"{stream.stream_id} ended")

    def stream_reset(self, stream: Stream, code: int) -> None:
        self.events.append(f"{stream.stream_id} reset {code}")

    def stream_writable(self, stream: Stream) -> None:
        self.events.append(f"{stream.stream_id} writable")


def connected_client(settings: tuple[tuple[int, int], ...] = ()) -> tuple[ClientConnection, Listener]:
    """Returns a client connection and its listener. The handshake is complete and no output is pending."""
    listener = Listener()
    listener.connection = connection = ClientConnection(listener)
    connection.receive_bytes(encode_settings(settings))
    connection.take_bytes()
    return connection, listener


@pytest.mark.parametrize("seed", range(scaled(20)))
def test_requests_and_responses_of_any_size_arrive_intact_however_the_bytes_are_split(seed: int) -> None:
    rng = random.Random(seed)
    listener = Listener()
    listener.connection = client = ClientConnection(listener)
    server_listener = RecordingListener()
    server = Connection(server_listener, 100)
    sent: dict[int, bytes] = {}
    answers: dict[int, bytes] = {}

    def exchange_bytes() -> None:
        for data, receive in (
            (client.take_bytes(), lambda piece: server.receive_bytes(piece, 0)),
            (server.take_bytes(), client.receive_bytes),
        ):
            while data:
                count = rng.choice((1, 9, 100, 70_000))
                receive(data[:count])
                data = data[count:]
        client.resume_output()
        server.resume_output()

    for _ in range(30):
        if len(sent) < 12 and rng.random() < 0.7:
            stream = client.open(REQUEST)
            sent[stream.stream_id] = body = rng.randbytes(rng.choice((1, 5_000, 16_384, 300_000)))
            split_at = rng.choice((0, len(body) // 2))
            client.output.send_data(stream, body[:split_at])
            client.output.send_last(stream, body[split_at:])
        exchange_bytes()
        for kind, stream_id, data in server_listener.events:
            if kind == "body":
                assert isinstance(data, bytes)
                server.consume(server_listener.streams[stream_id], len(data))
            elif kind == "ended":
                answers[stream_id] = answer = rng.randbytes(rng.choice((0, 10, 16_384, 5_000_000)))
                server.output.respond(server_listener.streams[stream_id], HEAD, answer, TRAILERS)
        received = b"".join(data for _, _, data in server_listener.events if isinstance(data, bytes))
        assert len(received) <= sum(map(len, sent.values()))
        server_listener.events.clear()
        client.check_invariants()
        server.check_invariants()
    while client.streams:
        exchange_bytes()
        for kind, stream_id, data in server_listener.events:
            if kind == "body" and isinstance(data, bytes):
                server.consume(server_listener.streams[stream_id], len(data))
            elif kind == "ended":
                answers[stream_id] = b"late"
                server.output.respond(server_listener.streams[stream_id], HEAD, b"late", TRAILERS)
        server_listener.events.clear()
    assert {stream_id: listener.bodies.get(stream_id, b"") for stream_id in sent} == answers
    for stream_id in sent:
        own = [line for line in listener.events if line.startswith(f"{stream_id} ") and "writable" not in line]
        assert own == [f"{stream_id} head 200 application/grpc", f"{stream_id} head 0", f"{stream_id} ended"]


def test_a_body_waits_for_the_servers_windows() -> None:
    connection, _ = connected_client(((SETTINGS_INITIAL_WINDOW_SIZE, 10),))
    stream = connection.open(REQUEST)
    connection.output.send_last(stream, b"x" * 25)
    frames = parse_frames(connection.take_bytes())
    assert [(frame[0], frame[1], len(frame[3])) for frame in frames[1:]] == [(DATA, 0, 10)]
    connection.receive_bytes(encode_window_update(1, 100))
    assert [(frame[1], len(frame[3])) for frame in parse_frames(connection.take_bytes())] == [(FLAG_END_STREAM, 15)]


def test_an_early_response_cancels_the_rest_of_the_request() -> None:
    connection, listener = connected_client()
    connection.open(REQUEST)
    connection.take_bytes()
    block = HeaderEncoder().encode(TRAILERS)
    connection.receive_bytes(encode_frame(HEADERS, FLAG_END_HEADERS | FLAG_END_STREAM, 1, block))
    assert parse_frames(connection.take_bytes()) == [(RST_STREAM, 0, 1, CANCEL.to_bytes(4, "big"))]
    assert listener.events == ["1 head 0", "1 ended"] and not connection.streams


def test_frames_on_a_cancelled_stream_are_ignored() -> None:
    connection, listener = connected_client()
    connection.cancel(connection.open(REQUEST))
    encoder = HeaderEncoder()
    connection.receive_bytes(encode_frame(HEADERS, FLAG_END_HEADERS, 1, encoder.encode(HEAD)))
    connection.receive_bytes(encode_frame(DATA, 0, 1, b"late") + encode_rst_stream(1, CANCEL))
    assert listener.events == [] and not connection.is_broken
    connection.open(REQUEST)
    # This header block refers to table entries that the ignored block added.
    connection.receive_bytes(encode_frame(HEADERS, FLAG_END_HEADERS, 3, encoder.encode(HEAD)))
    assert listener.events == ["3 head 200 application/grpc"]


def test_goaway_refuses_the_streams_that_the_server_did_not_process() -> None:
    connection, listener = connected_client()
    for _ in range(3):
        connection.open(REQUEST)
    connection.receive_bytes(encode_goaway(3, 0, b"bye"))
    assert listener.events == [f"5 reset {REFUSED_STREAM}"]
    assert not connection.can_open and list(connection.streams) == [1, 3]


def test_the_client_respects_the_servers_stream_limit() -> None:
    connection, _ = connected_client(((SETTINGS_MAX_CONCURRENT_STREAMS, 1),))
    first = connection.open(REQUEST)
    assert not connection.can_open
    connection.cancel(first)
    assert connection.can_open


def test_pings_and_settings_are_acknowledged_and_windows_are_replenished() -> None:
    connection, _ = connected_client()
    connection.open(REQUEST)
    connection.take_bytes()
    connection.receive_bytes(encode_ping(b"12345678", False) + encode_ping(b"12345678", True) + encode_settings([]))
    assert [frame[:2] for frame in parse_frames(connection.take_bytes())] == [(PING, 1), (SETTINGS, 1)]
    for _ in range(STREAM_WINDOW // 4 // 16_384):
        connection.receive_bytes(encode_frame(DATA, 0, 1, bytes(16_384)))
    assert connection.take_bytes() == encode_window_update(1, STREAM_WINDOW // 4)
    assert CONNECTION_WINDOW > STREAM_WINDOW


@pytest.mark.parametrize(
    "frames",
    [
        encode_frame(HEADERS, 0, 1, b"") + encode_ping(b"12345678", False),
        encode_frame(CONTINUATION, 0, 1, b""),
        encode_frame(DATA, 0, 7, b"never opened"),
        encode_frame(HEADERS, FLAG_END_HEADERS, 1, b"\xff\xff\xff\xff\xff"),
        encode_frame(GOAWAY, 0, 0, b""),
        encode_frame(PING, 0, 0, b"short"),
        encode_window_update(0, 0x7FFFFFFF),
        b"HTTP/1.1 400 Bad Request\r\n\r\n",
    ],
)
def test_a_violation_ends_the_connection_with_a_reason(frames: bytes) -> None:
    connection, listener = connected_client()
    connection.open(REQUEST)
    connection.take_bytes()
    connection.receive_bytes(frames)
    assert connection.is_broken and connection.broken_text and not connection.can_open
    assert parse_frames(connection.take_bytes())[-1][0] == GOAWAY
    assert listener.events == []
