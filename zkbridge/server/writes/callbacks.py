"""Callbacks that deliver the store's result for a write or a sync to the waiting client request.

Invariant: a closed connection gets no reply, but its writes in flight still take effect.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Final, final

import structlog
from mypy_extensions import mypyc_attr

from zkbridge import opcodes
from zkbridge.backend.interface import BarrierToken
from zkbridge.errors import SYSTEM_ERROR
from zkbridge.plan.plan import PendingWrite, Plan, encode_answer
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.connection.connection import Connection
from zkbridge.server.connection.pipeline import Pending
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.sessions.table import SessionTable

_log = structlog.get_logger()


@mypyc_attr(allow_interpreted_subclasses=True)
class PipelineOwner(ABC):
    """The interface through which callbacks resume a client's queued requests. `Dispatcher` implements it."""

    @abstractmethod
    def drain(self, client: Connection) -> None:
        """Sends the client's replies in order, up to the first request that has no result yet."""

    @abstractmethod
    def resubmit(self, client: Connection) -> None:
        """Submits the client's waiting writes to the store, and sends the replies that are ready."""


@mypyc_attr(allow_interpreted_subclasses=True)
class Reconfigurer(ABC):
    """Changes the members of the ensemble for a client's reconfig request."""

    @abstractmethod
    def receive(self, owner: PipelineOwner, client: Connection, pending: Pending) -> None:
        """Starts a reconfig request. Once the members have changed, the request continues as an ordinary write."""


def mark_submitted(pending: Pending, client: Connection, table: SessionTable) -> None:
    """Marks a client's write as in flight. After a closeSession, the client's later requests are dropped."""
    pending.mark_submitted()
    if pending.opcode == opcodes.CLOSE_SESSION:
        client.mark_close_requested()
        table.closing(client.session_id)


@final
class ClientBarrier(BarrierToken):
    """A callback that answers a client's sync when this server has caught up with the store."""

    __slots__ = ("_client", "_owner", "_pending")

    def __init__(self, owner: PipelineOwner, client: Connection, pending: Pending) -> None:
        self._owner: Final = owner
        self._client: Final = client
        self._pending: Final = pending

    def barrier_reached(self, revision: int) -> None:
        self._pending.mark_ready(self._pending.body)
        self._client.pipeline.end_barrier()
        self._owner.resubmit(self._client)
        self._client.flush()
        self._client.resume_if_drained()

    def barrier_dropped(self, reason: str) -> None:
        _log.info("sync_dropped", peer=self._client.peer, reason=reason)
        self._client.abort()


@final
class ClientWrite(PendingWrite):
    """A callback that receives the store's result for a client's write, and answers or retries the request."""

    __slots__ = ("_client", "_expirer", "_owner", "_pending", "_table")

    def __init__(
        self, owner: PipelineOwner, table: SessionTable, expirer: SessionExpirer, client: Connection, pending: Pending
    ) -> None:
        self._owner: Final = owner
        self._table: Final = table
        self._expirer: Final = expirer
        self._client: Final = client
        self._pending: Final = pending

    def applied(self, plan: Plan) -> None:
        client = self._client
        if not client.is_closing:
            self._pending.mark_ready(encode_answer(plan))
            client.pipeline.complete_earlier_syncs(self._pending)
            self._owner.drain(client)

    def refused(self, plan: Plan) -> None:
        client = self._client
        if client.is_closing:
            self._expirer.close_failed(plan)
            return
        if plan.opcode == opcodes.CLOSE_SESSION:
            self._table.reopened(plan.session_id, monotonic_ms())
        client.pipeline.plan_later(self._pending)

    def plan_again(self) -> None:
        if self._client.is_closing:
            self._expirer.write_close(self._client.session_id)
        else:
            self._owner.resubmit(self._client)

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        client = self._client
        if plan.opcode == opcodes.CLOSE_SESSION:
            self._table.reopened(plan.session_id, monotonic_ms())
        if client.is_closing:
            self._expirer.close_failed(plan)
        elif had_no_effect and plan.opcode != opcodes.CLOSE_SESSION:
            self._pending.mark_refused(SYSTEM_ERROR, b"", is_ready=True)
            self._owner.drain(client)
        else:
            # ZooKeeper reports a write with an unknown outcome by closing the connection.
            _log.info("write_fate_unknown", peer=client.peer, reason=reason)
            client.abort()


@final
class UnconfirmedReply(PendingWrite):
    """A callback for a reply that is correct only if the writes in flight succeed.

    An example is NodeExists for a znode that is still being created. If the writes succeed, the reply is sent.
    Otherwise the request is validated again.
    """

    __slots__ = ("_client", "_owner", "_pending")

    def __init__(self, owner: PipelineOwner, client: Connection, pending: Pending) -> None:
        self._owner: Final = owner
        self._client: Final = client
        self._pending: Final = pending

    def applied(self, plan: Plan) -> None:
        self._pending.mark_ready(self._pending.body)
        self._owner.drain(self._client)

    def refused(self, plan: Plan) -> None:
        if not self._client.is_closing:
            self._client.pipeline.plan_later(self._pending)

    def plan_again(self) -> None:
        self._owner.resubmit(self._client)

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        if had_no_effect and plan.opcode == opcodes.ERROR:
            # No plan was ahead of it. The store cannot confirm the reply, and a retry would fail too.
            self._pending.mark_refused(SYSTEM_ERROR, b"", is_ready=True)
            self._owner.drain(self._client)
        else:
            self.refused(plan)
            self.plan_again()


@final
class ClientWaiter(PendingWrite):
    """A callback that retries a client's request after a conflicting write has finished.

    Create one only if `Pending.begin_wait` returns True, so that a request has at most one at a time.
    """

    __slots__ = ("_client", "_owner", "_pending")

    def __init__(self, owner: PipelineOwner, client: Connection, pending: Pending) -> None:
        self._owner: Final = owner
        self._client: Final = client
        self._pending: Final = pending

    def applied(self, plan: Plan) -> None:
        self.plan_again()

    def refused(self, plan: Plan) -> None:
        pass

    def plan_again(self) -> None:
        # No reply is sent here, because the request may have been submitted to the store in the meantime.
        self._pending.end_wait()
        self._owner.resubmit(self._client)

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self.plan_again()
