"""Ends the streams that require a leader (`hasleader`) when there has been none for three election timeouts.

The caller passes the time. Source: etcd server/etcdserver/api/v3rpc/interceptor.go, monitorLeader.
"""

from typing import Final, final

from etcdcore.errors import NoLeader
from etcdcore.rpc.calls import Call

ELECTION_TIMEOUTS: Final = 3


@final
class LeaderWatch:
    """Tracks the streams that require a leader, and fails them with NoLeader when it has been missing too long.

    Example: with an election timeout of 1 s and a leader last seen at 10.0, the first `poll` after 13.0 ends them.
    """

    __slots__ = ("_calls", "_last_seen_s", "_timeout_s")

    def __init__(self, election_timeout_s: float) -> None:
        self._timeout_s: Final = ELECTION_TIMEOUTS * election_timeout_s
        self._last_seen_s = -1.0
        self._calls: Final[dict[Call, None]] = {}

    def add(self, call: Call) -> None:
        """Tracks a new stream if its client has set `hasleader`."""
        if call.metadata.get("hasleader") == "true":
            self._calls[call] = None

    def forget(self, call: Call) -> None:
        """Stops tracking a stream that has ended."""
        self._calls.pop(call, None)

    def poll(self, has_leader: bool, now_s: float) -> None:
        """Records whether there is a leader, and ends the streams if it is overdue. Called periodically."""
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
