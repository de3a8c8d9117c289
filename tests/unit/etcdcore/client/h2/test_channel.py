"""Calls over the client's own HTTP/2 transport, against a scripted server."""

import asyncio
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress

import pytest

from etcdcore.client.h2 import connector as h2_connector
from etcdcore.client.h2 import dial as h2_dial
from etcdcore.client.h2.channel import H2Channel
from etcdcore.errors import CANCELED, INVALID_ARGUMENT, UNAVAILABLE
from etcdcore.http2.codes import CANCEL, REFUSED_STREAM
from etcdcore.http2.connection import Connection
from etcdcore.http2.header_encoder import ResponseFields
from etcdcore.http2.listener import ConnectionListener
from etcdcore.http2.request_head import RequestHead
from etcdcore.http2.stream import STREAM_WINDOW, Stream
from etcdcore.rpc.h2.grpc_messages import encode_message
from etcdcore.rpc.status import EtcdError

HEAD = ResponseFields([(b":status", b"200"), (b"content-type", b"application/grpc")], True)
WELL = ResponseFields([(b"grpc-status", b"0")], True)
REFUSAL = ResponseFields([*HEAD.fields, (b"grpc-status", b"3"), (b"grpc-message", b"etcdserver: 100%25 wrong")])
NO_UPSTREAM = ResponseFields([(b":status", b"504"), (b"content-type", b"text/html")], True)
LIMIT_S = 60


@pytest.fixture(autouse=True)
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """Raises the connect timeout, because connecting can be slow on a busy machine."""
    monkeypatch.setattr(h2_dial, "DIAL_TIMEOUT_S", LIMIT_S)


class Served(ConnectionListener, asyncio.Protocol):
    """The server side of one HTTP/2 connection, which responds according to the request's path.

    `/echo` returns the request. `/refuse`, `/proxy` and `/busy` fail in different ways. Other paths get no response.
    """

    def __init__(self, server: "Server") -> None:
        self.server = server
        self.connection = Connection(self, 100)
        self.transport: asyncio.Transport
        self.bodies: dict[int, bytearray] = {}

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        self.server.connections.append(self)
        self.flush()

    def data_received(self, data: bytes) -> None:
        if not self.server.is_deaf:
            self.connection.receive_bytes(data, 0)
            self.flush()

    def flush(self) -> None:
        while data := self.connection.take_bytes():
            self.transport.write(data)
            self.connection.resume_output()

    def request_received(self, stream: Stream, head: RequestHead) -> None:
        self.server.heads.append(head)
        self.bodies[stream.stream_id] = bytearray()
        stream.user = head.path
        self.server.opened.set()

    def body_received(self, stream: Stream, data: bytes) -> None:
        self.bodies[stream.stream_id] += data
        self.connection.consume(stream, len(data))

    def request_ended(self, stream: Stream) -> None:
        output = self.connection.output
        if stream.user == "/echo":
            output.respond(stream, HEAD, bytes(self.bodies[stream.stream_id]), WELL)
        elif stream.user == "/refuse":
            output.send_trailers(stream, REFUSAL)
        elif stream.user == "/proxy":
            output.send_head(stream, NO_UPSTREAM, False)
            output.send_data(stream, b"<html>504 Gateway Time-out</html>")
            output.send_end(stream)
        elif stream.user == "/busy":
            output.reset(stream, REFUSED_STREAM)
        self.server.asked.set()

    def stream_reset(self, stream: Stream, code: int) -> None:
        self.server.resets.append(code)
        self.server.reset.set()

    def stream_writable(self, stream: Stream) -> None: ...

    def ping_received(self) -> None: ...


class Server:
    """Records the requests of all connections. With `is_deaf`, it reads but never responds."""

    def __init__(self) -> None:
        self.connections: list[Served] = []
        self.heads: list[RequestHead] = []
        self.resets: list[int] = []
        self.opened = asyncio.Event()
        self.asked = asyncio.Event()
        self.reset = asyncio.Event()
        self.is_deaf = False
        self.url = ""


@asynccontextmanager
async def serving(keepalive_s: tuple[float, float] = (0.0, 0.0)) -> AsyncIterator[tuple[Server, H2Channel]]:
    """Starts a test server, and yields the server and a channel to it."""
    server = Server()
    listener = await asyncio.get_running_loop().create_server(lambda: Served(server), "127.0.0.1", 0)
    server.url = f"127.0.0.1:{listener.sockets[0].getsockname()[1]}"
    channel = H2Channel([server.url], None, keepalive_s)
    try:
        yield server, channel
    finally:
        await channel.close()
        listener.close()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


