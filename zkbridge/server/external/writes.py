"""Submits clients' writes to an external etcd.

A write is validated against the in-memory tree, which does not include the writes in flight. So a write has to wait
while a write in flight changes a key that its validation reads. A connection's consecutive writes that do not conflict
are submitted together, and etcd receives them in order. Any other request waits until it is the oldest in its
connection's queue. For example, in `set /a, set /b, set /b, get /b, set /c`:

- The first two writes are submitted together. The second `set /b` is submitted when they are applied.
- `set /c` is submitted when `get /b` is answered, so that the read cannot see a later write.

Invariants:
1. In a connection's queue, every request ahead of a write in flight is also a write in flight.
2. A request that changes nothing (an error, a check) is answered only when it is the connection's oldest request, and
   only after etcd has confirmed that the keys which it read are unchanged.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, final

from zkbridge.commit.external import CREATES, ExternalCommitter
from zkbridge.jute.wire import read_int
from zkbridge.plan.plan import FailedMulti, Plan, encode_answer
from zkbridge.server.connection.connection import Connection
from zkbridge.server.connection.pipeline import IN_FLIGHT, UNPLANNED, Pending
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.writes.callbacks import ClientWaiter, ClientWrite, PipelineOwner, UnconfirmedReply, mark_submitted
from zkbridge.server.writes.local import WriteHandler
from zkbridge.server.writes.planners import WriteRequests
from zkbridge.sessions.table import SessionTable

_PATH: Final = 12
"""The offset of the path in a create request: after the xid, the opcode and the path's length."""


@final
class ExternalWriteHandler(WriteHandler):
    """Turns clients' write requests into etcd transactions, and submits those to an external etcd."""

    __slots__ = ("_committer", "_expirer", "_table", "_waiting", "_writes")

    def __init__(
        self, writes: WriteRequests, committer: ExternalCommitter, table: SessionTable, expirer: SessionExpirer
    ) -> None:
        self._writes: Final = writes
        self._committer: Final = committer
        self._table: Final = table
        self._expirer: Final = expirer
        self._waiting: list[Connection] = []

    @property
    def accepts_any_entry(self) -> bool:
        return False

    def submit(self, owner: PipelineOwner, client: Connection, pending: Pending) -> bool:
        pipeline = client.pipeline
        entries = pipeline.entries
        if not self._committer.can_submit:
            pipeline.plan_later(pending)
            self._waiting.append(client)
            return False
        if entries[0] is not pending:
            # The request has just arrived, so it is the last entry.
            if entries[-2].kind == IN_FLIGHT and self._send(owner, client, pending, is_head=False):  # invariant 1
                return True
            pipeline.plan_later(pending)
            return False
        if not self._send(owner, client, pending, is_head=True):
            pipeline.plan_later(pending)
            return False
        if pending.kind == IN_FLIGHT and pipeline.unplanned_count:
            self._send_followers(owner, client)
        return True

    def _send_followers(self, owner: PipelineOwner, client: Connection) -> None:
        """Submits the writes that follow the client's oldest request, up to the first write that has to wait."""
        pipeline = client.pipeline
        for pending in list(pipeline.entries)[1:]:
            if pending.kind != UNPLANNED:
                break
            pipeline.begin_planning()
            if not self._send(owner, client, pending, is_head=False):
                pipeline.plan_later(pending)
                break

    def _send(self, owner: PipelineOwner, client: Connection, pending: Pending, is_head: bool) -> bool:
        """Validates one write and submits it to etcd. Returns False if the write has to wait.

        `is_head` is True if the write is the oldest request in its connection's queue.
        """
        context = client.context
        assert context is not None
        if not pending.awaited_key and pending.opcode in CREATES:
            # This detects a conflict between siblings cheaply. A malformed request may wait needlessly before it is
            # refused.
            pending.await_key(context.keyspace.children_prefix + _parent_of_create(pending.frame))
        obstacle = self._committer.obstacle_at(pending.awaited_key)
        if obstacle is not None:
            # Only the oldest request needs a callback. Later ones are retried as the queue advances.
            if is_head and pending.begin_wait():
                self._committer.wait_behind(obstacle, obstacle.plan, ClientWaiter(owner, client, pending))
            return False
        context.credentials = pending.credentials
        outcome = self._writes.plan(pending.opcode, pending.frame, context, pending.received_ms)
        if isinstance(outcome, Plan) and (outcome.puts or outcome.deletes):
            write = ClientWrite(owner, self._table, self._expirer, client, pending)
            obstacle = self._committer.submit_if_free(outcome, write)
            if obstacle is None:
                mark_submitted(pending, client, self._table)
                return True
            pending.await_key(obstacle.key)
            if is_head and pending.begin_wait():
                self._committer.wait_behind(obstacle, outcome, ClientWaiter(owner, client, pending))
            return False
        if not is_head:
            self._committer.discard_planning()
            return False
        if isinstance(outcome, Plan):
            self._answer_view(owner, client, pending, 0, encode_answer(outcome), ())
        elif isinstance(outcome, FailedMulti):
            self._answer_view(owner, client, pending, 0, outcome.encode(), outcome.codes)
        else:
            self._answer_view(owner, client, pending, outcome, b"", (outcome,))
        return True

    def _answer_view(
        self, owner: PipelineOwner, client: Connection, pending: Pending, code: int, body: bytes, codes: Sequence[int]
    ) -> None:
        pending.mark_refused(code, body, is_ready=False)
        if self._committer.confirm_codes(UnconfirmedReply(owner, client, pending), codes):
            pending.mark_ready(body)
            owner.drain(client)

    def take_waiting(self) -> list[Connection]:
        waiting, self._waiting = self._waiting, []
        return waiting


def _parent_of_create(frame: bytes) -> bytes:
    """Returns the parent's path from an encoded create request, or an arbitrary path if the request is malformed."""
    if len(frame) < _PATH:
        return b"/"
    path = frame[_PATH : _PATH + read_int(frame, _PATH - 4)]
    return path.rpartition(b"/")[0] or b"/"
