"""Executes, on the leader, the requests that the other servers forward.

The leader sends no replies. It writes each result, errors included, to the Raft log as a transaction's metadata (the
note). The forwarding server reads the result from its own copy of the log, even if the leader has died by then.

Invariants:
1. Each request is accepted once: a leader accepts only increasing request numbers from each server.
2. The requests of one session are executed in the order in which they arrived.
"""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import Final, final

from etcdcore.slicing import current_slicer
from zkbridge.backend.interface import Backend
from zkbridge.commit.bridge_messages import AttachSession, NumberedMessage, OpenSession, WriteRequest
from zkbridge.commit.decisions import Answer, Origin, encode_answer_note, encode_plan_note
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.errors import OK, SESSION_EXPIRED, SESSION_MOVED, SYSTEM_ERROR
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import (
    MUST_WAIT,
    FailedMulti,
    PendingWrite,
    Plan,
    PlanContext,
    empty_plan,
    encode_answer,
    server_context,
)
from zkbridge.plan.session import plan_attach_session, plan_open_session
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.plan_rules import PlanRules
from zkbridge.server.sessions.opener import LEASE_SLACK_MS, lease_ttl_s
from zkbridge.server.writer.role import WriterTask
from zkbridge.server.writes.planners import WriteRequests
from zkbridge.sessions.owners import bridge_name
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.acl import Credentials
from zkbridge.tree.overlay import Overlay

CONTEXTS_KEPT_MAX: Final = 10_000
"""The maximum size of the leader's cache of `PlanContext` objects (one session's settings for validating writes)."""

IN_FLIGHT_MAX: Final = 20_000
"""The number of writes in flight at which the leader stops submitting forwarded requests, and queues them.

The value is far below the store's own limit of about 260,000, beyond which the store drops writes.
"""

SMALL_REQUEST_BYTES: Final = 1024
SMALL_IN_FLIGHT_MAX: Final = 1024
"""The number of writes in flight from which even small forwarded requests may be postponed.

The leader postpones a request if the current event-loop iteration has used up its time. Below this number, it postpones
only large requests.
"""


@final
class _ForwardingServer:
    """The leader's record of another server that forwards requests to it.

    - `nonce`: a random number that the other server draws at startup, so a restarted server gets a new record
    - `name`: the other server's name, by which a session records which server its client is connected to
    """

    __slots__ = ("_last_number", "member_id", "name", "nonce")

    def __init__(self, member_id: int, nonce: int) -> None:
        self.member_id: Final = member_id
        self.nonce: Final = nonce
        self.name: Final = bridge_name(member_id)
        self._last_number = 0

    def accept_number(self, number: int) -> bool:
        """Records the sequence number of a forwarded request. Returns False for a duplicate.

        A request is a duplicate if its number is not greater than the last accepted number.
        """
        if number <= self._last_number:
            return False
        self._last_number = number
        return True


