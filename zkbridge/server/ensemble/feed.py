"""Applies the leader's committed writes on a follower, and answers the requests that this follower forwarded."""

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
    """Applies the store's revisions to the in-memory tree, on a server of an ensemble.

    `link` holds the requests that this server has forwarded to the leader. This class passes each request's result to
    `link`, and notifies `link` when the leader changes.
    """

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
        self._own_note_prefix = encode_note_prefix(0)
        """The prefix by which this server recognizes, in a transaction's metadata, a request that it forwarded."""

    def begin(self, member_id: int) -> None:
        """Sets this server's Raft member id, by which it recognizes the results of the requests that it forwarded.

        Call this method before the first request is forwarded.
        """
        self._own_note_prefix = encode_note_prefix(member_id)

    def decision_applied(self, revision: int, events: list[StoreEvent], note: bytes) -> None:
        """Applies a committed transaction that resulted from a request which some server forwarded to the leader.

        If the request came from a client of this server, also answers that client. `note` is the transaction's
        metadata, which identifies the request and contains its result.
        """
        if self.held is not None:
            self.held.append(partial(self.decision_applied, revision, events, note))
            return
        decision = decode_decision(note, events, self._keyspace, self._own_note_prefix)
        outcome = decision.outcome
        if isinstance(outcome, Plan):
            self._apply(revision, outcome.changes)
            # Only the opcodes of session changes and of pzxid updates are this low. One comparison is cheapest.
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
        """Called after a snapshot from the leader has replaced the in-memory tree.

        Closes the connections that still have watches, because those clients may have missed events. The clients
        reconnect and set their watches again, as they do when a ZooKeeper server has to catch up. Also fails the
        requests that were sent to the leader, because their results may be in the skipped log entries.
        """
        for watcher in self._watches.waiting_watchers():
            if isinstance(watcher, Connection):
                watcher.half_close()
        self._link.lose_all()
        # The leader may have changed during the skipped revisions, and a leader writes the fence key only once.
        self._fence_seen(fence_value)


@final
class EnsembleStoreListener(EmbeddedStoreListener):
    """Receives the committed transactions of the requests that followers forwarded to the leader.

    Each transaction carries the result of its request. This listener passes both to `EnsembleFeed`, which updates the
    in-memory tree.
    """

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
