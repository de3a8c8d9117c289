"""What decides planned writes, whichever store is under it: the interface that planners, sessions and the feed see.

A plan is made on the overlay, which shows the replica under all plans in flight. Whoever was answered on such a view
without a plan of its own (an error, a check) asks `confirm`: the answer may leave once the view is known to be true.

Invariants:
1. Each write that was submitted, or follows, hears one of applied, refused, dropped.
2. The writes of one session take effect in the order in which they were submitted.
"""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr

from zkbridge.plan.plan import PendingWrite, Plan


@mypyc_attr(allow_interpreted_subclasses=True)
class Committer(ABC):
    """`last_sequence` counts the plans submitted, `decided_sequence` how far they are decided."""

    __slots__ = ("decided_sequence", "last_sequence")

    def __init__(self) -> None:
        self.last_sequence = 0
        self.decided_sequence = 0

    # For whoever plans

    @property
    @abstractmethod
    def in_flight_count(self) -> int:
        """Plans that the store has not decided."""

    def is_decided(self, sequence: int) -> bool:
        """Whether all plans up to this one are decided. Without an order that is known only when none is in flight."""
        return self.in_flight_count == 0

    @property
    @abstractmethod
    def can_submit(self) -> bool:
        """Whether anything may be planned and submitted now."""

    @abstractmethod
    def submit(self, plan: Plan, write: PendingWrite) -> None:
        """Sends a plan on its way, whose fate `write` will be told. The planner has recorded it on the overlay."""

    @abstractmethod
    def confirm(self, write: PendingWrite) -> bool:
        """Whether an answer about the view as it is now may leave at once. If not, `write` hears: applied if the view
        was true, refused if it never was."""

    @abstractmethod
    def follow_session(self, session_id: int, write: PendingWrite) -> bool:
        """Whether nothing that the session has asked for is in flight. If something is, `write` hears `applied`,
        `plan_again` or `dropped` when all of it is decided."""

    def forget_view(self) -> None:
        """Whoever has planned something and neither submits it nor asks to confirm it says so."""
        return

    # For the feed, which hears the store

    @abstractmethod
    def plan_applied(self, plan: Plan) -> None:
        """The store has applied it and the replica too. `notify_applied` follows when events and sessions are done."""

    @abstractmethod
    def notify_applied(self, plan: Plan) -> None:
        """The answers that waited for it may leave."""

    @abstractmethod
    def plan_refused(self, plan: Plan, reason: str, revision: int) -> None:
        """The store refused it: it took no effect."""

    @abstractmethod
    def plan_dropped(self, plan: Plan, reason: str, is_decided: bool) -> None:
        """The store will not say what became of it; `is_decided`: it has surely no effect."""
