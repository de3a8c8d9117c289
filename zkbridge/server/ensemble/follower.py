"""Forwards writes and session requests to the leader, or handles them locally if this server is the leader.

Invariant: a connection's writes are submitted in order, and each write is answered when this server has applied it.
"""

from __future__ import annotations

from typing import Final, final

import structlog

from zkbridge import opcodes
from zkbridge.backend.interface import FencedBackend
from zkbridge.commit.bridge_messages import AttachSession, OpenSession, encode_message, encode_write
from zkbridge.commit.decisions import Answer
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.jute.records import RequestHeader
from zkbridge.plan.plan import Plan, encode_answer
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.connection.connection import Connection
from zkbridge.server.connection.pipeline import Pending
from zkbridge.server.ensemble.link import ForwardedRequest, WriterLink
from zkbridge.server.sessions.moves import ReconnectingClient
from zkbridge.server.sessions.opener import LocalSessionOpener, SessionApplicant, SessionOpener
from zkbridge.server.writer.role import WritePermit
from zkbridge.server.writes.callbacks import ClientWaiter, PipelineOwner, mark_submitted
from zkbridge.server.writes.local import LocalWriteHandler, WriteHandler
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.acl import Credentials
from zkbridge.tree.overlay import Overlay

_log = structlog.get_logger()