def run(story: Callable[[], Awaitable[None]]) -> None:
    async def limited() -> None:
        async with asyncio.timeout(LIMIT_S):
            await story()

    asyncio.run(limited())


def test_many_calls_at_once_share_a_connection_and_each_gets_its_own_answer() -> None:
    async def story() -> None:
        async with serving() as (server, channel):
            requests = [bytes([number]) * size for number, size in enumerate([1, 0, 70_000, 5_000_000, 16_384] * 8)]
            answers = await asyncio.gather(*[channel.unary("/echo", one, {"token": "t"}, 50.0) for one in requests])
            assert answers == requests
            assert len(server.connections) == 1
            assert server.heads[0].headers["token"] == "t" and server.heads[0].headers["grpc-timeout"] == "50000m"

    run(story)


def test_a_refusal_has_its_code_and_text() -> None:
    async def story() -> None:
        async with serving() as (_, channel):
            with pytest.raises(EtcdError) as caught:
                await channel.unary("/refuse", b"", {}, None)
            assert (caught.value.code, caught.value.text) == (INVALID_ARGUMENT, "etcdserver: 100% wrong")

    run(story)


def test_an_http_error_is_mapped_to_a_grpc_code() -> None:
    async def story() -> None:
        async with serving() as (_, channel):
            with pytest.raises(EtcdError, match="HTTP 504") as caught:
                await channel.unary("/proxy", b"", {}, None)
            assert (caught.value.code, caught.value.was_sent) == (UNAVAILABLE, True)

    run(story)


def test_a_cancelled_call_resets_its_stream() -> None:
    async def story() -> None:
        async with serving() as (server, channel):
            async with asyncio.TaskGroup() as group:
                call = group.create_task(channel.unary("/mute", b"", {}, None))
                await server.asked.wait()
                call.cancel()
            await server.reset.wait()
            assert server.resets == [CANCEL]
            assert await channel.unary("/echo", b"x", {}, None) == b"x"

    run(story)


def test_a_disconnected_call_counts_as_sent_and_a_refused_one_does_not() -> None:
    async def story() -> None:
        async with serving() as (server, channel):
            with pytest.raises(EtcdError) as refused:
                await channel.unary("/busy", b"", {}, None)
            assert (refused.value.code, refused.value.was_sent) == (UNAVAILABLE, False)

            async def disconnect() -> None:
                server.asked.clear()
                await server.asked.wait()
                server.connections[0].transport.abort()

            async with asyncio.TaskGroup() as group:
                group.create_task(disconnect())
                with pytest.raises(EtcdError) as lost:
                    await channel.unary("/mute", b"", {}, None)
            assert (lost.value.code, lost.value.was_sent) == (UNAVAILABLE, True)
            assert await channel.unary("/echo", b"x", {}, None) == b"x"
            assert len(server.connections) == 2

    run(story)


def test_after_goaway_open_calls_finish_and_no_new_call_is_sent() -> None:
    async def story() -> None:
        async with serving() as (server, channel):
            stream = channel.stream("/echo", {})
            await stream.send(b"one")
            assert await channel.unary("/echo", b"x", {}, None) == b"x"
            server.connections[0].connection.go_away()
            server.connections[0].flush()
            try:
                answer = await channel.unary("/echo", b"x", {}, None)
            except EtcdError as error:
                assert not error.was_sent  # The call was in flight when the GOAWAY arrived.
                answer = await channel.unary("/echo", b"x", {}, None)
            assert answer == b"x" and len(server.connections) == 2
            stream.end_input()
            assert [await stream.receive(), await stream.receive()] == [b"one", None]

    run(story)


def test_a_call_without_a_server_was_never_sent_and_names_the_cause() -> None:
    async def story() -> None:
        address = f"127.0.0.1:{free_port()}"
        channel = H2Channel([address])
        for _ in range(3):
            with pytest.raises(EtcdError, match=f"failed to connect to {address}: connection refused") as caught:
                await channel.unary("/echo", b"x", {}, None)
            assert (caught.value.code, caught.value.was_sent) == (UNAVAILABLE, False)
        await channel.close()

    run(story)


def test_a_call_skips_endpoints_that_refuse_or_are_silent() -> None:
    """Waiting for the silent endpoint would take `LIMIT_S`, so the call must succeed without that wait."""

    async def story() -> None:
        async with serving() as (server, _):
            with socket.create_server(("127.0.0.1", 0)) as silent:
                channel = H2Channel([f"127.0.0.1:{silent.getsockname()[1]}", f"127.0.0.1:{free_port()}", server.url])
                assert await channel.unary("/echo", b"x", {}, None) == b"x"
                await channel.close()

    run(story)


