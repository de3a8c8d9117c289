"""Requests large etcd responses from servers with capped memory, which must refuse or throttle them and stay up."""

import base64
import json
import resource
import socket
import subprocess
import urllib.error
import urllib.request
from contextlib import ExitStack

import grpc
import psutil
import pytest

from etcdcore.api import watch
from etcdcore.api.kv.service import DELETE_RANGE, PUT, RANGE, TXN
from etcdcore.errors import ResponseTooLarge
from etcdcore.http2.codes import DATA, FLAG_END_HEADERS, FLAG_END_STREAM, HEADERS, PREFACE
from etcdcore.http2.frames import encode_frame, encode_settings
from etcdcore.pb import rpc_pb2 as pb
from etcdcore.rpc.h2.grpc_messages import encode_message
from integration.peers.build import our_python
from integration.peers.etcd import OurEtcd
from integration.peers.process import free_port
from tests.unit.etcdcore.http2.client import Client
from tests.waiting import wait_until

MIB = 1 << 20
TIMEOUT_S = 120
PAIR_COUNT = 50
ALL = pb.RangeRequest(key=b"k", range_end=b"l")
READ_ALL = pb.RequestOp(request_range=ALL)
MARK = pb.RequestOp(request_put=pb.PutRequest(key=b"mark", value=b"1"))
JSON_ALL = {"key": base64.b64encode(b"k").decode(), "range_end": base64.b64encode(b"l").decode()}


def cap_memory(pid, extra_mib):
    """Limits a process's growth with RLIMIT_DATA. RLIMIT_AS would also count LMDB's memory map."""
    limit = psutil.Process(pid).memory_info().data + extra_mib * MIB
    resource.prlimit(pid, resource.RLIMIT_DATA, (limit, limit))


def call(channel, path, request):
    return channel.unary_unary(path)(request.SerializeToString(), timeout=TIMEOUT_S)


def count_pairs(channel):
    return len(pb.RangeResponse.FromString(call(channel, RANGE, ALL)).kvs)


def fill(channel):
    """Writes keys whose values total 5 MB."""
    for number in range(PAIR_COUNT):
        call(channel, PUT, pb.PutRequest(key=b"k%02d" % number, value=bytes(100_000)))


@pytest.fixture
def server(tmp_path):
    with OurEtcd(tmp_path, [f"--max-response-bytes={32 * MIB}"]) as started:
        with started.channel() as channel:
            fill(channel)
        assert len(json.load(ask_http(started, "/v3/kv/range", JSON_ALL))["kvs"]) == PAIR_COUNT
        cap_memory(started.child.pid, 200)
        yield started
        assert "MemoryError" not in started.child.log_text()