@final
class EnsembleWriteHandler(WriteHandler):
    """Submits a client's write to the store if this server is the leader, and otherwise forwards it to the leader."""

    __slots__ = ("_backend", "_committer", "_link", "_local", "_overlay", "_owners", "_permit", "_table")

    def __init__(
        self,
        *,
        backend: FencedBackend,
        committer: OrderedCommitter,
        permit: WritePermit,
        local: LocalWriteHandler,
        link: WriterLink,
        overlay: Overlay,
        table: SessionTable,
        owners: SessionOwners,
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._permit: Final = permit
        self._local: Final = local
        self._link: Final = link
        self._overlay: Final = overlay
        self._table: Final = table
        self._owners: Final = owners

    def submit(self, owner: PipelineOwner, client: Connection, pending: Pending) -> bool:
        if self._permit.may_write:
            if self._backend.has_other_members() and self._has_moved(client.session_id):
                client.abort()
                return True
            return self._local.submit(owner, client, pending)
        if self._committer.in_flight_count:
            # Writes planned here as the former leader are still in flight. They may be this client's, so they go first.
            client.pipeline.plan_later(pending)
            if pending.begin_wait():
                self._committer.add_waiter(ClientWaiter(owner, client, pending))
            return False
        mark_submitted(pending, client, self._table)
        self._link.send(_ForwardedWrite(owner, self._table, client, pending))
        return True

    def _has_moved(self, session_id: int) -> bool:
        """Returns whether the session belongs to another server, or will once the writes in flight are applied."""
        holder = self._overlay.session_holder(session_id)
        return holder is not None and holder != self._owners.own

    def take_waiting(self) -> list[Connection]:
        return self._local.take_waiting()


@final
class _ForwardedWrite(ForwardedRequest):
    """A client's write that was forwarded to the leader. It stays in the connection's queue until it is answered."""

    __slots__ = ("_client", "_owner", "_pending", "_table")

    def __init__(self, owner: PipelineOwner, table: SessionTable, client: Connection, pending: Pending) -> None:
        self._owner: Final = owner
        self._table: Final = table
        self._client: Final = client
        self._pending: Final = pending

    @property
    def is_wanted(self) -> bool:
        return not self._client.is_closing

    def encode(self, nonce: int, number: int) -> bytes:
        pending = self._pending
        return encode_write(nonce, number, self._client.session_id, pending.opcode, pending.credentials, pending.frame)

    def decided(self, outcome: Plan | Answer) -> None:
        client = self._client
        if isinstance(outcome, Answer):
            self._reopen()  # The leader refused, so the session stays open. It may have moved to another server.
        if client.is_closing:
            return
        if isinstance(outcome, Plan):
            self._pending.mark_ready(encode_answer(outcome))
        else:
            self._pending.mark_refused(outcome.code, outcome.body, is_ready=True)
        client.pipeline.complete_earlier_syncs(self._pending)
        self._owner.drain(client)

    def forwarding_cancelled(self) -> None:
        client = self._client
        self._reopen()
        if not client.is_closing:
            client.pipeline.plan_later(self._pending)

    def resubmit(self) -> None:
        self._owner.resubmit(self._client)

    def lost(self) -> None:
        client = self._client
        self._reopen()
        if not client.is_closing:
            # ZooKeeper reports a write with an unknown outcome by closing the connection.
            _log.info("write_fate_unknown", peer=client.peer, reason="the member has skipped a part of the log")
            client.abort()

    def _reopen(self) -> None:
        """If this request was a closeSession, marks the session as open again, since the close has not taken effect."""
        if self._pending.opcode == opcodes.CLOSE_SESSION:
            self._table.reopened(self._client.session_id, monotonic_ms())


@final
class EnsembleSessionOpener(SessionOpener):
    """Creates sessions and moves sessions to this server. A follower forwards both operations to the leader."""

    __slots__ = ("_link", "_local", "_overlay", "_owners", "_permit", "_table")

    def __init__(
        self,
        permit: WritePermit,
        local: LocalSessionOpener,
        link: WriterLink,
        overlay: Overlay,
        table: SessionTable,
        owners: SessionOwners,
    ) -> None:
        self._permit: Final = permit
        self._local: Final = local
        self._link: Final = link
        self._overlay: Final = overlay
        self._table: Final = table
        self._owners: Final = owners

    @property
    def can_open(self) -> bool:
        # A forwarded request waits for the next writer if there is none now.
        return self._local.can_open if self._permit.may_write else True

    def open(self, applicant: SessionApplicant, session_id: int, timeout_ms: int, password: bytes) -> None:
        if self._permit.may_write:
            self._local.open(applicant, session_id, timeout_ms, password)
        else:
            self._link.send(_ForwardedOpening(self, applicant, session_id, timeout_ms, password))

    def move_here(self, reconnecting: ReconnectingClient) -> None:
        request = reconnecting.request
        record = self._overlay.replica.sessions.get(request.session_id)
        timeout_ms = self._table.negotiate(request.time_out)
        if self._permit.may_write:
            self._local.move_here(reconnecting)
        elif (
            record is not None
            and record.bridge == self._owners.own
            and record.timeout_ms == timeout_ms
            and not self._link.undecided_count
        ):
            reconnecting.attach_here()
        else:
            # This is ordered behind the forwarded requests, so the client sees the writes of its previous connection.
            self._link.send(_ForwardedMove(self, reconnecting, timeout_ms))

    def forward_close(self, session_id: int) -> None:
        if not self._permit.may_write and self._table.closing(session_id) is not None:
            self._link.send(_ForwardedClose(self._table, session_id))


@final
class _ForwardedClose(ForwardedRequest):
    """A closeSession that is forwarded to the leader after its client has disconnected.

    If the request fails, the session expires later.
    """

    __slots__ = ("_session_id", "_table")

    def __init__(self, table: SessionTable, session_id: int) -> None:
        self._table: Final = table
        self._session_id: Final = session_id

    @property
    def is_wanted(self) -> bool:
        return True

    def encode(self, nonce: int, number: int) -> bytes:
        header = RequestHeader(0, opcodes.CLOSE_SESSION).encode()
        return encode_write(nonce, number, self._session_id, opcodes.CLOSE_SESSION, Credentials(), header)

    def decided(self, outcome: Plan | Answer) -> None:
        if isinstance(outcome, Answer):
            self.lost()  # The leader refused. The session may have moved to another server.

    def forwarding_cancelled(self) -> None:
        self.lost()

    def resubmit(self) -> None:
        pass

    def lost(self) -> None:
        self._table.reopened(self._session_id, monotonic_ms())


@final
class _ForwardedOpening(ForwardedRequest):
    """A request to create a session, forwarded to the leader.

    A failure is reported to `applicant`, the object that asked for the session. On success, the client is answered when
    this server applies the write that creates the session.
    """

    __slots__ = ("_applicant", "_opener", "_password", "_session_id", "_timeout_ms")

    def __init__(
        self, opener: SessionOpener, applicant: SessionApplicant, session_id: int, timeout_ms: int, password: bytes
    ) -> None:
        self._opener: Final = opener
        self._applicant: Final = applicant
        self._session_id: Final = session_id
        self._timeout_ms: Final = timeout_ms
        self._password: Final = password

    @property
    def is_wanted(self) -> bool:
        return True

    def encode(self, nonce: int, number: int) -> bytes:
        return encode_message(OpenSession(nonce, number, self._session_id, self._timeout_ms, self._password))

    def decided(self, outcome: Plan | Answer) -> None:
        if isinstance(outcome, Answer):
            self._applicant.opening_failed(self._session_id)

    def forwarding_cancelled(self) -> None:
        pass

    def resubmit(self) -> None:
        self._opener.open(self._applicant, self._session_id, self._timeout_ms, self._password)

    def lost(self) -> None:
        self._applicant.opening_failed(self._session_id)


@final
class _ForwardedMove(ForwardedRequest):
    """A request to move a reconnecting client's session to this server, forwarded to the leader.

    The client is answered when this server has applied the result, whether or not the move succeeded.
    """

    __slots__ = ("_opener", "_reconnecting", "_timeout_ms")

    def __init__(self, opener: SessionOpener, reconnecting: ReconnectingClient, timeout_ms: int) -> None:
        self._opener: Final = opener
        self._reconnecting: Final = reconnecting
        self._timeout_ms: Final = timeout_ms

    @property
    def is_wanted(self) -> bool:
        return not self._reconnecting.client.is_closing

    def encode(self, nonce: int, number: int) -> bytes:
        request = self._reconnecting.request
        return encode_message(AttachSession(nonce, number, request.session_id, self._timeout_ms, request.passwd or b""))

    def decided(self, outcome: Plan | Answer) -> None:
        self._reconnecting.attach_here()

    def forwarding_cancelled(self) -> None:
        pass

    def resubmit(self) -> None:
        if self.is_wanted:
            self._opener.move_here(self._reconnecting)

    def lost(self) -> None:
        self._reconnecting.client.abort()
