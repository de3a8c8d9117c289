"""The interface for submitting plans to any store. A plan holds the etcd operations for one ZooKeeper write.

A request is validated against a state of the tree that may be stale, or may include writes that later fail. Some
requests produce a reply but no plan, such as a failed request or a multi of checks. The handler of such a request calls
`confirm`, and sends the reply only once that state is known to be valid.

Invariants:
1. Each `PendingWrite` callback object gets exactly one of the calls `applied`, `refused` and `dropped`.
2. The writes of one session take effect in the order in which they were submitted.
"""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr

from zkbridge.plan.plan import PendingWrite, Plan


@mypyc_attr(allow_interpreted_subclasses=True)
class Committer(ABC):
    """Submits writes to the store, and reports each write's result to the request that caused it.

    `last_sequence` counts the submitted writes, and `decided_sequence` the writes that have a result.
    """

    __slots__ = ("decided_sequence", "last_sequence")

    def __init__(self) -> None:
        self.last_sequence = 0
        self.decided_sequence = 0

    # Called by the code that plans requests

    @property
    @abstractmethod
    def in_flight_count(self) -> int:
        """The number of writes that were submitted to the store and have no result yet."""

    def is_decided(self, sequence: int) -> bool:
        """Returns True if all writes with a sequence number up to `sequence` have a result.

        This default suits a store that completes writes in any order: it returns True only if no write is in flight.
        """
        return self.in_flight_count == 0

    @property
    @abstractmethod
    def can_submit(self) -> bool:
        """True if the committer accepts new writes now."""

    @abstractmethod
    def submit(self, plan: Plan, write: PendingWrite) -> None:
        """Submits the etcd operations of a write that was just validated. The callback `write` receives the result."""

    @abstractmethod
    def confirm(self, write: PendingWrite) -> bool:
        """Returns True if a reply that needs no write, such as an error, may be sent at once.

        Otherwise the reply may rest on a stale or uncommitted state of the tree. The callback `write` then later gets
        `applied` if that state was valid, or `refused` if the reply must be computed again.
        """

    @abstractmethod
    def add_session_waiter(self, session_id: int, write: PendingWrite) -> bool:
        """Returns True if a request may proceed at once, without waiting for the session's writes in flight.

        Otherwise returns False, and notifies the callback object `write` once those writes have results.
        """

    def discard_planning(self) -> None:
        """Cleans up after a request that was validated, but will be passed to neither `submit` nor `confirm`.

        The default does nothing. The subclass for an external etcd clears its record of the znodes that the request
        read.
        """
        return

    # Called by the server when the store reports a result

    @abstractmethod
    def plan_applied(self, plan: Plan) -> None:
        """Records that both the store and the in-memory tree have applied this write.

        The caller then fires watches, updates sessions and calls `notify_applied`.
        """

    @abstractmethod
    def notify_applied(self, plan: Plan) -> None:
        """Notifies the requests that wait for this applied write, so that their replies can be sent."""

    @abstractmethod
    def plan_refused(self, plan: Plan, reason: str, revision: int) -> None:
        """Handles a write that the store rejected. It had no effect, so its request is validated again and retried."""

    @abstractmethod
    def plan_dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        """Handles a write that the store gave up on. Unless `had_no_effect` is set, it may have been applied."""
