"""Moves a session to this server when the session's client reconnects to this server.

This server writes its own name into the session's etcd key, unless the key has changed meanwhile. When that write is
applied, this server answers the client, and the previous server closes the old connection.

Invariants:
1. The client is answered only after the move is applied, so no request of the old connection takes effect later.
2. A session is reported as unknown only after a linearizable read, since this server may lag.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from hmac import compare_digest
from typing import Final, final

import structlog
from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import Backend, BarrierToken
from zkbridge.commit.committer import Committer
from zkbridge.jute.records import ConnectRequest
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import PendingWrite, Plan, server_context
from zkbridge.plan.session import plan_change_session
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.connection.connection import Connection
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.overlay import Overlay

_log = structlog.get_logger()


@mypyc_attr(allow_interpreted_subclasses=True)
class Attacher(ABC):
    """Answers the connect request of a reconnecting client."""

    @abstractmethod
    def attach_here(self, client: Connection, request: ConnectRequest) -> None:
        """Attaches the client to its session on this server, or replies that the session has expired."""


@final
class ReconnectingClient:
    """A client that is reconnecting to its session and waits for the connect response."""

    __slots__ = ("_attacher", "client", "request")

    def __init__(self, attacher: Attacher, client: Connection, request: ConnectRequest) -> None:
        self._attacher: Final = attacher
        self.client: Final = client
        self.request: Final = request

    def attach_here(self) -> None:
        """Answers the client's connect request, unless the client has disconnected meanwhile."""
        if not self.client.is_closing:
            self._attacher.attach_here(self.client, self.request)


@final
class SessionMoves:
    """Moves the sessions of reconnecting clients to this server."""

    def __init__(
        self,
        backend: Backend,
        committer: Committer,
        overlay: Overlay,
        table: SessionTable,
        keyspace: Keyspace,
        owners: SessionOwners,
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._table: Final = table
        self._keyspace: Final = keyspace
        self._owners: Final = owners

    def move_here(self, reconnecting: ReconnectingClient) -> None:
        """Moves the client's session to this server if another server has it, and then answers the client."""
        record = self._overlay.replica.sessions.get(reconnecting.request.session_id)
        if record is not None and record.bridge == self._owners.own:
            reconnecting.attach_here()
        elif record is None:
            self._backend.request_barrier(_LookupBarrier(self, reconnecting))  # invariant 2
        else:
            self.take_over(reconnecting)

    def take_over(self, reconnecting: ReconnectingClient) -> None:
        """Checks the session's password, and submits the write that moves the session to this server.

        If this server does not know the session, it replies that the session has expired. A lagging server could be
        wrong about that, so for an unknown session the caller must first do a linearizable read.
        """
        client, request = reconnecting.client, reconnecting.request
        if client.is_closing:
            return
        record = self._overlay.replica.sessions.get(request.session_id)
        if record is None or request.passwd is None or not compare_digest(request.passwd, record.password):
            reconnecting.attach_here()
            return
        if not self._committer.can_submit:
            client.abort()  # The client retries, here or on another server.
            return
        timeout_ms = self._table.negotiate(request.time_out)
        context = server_context(self._keyspace, wall_ms())
        plan = plan_change_session(request.session_id, timeout_ms, self._overlay, context, self._owners.own)
        if isinstance(plan, Plan):
            self._table.touch_by_id(request.session_id, monotonic_ms())
            self._committer.submit(plan, _Move(self, reconnecting))
        else:
            client.abort()  # A write in flight closes the session. The result is known by the time the client retries.


@final
class _LookupBarrier(BarrierToken):
    """A callback that continues a client's reconnect after a linearizable read.

    It is used when this server does not know the client's session, since the server may only be lagging.
    """

    __slots__ = ("_moves", "_reconnecting")

    def __init__(self, moves: SessionMoves, reconnecting: ReconnectingClient) -> None:
        self._moves: Final = moves
        self._reconnecting: Final = reconnecting

    def barrier_reached(self, revision: int) -> None:
        self._moves.take_over(self._reconnecting)
        self._reconnecting.client.flush()

    def barrier_dropped(self, reason: str) -> None:
        client = self._reconnecting.client
        _log.info("session_not_asked_for", peer=client.peer, reason=reason)
        client.abort()


@final
class _Move(PendingWrite):
    """Receives the outcome of the write that moves a session to this server."""

    __slots__ = ("_moves", "_reconnecting")

    def __init__(self, moves: SessionMoves, reconnecting: ReconnectingClient) -> None:
        self._moves: Final = moves
        self._reconnecting: Final = reconnecting

    def applied(self, plan: Plan) -> None:
        self._reconnecting.attach_here()  # invariant 1

    def refused(self, plan: Plan) -> None:
        pass

    def plan_again(self) -> None:
        self._moves.take_over(self._reconnecting)

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self._reconnecting.client.abort()
