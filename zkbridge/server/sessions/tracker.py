"""Connects clients to their sessions, and keeps the in-memory session table consistent with the store.

In the store, a session is an etcd lease and a key with the same id. Normally the `expirer` module ends an inactive
session. The lease is the fallback: it is renewed only when the client sends data, so it expires if all servers are down
or this server loses track of the session.

Invariant: a session is opened, moved or ended when this server applies the store's revision, never before.
"""

from __future__ import annotations

import asyncio
import os
from typing import Final, final

import structlog

from zkbridge.commit.committer import Committer
from zkbridge.errors import ClientSentAway, ProtocolError
from zkbridge.jute.records import ConnectRequest
from zkbridge.jute.wire import JuteError
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import IGNORE_OUTCOME, PendingWrite, Plan, PlanContext, server_context
from zkbridge.plan.session import plan_change_session
from zkbridge.protocol.replies import PASSWORD_BYTES, encode_connect_response, encode_session_expired
from zkbridge.server.availability import Availability
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.connection.connection import Connection
from zkbridge.server.plan_rules import PlanRules
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.sessions.log import SessionLog
from zkbridge.server.sessions.moves import ReconnectingClient
from zkbridge.server.sessions.opener import SessionApplicant, SessionOpener
from zkbridge.server.sessions.touches import TouchReporter
from zkbridge.sessions.expiry import Session
from zkbridge.sessions.ids import SessionIds
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.changes import Change, SessionChanged, SessionClosed, SessionOpened, ZnodeDeleted
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica

_log = structlog.get_logger()


