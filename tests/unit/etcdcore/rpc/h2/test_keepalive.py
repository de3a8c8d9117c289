"""Tests the limit on how often a client may ping. Source: grpc-go http2_server.go, handlePing."""

from etcdcore.rpc.h2.keepalive import IDLE_PING_INTERVAL_MS, PingPolicy


def test_the_third_early_ping_is_refused() -> None:
    policy = PingPolicy(5000)
    assert [policy.ping_received(now_ms, True) for now_ms in (0, 100, 200, 300)] == [True, True, True, False]


def test_pings_at_the_minimum_interval_are_always_accepted() -> None:
    policy = PingPolicy(5000)
    assert all(policy.ping_received(now_ms, True) for now_ms in range(0, 500_000, 5000))


def test_without_calls_the_minimum_ping_interval_is_two_hours() -> None:
    policy = PingPolicy(5000)
    seldom = range(0, 3 * IDLE_PING_INTERVAL_MS, IDLE_PING_INTERVAL_MS)
    assert all(policy.ping_received(now_ms, False) for now_ms in seldom)
    often = range(10 * IDLE_PING_INTERVAL_MS, 10 * IDLE_PING_INTERVAL_MS + 40_000, 10_000)
    assert [policy.ping_received(now_ms, False) for now_ms in often] == [True, True, True, False]


def test_a_ping_after_a_response_is_always_accepted() -> None:
    policy = PingPolicy(5000)
    for now_ms in range(1000):
        policy.has_responded = True
        assert policy.ping_received(now_ms, True)


def test_a_zero_interval_allows_any_number_of_pings() -> None:
    policy = PingPolicy(0)
    assert all(policy.ping_received(0, False) for _ in range(100))
