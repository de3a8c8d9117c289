"""The external mode's committer, which uses optimistic concurrency: any number of servers write to one store.

A request is planned on the replica alone, never on plans in flight. Its transaction is applied only if each key that
the plan reads or writes still has the mod_revision that the replica holds for it (`keyspace.revisions`). These compares
are its guards. A lost race therefore affects one plan, since no other was built on it. Its request is planned again
once the replica has caught up.

    the replica is at revision 41, and plan 1, which writes c/a, is in flight
    plan 2 reads n/a and n/a/b, writes c/a    waits, because plan 1 is about to change a key that it depends on
    plan 3 reads and writes n/d               is sent at once, possibly in one transaction with plan 1

A plan could be built on one in flight by comparing each key's `version`, which is predictable, unlike its mod_revision.
That is not done, for three reasons:
1. If the first plan loses a race, all plans built on it lose too. Two servers that create children of one parent would
   keep discarding each other's whole pipelines.
2. gRPC calls are unordered, so a dependent transaction may overtake the first and fail even without another writer. In
   a trial with 16 parents, most transactions failed that way.
3. It would save only one round trip for consecutive writes to one key. All other writes already share transactions.

A plan also fails its guards if the replica has missed an event. The two cases can be distinguished once the replica has
reached the revision of the failed transaction. After a real race, one of the guarded keys has changed in the replica.
If none has, the tree is reloaded.

Invariants:
1. The overlay is empty between two planning steps. It only shows the replica and records which znodes are read.
2. No plan reads or writes a key that an undecided plan writes. It may write a key that an older plan reads. The older
   plan may then lose a race, which costs it a round trip.
3. A session's close waits until its other writes are decided, so that it sees all its ephemerals.
"""

from collections import deque
from collections.abc import Sequence
from itertools import islice
from typing import Final, final

from zkbridge import opcodes
from zkbridge.backend.external.interface import REFUSED_RACE, ExternalBackend, GuardedWrite, ViewToken
from zkbridge.backend.interface import BarrierToken
from zkbridge.commit.committer import Committer
from zkbridge.errors import NODE_EXISTS, NOT_EMPTY
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.records import encode_session
from zkbridge.keyspace.revisions import KeyRevisions
from zkbridge.plan.plan import PendingWrite, Plan
from zkbridge.tree.changes import ZnodeDeleted
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.znode import is_session_owner

CLOSE_OPERATIONS_MAX: Final = 100
"""The most keys that a session's close changes in one transaction, unless the store's limit is lower. A larger session
is closed by revoking its lease.
"""
VIEW_CHECK_BYTES_MAX: Final = 64 << 10
"""The size limit of the guards that confirm a reply. A reply with larger or too many guards waits for a barrier."""
_CHILDREN_SCANNED_MAX: Final = 100
_SEQUENCE_DIGITS: Final = 10
_UNEXPLAINED_LOSS: Final = "a transaction's compares failed, though the watch reported no change of their keys"
CREATES: Final = frozenset({opcodes.CREATE, opcodes.CREATE2, opcodes.CREATE_CONTAINER, opcodes.CREATE_TTL})
"""The opcodes that create a znode. Their requests begin with the path, and their plans put the new znode first."""


@final
class Obstacle:
    """A conflict that delays a new plan: `plan` is in flight and writes `key`.

    An empty key means that the new plan waits for all writes of `plan`'s session.
    """

    __slots__ = ("key", "plan")

    def __init__(self, plan: Plan, key: bytes) -> None:
        self.plan: Final = plan
        self.key: Final = key


@final
class _Waiter:
    """A request that will be planned again when a conflicting plan is decided."""

    __slots__ = ("plan", "write")

    def __init__(self, plan: Plan, write: PendingWrite) -> None:
        self.plan: Final = plan
        self.write: Final = write


@final
class _ViewCheck(ViewToken):
    """A reply without a plan that waits while etcd checks the keys from which it was computed.

    With `is_outdated` an earlier check has failed, and `guards` holds only the keys that had not changed. Once these
    hold, the reply is recomputed and sent without another check, since the checks might never end on a busy key.
    """

    __slots__ = ("_committer", "_guards", "_is_outdated", "_view", "_write")

    def __init__(
        self,
        committer: "ExternalCommitter",
        write: PendingWrite,
        guards: list[tuple[bytes, int]],
        view: int,
        is_outdated: bool,
    ) -> None:
        self._committer: Final = committer
        self._write: Final = write
        self._guards: Final = guards
        self._view: Final = view
        self._is_outdated: Final = is_outdated

    def view_held(self) -> None:
        if self._is_outdated:
            self._committer.answer_fresh(self._write)
        else:
            self._write.applied(_NO_PLAN)

    def view_changed(self) -> None:
        self._committer.view_check_failed(self._write, self._guards, self._view)

    def view_lost(self, reason: str, is_refused: bool) -> None:
        self._write.dropped(_NO_PLAN, reason, is_refused)


