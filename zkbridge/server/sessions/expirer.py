"""The end of sessions that nobody asked for, and what it leaves to be written down: a duty of the writer.

A session that was silent for too long is closed by one planned write: all its ephemerals, their parents' children keys
and its key in one revision. `large_sessions` has the exception.

Invariants:
1. The lease of a session whose close is planned is revoked after that transaction.
2. A close that was not written is tried again, until the replica shows that the session is over, another bridge is the
   writer, or another one ends the session: its client has come back there.
3. A write that had to wait for another one, or lost a race, is planned anew when its turn comes, as clients' are. With
   the next tick it would find others before it again, and of many that write one parent one would go in a tick.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from itertools import islice
from typing import Final, final

from zkbridge import opcodes
from zkbridge.backend.external.interface import as_shared
from zkbridge.backend.interface import Backend
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import STALL, PendingWrite, Plan, server_context
from zkbridge.plan.session import plan_close_session, plan_settle_parents
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.ensemble.lease_close import LargeSessions
from zkbridge.server.writer.role import WriterTask
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.changes import CreatedCountSet
from zkbridge.tree.overlay import Overlay

SETTLED_AT_ONCE: Final = 5
"""Parents in one write, each of which may cost three compares, where the least that an etcd takes is 16."""
SETTLEMENTS_MAX: Final = 10
"""Such writes at a time."""
BULK_PARENTS_MAX: Final = 5_000
"""Parents in one write to a store of our own. The next write follows when it is applied."""
BULK_LENGTH_MAX: Final = 1024 * 1024
"""The characters of their paths, past which no other is added."""


@final
class SessionExpirer(WriterTask):
    """`expired_count`: sessions that were silent for too long, since the start."""

    def __init__(
        self,
        backend: Backend,
        committer: Committer,
        overlay: Overlay,
        table: SessionTable,
        owners: SessionOwners,
        keyspace: Keyspace,
        tick_ms: int,
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._table: Final = table
        self._owners: Final = owners
        self._keyspace: Final = keyspace
        self._tick_ms: Final = tick_ms
        self._is_writer = False
        self._unwritten: Final[dict[int, None]] = {}
        self._unsettled: Final[dict[str, None]] = {}
        self._settlement: Final = _Settlement(self)
        self.large: Final = LargeSessions(backend, committer, overlay, self._settlement)
        self._is_store_shared: Final = as_shared(backend) is not None
        self.expired_count = 0

    # The role

    def writer_began(self) -> None:
        """What another writer had begun is found again: the table knows it."""
        self._is_writer = True

    def writer_ended(self) -> None:
        self._is_writer = False
        for session_id in list(self._unwritten):
            self._table.reopened(session_id, monotonic_ms())
        self._unwritten.clear()
        self.large.writer_ended()

    async def serve(self) -> None:
        """Polls the expiry queue twice a tick, as it asks for."""
        pause_s = self._tick_ms / 2000
        while True:
            await asyncio.sleep(pause_s)
            if self._is_writer:
                self.expire(monotonic_ms())
                self.settle()

    # Sessions

    def session_closed(self, session_id: int) -> None:
        """The replica shows that it is over."""
        self._unwritten.pop(session_id, None)
        self.large.session_closed(session_id)
        if self._is_writer:
            self._backend.revoke_lease(session_id)  # I1

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        """The store's backstop has run out for these. Sessions end by the table's word all the same: a client may have
        come back with a longer timeout than its lease was granted for."""
        return [lease_id for lease_id in lease_ids if self._table.get(lease_id) is not None]

    def expire(self, now_ms: int) -> None:
        """Closes the sessions that were silent for too long. What is too much for one turn waits for the next look."""
        for session in self._table.expired(now_ms, self._backend.expiry_delay_ms()):
            if self._ends(session.session_id):
                self.expired_count += 1
                self._unwritten[session.session_id] = None
            else:
                self._table.reopened(session.session_id, now_ms)
        planned_share = 0.0
        for session_id in list(self._unwritten):
            share = min(self.large.share_of(session_id), 1.0)
            if planned_share + share <= 1:
                planned_share += share
                self.write_close(session_id)

    def _ends(self, session_id: int) -> bool:
        """Whether that is for this bridge to do."""
        record = self._overlay.replica.sessions.get(session_id)
        return record is None or self._owners.ends(record.bridge)

    def write_close(self, session_id: int) -> None:
        """Closes the session if that is still to be done."""
        # Asked for each: a store that takes no writes drops the first at once, and nothing may follow it.
        if session_id not in self._unwritten or not self._committer.can_submit:
            return
        if not self._ends(session_id):  # I2
            del self._unwritten[session_id]
            self._table.reopened(session_id, monotonic_ms())
            return
        if self.large.revoke_if_large(session_id):
            return
        plan = plan_close_session(session_id, self._overlay, server_context(self._keyspace, wall_ms()))
        if isinstance(plan, Plan):
            del self._unwritten[session_id]
            self._committer.submit(plan, _Close(self, session_id))
        else:
            # Another plan in flight closes it, and may come to nothing.
            self._committer.forget_view()

    def bridges_changed(self, live: frozenset[str]) -> None:
        """The sessions of those that are gone have a whole timeout to come to another bridge."""
        gone = self._owners.see(live)
        if gone:
            now_ms = monotonic_ms()
            for record in self._overlay.replica.sessions.values():
                if record.bridge in gone:
                    self._table.changed(record.session_id, record.timeout_ms, record.password, now_ms)

    def client_left(self, session_id: int) -> None:
        """It had asked for the end of its session, and did not wait until that was planned."""
        if self._is_writer and self._table.closing(session_id) is not None:
            self._unwritten[session_id] = None
            self.write_close(session_id)

    def close_failed(self, plan: Plan) -> None:
        """If it was the close of a session, it is tried again: closing one twice does no harm. Where another bridge
        writes by now, the session lives on: its client may have come back there."""
        if plan.opcode != opcodes.CLOSE_SESSION or self._table.get(plan.session_id) is None:
            return
        if self._is_writer:
            self._unwritten[plan.session_id] = None  # I2
        else:
            self._table.reopened(plan.session_id, monotonic_ms())

    # Parents

    def settle_later(self, parents: Sequence[str]) -> None:
        """A lease ended by itself and took children of these along; their pzxid has to be written down."""
        self._unsettled.update(dict.fromkeys(parents))

    def settle(self) -> None:
        """Writes down what `settle_later` was told, once no plan in flight concerns it."""
        for _ in range(SETTLEMENTS_MAX if self._is_store_shared else 1):
            if not self._unsettled or not self._committer.can_submit:
                break
            paths = list(islice(self._unsettled, SETTLED_AT_ONCE)) if self._is_store_shared else self._next_bulk()
            plan = plan_settle_parents(paths, self._overlay, server_context(self._keyspace, wall_ms()))
            if plan == STALL:
                break
            for path in paths:
                del self._unsettled[path]
            if isinstance(plan, Plan):
                self._committer.submit(plan, self._settlement)
            else:
                self._committer.forget_view()

    def _next_bulk(self) -> list[str]:
        """A parent that a plan in flight concerns is left for later, so that it does not hold up the others."""
        paths: list[str] = []
        length = 0
        for path in self._unsettled:
            if len(paths) == BULK_PARENTS_MAX or length > BULK_LENGTH_MAX:
                break
            if not self._overlay.is_pending(path):
                paths.append(path)
                length += len(path)
        return paths

    def settle_next(self) -> None:
        """A write of parents was applied. On a store of our own the next one does not wait for a tick."""
        if not self._is_store_shared:
            self.settle()

    def settle_again(self, plan: Plan) -> None:
        """Whoever was in its way has written one of the parents, and the others wait still."""
        znodes = self._overlay.replica.znodes
        for change in plan.changes:
            if isinstance(change, CreatedCountSet):
                znode = znodes.get(change.path)
                if znode is not None and znode.pzxid == change.pzxid:
                    self._unsettled[change.path] = None

    def plan_seen(self, plan: Plan) -> None:
        """The writer of another bridge has applied a plan: what it has settled is settled."""
        if plan.opcode == opcodes.SETTLE_PARENTS:
            for change in plan.changes:
                if isinstance(change, CreatedCountSet):
                    self._unsettled.pop(change.path, None)


@final
class _Close(PendingWrite):
    """The end of a session that nobody asked for, or whose client has not waited for it."""

    __slots__ = ("_closer", "_session_id")

    def __init__(self, closer: SessionExpirer, session_id: int) -> None:
        self._closer: Final = closer
        self._session_id: Final = session_id

    def applied(self, plan: Plan) -> None:
        pass

    def refused(self, plan: Plan) -> None:
        self._closer.close_failed(plan)

    def plan_again(self) -> None:
        self._closer.write_close(self._session_id)  # I3

    def dropped(self, plan: Plan, reason: str, is_decided: bool) -> None:
        self._closer.close_failed(plan)


@final
class _Settlement(PendingWrite):
    """Parents that are written down: best effort."""

    __slots__ = ("_closer",)

    def __init__(self, closer: SessionExpirer) -> None:
        self._closer: Final = closer

    def applied(self, plan: Plan) -> None:
        self._closer.settle_next()

    def refused(self, plan: Plan) -> None:
        self._closer.settle_again(plan)

    def plan_again(self) -> None:
        self._closer.settle()  # I3

    def dropped(self, plan: Plan, reason: str, is_decided: bool) -> None:
        pass
