"""Detects clients that ping too often. Source: grpc-go http2_server.go, handlePing; etcd --grpc-keepalive-min-time."""

from typing import Final, final

PING_STRIKES_MAX: Final = 2
IDLE_PING_INTERVAL_MS: Final = 7_200_000
"""The minimum interval between pings on a connection without calls."""

TOO_MANY_PINGS: Final = "too_many_pings"


@final
class PingPolicy:
    """Decides whether a client pings too often, by counting the pings that follow the previous ping too soon.

    The first ping after a response resets the count. Such pings are legitimate: clients use them to measure latency.
    """

    __slots__ = ("_interval_min_ms", "_last_ping_ms", "_strike_count", "has_responded")

    def __init__(self, interval_min_ms: int) -> None:
        self._interval_min_ms: Final = interval_min_ms
        self._last_ping_ms = -IDLE_PING_INTERVAL_MS
        self._strike_count = 0
        self.has_responded = False

    def ping_received(self, now_ms: int, has_calls: bool) -> bool:
        """Records a ping. Returns False if the client has pinged too often and must be disconnected."""
        elapsed_ms = now_ms - self._last_ping_ms
        self._last_ping_ms = now_ms
        if self.has_responded:
            self.has_responded = False
            self._strike_count = 0
            return True
        if self._interval_min_ms == 0:
            return True
        if elapsed_ms < (self._interval_min_ms if has_calls else IDLE_PING_INTERVAL_MS):
            self._strike_count += 1
        return self._strike_count <= PING_STRIKES_MAX