def ask_http(server, path, body=None):
    """Sends a POST with a JSON body, or a GET if there is no body."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return opener.open(server.client_url + path, body and json.dumps(body).encode(), TIMEOUT_S)


def send_unread(port, count, path=RANGE, request=ALL):
    """Opens a connection and starts `count` gRPC calls without reading any response."""
    encoder = Client(handshake=False)
    head = [(":method", "POST"), (":scheme", "http"), (":path", path), (":authority", "here")]
    frames = [PREFACE, encode_settings([])]
    for stream_id in range(1, 2 * count, 2):
        block = encoder.block([*head, ("content-type", "application/grpc")])
        frames.append(encode_frame(HEADERS, FLAG_END_HEADERS, stream_id, block))
        frames.append(encode_frame(DATA, FLAG_END_STREAM, stream_id, encode_message(request.SerializeToString())))
    connection = socket.create_connection(("127.0.0.1", port))
    connection.sendall(b"".join(frames))
    return connection


def test_128_ranges_over_5_mb_are_refused_with_the_default_limit(tmp_path):
    with OurEtcd(tmp_path) as server, server.channel() as channel:
        fill(channel)
        cap_memory(server.child.pid, 400)
        for ops in ([READ_ALL] * 128, [MARK] + [READ_ALL] * 127):
            with pytest.raises(grpc.RpcError) as refusal:
                call(channel, TXN, pb.TxnRequest(success=ops))
            assert refusal.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
            assert refusal.value.details() == ResponseTooLarge.text
        assert not pb.RangeResponse.FromString(call(channel, RANGE, pb.RangeRequest(key=b"mark"))).kvs
        served = pb.TxnResponse.FromString(call(channel, TXN, pb.TxnRequest(success=[MARK] + [READ_ALL] * 10)))
        assert [len(op.response_range.kvs) for op in served.responses] == [0] + [PAIR_COUNT] * 10


def test_the_gateway_refuses_a_transaction_whose_response_is_too_large(server):
    with pytest.raises(urllib.error.HTTPError) as refusal:
        ask_http(server, "/v3/kv/txn", {"success": [{"request_range": JSON_ALL}] * 128})
    assert (refusal.value.code, json.load(refusal.value)["message"]) == (429, ResponseTooLarge.text)
    served = json.load(ask_http(server, "/v3/kv/txn", {"success": [{"request_range": JSON_ALL}] * 3}))
    assert [len(op["response_range"]["kvs"]) for op in served["responses"]] == [PAIR_COUNT] * 3


def test_a_deep_pipeline_of_large_ranges_is_answered_in_full(server):
    with server.channel() as channel:
        method = channel.unary_unary(RANGE, response_deserializer=len)
        futures = [method.future(ALL.SerializeToString(), timeout=TIMEOUT_S) for _ in range(80)]
        assert all(future.result() > 5_000_000 for future in futures)


def test_clients_that_do_not_read_hold_bounded_memory_and_are_disconnected(server):
    with ExitStack() as stack, server.channel() as channel:
        for _ in range(40):
            stack.enter_context(send_unread(server.client_port, 100))
        wait_until(
            lambda: call(channel, PUT, MARK.request_put) and "does not read" in server.child.log_text(),
            TIMEOUT_S,
            "a stalled client is disconnected",
        )
        stack.close()
        assert count_pairs(channel) == PAIR_COUNT


@pytest.mark.parametrize("start_revision", [0, 2])
def test_watchers_that_do_not_read_hold_bounded_memory(server, start_revision):
    """The server owes each of 400 watchers 5 MB: either past events, or the previous values of one large delete."""
    create = pb.WatchCreateRequest(key=b"k", range_end=b"l", prev_kv=True, start_revision=start_revision)
    request = pb.WatchRequest(create_request=create)
    with ExitStack() as stack, server.channel() as channel:
        for _ in range(20):
            stack.enter_context(send_unread(server.client_port, 20, watch.WATCH, request))
        wait_until(
            lambda: b"watcher_total 400\n" in ask_http(server, "/metrics").read(), TIMEOUT_S, "the watchers exist"
        )
        call(channel, DELETE_RANGE, pb.DeleteRangeRequest(key=b"k", range_end=b"l"))
        for _ in range(200):
            call(channel, PUT, MARK.request_put)
        stack.close()
        create.start_revision = PAIR_COUNT + 2
        requests = [pb.WatchRequest(create_request=create).SerializeToString()]
        responses = channel.stream_stream(watch.WATCH)(iter(requests), timeout=TIMEOUT_S)
        assert [len(pb.WatchResponse.FromString(next(responses)).events) for _ in range(2)] == [0, PAIR_COUNT]


def test_gateway_clients_that_do_not_read_hold_bounded_memory(server):
    body = json.dumps(JSON_ALL).encode()
    request = b"POST /v3/kv/range HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body)
    with ExitStack() as stack, server.channel() as channel:
        connections = []
        for _ in range(60):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", server.client_port), TIMEOUT_S))
            connection.sendall(request)
            connections.append(connection)
        assert connections[0].recv(12) == b"HTTP/1.1 200"
        for _ in range(50):
            call(channel, PUT, MARK.request_put)
        stack.close()
        assert count_pairs(channel) == PAIR_COUNT


def test_the_proxy_forwards_the_refusal_and_throttles_a_client_that_does_not_read(server):
    port = free_port()
    command = [*our_python(), "-m", "etcdcore", "grpc-proxy", "start", f"--endpoints={server.address}"]
    command += [f"--listen-addr=127.0.0.1:{port}", f"--data-dir={server.folder / 'proxy'}"]
    with ExitStack() as stack:
        proxy = stack.enter_context(subprocess.Popen(command))
        stack.callback(proxy.kill)
        options = [("grpc.max_receive_message_length", -1), ("grpc.max_reconnect_backoff_ms", 200)]
        channel = stack.enter_context(grpc.insecure_channel(f"127.0.0.1:{port}", options))
        grpc.channel_ready_future(channel).result(TIMEOUT_S)
        assert count_pairs(channel) == PAIR_COUNT
        cap_memory(proxy.pid, 300)
        stack.enter_context(send_unread(port, 200))
        with pytest.raises(grpc.RpcError) as refusal:
            call(channel, TXN, pb.TxnRequest(success=[READ_ALL] * 128))
        assert refusal.value.details() == ResponseTooLarge.text
        assert [count_pairs(channel) for _ in range(10)] == [PAIR_COUNT] * 10
