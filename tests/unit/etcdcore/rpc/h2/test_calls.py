"""Tests the life cycle of a gRPC call on HTTP/2. integration/etcd/http2 tests it with real clients."""

import asyncio
from collections.abc import Callable
from typing import Final

import pytest
from hpack import Decoder

from etcdcore.errors import INTERNAL, OK
from etcdcore.http2.codes import DATA, FLAG_END_HEADERS, FLAG_END_STREAM, HEADERS, PING, PREFACE, SETTINGS
from etcdcore.http2.frames import encode_frame, encode_ping, encode_settings
from etcdcore.rpc.calls import Call, MethodTable, UnaryMethod
from etcdcore.rpc.h2.grpc_messages import encode_message
from etcdcore.rpc.h2.protocol import H2Protocol
from etcdcore.rpc.limits import RpcLimits
from tests.unit.etcdcore.http2.client import Client, parse_frames
from tests.unit.etcdcore.member.fakes import on_loop
from tests.unit.etcdcore.rpc.h2.test_protocol import Owner
from tests.waiting import until

PATH: Final = "/a.B/C"
REQUEST: Final = (
    (":method", "POST"),
    (":scheme", "http"),
    (":path", PATH),
    (":authority", "here"),
    ("content-type", "application/grpc"),
    ("te", "trailers"),
)


class RecordingMethod(UnaryMethod):
    """A unary method that records its requests and calls, and leaves replying to the test."""

    def __init__(self) -> None:
        super().__init__(PATH)
        self.requests: list[bytes] = []
        self.calls: list[Call] = []

    def call(self, request: bytes, call: Call) -> None:
        self.requests.append(request)
        self.calls.append(call)


class Socket(asyncio.WriteTransport):
    """A transport that records the frame types of each write."""

    def __init__(self) -> None:
        super().__init__()
        self.writes: list[list[int]] = []
        self.written = asyncio.Event()

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        pass

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self.writes.append([frame[0] for frame in parse_frames(bytes(data))])
        self.written.set()


def connected(has_call: bool) -> tuple[H2Protocol, RecordingMethod, Socket]:
    """Returns a connection after its handshake, with its method and socket. `has_call` adds one unanswered call."""
    table, method, socket = MethodTable(), RecordingMethod(), Socket()
    table.add(method)
    protocol = H2Protocol(Owner(), table, RpcLimits(), "client", "", False)
    protocol.connection_made(socket)
    protocol.data_received(PREFACE + encode_settings([]))
    if has_call:
        protocol.data_received(encode_frame(HEADERS, FLAG_END_HEADERS, 1, Client(handshake=False).block(REQUEST)))
        protocol.data_received(encode_frame(DATA, FLAG_END_STREAM, 1, encode_message(b"request")))
    socket.writes.clear()
    socket.written.clear()
    return protocol, method, socket


def run_script(script: Callable[[H2Protocol, RecordingMethod], None]) -> MethodTable:
    """Runs `script` on a connection without a socket that has received the headers of one request."""
    table = MethodTable()
    method = RecordingMethod()
    table.add(method)

    async def run() -> None:
        protocol = H2Protocol(Owner(), table, RpcLimits(), "client", "", False)
        protocol.data_received(PREFACE + encode_settings([]))
        protocol.data_received(encode_frame(HEADERS, FLAG_END_HEADERS, 1, Client(handshake=False).block(REQUEST)))
        protocol.connection.take_bytes()
        script(protocol, method)

    asyncio.run(run())
    return table


def status(protocol: H2Protocol) -> str:
    """Returns the last `grpc-status` in the connection's pending output."""
    frames = parse_frames(protocol.connection.take_bytes())
    decoder = Decoder()
    blocks = [decoder.decode(frame[3]) for frame in frames if frame[0] == HEADERS]
    return {str(name): str(value) for block in blocks for name, value in block}["grpc-status"]