@final
class _Barrier(BarrierToken):
    """Recomputes a reply once a barrier shows that the replica is current. Used if guards cannot confirm it."""

    __slots__ = ("_committer", "_write")

    def __init__(self, committer: "ExternalCommitter", write: PendingWrite) -> None:
        self._committer: Final = committer
        self._write: Final = write

    def barrier_reached(self, revision: int) -> None:
        self._committer.answer_fresh(self._write)

    def barrier_dropped(self, reason: str) -> None:
        self._write.dropped(_NO_PLAN, reason, had_no_effect=False)


@final
class ExternalCommitter(Committer):
    """Submits plans as guarded writes, and delays those that conflict with a plan in flight.

    Its overlay must record reads, because the guards are derived from them.
    """

    __slots__ = (
        "_backend",
        "_close_operations_max",
        "_in_flight_count",
        "_is_fresh",
        "_is_open",
        "_keyspace",
        "_newest",
        "_overlay",
        "_revisions",
        "_waiters",
        "_writers",
    )

    def __init__(self, backend: ExternalBackend, overlay: Overlay, keyspace: Keyspace) -> None:
        super().__init__()
        self._backend: Final = backend
        self._close_operations_max: Final = min(CLOSE_OPERATIONS_MAX, backend.operations_max)
        self._overlay: Final = overlay
        self._keyspace: Final = keyspace
        self._writers: Final[dict[bytes, Plan]] = {}
        self._newest: Final[dict[int, Plan]] = {}
        self._waiters: Final[dict[int, dict[bytes, deque[_Waiter]]]] = {}
        self._revisions: Final = KeyRevisions(keyspace)
        self._in_flight_count = 0
        self._is_open = False
        self._is_fresh = False

    # Called by the code that plans requests

    @property
    def in_flight_count(self) -> int:
        return self._in_flight_count

    @property
    def can_submit(self) -> bool:
        return self._is_open

    def open(self) -> None:
        """Allows submissions, once the replica is loaded and etcd is reachable."""
        self._is_open = True

    def close(self) -> None:
        """Stops new submissions while etcd is unreachable."""
        self._is_open = False

    def submit(self, plan: Plan, write: PendingWrite) -> None:
        """Submits a plan. If it conflicts with one in flight, `write` later gets `refused` and `plan_again`."""
        obstacle = self.submit_if_free(plan, write)
        if obstacle is not None:
            self.wait_behind(obstacle, plan, write)

    def submit_if_free(self, plan: Plan, write: PendingWrite) -> Obstacle | None:
        """Submits the plan and returns None. If a plan in flight conflicts with it, returns that conflict instead."""
        guards = self._guards_of(plan)
        self._overlay.clear()  # I1
        obstacle = self._obstacle_to(plan, guards)
        if obstacle is not None:
            return obstacle
        self.last_sequence += 1
        plan.seq = self.last_sequence
        plan.write = write
        plan.view = self._overlay.replica.zxid
        self._in_flight_count += 1
        for key, _, _ in plan.puts:
            self._writers[key] = plan
        for key in plan.deletes:
            self._writers[key] = plan
        session_id = plan.session_id
        if session_id:
            self._newest[session_id] = plan
        if plan.opcode == opcodes.CLOSE_SESSION and len(plan.puts) + len(plan.deletes) > self._close_operations_max:
            self._backend.submit(self._close_in_steps(plan))
        else:
            plan.guards = list(guards.items())
            self._backend.submit(GuardedWrite(plan.guards, plan.puts, plan.deletes, session_id, plan))
        return None

    def _close_in_steps(self, plan: Plan) -> GuardedWrite:
        """Returns the write that closes a session with more ephemerals than one transaction can delete.

        The write clears the session's password, so that no client can resume it. Revoking the lease then deletes all
        its keys in one revision, and the replica is updated from that revision's events. The parents' pzxid is repaired
        afterwards, and stays stale if every server dies first.
        """
        session_key = plan.session_key
        assert session_key is not None
        plan.changes = []
        record = self._overlay.replica.sessions[plan.session_id]
        closing = encode_session(b"", record.timeout_ms, record.bridge)
        puts = [(session_key, closing, plan.session_id)]
        plan.guards = [self._guard(session_key)]
        return GuardedWrite(plan.guards, puts, [], plan.session_id, plan, plan.session_id)

    def obstacle_at(self, key: bytes) -> Obstacle | None:
        """Returns the conflict with the plan in flight that writes `key`, or None if there is no such plan."""
        holder = self._writers.get(key)
        return None if holder is None else Obstacle(holder, key)

    def wait_behind(self, obstacle: Obstacle, plan: Plan, write: PendingWrite) -> None:
        """Queues `write`, which gets `refused` and then `plan_again` once the conflicting plan is decided."""
        by_key = self._waiters.get(obstacle.plan.seq)
        if by_key is None:
            by_key = self._waiters[obstacle.plan.seq] = {}
        waiters = by_key.get(obstacle.key)
        if waiters is None:
            waiters = by_key[obstacle.key] = deque()
        waiters.append(_Waiter(plan, write))

    def confirm(self, write: PendingWrite) -> bool:
        return self.confirm_codes(write, ())

    def confirm_codes(self, write: PendingWrite, codes: Sequence[int]) -> bool:
        """Like `confirm`, for a reply with these error codes. They decide whether the children keys need guards too."""
        replica = self._overlay.replica
        paths = self._overlay.take_reads()
        self._overlay.clear()  # I1
        if not paths or self._is_fresh:
            self._is_fresh = False
            return True
        counts_matter = NOT_EMPTY in codes
        if NODE_EXISTS in codes:
            for path in paths:
                # A sequential name depends on the parent's count of created children.
                counts_matter = counts_matter or path[-_SEQUENCE_DIGITS:].isdigit()
        guards: list[tuple[bytes, int]] = []
        for path in paths:
            guards.append(self._guard(self._keyspace.znode_key(path)))
            if counts_matter:
                guards.append(self._guard(self._keyspace.children_key(path)))
        if NOT_EMPTY in codes:
            # An expiring lease deletes children without touching the children key, so one child is guarded too.
            for path in paths:
                znode = replica.znodes.get(path)
                if znode is not None and znode.children is not None:
                    name = min(islice(znode.children, _CHILDREN_SCANNED_MAX))
                    guards.append(self._guard(self._keyspace.znode_key(f"{path.rstrip('/')}/{name}")))
        self._check_view(write, guards, is_outdated=False)
        return False

    def _check_view(self, write: PendingWrite, guards: list[tuple[bytes, int]], is_outdated: bool) -> None:
        token = _ViewCheck(self, write, guards, self._overlay.replica.zxid, is_outdated)
        check = GuardedWrite(guards, [], [], 0, token)
        if len(guards) > self._backend.operations_max or check.size() > VIEW_CHECK_BYTES_MAX:
            self._backend.request_barrier(_Barrier(self, write))
        else:
            self._backend.submit(check)

    def view_check_failed(self, write: PendingWrite, guards: list[tuple[bytes, int]], view: int) -> None:
        """Handles a failed check of a reply's guards, once the replica has reached the revision at which it failed."""
        unchanged = self._unchanged(guards, view)
        if not unchanged:
            self.answer_fresh(write)
        elif len(unchanged) < len(guards):
            self._check_view(write, unchanged, is_outdated=True)
        else:
            self.reload(_UNEXPLAINED_LOSS)
            self._backend.request_barrier(_Barrier(self, write))

    def add_session_waiter(self, session_id: int, write: PendingWrite) -> bool:
        newest = self._newest.get(session_id)
        if newest is None:
            return True
        self.wait_behind(Obstacle(newest, b""), _NO_PLAN, write)
        return False

    def answer_fresh(self, write: PendingWrite) -> None:
        """Recomputes a reply and sends it without a check. The replica must be at least as recent as the request."""
        write.refused(_NO_PLAN)
        self._is_fresh = True
        write.plan_again()
        self._is_fresh = False

    def discard_planning(self) -> None:
        """Discards the changes and the recorded reads of the last planning step."""
        self._overlay.take_reads()
        self._overlay.clear()  # I1

    # Called by the feed, which receives the store's notifications

    def key_revisions(self) -> KeyRevisions:
        """Returns the table from which transactions take their compares. The feed keeps it current."""
        return self._revisions

    def reload(self, reason: str) -> None:
        """Reloads the tree, because the replica may have missed events."""
        self._backend.reload(reason)

    def plan_applied(self, plan: Plan) -> None:
        # A close in steps has no changes left: the replica has received them as events.
        if plan.changes or plan.opcode != opcodes.CLOSE_SESSION:
            self._revisions.record_write(plan.puts, plan.deletes, self._overlay.replica.zxid)
        self._forget(plan)

    def notify_applied(self, plan: Plan) -> None:
        plan.write.applied(plan)
        self._wake(plan)

    def plan_refused(self, plan: Plan, reason: str, revision: int) -> None:
        self._forget(plan)
        if reason == REFUSED_RACE and len(self._unchanged(plan.guards, plan.view)) == len(plan.guards):
            self.reload(_UNEXPLAINED_LOSS)
        plan.write.refused(plan)
        plan.write.plan_again()
        self._wake(plan)

    def plan_dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self._forget(plan)
        plan.write.dropped(plan, reason, had_no_effect)
        self._wake(plan)

    # Guards and conflicts

    def _guards_of(self, plan: Plan) -> dict[bytes, int]:
        """Returns the expected mod_revision of each key that the plan has read or will write."""
        keyspace = self._keyspace
        revisions = self._revisions
        guards: dict[bytes, int] = {}
        session_key = plan.session_key
        if session_key is not None:
            guards[session_key] = revisions.revision_of(session_key)
        for key, _, _ in plan.puts:
            guards[key] = revisions.revision_of(key)
        for key in plan.deletes:
            guards[key] = revisions.revision_of(key)
        reads = self._overlay.take_reads()
        if plan.opcode == opcodes.CLOSE_SESSION:
            # No further guards are needed: an ephemeral has no children, and its parent exists as long as it does.
            return guards
        for path in reads:
            key = keyspace.znode_key(path)
            guards[key] = revisions.revision_of(key)
        for change in plan.changes:
            # Not `plan.deletes`: a multi that deletes a znode and creates it again only puts its key.
            if isinstance(change, ZnodeDeleted):
                znode = self._overlay.replica.znodes.get(change.path)
                if znode is not None and not is_session_owner(znode.owner):
                    # The znode must not have gained a child meanwhile. An ephemeral cannot have one.
                    key = keyspace.children_key(change.path)
                    guards[key] = revisions.revision_of(key)
        return guards

    def _guard(self, key: bytes) -> tuple[bytes, int]:
        return key, self._revisions.revision_of(key)

    def _unchanged(self, guards: list[tuple[bytes, int]], view: int) -> list[tuple[bytes, int]]:
        """Returns the guards whose keys have certainly not changed in the replica since its zxid was `view`."""
        return [
            (key, revision) for key, revision in guards if not self._revisions.may_have_changed(key, revision, view)
        ]

    def _obstacle_to(self, plan: Plan, guards: dict[bytes, int]) -> Obstacle | None:
        writers = self._writers
        if writers:
            for key in guards:
                holder = writers.get(key)
                if holder is not None:
                    return Obstacle(holder, key)  # I2
        if plan.opcode == opcodes.CLOSE_SESSION:
            newest = self._newest.get(plan.session_id)
            if newest is not None:
                return Obstacle(newest, b"")  # I3
        return None

    def _forget(self, plan: Plan) -> None:
        self._in_flight_count -= 1
        self.decided_sequence += 1
        for key, _, _ in plan.puts:
            del self._writers[key]
        for key in plan.deletes:
            del self._writers[key]
        if self._newest.get(plan.session_id) is plan:
            del self._newest[plan.session_id]

    def _wake(self, plan: Plan) -> None:
        """Plans again, in order, the requests that waited for a decided plan.

        As soon as one of them writes the contested key, the rest wait for that one, ahead of any later requests.
        """
        by_key = self._waiters.pop(plan.seq, None)
        if by_key is None:
            return
        for key, waiters in by_key.items():
            while waiters:
                holder = self._writers.get(key)
                if holder is not None:
                    behind = self._waiters.setdefault(holder.seq, {})
                    waiters.extend(behind.get(key, ()))
                    behind[key] = waiters
                    break
                waiter = waiters.popleft()
                waiter.write.refused(waiter.plan)
                waiter.write.plan_again()


_NO_PLAN: Final = Plan(opcodes.ERROR, 0, None, [], [], [], [])
"""The empty plan that is passed to the callbacks of a request without a plan of its own."""
