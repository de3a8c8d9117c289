"""Applies the leader's decisions on a follower, and answers the requests that this server forwarded."""

from __future__ import annotations

from functools import partial
from typing import Final, final

from zkbridge import opcodes
from zkbridge.backend.interface import StoreEvent
from zkbridge.commit.decisions import decode_decision, encode_note_prefix
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import Plan
from zkbridge.server.connection.connection import Connection
from zkbridge.server.embedded.feed import EmbeddedFeed, EmbeddedStoreListener
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.frontend.dispatcher import Dispatcher
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.sessions.parent_repair import ParentRepair
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.state import ServerState
from zkbridge.server.writer.role import FencedRole, writer_of


@final
class EnsembleFeed(EmbeddedFeed):
    """Adds the other servers' decisions to the feed, and reports each new writer to the link."""

    def __init__(
        self,
        state: ServerState,
        committer: OrderedCommitter,
        tracker: SessionTracker,
        parents: ParentRepair,
        role: FencedRole,
        link: WriterLink,
    ) -> None:
        super().__init__(state, committer, tracker, parents, role)
        self._link: Final = link
        self._own_head = encode_note_prefix(0)

    def begin(self, member_id: int) -> None:
        """Recognizes the decisions on this member's requests from now on. Call it before the first is forwarded."""
        self._own_head = encode_note_prefix(member_id)

    def decision_applied(self, revision: int, events: list[StoreEvent], note: bytes) -> None:
        """Applies a write that the leader planned, and answers the request if this server forwarded it."""
        if self.held is not None:
            self.held.append(partial(self.decision_applied, revision, events, note))
            return
        decision = decode_decision(note, events, self._keyspace, self._own_head)
        outcome = decision.outcome
        if isinstance(outcome, Plan):
            self._apply(revision, outcome.changes)
            if outcome.opcode <= opcodes.CREATE_SESSION:
                self._tracker.changes_applied(outcome.changes)
                self._parents.plan_seen(outcome)
        else:
            self._replica.apply(revision, [])
        self._link.decided(decision)

    def _fence_seen(self, value: bytes) -> None:
        self._link.fence_seen(value, writer_of(value))
        super()._fence_seen(value)

    def _tree_replaced(self, fence_value: bytes) -> None:
        """Closes the connections that still have watches, as ZooKeeper does when it has to catch up.

        Their clients reconnect, set the watches again, and know that they may have missed events.
        """
        for watcher in self._watches.waiting_watchers():
            if isinstance(watcher, Connection):
                watcher.close_refused()
        self._link.lose_all()
        # The writer may have changed meanwhile, and it puts its fence only once.
        self._fence_seen(fence_value)


@final
class EnsembleStoreListener(EmbeddedStoreListener):
    """Passes the other servers' decisions to the feed with their notes."""

    def __init__(
        self,
        *,
        feed: EnsembleFeed,
        keyspace: Keyspace,
        committer: OrderedCommitter,
        role: FencedRole,
        expirer: SessionExpirer,
        dispatcher: Dispatcher,
    ) -> None:
        super().__init__(
            feed=feed, keyspace=keyspace, committer=committer, role=role, expirer=expirer, dispatcher=dispatcher
        )
        self._ensemble_feed: Final = feed

    def decision_applied(self, revision: int, events: list[StoreEvent], note: bytes) -> None:
        self._ensemble_feed.decision_applied(revision, events, note)
