"""Commits writes to an external etcd with optimistic concurrency, so that any number of servers can write.

A request becomes a plan: the etcd operations for one ZooKeeper write. The plan is computed from the in-memory tree
alone, ignoring writes in flight. Its transaction succeeds only if each key that the plan reads or writes still has the
mod_revision that this server last saw (`keyspace.revisions`). These compares are the plan's guards. A conflict with
another server therefore fails only one plan. Its request is planned again once the in-memory tree has caught up.

Below, n/a is the key of the znode /a, and c/a is the key that changes with the children of /a:

    the tree is at revision 41, and plan 1, which writes c/a, is in flight
    plan 2 reads n/a and n/a/b, writes c/a    waits, because plan 1 is about to change a key that it depends on
    plan 3 reads and writes n/d               is sent at once, possibly in one transaction with plan 1

A plan could build on a plan in flight by comparing each key's `version`, which is predictable, unlike its mod_revision.
That is not done, for three reasons:
1. If the first plan fails, all plans built on it fail too. Two servers that create children of one parent would keep
   discarding each other's whole pipelines.
2. gRPC calls are unordered, so a dependent transaction may overtake the first and fail even without another server. In
   a trial with 16 parents, most transactions failed that way.
3. It would save only one round trip for consecutive writes to one key. All other writes already share transactions.

Guards also fail if this server has missed a watch event. To detect that, the server waits until it has applied the
revision at which the transaction failed. If it has still seen no change to any guarded key, an event was missed, and
the server reloads the tree.

Invariants:
1. The overlay, which holds uncommitted changes and records which znodes are read, is empty between two requests.
2. No plan reads or writes a key that a plan in flight writes. A plan may write a key that an older plan reads. The
   older plan may then fail, which costs it a round trip.
3. A session's close waits for the results of the session's other writes, so that the close sees all ephemerals.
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
"""The maximum number of keys that one transaction changes to close a session, unless etcd's limit is lower.

A session with more keys is closed by revoking its lease.
"""
VIEW_CHECK_BYTES_MAX: Final = 64 << 10
"""The size limit, in bytes, of the etcd compares that check whether a reply was computed from current data.

A reply that would need larger compares waits for a linearizable read instead.
"""
_CHILDREN_SCANNED_MAX: Final = 100
_SEQUENCE_DIGITS: Final = 10
_UNEXPLAINED_LOSS: Final = "a transaction's compares failed, though the watch reported no change of their keys"
CREATES: Final = frozenset({opcodes.CREATE, opcodes.CREATE2, opcodes.CREATE_CONTAINER, opcodes.CREATE_TTL})
"""The opcodes that create a znode.

In each such request the first field is the path, and the first put of the transaction is the new znode.
"""


@final
class Obstacle:
    """The reason why a new write must wait: an earlier write in flight (`plan`) changes a `key` that the new one needs.

    An empty `key` means that the new write waits for the earlier writes of its own session, of which `plan` is the
    last.
    """

    __slots__ = ("key", "plan")

    def __init__(self, plan: Plan, key: bytes) -> None:
        self.plan: Final = plan
        self.key: Final = key


@final
class _Waiter:
    """A request that will be retried once a conflicting write in flight has a result."""

    __slots__ = ("plan", "write")

    def __init__(self, plan: Plan, write: PendingWrite) -> None:
        self.plan: Final = plan
        self.write: Final = write


@final
class _ViewCheck(ViewToken):
    """A callback that holds back a reply, such as an error, until etcd confirms that the reply is not stale.

    It is used for requests that write nothing. `guards` lists the keys that the request read, each with the
    mod_revision that etcd must still have.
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
            # An earlier check failed, and this one covered only the keys that had not changed. The new reply is not
            # checked again, because checks of a busy key might fail forever.
            self._committer.answer_fresh(self._write)
        else:
            self._write.applied(_NO_PLAN)

    def view_changed(self) -> None:
        self._committer.view_check_failed(self._write, self._guards, self._view)

    def view_lost(self, reason: str, is_refused: bool) -> None:
        self._write.dropped(_NO_PLAN, reason, is_refused)


