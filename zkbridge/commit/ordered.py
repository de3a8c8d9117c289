"""Commits writes to the embedded store, where one server submits all writes and the store applies them in order.

That server is the writer: the standalone server, or the leader of an ensemble. It turns each request into a plan, the
etcd operations for one ZooKeeper write. It validates the request against the overlay, which is the in-memory tree plus
the changes of all plans in flight. So plans never conflict, and clients that contend for one parent need no retries. A
plan's revision is unknown until the plan is applied. A request that must store that revision, as setACL stores the
mzxid, waits for the plan.

Fencing. A server becomes the writer by putting the fence key, and every transaction checks that this key is unchanged.
A session's transaction also checks that the session's key exists. If the session's key is gone, the transaction puts
the fence key instead of writing. That fails all later plans in flight, which may depend on the refused plan. Their
requests are planned again (docs/design.md#writes-in-flight).

    in flight: p4 p5 p6     p4 is applied
                            p5 is refused, because its session is gone, and puts the fence key
                            p6 is refused, because the fence key has changed
                            the overlay is cleared; the requests of p5 and p6 are notified and planned again

Replies that need no write. An error reply, or the reply to a multi that only checks versions, is delayed until the
newest plan in flight has a result. If that plan is refused, the reply was computed from a state that never existed, and
is computed again. In an ensemble, if no plan is in flight, the reply waits for an empty transaction. This keeps a
partitioned leader, which cannot know that it has been replaced, from replying with stale data.

Unplanned changes. The overlay does not show an etcd client's write to the tree's keys, or the revocation of an open
session's lease. A plan applied after such a change could, for example, set a znode that no longer exists. So the
committer submits an empty transaction, the marker, after the change, and accepts no plan until the marker has a result.
By then the in-memory tree shows the change. If the store drops the marker, this server stops being the writer, and the
next put of the fence key serves as the marker. The alternatives cost more: comparing each key read would slow every
write, and putting the fence key would restart every session's timeout.

In an ensemble, every transaction also carries metadata that describes it to the other servers (see `decisions`).

Invariants:
1. `_in_flight` holds the submitted plans that have no result yet, oldest first, with consecutive sequence numbers.
2. `can_submit` is false while the overlay may show a failed plan or lack an unplanned change.
3. The expected revision of the fence key is only ever set to a revision that this server's own transaction made.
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
    """Identifies a new leader's first transaction, which puts the fence key to make the old leader's writes fail."""

    __slots__ = ()


@final
class OrderedCommitter(Committer):
    """Submits writes to the embedded store in order, and retries the requests whose writes are rejected.

    Only the leader or a standalone server uses it to write. `take_over` first puts a special key, the fence key, and
    each write checks that this key is unchanged, so a deposed leader's writes fail. `is_deposed` means that nothing can
    be submitted until `take_over` succeeds again.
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
        """True if an etcd client's write or a lease revocation has been submitted, but no `_marker` after it yet."""
        self._marker: Plan | None = None
        """The empty transaction that was submitted after an etcd client's write or a lease revocation, or None.

        Its result shows that the change has been applied. No other write is submitted until then.
        """
        self.is_deposed = False

    # Becoming the writer

    def take_over(self, fence_value: bytes) -> None:
        """Puts the fence key when this server becomes the leader, which makes the previous leader's writes fail.

        `fence_value` must be unique. The server calls `fence_taken` once the store has applied the put.
        """
        self.fence_value = fence_value
        self._needs_marker = False
        self._backend.take_over(self.fence_key, fence_value, self.take_over_token)

    def fence_taken(self, token: WriteToken, revision: int) -> bool:
        """Starts to accept writes, now that the store has applied the put with which this server took over as leader.

        Returns False, and does nothing, if `token` identifies some other write.
        """
        if token is not self.take_over_token:
            return False
        self._fence = Fence(self.fence_key, revision, self.fence_value)
        self.is_deposed = False
        self._submit_marker_if_needed()
        return True

    def lose_fence(self) -> None:
        """Stops accepting writes, because another server will lead. The writes in flight still get their results."""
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
        assert fence is not None and not self._refused and not self._is_overlay_invalid  # invariant 2
        self._send(fence, plan, write)

    def foreign_write_submitted(self) -> None:
        """Stops accepting writes until the in-memory tree shows the write that an etcd client has just submitted."""
        self._suspend_planning()

    def revoke_session(self, session_id: int, waiter: PendingWrite) -> None:
        """Ends an open session by revoking its lease, and accepts no writes until the in-memory tree shows the result.

        `waiter` is then notified, unless this server is no longer the leader.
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
        """Registers `write` to be notified of the outcome of the newest transaction in flight, which must exist."""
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
        assert oldest is plan  # invariant 1
        self.decided_sequence = plan.seq
        self._overlay.settle(plan)
        if self._is_overlay_invalid and not self._in_flight:
            _plan_again(self._reset_overlay())

    def notify_applied(self, plan: Plan) -> None:
        # Notify the waiters first. Once `plan.write` has replied, its client may take a znode that a waiter wants.
        if plan.waiters is not None:
            for waiter in plan.waiters:
                waiter.applied(plan)
        plan.write.applied(plan)

    def plan_refused(self, plan: Plan, reason: str, revision: int) -> None:
        """Handles a write that the store rejected. The store will also reject all later writes that are in flight."""
        oldest = self._in_flight.popleft()
        assert oldest is plan  # invariant 1
        self.decided_sequence = plan.seq
        if reason == REFUSED_SESSION and self._fence is not None:
            self._fence = Fence(self.fence_key, revision, self.fence_value)  # invariant 3
        elif reason not in (REFUSED_FENCE, REFUSED_SESSION):
            raise AssertionError(f"the store refused a transaction that the planner considers valid: {reason}")
        elif not self._refused:
            # None of this server's own transactions has put the fence key, so another server has.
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
        """Discards all uncommitted changes to the tree. No write may be in flight (invariant 2).

        Notifies the requests whose writes the store rejected, and returns those writes for the caller to retry.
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
