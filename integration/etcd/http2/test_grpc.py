"""Tests our gRPC server and grpcio's server from the client's side. Source: grpc/doc/PROTOCOL-HTTP2.md."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Iterator

import grpc
import pytest

from integration.etcd.http2.echo_process import EchoProcess
from integration.etcd.http2.echo_service import SERVICE
from tests.waiting import wait_until

TIMEOUT_S = 60.0


def ask(channel: grpc.Channel, method: str, request: bytes = b"", timeout_s: float = TIMEOUT_S) -> bytes:
    """Makes a unary call and returns the response."""
    answer: bytes = channel.unary_unary(SERVICE + method)(request, timeout=timeout_s)
    return answer


def refusal(call: Callable[[], object]) -> tuple[grpc.StatusCode, str]:
    """Runs a call that must fail, and returns its status code and text."""
    with pytest.raises(grpc.RpcError) as caught:
        call()
    return caught.value.code(), caught.value.details()


def wait_for_count(channel: grpc.Channel, method: str, at_least: int) -> int:
    """Polls a gRPC method that returns a counter, until the counter reaches `at_least`. Returns the counter."""
    wait_until(lambda: int(ask(channel, method)) >= at_least, TIMEOUT_S, f"{method} reaches {at_least}")
    return int(ask(channel, method))


@pytest.mark.parametrize("size", [0, 1, 5, 16_379, 16_384, 65_535, 1_500_000])
def test_a_message_of_any_size_is_echoed(channel: grpc.Channel, size: int) -> None:
    message = bytes(range(256)) * (size // 256) + bytes(size % 256)
    assert ask(channel, "Echo", message) == message


def test_an_answer_may_come_later(channel: grpc.Channel) -> None:
    assert ask(channel, "EchoLater", b"later") == b"later"


def test_an_answer_may_be_larger_than_every_window(channel: grpc.Channel) -> None:
    assert len(ask(channel, "Large", b"20000000")) == 20_000_000


@pytest.mark.parametrize("text", ["plain", "", "100% sure\n", "größer als erlaubt: ☃ \U0001f600", "a%20b"])
def test_a_refusal_keeps_its_code_and_text(channel: grpc.Channel, text: str) -> None:
    code, details = refusal(lambda: ask(channel, "Fail", f"9 {text}".encode()))
    assert (code, details) == (grpc.StatusCode.FAILED_PRECONDITION, text)


@pytest.mark.parametrize("code", list(grpc.StatusCode)[1:])
def test_every_code_arrives(channel: grpc.Channel, code: grpc.StatusCode) -> None:
    assert refusal(lambda: ask(channel, "Fail", f"{code.value[0]} x".encode())) == (code, "x")


def test_a_service_that_raises_is_an_internal_error(channel: grpc.Channel) -> None:
    assert refusal(lambda: ask(channel, "Raise")) == (grpc.StatusCode.INTERNAL, "internal error")
    assert ask(channel, "Echo", b"still here") == b"still here"


def test_an_unknown_method_is_named(channel: grpc.Channel) -> None:
    code, details = refusal(lambda: ask(channel, "Nothing"))
    assert (code, details) == (grpc.StatusCode.UNIMPLEMENTED, "unknown method Nothing for service test.Echo")


def test_an_unknown_service_is_named(channel: grpc.Channel) -> None:
    code, details = refusal(lambda: channel.unary_unary("/no.Such/Thing")(b"", timeout=TIMEOUT_S))
    assert (code, details) == (grpc.StatusCode.UNIMPLEMENTED, "unknown service no.Such")


def test_a_message_past_the_limit_is_refused(channel: grpc.Channel) -> None:
    code, details = refusal(lambda: ask(channel, "Echo", bytes(3 << 20)))
    assert code == grpc.StatusCode.RESOURCE_EXHAUSTED
    assert "eceived message larger than max" in details


def test_a_message_within_the_limit_is_accepted(channel: grpc.Channel) -> None:
    assert len(ask(channel, "Echo", bytes(2 << 20))) == 2 << 20


def test_metadata_arrives_with_lower_case_names(channel: grpc.Channel) -> None:
    sent = (("token", "abc.1"), ("key-bin", b"\x00\xff"), ("repeated", "first"), ("repeated", "second"))
    call = channel.unary_unary(SERVICE + "Describe")
    described = json.loads(call(b"", timeout=TIMEOUT_S, metadata=sent))
    assert described["metadata"]["token"] == "abc.1"
    assert described["metadata"]["key-bin"].rstrip("=") == "AP8"
    assert described["metadata"]["repeated"].startswith("first")
    assert described["peer"].startswith("127.0.0.1:")
    assert described["common_name"] == ""


def test_a_deadline_ends_a_call_on_both_sides(channel: grpc.Channel) -> None:
    before = int(ask(channel, "CountCancelled"))
    code, _ = refusal(lambda: ask(channel, "Silent", timeout_s=0.3))
    # The code depends on which comes first: the client's own timer or the server's reset.
    assert code in (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED)
    wait_for_count(channel, "CountCancelled", before + 1)


def test_a_service_is_notified_of_a_cancelled_call(channel: grpc.Channel) -> None:
    before = int(ask(channel, "CountCancelled"))
    calls = [channel.unary_unary(SERVICE + "Silent").future(b"") for _ in range(10)]
    calls += [channel.stream_stream(SERVICE + "SilentStream")(iter([b"x"])) for _ in range(10)]
    ask(channel, "Echo")  # It uses the same connection, so its reply shows that the server has received the calls.
    for call in calls:
        call.cancel()
    wait_for_count(channel, "CountCancelled", before + 20)


def test_a_lost_connection_cancels_its_calls(echo: EchoProcess, channel: grpc.Channel) -> None:
    before = int(ask(channel, "CountCancelled"))
    options = [("grpc.use_local_subchannel_pool", 1)]
    other = grpc.insecure_channel(f"127.0.0.1:{echo.port}", options=options)
    ask(other, "Echo")  # This call opens the connection. Calls that wait for a connection would be sent in any order.
    waiting = [other.unary_unary(SERVICE + "Silent").future(b"") for _ in range(5)]
    ask(other, "Echo")  # The reply shows that the server has received the calls.
    other.close()
    assert all(call.cancelled() or call.code() is not None for call in waiting)
    wait_for_count(channel, "CountCancelled", before + 5)


def test_a_stream_carries_messages_both_ways_in_order(channel: grpc.Channel) -> None:
    messages = [b"%d" % number * (number % 50) for number in range(2000)]
    answers = channel.stream_stream(SERVICE + "EchoStream")(iter(messages), timeout=TIMEOUT_S)
    assert list(answers) == messages


def test_a_stream_responds_while_its_client_is_still_sending(channel: grpc.Channel) -> None:
    may_continue = threading.Event()

    def requests() -> Iterator[bytes]:
        yield b"one"
        assert may_continue.wait(TIMEOUT_S)
        yield b"two"

    answers = channel.stream_stream(SERVICE + "EchoStream")(requests(), timeout=TIMEOUT_S)
    assert next(answers) == b"one"
    may_continue.set()
    assert list(answers) == [b"two"]


def test_a_stream_may_fail_after_messages(channel: grpc.Channel) -> None:
    answers = channel.stream_stream(SERVICE + "EchoStream")(iter([b"a", b"b", b"fail"]), timeout=TIMEOUT_S)
    received: list[bytes] = []
    code, details = refusal(lambda: received.extend(answers))
    assert (code, details) == (grpc.StatusCode.FAILED_PRECONDITION, "as asked")


def test_a_client_stream_is_answered_at_its_end(channel: grpc.Channel) -> None:
    call = channel.stream_unary(SERVICE + "Collect")
    assert call(iter([b"a", b"", b"bc"]), timeout=TIMEOUT_S) == b"abc"
    assert call(iter([]), timeout=TIMEOUT_S) == b""


def test_a_server_stream_sends_everything_in_order(channel: grpc.Channel) -> None:
    answers = channel.unary_stream(SERVICE + "Flood")(b"3000 1000", timeout=TIMEOUT_S)
    assert [int(answer[:8]) for answer in answers] == list(range(3000))


def test_a_slow_reader_holds_its_stream_back(echo: EchoProcess, channel: grpc.Channel) -> None:
    """The stream has 2 GB to send. The server must obey flow control, and must still serve other calls."""
    ask(channel, "Echo")
    before, sent_before = echo.memory_bytes(), int(ask(channel, "CountSent"))
    answers = channel.unary_stream(SERVICE + "Flood")(b"200000 10000", timeout=TIMEOUT_S)
    next(answers)
    time.sleep(1.0)
    assert ask(channel, "Echo", b"served") == b"served"
    assert int(ask(channel, "CountSent")) - sent_before < 10_000
    assert echo.memory_bytes() - before < 64 << 20
    answers.cancel()


def test_one_connection_serves_a_thousand_concurrent_calls(channel: grpc.Channel) -> None:
    futures = [channel.unary_unary(SERVICE + "EchoLater").future(b"%d" % number) for number in range(1000)]
    assert [int(future.result(TIMEOUT_S)) for future in futures] == list(range(1000))


def test_one_connection_serves_many_concurrent_streams(channel: grpc.Channel) -> None:
    silent = [channel.stream_stream(SERVICE + "SilentStream")(iter([b"x"])) for _ in range(200)]
    streams = [channel.unary_stream(SERVICE + "Flood")(b"100 100", timeout=TIMEOUT_S) for _ in range(200)]
    assert all(len(list(stream)) == 100 for stream in streams)
    for call in silent:
        call.cancel()
