"""Chooses the log line that explains why startup still waits for the store. It does no I/O."""

from typing import Final, NamedTuple

CURE_NOT_WRITABLE: Final = "free some space on the disk of the data directory; the start then goes on by itself"
CURE_AWAY: Final = (
    "none is needed if the others are about to start; else look at their logs, and whether their addresses are right "
    "here (--etcd-endpoints, --initial-cluster, server.N)"
)
CURE_WAITING: Final = "none is needed if the machine is merely busy; else look at the disk's latency and at the load"


class WaitReport(NamedTuple):
    """The level, event name and fields of one log line about the wait."""

    level: str
    event: str
    reason: str
    cure: str


def report_wait(is_out_of_space: bool, unavailable_reason: str, is_catching_up: bool = False) -> WaitReport:
    """Returns the log line for a store that has accepted no write for some seconds.

    It is an error only if a write has failed, since a wait may end by itself. `unavailable_reason` is the reason
    why the store's
    other members cannot be reached, or empty.
    """
    if unavailable_reason:
        return WaitReport("warning", "store_unreachable", unavailable_reason, CURE_AWAY)
    if is_out_of_space:
        return WaitReport("error", "store_not_writable", "a write found no room on the disk", CURE_NOT_WRITABLE)
    if is_catching_up:
        return WaitReport("info", "store_awaited", "this member was far behind and gets a snapshot", "none is needed")
    reason = "the store has not taken its first write yet; none has failed"
    return WaitReport("warning", "store_awaited", reason, CURE_WAITING)