def test_endpoints_are_used_in_their_order(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(h2_connector, "HEAD_START_S", LIMIT_S)

    async def story() -> None:
        async with serving() as (first, _), serving() as (second, _):
            channel = H2Channel([first.url, second.url])
            for counts in ((1, 0), (1, 1), (2, 1)):
                await channel.unary("/echo", b"x", {}, None)
                assert (len(first.heads), len(second.heads)) == counts
                await asyncio.gather(*[task for task in asyncio.all_tasks() if task.get_name() == "connect"])
                channel.try_another()
            await channel.close()

    run(story)


def test_an_abandoned_connection_is_replaced_and_its_name_is_resolved_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """The host name first resolves to two addresses, and later only to a third address."""
    addresses = ["127.0.0.1", "127.0.0.2"]

    async def resolve(_: h2_dial.Endpoint) -> list[str]:
        return addresses

    monkeypatch.setattr(h2_dial.Endpoint, "resolve", resolve)

    async def story() -> None:
        server, port = Server(), free_port()
        hosts = [*addresses, "127.0.0.3"]
        async with await asyncio.get_running_loop().create_server(lambda: Served(server), hosts, port):
            channel = H2Channel([f"etcd.example:{port}"])
            for host in hosts:
                if host not in addresses:
                    addresses[:] = [host]
                await channel.unary("/echo", b"x", {}, None)
                assert server.connections[-1].transport.get_extra_info("sockname")[0] == host
                channel.try_another()
            await channel.close()

    run(story)


def test_an_invalid_host_name_is_reported_like_an_unknown_one() -> None:
    async def story() -> None:
        for url in ("http://etcd..example:2379", f"http://{'a' * 64}:2379"):
            with pytest.raises(EtcdError, match="failed to connect"):
                await H2Channel([url]).unary("/echo", b"x", {}, None)

    run(story)


def test_a_channel_that_is_closed_while_it_connects_makes_no_calls() -> None:
    async def refused(channel: H2Channel) -> None:
        with pytest.raises(EtcdError, match="the client was closed"):
            await channel.unary("/mute", b"", {}, None)

    async def story() -> None:
        async with serving() as (_, channel), asyncio.TaskGroup() as group:
            group.create_task(refused(channel))
            await asyncio.sleep(0)
            await channel.close()

    run(story)


def test_a_silent_server_is_disconnected() -> None:
    async def story() -> None:
        async with serving((0.1, 2.0)) as (server, channel):
            assert await channel.unary("/echo", b"x", {}, None) == b"x"
            server.is_deaf = True
            with pytest.raises(EtcdError, match="does not answer a ping"):
                await channel.unary("/mute", b"", {}, None)

    run(story)


def test_a_silent_server_is_disconnected_though_no_call_waits_that_long() -> None:
    async def story() -> None:
        async with serving((0.1, 2.0)) as (server, channel):
            assert await channel.unary("/echo", b"x", {}, None) == b"x"
            server.is_deaf = True
            while len(server.connections) == 1:
                with suppress(EtcdError, TimeoutError):
                    async with asyncio.timeout(0.3):
                        await channel.unary("/mute", b"", {}, None)

    run(story)


def test_an_unread_stream_slows_the_server_down() -> None:
    async def story() -> None:
        async with serving() as (server, channel):
            stream = channel.stream("/mute", {})
            await stream.send(b"")
            await server.opened.wait()
            served = server.connections[0]
            one = served.connection.streams[1]
            output = served.connection.output
            output.send_head(one, HEAD, False)
            for _ in range(20):
                output.send_data(one, encode_message(bytes(STREAM_WINDOW // 8)))
            served.flush()
            assert await channel.unary("/echo", b"x", {}, None) == b"x"
            assert one.pending_bytes > 0
            for _ in range(20):
                assert await stream.receive() == bytes(STREAM_WINDOW // 8)
            stream.cancel()
            with pytest.raises(EtcdError, match="cancelled") as caught:
                await stream.receive()
            assert caught.value.code in (CANCELED, UNAVAILABLE)

    run(story)


def test_the_http2_client_does_not_import_grpcio() -> None:
    ask = "import sys; from etcdcore.client import connect_http2; print('grpc' in sys.modules)"
    done = subprocess.run([sys.executable, "-c", ask], capture_output=True, text=True, check=True)
    assert done.stdout == "False\n"
