"""Bugs that the ensemble simulator must catch. Each is a context manager that patches the product."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from etcdcore.apply.commands import GREATER, TARGET_MOD, Command, Compare, Put, Txn
from etcdcore.errors import CoreError, LeaderChanged
from etcdcore.member.driver.driver import Driver
from etcdcore.member.driver.submissions import Submissions
from etcdcore.member.proposals import Proposal
from etcdcore.mvcc.engine import KEY
from etcdcore.raft.messages import Message
from etcdcore.raft.raw_node import Ready
from etcdcore.snapshot.blocks import BlockWriter
from etcdcore.types import Term
from tests.simulation.harness.planted import plant
from zkbridge.backend.embedded.writes import FencedWrites
from zkbridge.backend.interface import Fence
from zkbridge.commit.bridge_messages import SessionTouches, TouchesAcknowledged, encode_message
from zkbridge.server.ensemble.touches import EnsembleTouchReporter


@contextmanager
def vote_before_its_sync() -> Iterator[None]:
    """Sends the messages that must wait for the log's sync, such as votes, before that sync."""
    perform = Driver._perform

    def hasty(self: Driver, ready: Ready) -> None:
        messages, ready.messages_after_persist[:] = list(ready.messages_after_persist), []
        self._peers.send(messages)
        perform(self, ready)

    with plant(Driver, "_perform", hasty):
        yield


@contextmanager
def stale_read_served() -> Iterator[None]:
    """Answers a linearizable read from the local state, without asking the leader."""

    def at_once(self: Driver, proposal: Proposal) -> None:
        proposal.applied(self.state.store.current_revision)

    with plant(Driver, "read_index", at_once):
        yield


@contextmanager
def forwarded_write_applied_twice() -> Iterator[None]:
    """Makes the leader accept every forwarded write as new, even a duplicate."""
    handle_forward = Submissions.handle_forward

    def forgetful(self: Submissions, message: Message) -> None:
        stream = self._stream_of(message)
        if stream is not None:
            stream.appended_count = message.index
        handle_forward(self, message)

    with plant(Submissions, "handle_forward", forgetful):
        yield


@contextmanager
def snapshot_without_its_last_revision() -> Iterator[None]:
    """Omits the newest key from a snapshot that is sent to another member."""
    encode = BlockWriter.encode

    def short(self: BlockWriter, table: int, pairs: list[tuple[bytes, bytes]]) -> bytes:
        return encode(self, table, pairs[:-1] if table == KEY and len(pairs) > 1 else pairs)

    with plant(BlockWriter, "encode", short):
        yield


@contextmanager
def undecided_write_refused() -> Iterator[None]:
    """Returns the definite error "leader changed" for writes that may have been applied as part of a snapshot."""
    state_replaced = Submissions.state_replaced

    def refusing(self: Submissions, term: Term, error: CoreError) -> None:
        state_replaced(self, term, LeaderChanged())

    with plant(Submissions, "state_replaced", refusing):
        yield


@contextmanager
def fence_forgotten() -> Iterator[None]:
    """Disables fencing, so that a deposed leader's writes take effect even after another server is elected."""
    submit = Submissions.submit

    def always(self: FencedWrites, fence: Fence) -> None:
        self._fence = fence
        self._fence_compare = Compare(TARGET_MOD, GREATER, fence.key, 0)
        self._fence_compares = (self._fence_compare,)
        self._else_branch = (Txn(self._fence_compares, (Put(fence.key, fence.value),), ()),)
        self._session_compares.clear()

    def anywhere(self: Submissions, command: Command, proposal: Proposal | None, leader_only: bool) -> None:
        submit(self, command, proposal, False)

    with plant(FencedWrites, "_use_fence", always), plant(Submissions, "submit", anywhere):
        yield


@contextmanager
def session_expired_by_two() -> Iterator[None]:
    """Makes the leader ignore the session activity that followers report, so that active sessions expire."""

    def acknowledge_only(self: EnsembleTouchReporter, member_id: int, report: SessionTouches) -> None:
        if self._is_writer:
            self._ensemble.send(member_id, encode_message(TouchesAcknowledged(report.stamp)))

    with plant(EnsembleTouchReporter, "receive", acknowledge_only):
        yield


PLANTED: Final = {
    "vote before its sync": vote_before_its_sync,
    "stale read served": stale_read_served,
    "forwarded write applied twice": forwarded_write_applied_twice,
    "snapshot without its last revision": snapshot_without_its_last_revision,
    "undecided write refused": undecided_write_refused,
}

PLANTED_IN_BRIDGES: Final = {
    "fence forgotten": fence_forgotten,
    "session expired by two": session_expired_by_two,
}
