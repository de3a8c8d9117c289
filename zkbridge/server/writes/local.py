"""The `WriteHandler` interface, and the implementation that submits clients' writes to the embedded store.

A request stays in its connection's queue until it is answered (see `connection.pipeline`). It runs with the credentials
that the connection had when the request arrived.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge import opcodes
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.plan.plan import MUST_WAIT, FailedMulti, Plan, encode_answer
from zkbridge.server.connection.connection import Connection
from zkbridge.server.connection.pipeline import Pending
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.writes.callbacks import ClientWaiter, ClientWrite, PipelineOwner, UnconfirmedReply, mark_submitted
from zkbridge.server.writes.planners import WriteRequests
from zkbridge.sessions.table import SessionTable


@mypyc_attr(allow_interpreted_subclasses=True)
class WriteHandler(ABC):
    """Submits clients' writes to the store, or forwards them to the leader."""

    __slots__ = ()

    @abstractmethod
    def submit(self, owner: PipelineOwner, client: Connection, pending: Pending) -> bool:
        """Submits or refuses a client's queued write. Returns False if the write has to wait.

        The handler calls `owner` later, when the write can be answered or should be retried.
        """

    @property
    def accepts_any_entry(self) -> bool:
        """True if `submit` may be called for a write anywhere in a connection's queue.

        If False, `submit` may be called only for the oldest or the newest request.
        """
        return True

    @abstractmethod
    def take_waiting(self) -> list[Connection]:
        """Returns the connections whose writes were postponed while this server could not write to the store.

        The handler forgets these connections, so the caller has to retry their writes.
        """


@final
class LocalWriteHandler(WriteHandler):
    """Turns each write request into a transaction, and submits the transaction to the embedded store.

    A request is validated against the tree as it will be after the writes in flight.
    """

    __slots__ = ("_committer", "_expirer", "_table", "_waiting", "_writes")

    def __init__(
        self, writes: WriteRequests, committer: OrderedCommitter, table: SessionTable, expirer: SessionExpirer
    ) -> None:
        self._writes: Final = writes
        self._committer: Final = committer
        self._table: Final = table
        self._expirer: Final = expirer
        self._waiting: list[Connection] = []

    def submit(self, owner: PipelineOwner, client: Connection, pending: Pending) -> bool:
        committer = self._committer
        outcome: Plan | FailedMulti | int = MUST_WAIT
        if committer.can_submit:
            context = client.context
            assert context is not None
            context.credentials = pending.credentials
            outcome = self._writes.plan(pending.opcode, pending.frame, context, pending.received_ms)
        if isinstance(outcome, Plan):
            if outcome.puts or outcome.deletes:
                mark_submitted(pending, client, self._table)
                committer.submit(outcome, ClientWrite(owner, self._table, self._expirer, client, pending))
            else:
                self._answer_view(owner, client, pending, 0, encode_answer(outcome))
        elif isinstance(outcome, FailedMulti):
            self._answer_view(owner, client, pending, 0, outcome.encode())
        elif outcome == MUST_WAIT:
            if pending.opcode == opcodes.CLOSE_SESSION:
                client.mark_close_requested()  # The client gets a reply even if the session ends by its lease.
            client.pipeline.plan_later(pending)
            if committer.in_flight_count:
                if pending.begin_wait():
                    committer.add_waiter(ClientWaiter(owner, client, pending))
            else:
                self._waiting.append(client)
            return False
        else:
            self._answer_view(owner, client, pending, outcome, b"")
        return True

    def _answer_view(self, owner: PipelineOwner, client: Connection, pending: Pending, code: int, body: bytes) -> None:
        """Answers a write request that changes nothing, such as a create that fails with NodeExists.

        If the result depends on writes in flight, the reply is delayed until those writes are applied.
        """
        pending.mark_refused(code, body, is_ready=False)
        if self._committer.confirm(UnconfirmedReply(owner, client, pending)):
            pending.mark_ready(body)
            owner.drain(client)

    def take_waiting(self) -> list[Connection]:
        waiting, self._waiting = self._waiting, []
        return waiting