@final
class SessionTracker(SessionApplicant):
    """Handles connect requests, records client activity, and applies the store's changes to the session table."""

    def __init__(
        self,
        *,
        opener: SessionOpener,
        touches: TouchReporter,
        committer: Committer,
        overlay: Overlay,
        replica: Replica,
        table: SessionTable,
        expirer: SessionExpirer,
        owners: SessionOwners,
        availability: Availability,
        keyspace: Keyspace,
        tick_ms: int,
        session_ids: SessionIds,
        rules: PlanRules,
    ) -> None:
        self._opener: Final = opener
        self._touches: Final = touches
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._replica: Final = replica
        self._table: Final = table
        self._expirer: Final = expirer
        self._owners: Final = owners
        self._availability: Final = availability
        self._keyspace: Final = keyspace
        self._tick_ms: Final = tick_ms
        self._rules: Final = rules
        self._ids = session_ids
        self.log: Final = SessionLog()
        self._opening: dict[int, tuple[Connection, bool]] = {}

    # Handshake

    def connect(self, client: Connection, frame: bytes, can_write: bool) -> None:
        """Handles a connect request. Raises ProtocolError if the connection has to be closed without a reply."""
        try:
            request = ConnectRequest.decode(frame)
        except JuteError as error:
            raise ProtocolError(f"connect request: {error}") from error
        is_read_only = self._availability.is_read_only and request.read_only is True
        reason = self._availability.reason or self._availability.new_connections_reason
        if reason and not is_read_only:
            raise ClientSentAway(reason)
        if request.last_zxid_seen > self._replica.zxid:
            raise ClientSentAway(
                f"client has seen zxid {request.last_zxid_seen:#x}, this server is at {self._replica.zxid:#x}: "
                "it must try another server"
            )
        if is_read_only:
            client.mark_read_only()
            self._serve_read_only(client, request)
        elif self._touches.silence_ms() >= self._table.negotiate(request.time_out):
            raise ClientSentAway("the leader has acknowledged no session report for a whole session timeout")
        elif request.session_id == 0:
            if not (can_write and self._opener.can_open):
                raise ClientSentAway("no session can be opened while the store refuses writes")
            self._open(client, request)
        else:
            self._opener.move_here(ReconnectingClient(self, client, request))

    def _open(self, client: Connection, request: ConnectRequest) -> None:
        session_id = self._ids.next_id()
        timeout_ms = self._table.negotiate(request.time_out)
        password = os.urandom(PASSWORD_BYTES)
        self._opening[session_id] = (client, request.read_only is not None)
        self._opener.open(self, session_id, timeout_ms, password)

    def _serve_read_only(self, client: Connection, request: ConnectRequest) -> None:
        """Connects a read-only client while there is no quorum.

        A new session exists only in this server's memory, and ends with its connection. Unlike in ZooKeeper, the client
        may also resume a regular session. The servers that have a quorum may still expire that session.
        """
        if request.session_id != 0:
            self.attach_here(client, request)
            return
        session = Session(self._ids.next_id(), self._table.negotiate(request.time_out), os.urandom(PASSWORD_BYTES))
        session.mark_never_expiring()
        self._establish(client, session, with_read_only=True)

    def attach_here(self, client: Connection, request: ConnectRequest) -> None:
        with_read_only = request.read_only is not None
        attachment = self._table.attach(request.session_id, request.passwd, request.time_out, client, monotonic_ms())
        displaced = attachment.displaced
        if isinstance(displaced, Connection):
            displaced.abort()
        session = attachment.session
        if session is None:
            if isinstance(displaced, Connection):
                self.log.disconnected(request.session_id, displaced.peer)
            self.log.reattach_refused(request.session_id, client.peer)
            client.send(encode_session_expired(with_read_only))
            client.half_close()
            return
        if attachment.timeout_changed and self._committer.can_submit:
            # Best effort: if it can't be written, the session still has its old timeout after a restart.
            context = server_context(self._keyspace, wall_ms())
            own = self._owners.own
            plan = plan_change_session(session.session_id, session.timeout_ms, self._overlay, context, own)
            if isinstance(plan, Plan):
                self._committer.submit(plan, IGNORE_OUTCOME)
        self._touches.touch(session.session_id)
        session.seen_from(client.peer_host, client.peer_port)
        self.log.reattached(session.session_id, session.peer, session.timeout_ms)
        # The reply waits for the writes of the previous connection. Otherwise the client might repeat one, such as the
        # create of a lock's ephemeral.
        answer = _Reattachment(self, client, session, with_read_only)
        if client.is_read_only or self._committer.add_session_waiter(session.session_id, answer):
            answer.send()

    def answer_reconnect(self, client: Connection, session: Session, with_read_only: bool) -> None:
        """Sends the connect response to a reconnecting client, unless the client has disconnected meanwhile."""
        if client.is_closing:
            self._table.detach(session.session_id, client)
        else:
            self._establish(client, session, with_read_only)

    def _establish(self, client: Connection, session: Session, with_read_only: bool) -> None:
        context = PlanContext(
            self._keyspace,
            session.session_id,
            client.credentials,
            wall_ms(),
            is_ttl_enabled=self._rules.is_ttl_enabled,
            enforces_quota=self._rules.enforces_quota,
            acl_schemes=self._rules.acl_schemes,
        )
        client.attach(session, context)
        client.send(
            encode_connect_response(
                session.timeout_ms, session.session_id, session.password, with_read_only, client.is_read_only
            )
        )
        client.established()

    def set_server_id(self, server_id: int) -> None:
        """Sets this server's id, which becomes the first byte of each new session id.

        With an external etcd, each server reserves a unique id in etcd at startup.
        """
        self._owners.set_own_name(str(server_id))
        self._ids = SessionIds(server_id, wall_ms())

    # Changes in the replica

    def restart_timeouts(self) -> None:
        """Restarts the timeout of every session."""
        now_ms = monotonic_ms()
        for record in self._replica.sessions.values():
            self._table.changed(record.session_id, record.timeout_ms, record.password, now_ms)

    def restored(self) -> None:
        """Adds the sessions that were loaded at startup to the session table, each with its full timeout."""
        self._touches.begin()
        now_ms = monotonic_ms()
        for record in self._replica.sessions.values():
            self._table.opened(record.session_id, record.timeout_ms, record.password, now_ms)

    def changes_applied(self, changes: list[Change]) -> None:
        """Updates the session table and the connections for the session changes of one applied revision."""
        for change in changes:
            if isinstance(change, SessionOpened):
                self._opened(change)
            elif isinstance(change, SessionClosed):
                self._closed(change.session_id, changes)
            elif isinstance(change, SessionChanged):
                self._table.changed(change.session_id, change.timeout_ms, change.password, monotonic_ms())
                if change.bridge != self._owners.own:
                    self._moved(change.session_id)

    def _opened(self, change: SessionOpened) -> None:
        client, with_read_only = self._opening.pop(change.session_id, (None, False))
        holder = client if client is not None and not client.is_closing else None
        session = self._table.opened(change.session_id, change.timeout_ms, change.password, monotonic_ms(), holder)
        if client is not None:
            session.seen_from(client.peer_host, client.peer_port)
        is_ours = change.bridge == self._owners.own
        if is_ours and not self.log.only_counts_opened():
            self.log.opened(change.session_id, session.peer, change.timeout_ms)
        if client is not None and holder is None:
            self.log.disconnected(change.session_id, session.peer)
        if holder is not None:
            self._touches.touch(change.session_id)
            self._establish(holder, session, with_read_only)

    def _moved(self, session_id: int) -> None:
        """Closes the connection of a session that has moved to another server.

        That connection's requests no longer take effect.
        """
        self._touches.forget(session_id)
        session = self._table.get(session_id)
        holder = None if session is None else session.take_holder()
        if isinstance(holder, Connection) and not holder.is_close_requested:
            self.log.disconnected(session_id, holder.peer)
            holder.abort()

    def _closed(self, session_id: int, changes: list[Change]) -> None:
        session = self._table.closed(session_id)
        self._touches.forget(session_id)
        self._expirer.session_closed(session_id)
        if session is None:
            return
        if session.has_expired:
            self.log.expired(session_id, session.peer, session.timeout_ms, _count_deleted(changes))
        elif session.peer and not self.log.only_counts_closed():
            self.log.closed(session_id, session.peer, _count_deleted(changes))
        holder = session.take_holder()
        # A client that sent closeSession gets its reply first. One whose session expired gets no packet.
        if isinstance(holder, Connection) and not holder.is_close_requested:
            holder.abort()

    # Liveness

    def knows(self, session_id: int) -> bool:
        """Returns whether the session is in the store. A session that was created in read-only mode is not."""
        return self._table.get(session_id) is not None

    def touch(self, session: Session, now_ms: int) -> None:
        """Records activity of the session's client."""
        self._table.touch(session, now_ms)
        self._touches.touch(session.session_id)

    def detach(self, client: Connection) -> None:
        """Detaches a closed connection from its session. The session stays open unless the client sent closeSession."""
        session_id = client.session_id
        if session_id and self._table.detach(session_id, client):
            self.log.disconnected(session_id, client.peer)
            if client.has_abandoned_close:
                self._expirer.client_left(session_id)
                self._opener.forward_close(session_id)

    # SessionApplicant

    def opening_failed(self, session_id: int) -> None:
        client, _ = self._opening.pop(session_id, (None, False))
        if client is not None:
            client.abort()

    async def serve(self) -> None:
        """Twice a tick, reports the active sessions to keep them alive, and logs the exceeded quotas."""
        pause_s = self._tick_ms / 2000
        while True:
            await asyncio.sleep(pause_s)
            self._touches.report()
            self._log_quotas()

    def _log_quotas(self) -> None:
        """Logs the quotas that were exceeded since the last call, with one line for each path and kind of limit."""
        for warning in self._replica.quotas.take_warnings():
            _log.warning(
                "quota_exceeded",
                path=warning.path,
                figure=warning.figure,
                value=warning.value,
                limit=warning.limit,
                is_hard=warning.is_hard,
                times=warning.times,
            )


def _count_deleted(changes: list[Change]) -> int:
    """Returns the number of ephemerals that a session's close has deleted."""
    return sum([isinstance(change, ZnodeDeleted) for change in changes])


@final
class _Reattachment(PendingWrite):
    """Delays the connect response to a reconnecting client until the session's earlier writes have finished."""

    __slots__ = ("_client", "_session", "_tracker", "_with_read_only")

    def __init__(self, tracker: SessionTracker, client: Connection, session: Session, with_read_only: bool) -> None:
        self._tracker: Final = tracker
        self._client: Final = client
        self._session: Final = session
        self._with_read_only: Final = with_read_only

    def send(self) -> None:
        self._tracker.answer_reconnect(self._client, self._session, self._with_read_only)

    def applied(self, plan: Plan) -> None:
        self.send()

    def refused(self, plan: Plan) -> None:
        pass

    def plan_again(self) -> None:
        self.send()

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        if had_no_effect:
            self.send()
        else:
            self._client.abort()  # The earlier write's outcome is unknown, so the client has to reconnect.