def test_a_request_split_across_frames_is_delivered_once_and_its_buffer_is_released() -> None:
    def script(protocol: H2Protocol, method: RecordingMethod) -> None:
        message = encode_message(b"request")
        protocol.data_received(encode_frame(DATA, 0, 1, message[:3]))
        protocol.data_received(encode_frame(DATA, 0, 1, message[3:]))
        assert method.requests == [] and protocol._buffered_bytes == len(b"request")
        protocol.data_received(encode_frame(DATA, FLAG_END_STREAM, 1, b""))
        assert method.requests == [b"request"] and protocol._buffered_bytes == 0
        method.calls[0].reply(b"answer")
        assert status(protocol) == str(OK) and not protocol.connection.streams

    assert run_script(script).handled == {(PATH, OK): 1}


def test_a_second_request_message_fails_a_unary_call() -> None:
    def script(protocol: H2Protocol, method: RecordingMethod) -> None:
        protocol.data_received(encode_frame(DATA, FLAG_END_STREAM, 1, 2 * encode_message(b"request")))
        assert len(method.requests) <= 1
        assert status(protocol) == str(INTERNAL)

    assert run_script(script).handled == {(PATH, INTERNAL): 1}


@on_loop
async def test_a_ping_ack_is_sent_together_with_the_pending_response() -> None:
    protocol, method, socket = connected(has_call=True)
    protocol.data_received(encode_ping(bytes(8), False))
    method.calls[0].reply(b"answer")
    await socket.written.wait()
    assert socket.writes == [[PING, HEADERS, DATA, HEADERS]]


@on_loop
async def test_pings_are_answered_even_if_the_open_call_never_is() -> None:
    protocol, _, socket = connected(has_call=True)
    for _ in range(2):
        protocol.data_received(encode_ping(bytes(8), False))
        await socket.written.wait()
        socket.written.clear()
    assert socket.writes == [[PING], [PING]]


@on_loop
async def test_without_a_call_a_ping_is_answered_at_once() -> None:
    protocol, _, socket = connected(has_call=False)
    protocol.data_received(encode_ping(bytes(8), False))
    assert socket.writes == [[PING]]


@on_loop
async def test_a_delayed_ping_ack_does_not_delay_other_frames() -> None:
    protocol, _, socket = connected(has_call=True)
    protocol.data_received(encode_ping(bytes(8), False) + encode_settings([]))
    assert socket.writes == [[PING, SETTINGS]]


class PausableSocket(Socket):
    is_paused = False

    def pause_reading(self) -> None:
        self.is_paused = True

    def resume_reading(self) -> None:
        self.is_paused = False

    def is_closing(self) -> bool:
        return False


@on_loop
@pytest.mark.usefixtures("one_step_per_slice")
async def test_a_deep_pipeline_is_read_in_order_and_cancelled_in_slices_while_others_are_served() -> None:
    table, method, socket = MethodTable(), RecordingMethod(), PausableSocket()
    table.add(method)
    protocol = H2Protocol(Owner(), table, RpcLimits(), "client", "", False)
    protocol.connection_made(socket)
    client = Client(handshake=False)
    requests = [b"%d" % number for number in range(2000)]
    frames = [PREFACE, encode_settings([])]
    for number, request in enumerate(requests):
        frames.append(encode_frame(HEADERS, FLAG_END_HEADERS, 2 * number + 1, client.block(REQUEST)))
        frames.append(encode_frame(DATA, FLAG_END_STREAM, 2 * number + 1, encode_message(request)))
    protocol.data_received(b"".join(frames))
    assert socket.is_paused and len(method.requests) < 500
    assert connected(True)[1].requests == [b"request"]
    await until(lambda: not socket.is_paused)
    assert method.requests == requests
    protocol.connection_lost(None)
    assert sum(call.is_done for call in method.calls) < 500
    await until(lambda: all(call.is_done for call in method.calls))
