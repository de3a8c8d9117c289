"""Chooses the log line that explains why startup still waits for the store. It does no I/O."""

from typing import Final, NamedTuple

REMEDY_NOT_WRITABLE: Final = "free some space on the disk of the data directory; startup then continues automatically"
REMEDY_UNREACHABLE: Final = (
    "none is needed if the other members are about to start; otherwise check their logs, and their addresses "
    "in this server's settings (--etcd-endpoints, --initial-cluster, server.N)"
)
REMEDY_WAITING: Final = "none is needed if the machine is only busy; otherwise check the disk's latency and the load"


class WaitReport(NamedTuple):
    """A log line that explains why startup is still waiting for the store."""

    level: str
    event: str
    reason: str
    remedy: str


def report_wait(is_out_of_space: bool, unavailable_reason: str, is_catching_up: bool = False) -> WaitReport:
    """Returns the log line that explains why startup is still waiting for the store.

    `unavailable_reason` is why the other Raft members cannot be reached, or "" if they can. A full disk is reported as
    an error. The other causes are not, since they may resolve themselves.
    """
    if unavailable_reason:
        return WaitReport("warning", "store_unreachable", unavailable_reason, REMEDY_UNREACHABLE)
    if is_out_of_space:
        return WaitReport("error", "store_not_writable", "a write failed because the disk is full", REMEDY_NOT_WRITABLE)
    if is_catching_up:
        return WaitReport("info", "store_awaited", "this member is receiving a snapshot to catch up", "none is needed")
    reason = "the store has not completed its first write yet; none has failed"
    return WaitReport("warning", "store_awaited", reason, REMEDY_WAITING)