@final
class ForwardedWrites(WriterTask):
    """Executes the requests that other servers forward to the leader, and queues those that have to wait."""

    def __init__(
        self,
        *,
        backend: Backend,
        committer: OrderedCommitter,
        writes: WriteRequests,
        overlay: Overlay,
        table: SessionTable,
        keyspace: Keyspace,
        rules: PlanRules,
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._writes: Final = writes
        self._overlay: Final = overlay
        self._table: Final = table
        self._keyspace: Final = keyspace
        self._rules: Final = rules
        self._is_writer = False
        self._before_take_over: list[tuple[int, NumberedMessage, int]] = []
        """Forwarded requests that arrived while this server was still taking over as the leader.

        Each item is (sender's member id, message, arrival time).
        """
        self._servers: Final[dict[tuple[int, int], _ForwardingServer]] = {}
        self._last_server = _ForwardingServer(0, 0)
        """The server that sent the latest request. It is cached because the next request usually has the same sender.
        """
        self._contexts: Final[dict[int, PlanContext]] = {}
        self._queues: Final[dict[int, _SessionQueue]] = {}

    @property
    def waiting_count(self) -> int:
        """The number of forwarded requests that wait to be submitted to the store."""
        return sum([len(queue.waiting) + len(queue.refused) for queue in self._queues.values()])

    def writer_began(self) -> None:
        self._is_writer = True
        requests, self._before_take_over = self._before_take_over, []
        for member_id, message, received_ms in requests:
            self.receive(member_id, message, received_ms)

    def writer_ended(self) -> None:
        """Drops all queued requests. The servers that forwarded them send them again to the next leader."""
        self._is_writer = False
        self._before_take_over.clear()
        self._servers.clear()
        self._last_server = _ForwardingServer(0, 0)
        self._contexts.clear()
        self._queues.clear()

    def writes_resumed(self) -> None:
        """Submits the forwarded requests that waited while the disk was full."""
        for session_id in list(self._queues):
            self.submit_waiting(session_id)

    def receive(self, member_id: int, message: NumberedMessage, received_ms: int) -> None:
        """Executes a request that the server with `member_id` forwarded to this leader. Ignores a duplicate.

        The request is queued if it cannot run yet, for example behind an earlier request of the same session, or while
        this server is still taking over as the leader.
        """
        if not self._is_writer:
            self._before_take_over.append((member_id, message, received_ms))
            return
        server = self._last_server
        if server.nonce != message.nonce or server.member_id != member_id:
            server = self._last_server = self._server_of(member_id, message.nonce)
        if not server.accept_number(message.number):
            return
        request = _Request(self, server, message, received_ms)
        queue = self._queues.get(request.session_id) if self._queues else None
        if queue is not None:
            queue.waiting.append(request)  # invariant 2
        elif not self._submit(request):
            self._queues[request.session_id] = _SessionQueue(request)

    def _server_of(self, member_id: int, nonce: int) -> _ForwardingServer:
        server = self._servers.get((member_id, nonce))
        if server is None:
            server = self._servers[member_id, nonce] = _ForwardingServer(member_id, nonce)
        return server

    # Planning

    def _submit(self, request: _Request) -> bool:
        """Validates a forwarded request, and submits its transaction to the store.

        Returns False if the request has to wait for a later call of `submit_waiting`.
        """
        committer = self._committer
        if not committer.can_submit or committer.in_flight_count >= IN_FLIGHT_MAX:
            self.wait(request.session_id)
            return False
        server = request.server
        message = request.message
        is_large = isinstance(message, WriteRequest) and len(message.frame) > SMALL_REQUEST_BYTES
        if (is_large or committer.in_flight_count >= SMALL_IN_FLIGHT_MAX) and not current_slicer().has_time():
            current_slicer().defer(partial(self.submit_waiting, request.session_id))
            return False
        outcome: Plan | Answer | int
        if isinstance(message, WriteRequest):
            outcome = self._plan_write(message, server.name, request.received_ms)
        elif isinstance(message, OpenSession):
            context = server_context(self._keyspace, wall_ms())
            if self._overlay.is_session_open(message.session_id):
                outcome = SYSTEM_ERROR  # Two servers chose the same id. The client reconnects and gets another.
            else:
                self._backend.grant_lease(message.session_id, lease_ttl_s(message.timeout_ms, LEASE_SLACK_MS))
                outcome = plan_open_session(
                    message.session_id, message.timeout_ms, message.password, self._overlay, context, server.name
                )
        else:
            assert isinstance(message, AttachSession)
            context = server_context(self._keyspace, wall_ms())
            outcome = plan_attach_session(
                message.session_id, message.password, message.timeout_ms, self._overlay, context, server.name
            )
            if isinstance(outcome, Plan):
                self._table.touch_by_id(message.session_id, monotonic_ms())
        origin = Origin(server.member_id, message.nonce, message.number)
        if isinstance(outcome, Plan):
            plan = outcome
            plan.attach_note(encode_plan_note(origin, plan))
        elif outcome == MUST_WAIT:
            self.wait(request.session_id)
            return False
        else:
            answer = outcome if isinstance(outcome, Answer) else Answer(outcome, b"")
            plan = empty_plan()
            plan.attach_note(encode_answer_note(origin, answer))
        committer.submit(plan, request)
        return True

    def _plan_write(self, message: WriteRequest, server_name: str, received_ms: int) -> Plan | Answer | int:
        session_id = message.session_id
        holder = self._overlay.session_holder(session_id)
        if holder is None:
            return SESSION_EXPIRED
        if holder != server_name:
            return SESSION_MOVED
        credentials = self._rules.apply_sasl_rule(message.credentials)
        context = self._contexts.get(session_id)
        if context is None:
            context = self._new_context(session_id, credentials)
        context.credentials = credentials
        outcome = self._writes.plan(message.opcode, message.frame, context, received_ms)
        if isinstance(outcome, FailedMulti):
            return Answer(OK, outcome.encode())  # A failed multi has its errors in the body, not in the header.
        if isinstance(outcome, Plan) and not (outcome.puts or outcome.deletes):
            return Answer(OK, encode_answer(outcome))
        return outcome

    def _new_context(self, session_id: int, credentials: Credentials) -> PlanContext:
        if len(self._contexts) >= CONTEXTS_KEPT_MAX:
            self._contexts.clear()
        rules = self._rules
        context = self._contexts[session_id] = PlanContext(
            self._keyspace,
            session_id,
            credentials,
            is_ttl_enabled=rules.is_ttl_enabled,
            enforces_quota=rules.enforces_quota,
            acl_schemes=rules.acl_schemes,
        )
        return context

    # Refused and waiting requests

    def refused(self, request: _Request) -> None:
        """Queues a request that the store rejected, to be retried before the later requests of the same session."""
        if self._is_writer:
            queue = self._queues.get(request.session_id)
            if queue is None:
                queue = self._queues[request.session_id] = _SessionQueue(None)
            queue.refused.append(request)

    def wait(self, session_id: int) -> None:
        """Arranges to retry the session's queued requests when the writes in flight have finished."""
        # With no write in flight, the disk is full or this server is not the leader. `writes_resumed` or `writer_ended`
        # then handles the queued requests.
        if self._committer.in_flight_count:
            self._committer.add_waiter(_Waiting(self, session_id))

    def submit_waiting(self, session_id: int) -> None:
        """Submits the session's queued requests to the store in order, until a request has to wait."""
        queue = self._queues.get(session_id)
        if queue is None:
            return
        queue.merge()
        waiting = queue.waiting
        while waiting:
            if not self._submit(waiting[0]):
                return
            waiting.popleft()
            if queue.refused:
                return  # The store refused the request at once, since the disk is full (invariant 2).
        del self._queues[session_id]


@final
class _SessionQueue:
    """One session's queued requests: `refused` has those that the store rejected, and `waiting` those not yet tried.

    The rejected requests are older, so they are retried first.
    """

    __slots__ = ("refused", "waiting")

    def __init__(self, first: _Request | None) -> None:
        self.refused: Final[list[_Request]] = []
        self.waiting: Final[deque[_Request]] = deque() if first is None else deque((first,))

    def merge(self) -> None:
        self.waiting.extendleft(reversed(self.refused))
        self.refused.clear()


@final
class _Request(PendingWrite):
    """A forwarded request on the leader. The object schedules a retry if the store rejects the write.

    Success needs no reply, because the forwarding server reads the result from the Raft log.
    """

    __slots__ = ("_writes", "message", "received_ms", "server", "session_id")

    def __init__(
        self, writes: ForwardedWrites, server: _ForwardingServer, message: NumberedMessage, received_ms: int
    ) -> None:
        self._writes: Final = writes
        self.server: Final = server
        self.message: Final = message
        self.received_ms: Final = received_ms
        self.session_id: Final = message.session_id

    def applied(self, plan: Plan) -> None:
        pass

    def refused(self, plan: Plan) -> None:
        self._writes.refused(self)

    def plan_again(self) -> None:
        self._writes.submit_waiting(self.session_id)

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        """Called when the store has given up this write because of a full disk, an overload or a change of leader.

        If the write certainly had no effect, the request is queued for a retry. Otherwise this server does nothing, and
        the forwarding server sends the request to the next leader if no result appears in the log.
        """
        if had_no_effect:
            self._writes.refused(self)
            self._writes.wait(self.session_id)


@final
class _Waiting(PendingWrite):
    """A callback that submits a session's queued requests when the writes in flight have finished."""

    __slots__ = ("_session_id", "_writes")

    def __init__(self, writes: ForwardedWrites, session_id: int) -> None:
        self._writes: Final = writes
        self._session_id: Final = session_id

    def applied(self, plan: Plan) -> None:
        self._writes.submit_waiting(self._session_id)

    def refused(self, plan: Plan) -> None:
        pass

    def plan_again(self) -> None:
        self._writes.submit_waiting(self._session_id)

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self._writes.submit_waiting(self._session_id)
