"""Expires sessions, and closes the sessions whose clients sent closeSession and disconnected at once.

In an ensemble, only the leader does this work. One transaction closes a session: it deletes the ephemerals and the
session's key, and updates the parent znodes. A `ClosePolicy` may end a session with very many ephemerals by revoking
its etcd lease instead.

Invariants:
1. A session's lease is revoked after the transaction that closes the session.
2. A failed close is retried until the session has ended or another server is responsible for expiring it. That server
   is a new leader, or the server to which the client has reconnected.
3. A close that conflicted with another write is retried at once, like a client's write. Otherwise, sessions with
   ephemerals under the same parent would close at a rate of only one per tick.
"""

from __future__ import annotations

from typing import Final, final

from zkbridge import opcodes
from zkbridge.backend.interface import Backend
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import PendingWrite, Plan, server_context
from zkbridge.plan.session import plan_close_session
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.sessions.close_policy import ClosePolicy
from zkbridge.server.writer.role import WriterTask
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.overlay import Overlay


@final
class SessionExpirer(WriterTask):
    """Closes the sessions that have expired, or whose client disconnected right after sending closeSession.

    A close that fails is retried. `expired_count` is the number of sessions that this server has expired since startup.
    """

    def __init__(
        self,
        *,
        backend: Backend,
        committer: Committer,
        overlay: Overlay,
        table: SessionTable,
        owners: SessionOwners,
        keyspace: Keyspace,
        policy: ClosePolicy,
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._table: Final = table
        self._owners: Final = owners
        self._keyspace: Final = keyspace
        self._policy: Final = policy
        self.is_writer = False
        self._to_close: Final[dict[int, None]] = {}
        """The ids of the sessions that have to be closed, and whose close is not submitted to the store yet."""
        self.expired_count = 0

    # The role

    def writer_began(self) -> None:
        """Starts expiring sessions, including any that the previous leader failed to close."""
        self.is_writer = True

    def writer_ended(self) -> None:
        self.is_writer = False
        for session_id in list(self._to_close):
            self._table.reopened(session_id, monotonic_ms())
        self._to_close.clear()
        self._policy.writer_ended()

    # Sessions

    def session_closed(self, session_id: int) -> None:
        """Forgets a session that has ended, and revokes its etcd lease. A follower leaves the lease to the leader."""
        self._to_close.pop(session_id, None)
        self._policy.session_closed(session_id)
        if self.is_writer:
            self._backend.revoke_lease(session_id)  # invariant 1

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        """Given the ids of expired etcd leases, returns those that the store must keep because their sessions are open.

        A session's timeout can be longer than its lease's TTL, if the client negotiated a new timeout on reconnecting.
        So a running server ends sessions only by their timeouts.
        """
        return [lease_id for lease_id in lease_ids if self._table.get(lease_id) is not None]

    def expire(self, now_ms: int) -> None:
        """Closes the sessions that have timed out.

        In an ensemble, one call deletes a limited number of ephemerals, so some sessions may be left for the next call.
        """
        for session in self._table.expired(now_ms, self._backend.expiry_delay_ms()):
            if self._is_responsible(session.session_id):
                self.expired_count += 1
                self._to_close[session.session_id] = None
            else:
                self._table.reopened(session.session_id, now_ms)
        planned_share = 0.0
        for session_id in list(self._to_close):
            share = min(self._policy.close_cost(session_id), 1.0)
            if planned_share + share <= 1:
                planned_share += share
                self.write_close(session_id)

    def _is_responsible(self, session_id: int) -> bool:
        """Returns whether this server is responsible for expiring the session."""
        record = self._overlay.replica.sessions.get(session_id)
        return record is None or self._owners.is_responsible_for(record.bridge)

    def write_close(self, session_id: int) -> None:
        """Submits the transaction that closes the session, if the session still has to be closed."""
        # This is checked for each close: a store that accepts no writes drops the first at once, and none may follow.
        if session_id not in self._to_close or not self._committer.can_submit:
            return
        if not self._is_responsible(session_id):  # invariant 2
            del self._to_close[session_id]
            self._table.reopened(session_id, monotonic_ms())
            return
        if self._policy.revoke_if_large(session_id):
            return
        plan = plan_close_session(session_id, self._overlay, server_context(self._keyspace, wall_ms()))
        if isinstance(plan, Plan):
            del self._to_close[session_id]
            self._committer.submit(plan, _Close(self, session_id))
        else:
            # Another plan in flight closes the session, but that plan may fail.
            self._committer.discard_planning()

    def bridges_changed(self, live: frozenset[str]) -> None:
        """Called when the set of running servers changes. `live` has the names of those servers.

        Restarts the timeout of each session whose server has died, so that the client has time to reconnect elsewhere.
        """
        gone = self._owners.update_live(live)
        if gone:
            now_ms = monotonic_ms()
            for record in self._overlay.replica.sessions.values():
                if record.bridge in gone:
                    self._table.changed(record.session_id, record.timeout_ms, record.password, now_ms)

    def client_left(self, session_id: int) -> None:
        """Closes a session whose client sent closeSession and disconnected before the request was submitted."""
        if self.is_writer and self._table.closing(session_id) is not None:
            self._to_close[session_id] = None
            self.write_close(session_id)

    def close_failed(self, plan: Plan) -> None:
        """Called with a write (`plan`) that has failed. If the write was to close a session, schedules a retry."""
        if plan.opcode != opcodes.CLOSE_SESSION or self._table.get(plan.session_id) is None:
            return
        if self.is_writer:
            # The retry is safe, because closing a session twice does no harm.
            self._to_close[plan.session_id] = None  # invariant 2
        else:
            # A former leader does not retry, since the client may have reconnected elsewhere.
            self._table.reopened(plan.session_id, monotonic_ms())


@final
class _Close(PendingWrite):
    """A callback that retries a session's close if the write fails. No client waits for the result."""

    __slots__ = ("_expirer", "_session_id")

    def __init__(self, expirer: SessionExpirer, session_id: int) -> None:
        self._expirer: Final = expirer
        self._session_id: Final = session_id

    def applied(self, plan: Plan) -> None:
        pass

    def refused(self, plan: Plan) -> None:
        self._expirer.close_failed(plan)

    def plan_again(self) -> None:
        self._expirer.write_close(self._session_id)  # invariant 3

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self._expirer.close_failed(plan)
