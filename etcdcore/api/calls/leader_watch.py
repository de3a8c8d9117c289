"""Ends the gRPC streams that require a leader when the cluster has had no leader for three election timeouts.

A client requires a leader with the `hasleader` header. The module reads no clock: the caller passes the time. Source:
etcd server/etcdserver/api/v3rpc/interceptor.go, monitorLeader.
"""

from typing import Final, final

from etcdcore.errors import NoLeader
from etcdcore.rpc.calls import Call

ELECTION_TIMEOUTS: Final = 3


@final
class LeaderWatch:
    """Tracks the gRPC streams that require a leader, and fails them with NoLeader after a long time without a leader.

    Example: the election timeout is 1 s and a leader was last seen at 10.0 s. The first `poll` after 13.0 s fails the
    streams.
    """

    __slots__ = ("_calls", "_last_seen_s", "_timeout_s")

    def __init__(self, election_timeout_s: float) -> None:
        self._timeout_s: Final = ELECTION_TIMEOUTS * election_timeout_s
        self._last_seen_s = -1.0
        self._calls: Final[dict[Call, None]] = {}

    def add(self, call: Call) -> None:
        """Tracks a new gRPC stream if the client requires a leader for it (the `hasleader` header)."""
        if call.metadata.get("hasleader") == "true":
            self._calls[call] = None

    def forget(self, call: Call) -> None:
        """Stops tracking a stream that has ended."""
        self._calls.pop(call, None)

    def poll(self, has_leader: bool, now_s: float) -> None:
        """Fails the tracked streams if there has been no leader for three election timeouts. Called periodically."""
        if has_leader or self._last_seen_s < 0:
            self._last_seen_s = now_s
        elif now_s - self._last_seen_s > self._timeout_s:
            calls = list(self._calls)
            self._calls.clear()
            for call in calls:
                listener = call.listener
                call.refuse(NoLeader())
                if listener is not None:
                    listener.call_cancelled()
