"""The interface through which request handlers submit plans and the feed reports their outcomes, for any store.

A request is planned on a view of the tree that may prove to be wrong or stale. Some requests produce a reply but no
plan, such as an error or a multi of checks. Their handler calls `confirm`, and sends the reply only once the view is
known to be valid.

Invariants:
1. Each submitted or waiting `PendingWrite` gets exactly one of the calls `applied`, `refused` and `dropped`.
2. The writes of one session take effect in the order in which they were submitted.
"""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr

from zkbridge.plan.plan import PendingWrite, Plan


@mypyc_attr(allow_interpreted_subclasses=True)
class Committer(ABC):
    """Submits plans to the store and notifies their requests of the outcomes.

    `last_sequence` counts the submitted plans, and `decided_sequence` the decided ones.
    """

    __slots__ = ("decided_sequence", "last_sequence")

    def __init__(self) -> None:
        self.last_sequence = 0
        self.decided_sequence = 0

    # Called by the code that plans requests

    @property
    @abstractmethod
    def in_flight_count(self) -> int:
        """The number of submitted plans that the store has not decided yet."""

    def is_decided(self, sequence: int) -> bool:
        """Returns True if all plans up to `sequence` are decided. If plans are unordered, none may be in flight."""
        return self.in_flight_count == 0

    @property
    @abstractmethod
    def can_submit(self) -> bool:
        """True if requests may be planned and submitted now."""

    @abstractmethod
    def submit(self, plan: Plan, write: PendingWrite) -> None:
        """Submits a plan that was just made on the overlay. `write` is notified of the outcome."""

    @abstractmethod
    def confirm(self, write: PendingWrite) -> bool:
        """Returns True if a reply computed from the current view of the tree may be sent at once.

        Otherwise `write` later gets `applied` if the view was valid, or `refused` if the reply must be computed again.
        """

    @abstractmethod
    def add_session_waiter(self, session_id: int, write: PendingWrite) -> bool:
        """Returns True if the session has no write in flight.

        Otherwise `write` gets `applied`, `plan_again` or `dropped` once all those writes are decided.
        """

    def discard_planning(self) -> None:
        """Discards the reads recorded by a planning step that ends in neither `submit` nor `confirm`.

        By default there is nothing to discard, since only the external committer records reads.
        """
        return

    # Called by the feed, which receives the store's notifications

    @abstractmethod
    def plan_applied(self, plan: Plan) -> None:
        """Records that the store and the replica have applied the plan.

        The feed calls `notify_applied` afterwards, once it has fired watches and updated sessions.
        """

    @abstractmethod
    def notify_applied(self, plan: Plan) -> None:
        """Notifies the requests that wait for an applied plan, so that their replies can be sent."""

    @abstractmethod
    def plan_refused(self, plan: Plan, reason: str, revision: int) -> None:
        """Handles a plan that the store rejected without effect. Its request is planned again."""

    @abstractmethod
    def plan_dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        """Handles a plan that the store gave up on. With `had_no_effect` it had no effect, otherwise its outcome is
        unknown.
        """
