"""The embedded store's committer: one writer has any number of plans in flight, and the store applies them in order.

Each plan is made on the overlay, which shows the replica plus all plans in flight. With a single writer, plans do not
conflict, and clients that contend for one parent need no retries. A plan's revision is unknown until it is applied, so
a request that must store the revision of a plan in flight, as setACL stores mzxid, waits for that plan.

Every transaction compares the writer's fence and, for a session's write, checks that the session's key exists. If that
key is gone, the transaction puts the fence key instead. All later plans, which may depend on the refused one, then fail
on the fence. Their requests are planned again from the replica (docs/design.md#writes-in-flight).

    in flight: p4 p5 p6     p4 is applied
                            p5 is refused (session), and its revision is the new fence
                            p6 is refused (fence), and nothing is left in flight
                            the overlay is cleared; the writes of p5 and p6 get `refused`, then `plan_again`

A reply without a plan of its own (an error, a check) follows the newest plan in flight and shares its outcome. If that
plan is refused, the reply was computed from a state that never existed, and is computed again.

In an ensemble, every transaction has a note that describes it to the other servers (`decisions`). There, a reply
without a plan waits for an empty transaction if none is in flight. A partitioned writer cannot know that it has been
replaced, and this keeps it from replying from stale state.

The overlay does not show unplanned changes: an etcd client's write to the tree's keys, or the revocation of an open
session's lease. A plan applied after such a change could, for example, set a znode that no longer exists. So an empty
transaction follows the change, and nothing is planned until it is decided, when the replica shows the change. If the
store drops that transaction, the committer gives up the fence, and the next take-over follows the change instead. The
alternatives cost more: comparing each key read would slow every write, and moving the fence would restart every
session's timeout.

Invariants:
1. `_in_flight` holds the submitted, undecided plans, oldest first, with consecutive sequence numbers.
2. While the overlay may show refused or dropped plans, or lack an unplanned change, nothing is planned: `can_submit` is
   false.
3. The fence is replaced only by a revision that this writer's own transaction made.
"""

from collections import deque
from typing import Final, final

from zkbridge.backend.interface import REFUSED_FENCE, REFUSED_SESSION, Fence, FencedBackend, WriteToken
from zkbridge.commit.committer import Committer
from zkbridge.commit.decisions import NO_ORIGIN, encode_plan_note
from zkbridge.plan.plan import IGNORE_OUTCOME, PendingWrite, Plan, empty_plan
from zkbridge.tree.overlay import Overlay


@final
class TakeOver(WriteToken):
    """The token of the transaction that puts the fence key and so makes this server the writer."""

    __slots__ = ()