@final
class _Barrier(BarrierToken):
    """A callback that recomputes and sends a reply once a linearizable read has brought the in-memory tree up to date.

    It is used when a transaction's compares cannot show whether the reply is stale.
    """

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
    """Submits writes to etcd as conditional transactions, and delays a write that conflicts with a write in flight.

    `overlay` must record which znodes each request reads, because the transaction's compares are derived from them.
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
        """Starts to accept writes. Call it once the tree is loaded and etcd is reachable."""
        self._is_open = True

    def close(self) -> None:
        """Stops accepting writes, because etcd is unreachable."""
        self._is_open = False

    def submit(self, plan: Plan, write: PendingWrite) -> None:
        """Submits the write `plan`, unless it conflicts with a write in flight.

        After a conflict, the request is retried later, through calls of `write.refused` and `write.plan_again`.
        """
        obstacle = self.submit_if_free(plan, write)
        if obstacle is not None:
            self.wait_behind(obstacle, plan, write)

    def submit_if_free(self, plan: Plan, write: PendingWrite) -> Obstacle | None:
        """Submits the write `plan` and returns None. If a write in flight conflicts, returns that conflict instead."""
        guards = self._guards_of(plan)
        self._overlay.clear()  # invariant 1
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

        The close takes three steps:
        1. This write clears the session's password, so that no client can resume the session.
        2. The session's lease is revoked, which deletes its keys in one revision. The watch events of that revision
           update the in-memory tree.
        3. Another write updates the pzxid of the ephemerals' parents. If all servers die first, the pzxid stays stale.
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
        """Returns an `Obstacle` that names the write in flight that changes `key`, or None if no write changes it."""
        holder = self._writers.get(key)
        return None if holder is None else Obstacle(holder, key)

    def wait_behind(self, obstacle: Obstacle, plan: Plan, write: PendingWrite) -> None:
        """Delays a request until the conflicting write in `obstacle` has a result.

        The request is then retried, through calls of `write.refused` and `write.plan_again`.
        """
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
        """Returns True if a reply with these error codes may be sent at once.

        Otherwise etcd first checks that the znodes read for the reply are unchanged, and the callback `write` gets the
        result. For errors that depend on a znode's children, such as NOT_EMPTY, the check covers the children too.
        """
        replica = self._overlay.replica
        paths = self._overlay.take_reads()
        self._overlay.clear()  # invariant 1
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
        """Recomputes a reply, now or later, after etcd has found that a key read for the reply has changed.

        `guards` holds the checked keys with their expected mod_revisions, and `view` is this server's zxid when it sent
        the check. Call this method only after the in-memory tree has reached the revision of the failed check.
        """
        # etcd does not report which key changed. The reply is recomputed only once every key is known to be current:
        # either this server has seen the key change, or etcd confirms it in another check.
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
        """Recomputes a reply from the in-memory tree and sends it, without asking etcd to verify it.

        The caller must know that the znodes involved include every change committed before the request arrived.
        """
        write.refused(_NO_PLAN)
        self._is_fresh = True
        write.plan_again()
        self._is_fresh = False

    def discard_planning(self) -> None:
        """Discards the uncommitted changes and the recorded reads of the request that was validated last."""
        self._overlay.take_reads()
        self._overlay.clear()  # invariant 1

    # Called by the server when the store reports a result

    def key_revisions(self) -> KeyRevisions:
        """Returns the table of each key's last seen mod_revision, from which transactions take their compares.

        The caller must record the changes made by other servers in this table.
        """
        return self._revisions

    def reload(self, reason: str) -> None:
        """Reloads the in-memory tree from etcd, because this server may have missed watch events."""
        self._backend.reload(reason)

    def plan_applied(self, plan: Plan) -> None:
        # A session that was closed by revoking its lease has no changes left: they arrived as events.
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
        """Returns the expected mod_revision of each key that this write has read or will change."""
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
        """Returns the (key, mod_revision) pairs for the keys that this server has not seen change since zxid `view`."""
        return [
            (key, revision) for key, revision in guards if not self._revisions.may_have_changed(key, revision, view)
        ]

    def _obstacle_to(self, plan: Plan, guards: dict[bytes, int]) -> Obstacle | None:
        writers = self._writers
        if writers:
            for key in guards:
                holder = writers.get(key)
                if holder is not None:
                    return Obstacle(holder, key)  # invariant 2
        if plan.opcode == opcodes.CLOSE_SESSION:
            newest = self._newest.get(plan.session_id)
            if newest is not None:
                return Obstacle(newest, b"")  # invariant 3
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
        """Retries, in order, the requests that were waiting because they conflicted with the write `plan`.

        A retried request may write the same key again. The other requests for that key then wait for this new write,
        and keep their position in the queue.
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
"""A placeholder without operations, passed to the callbacks of a request that writes nothing."""
