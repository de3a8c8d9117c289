"""Plans clients' writes for a store with many writers: on what is applied, never on what is in flight.

The head of a pipeline is planned as soon as nobody in flight writes what it reads. The writes right behind it follow
at once if they have nothing to do with each other; the store keeps their order. All else waits until it is the head:

    set /a, set /b, set /b, get /b, set /c      the first two go together, the second set of /b when those are applied,
                                                set /c when the get is answered, lest that sees what was written later

Invariants:
1. All that stands before a write in flight in its pipeline is a write in flight, too.
2. An answer about the view (an error, a check) is only given for the head, and confirmed by the store first.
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
from zkbridge.server.writes.callbacks import ClientFollower, ClientWaiter, ClientWrite, PipelineOwner, mark_submitted
from zkbridge.server.writes.local import WriteHandler
from zkbridge.server.writes.planners import WriteRequests
from zkbridge.sessions.table import SessionTable

_PATH: Final = 12
"""Where a create's path begins: behind xid, opcode and the path's length."""


@final
class ExternalWriteHandler(WriteHandler):
    """Hands plans to the external committer."""

    __slots__ = ("_closer", "_committer", "_table", "_waiting", "_writes")

    def __init__(
        self, writes: WriteRequests, committer: ExternalCommitter, table: SessionTable, closer: SessionExpirer
    ) -> None:
        self._writes: Final = writes
        self._committer: Final = committer
        self._table: Final = table
        self._closer: Final = closer
        self._waiting: list[Connection] = []

    @property
    def takes_any(self) -> bool:
        return False

    def place(self, owner: PipelineOwner, client: Connection, pending: Pending) -> bool:
        pipeline = client.pipeline
        entries = pipeline.entries
        if not self._committer.can_submit:
            pipeline.plan_later(pending)
            self._waiting.append(client)
            return False
        if entries[0] is not pending:
            # It has just come, so it is the last.
            if entries[-2].kind == IN_FLIGHT and self._send(owner, client, pending, is_head=False):  # I1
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
        """The head has just been sent; what came while it waited goes along."""
        pipeline = client.pipeline
        for pending in list(pipeline.entries)[1:]:
            if pending.kind != UNPLANNED:
                break
            pipeline.begin_planning()
            if not self._send(owner, client, pending, is_head=False):
                pipeline.plan_later(pending)
                break

    def _send(self, owner: PipelineOwner, client: Connection, pending: Pending, is_head: bool) -> bool:
        """False if it has to wait. The head is then woken when it may be tried again."""
        context = client.context
        assert context is not None
        if not pending.awaited_key and pending.opcode in CREATES:
            pending.await_key(context.keyspace.children_prefix + _parent_of_create(pending.frame))
        obstacle = self._committer.obstacle_at(pending.awaited_key)
        if obstacle is not None:
            if is_head and pending.begin_wait():
                self._committer.wait_behind(obstacle, obstacle.plan, ClientWaiter(owner, client, pending))
            return False
        context.credentials = pending.credentials
        outcome = self._writes.plan(pending.opcode, pending.frame, context, pending.received_ms)
        if isinstance(outcome, Plan) and (outcome.puts or outcome.deletes):
            write = ClientWrite(owner, self._table, self._closer, client, pending)
            obstacle = self._committer.submit_if_free(outcome, write)
            if obstacle is None:
                mark_submitted(pending, client, self._table)
                return True
            pending.await_key(obstacle.key)
            if is_head and pending.begin_wait():
                self._committer.wait_behind(obstacle, outcome, ClientWaiter(owner, client, pending))
            return False
        if not is_head:
            self._committer.forget_view()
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
        if self._committer.confirm_codes(ClientFollower(owner, client, pending), codes):
            pending.mark_ready(body)
            owner.drain(client)

    def take_waiting(self) -> list[Connection]:
        waiting, self._waiting = self._waiting, []
        return waiting


def _parent_of_create(frame: bytes) -> bytes:
    """Creates mostly wait for a sibling, and this tells so without a plan. For a malformed request it may be any path:
    that one waits in vain, and is refused by its planner."""
    if len(frame) < _PATH:
        return b"/"
    path = frame[_PATH : _PATH + read_int(frame, _PATH - 4)]
    return path.rpartition(b"/")[0] or b"/"
