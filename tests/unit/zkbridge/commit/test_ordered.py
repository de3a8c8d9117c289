"""Tests how writes are committed to the embedded store. The test decides when the store applies each write.

Source: docs/design.md#writes-in-flight.
"""

import pytest

from tests.simulation.bridge.memory_backend import MemoryBackend
from zkbridge import opcodes
from zkbridge.backend.interface import REFUSED_FENCE, RevisionSink, StoreEvent, WriteToken
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.plan.plan import PendingWrite, Plan
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica

FENCE_KEY = b"/zk/w"
SESSION_KEY = b"/zk/s1"


class Write(PendingWrite):
    """A pending write that records the notifications that it receives."""

    def __init__(self, committer: OrderedCommitter, calls: list[str]) -> None:
        self._committer = committer
        self._calls = calls

    def applied(self, plan: Plan) -> None:
        self._calls.append(f"{plan.seq} applied")

    def refused(self, plan: Plan) -> None:
        assert self._committer.in_flight_count == 0, "refused while dependent plans are in flight"
        self._calls.append(f"{plan.seq} refused")

    def plan_again(self) -> None:
        self._calls.append("plan again")

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self._calls.append(f"{plan.seq} dropped: {reason}, {had_no_effect}")


class Writer(RevisionSink):
    """Passes the store's result for each write to the `OrderedCommitter` under test.

    `calls` lists the notifications that the pending writes receive.
    """

    def __init__(self) -> None:
        self.backend = MemoryBackend(is_automatic=False)
        self.backend.subscribe(self, None, b"/zk/")
        self.committer = OrderedCommitter(self.backend, Overlay(Replica()), FENCE_KEY)
        self.calls: list[str] = []
        self.deposed_count = 0
        self.applied: list[Plan] = []

    def take_over(self) -> None:
        self.committer.take_over(b"")
        self.backend.apply_all()

    def submit(self, key: bytes = b"/zk/n", session_key: bytes | None = None) -> Plan:
        plan = Plan(opcodes.SET_DATA, 0, session_key, [], [(key, b"", 0)], [], [])
        self.committer.submit(plan, Write(self.committer, self.calls))
        return plan

    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        for token in tokens:
            if isinstance(token, Plan):
                self.committer.plan_applied(token)
                self.applied.append(token)
            else:
                assert self.committer.fence_taken(token, revision)

    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None: ...

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        assert isinstance(token, Plan)
        was_deposed = self.committer.is_deposed
        self.committer.plan_refused(token, reason, revision)
        self.deposed_count += self.committer.is_deposed and not was_deposed

    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None:
        assert isinstance(token, Plan)
        self.committer.plan_dropped(token, reason, had_no_effect)

    def batch_applied(self) -> None: ...

    def state_read(self, pairs): ...

    def state_replaced(self, revision): ...


@pytest.fixture
def writer() -> Writer:
    writer = Writer()
    writer.take_over()
    return writer


def test_nothing_is_submitted_before_the_fence_is_taken() -> None:
    writer = Writer()
    assert not writer.committer.can_submit
    writer.committer.take_over(b"")
    assert [writer.committer.can_submit] == [False]
    writer.backend.apply_all()
    assert writer.committer.can_submit


def test_plans_in_flight_are_decided_in_the_order_of_their_sequences(writer: Writer) -> None:
    plans = [writer.submit() for _ in range(3)]
    assert [plan.seq for plan in plans] == [1, 2, 3]
    assert (writer.committer.in_flight_count, writer.committer.decided_sequence) == (3, 0)
    writer.backend.apply_one()
    assert (writer.committer.in_flight_count, writer.committer.decided_sequence) == (2, 1)
    writer.backend.apply_all()
    assert writer.applied == plans
    assert (writer.committer.in_flight_count, writer.committer.decided_sequence) == (0, 3)


def test_a_plan_of_a_closed_session_fails_all_later_plans_which_succeed_when_resubmitted(
    writer: Writer,
) -> None:
    before = writer.submit()
    orphan = writer.submit(session_key=SESSION_KEY)
    behind = writer.submit()
    writer.backend.apply_one()
    writer.backend.apply_one()
    assert not writer.committer.can_submit  # `behind` is still in flight, so new writes still see its effect.
    writer.backend.apply_all()
    assert writer.applied == [before]
    # Both writes are refused before the first is planned again.
    assert writer.calls == [f"{orphan.seq} refused", f"{behind.seq} refused", "plan again", "plan again"]
    again = writer.submit()
    writer.backend.apply_all()
    assert writer.applied == [before, again]
    assert writer.deposed_count == 0


def test_a_writer_that_lost_its_fence_submits_nothing_more(writer: Writer) -> None:
    late = writer.submit()
    value, create_revision, mod_revision, lease = writer.backend.keys[FENCE_KEY]
    writer.backend.keys[FENCE_KEY] = (value, create_revision, mod_revision + 1, lease)
    writer.backend.apply_one()
    assert writer.deposed_count == 1
    assert late not in writer.applied
    assert not writer.committer.can_submit


def test_after_a_drop_nothing_is_submitted_until_all_in_flight_are_decided(writer: Writer) -> None:
    kept = writer.submit()
    dropped = writer.submit()
    writer.backend.drop_newest()
    writer.write_dropped(dropped, "disk full", True)
    assert writer.calls == [f"{dropped.seq} dropped: disk full, True"]
    assert [writer.committer.can_submit] == [False]
    writer.backend.apply_all()
    assert writer.applied == [kept]
    assert writer.committer.can_submit
    assert writer.committer.decided_sequence == writer.committer.last_sequence


@pytest.mark.parametrize("is_dropped_first", [False, True])
def test_a_writer_recovers_after_some_plans_were_refused_and_others_dropped(
    writer: Writer, is_dropped_first: bool
) -> None:
    """A deposed leader refuses the writes that it has not sent yet.

    The writes that it has sent are dropped with an unknown outcome if a snapshot replaces their log entries.
    """
    first, second = writer.submit(), writer.submit()
    dropped, refused = (first, second) if is_dropped_first else (second, first)
    for plan in (first, second):
        writer.backend.drop_newest()
        if plan is dropped:
            writer.write_dropped(plan, "leader changed", False)
        else:
            writer.write_refused(plan, REFUSED_FENCE, 0)
    calls = [f"{dropped.seq} dropped: leader changed, False", f"{refused.seq} refused"]
    assert writer.calls == [*(calls if is_dropped_first else reversed(calls)), "plan again"]
    writer.take_over()
    again = writer.submit()
    writer.backend.apply_all()
    assert writer.applied == [again]


def test_nothing_is_planned_until_the_last_foreign_write_is_applied() -> None:
    writer = Writer()
    writer.take_over()
    writer.submit()
    for _ in range(100):
        writer.committer.foreign_write_submitted()
    assert writer.committer.in_flight_count == 2, "many foreign writes share one empty transaction"
    could = [writer.committer.can_submit]
    while writer.backend.apply_one():
        could.append(writer.committer.can_submit)
    assert could == [False, False, False, True]


@pytest.mark.parametrize("is_behind", [False, True])
def test_a_new_writer_waits_only_for_a_foreign_write_behind_its_take_over(is_behind: bool) -> None:
    writer = Writer()
    writer.committer.foreign_write_submitted()
    writer.committer.take_over(b"")
    if is_behind:
        writer.committer.foreign_write_submitted()
    writer.backend.apply_one()
    assert writer.committer.can_submit != is_behind
    writer.backend.apply_all()
    assert writer.committer.can_submit