@final
class OrderedCommitter(Committer):
    """Submits plans in order under the writer's fence, and has them planned again after a refusal.

    `is_deposed` means that the fence was lost or given up. Nothing can be submitted until the next take-over.
    """

    __slots__ = (
        "_backend",
        "_fence",
        "_in_flight",
        "_is_overlay_invalid",
        "_marker",
        "_needs_marker",
        "_overlay",
        "_refused",
        "fence_key",
        "fence_value",
        "is_deposed",
        "take_over_token",
    )

    def __init__(self, backend: FencedBackend, overlay: Overlay, fence_key: bytes) -> None:
        super().__init__()
        self._backend: Final = backend
        self._overlay: Final = overlay
        self.fence_key: Final = fence_key
        self.take_over_token: Final = TakeOver()
        self.fence_value = b""
        self._fence: Fence | None = None
        self._in_flight: deque[Plan] = deque()
        self._refused: list[Plan] = []
        self._is_overlay_invalid = False
        self._needs_marker = False
        """True if an unplanned change is in flight that no transaction of this writer follows yet."""
        self._marker: Plan | None = None
        """The empty plan that follows unplanned changes. There is one at a time, and it is the newest in flight."""
        self.is_deposed = False

    # Becoming the writer

    def take_over(self, fence_value: bytes) -> None:
        """Puts the fence key with a value unique to this take-over. `fence_taken` follows once it is applied."""
        self.fence_value = fence_value
        self._needs_marker = False
        self._backend.take_over(self.fence_key, fence_value, self.take_over_token)

    def fence_taken(self, token: WriteToken, revision: int) -> bool:
        """Makes this committer the writer and returns True, if `token` is that of its take-over."""
        if token is not self.take_over_token:
            return False
        self._fence = Fence(self.fence_key, revision, self.fence_value)
        self.is_deposed = False
        self._submit_marker_if_needed()
        return True

    def lose_fence(self) -> None:
        """Stops submitting, because another server will be the writer. The plans in flight are still decided."""
        self._fence = None

    # Plans

    @property
    def in_flight_count(self) -> int:
        return len(self._in_flight)

    def is_decided(self, sequence: int) -> bool:
        return not self._in_flight or self._in_flight[0].seq > sequence

    @property
    def can_submit(self) -> bool:
        return self._fence is not None and not self._refused and not self._is_overlay_invalid

    def submit(self, plan: Plan, write: PendingWrite) -> None:
        fence = self._fence
        assert fence is not None and not self._refused and not self._is_overlay_invalid  # I2
        self._send(fence, plan, write)

    def foreign_write_submitted(self) -> None:
        """Suspends planning until the replica shows the write that an etcd client has just submitted."""
        self._suspend_planning()

    def revoke_session(self, session_id: int, waiter: PendingWrite) -> None:
        """Ends an open session by revoking its lease, and suspends planning until the replica shows that.

        `waiter` is notified at that point, unless this writer has lost the fence.
        """
        self._backend.revoke_lease(session_id)
        self._suspend_planning()
        if self._in_flight:
            self.add_waiter(waiter)

    def _suspend_planning(self) -> None:
        self._needs_marker = True
        self._submit_marker_if_needed()

    def _submit_marker_if_needed(self) -> None:
        if self._needs_marker and self._fence is not None and self._marker is None:
            self._needs_marker = False
            self._is_overlay_invalid = True
            self._marker = empty_plan()
            self._send(self._fence, self._marker, IGNORE_OUTCOME)

    def _send(self, fence: Fence, plan: Plan, write: PendingWrite) -> None:
        self.last_sequence += 1
        plan.seq = self.last_sequence
        plan.write = write
        self._overlay.record(plan)
        self._in_flight.append(plan)
        if not self._backend.has_other_members():
            self._backend.submit(fence, plan.session_key, plan.puts, plan.deletes, plan)
        else:
            note = plan.note or encode_plan_note(NO_ORIGIN, plan)
            self._backend.submit(fence, plan.session_key, plan.puts, plan.deletes, plan, note)

    def add_waiter(self, write: PendingWrite) -> None:
        """Notifies `write` of the outcome of the newest plan in flight. There must be one."""
        newest = self._in_flight[-1]
        waiters = newest.waiters
        if waiters is None:
            newest.waiters = [write]
        else:
            waiters.append(write)

    def confirm(self, write: PendingWrite) -> bool:
        if not self._in_flight:
            if not self._backend.has_other_members():
                return True
            self.submit(empty_plan(), IGNORE_OUTCOME)
        self.add_waiter(write)
        return False

    def add_session_waiter(self, session_id: int, write: PendingWrite) -> bool:
        if not self._in_flight:
            return True
        self.add_waiter(write)
        return False

    def plan_applied(self, plan: Plan) -> None:
        oldest = self._in_flight.popleft()
        assert oldest is plan  # I1
        self.decided_sequence = plan.seq
        self._overlay.settle(plan)
        if self._is_overlay_invalid and not self._in_flight:
            _plan_again(self._reset_overlay())

    def notify_applied(self, plan: Plan) -> None:
        # Waiters go first: once `plan.write` is answered, its client may take a znode that a waiter waits for.
        if plan.waiters is not None:
            for waiter in plan.waiters:
                waiter.applied(plan)
        plan.write.applied(plan)

    def plan_refused(self, plan: Plan, reason: str, revision: int) -> None:
        """Handles a refused plan. All later plans under the same fence will be refused too."""
        oldest = self._in_flight.popleft()
        assert oldest is plan  # I1
        self.decided_sequence = plan.seq
        if reason == REFUSED_SESSION and self._fence is not None:
            self._fence = Fence(self.fence_key, revision, self.fence_value)  # I3
        elif reason not in (REFUSED_FENCE, REFUSED_SESSION):
            raise AssertionError(f"the store refused a transaction that the planner considers valid: {reason}")
        elif not self._refused:
            # No earlier refusal of this writer moved the fence, so another writer did.
            self._fence = None
            self.is_deposed = True
        self._refused.append(plan)
        if not self._in_flight:
            _plan_again(self._reset_overlay())

    def plan_dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self._in_flight.remove(plan)
        if plan is self._marker:
            self._fence = None
            self.is_deposed = True
        self._is_overlay_invalid = True
        refused = [] if self._in_flight else self._reset_overlay()
        plan.write.dropped(plan, reason, had_no_effect)
        for waiter in plan.waiters or ():
            waiter.dropped(plan, reason, had_no_effect)
        _plan_again(refused)

    def _reset_overlay(self) -> list[Plan]:
        """Clears the overlay of failed plans once nothing is in flight, which leaves only the replica's state (I2).

        Notifies the refused plans' requests, and returns those plans so that the caller can have them planned again.
        """
        self._overlay.clear()
        self._is_overlay_invalid = False
        self.decided_sequence = self.last_sequence
        plans, self._refused = self._refused, []
        for refused in plans:
            refused.write.refused(refused)
            for waiter in refused.waiters or ():
                waiter.refused(refused)
        self._marker = None
        self._submit_marker_if_needed()
        return plans


def _plan_again(refused: list[Plan]) -> None:
    for plan in refused:
        plan.write.plan_again()
        for waiter in plan.waiters or ():
            waiter.plan_again()
