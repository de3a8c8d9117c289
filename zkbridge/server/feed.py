"""Applies each revision of the store to the in-memory tree (the replica), and notifies the clients.

Three steps run for each revision, without yielding: change the tree, queue the watch events on their connections, and
answer the write that produced the revision (docs/design.md#the-replica).

Invariants:
1. Revisions are applied in order, each once. The tree's zxid is the latest revision, even if that revision changed only
   etcd keys that zkbridge does not use.
2. A watch event is queued before any reply that shows the same change.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

import structlog

from zkbridge import opcodes
from zkbridge.backend.interface import RevisionSink, StoreEvent, WriteToken
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.changes import changes_from_events, unsettled_parents
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.replacement import Replacement
from zkbridge.keyspace.revisions import KeyRevisions
from zkbridge.plan.plan import Plan
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.sessions.parent_repair import ParentRepair
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.state import ServerState
from zkbridge.server.statistics import ServerStatistics
from zkbridge.tree.changes import Change
from zkbridge.tree.replica import Replica
from zkbridge.watches.table import WatchTable

_log = structlog.get_logger()

REMEDY_FOREIGN_WRITE: Final = (
    "an etcd client wrote below zkbridge's prefix: set or delete the znode with a ZooKeeper client, or repair the key"
)


class RevisionFeed(RevisionSink):
    """Applies the store's revisions to the in-memory tree, fires watches, and answers the waiting clients.

    The embedded store and an external etcd each have a subclass.
    """

    def __init__(
        self, state: ServerState, committer: Committer, tracker: SessionTracker, parents: ParentRepair
    ) -> None:
        self._replica: Final[Replica] = state.replica
        self._watches: Final[WatchTable] = state.watches
        self._keyspace: Final[Keyspace] = state.keyspace
        self._connections: Final[OpenConnections] = state.connections
        self._statistics: Final[ServerStatistics] = state.statistics
        self._committer: Final = committer
        self._tracker: Final = tracker
        self._parents: Final = parents
        self.held: list[Callable[[], None]] | None = []
        """The store's notifications that arrived while the tree is being loaded, or None once the tree is loaded."""
        self._replacement: Replacement | None = None
        self._has_logged_unknown_key = False
        self.is_shutting_down = False
        self._decided: asyncio.Event | None = None
        self._awaited_sequence = 0

    def key_revisions(self) -> KeyRevisions | None:
        """Returns the table that maps each etcd key to its latest revision, or None if the store is embedded.

        The caller fills the table while it loads the tree. Only a server on an external etcd needs the table.
        """
        return None

    def restart_load(self) -> None:
        """Discards the notifications buffered during the load, because the load restarts at a newer revision."""
        self.held = []

    def loaded(self, fence_value: bytes) -> None:
        """Processes the store's notifications that were buffered while the tree was being loaded.

        `fence_value` is the value that the load found in the fence key, the etcd key to which each new leader writes
        its id.
        """
        self._fence_seen(fence_value)
        held, self.held = self.held, None
        for notify in held or []:
            notify()

    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        plans: list[Plan] = []
        for token in tokens:
            if isinstance(token, Plan):
                self._apply(revision, token.changes)
                self._committer.plan_applied(token)
                # Only the opcodes of session changes and of pzxid updates are this low. One comparison is cheapest.
                if token.opcode <= opcodes.CREATE_SESSION:
                    self._tracker.changes_applied(token.changes)
                plans.append(token)
            else:
                self._replica.apply(revision, [])
                self._fence_applied(token, revision)
        for plan in plans:  # invariant 2
            self._committer.notify_applied(plan)

    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None:
        if self.held is not None:
            self.held.append(partial(self.revision_applied, revision, events))
        elif events:
            if events[0].key == self._keyspace.fence_key:
                self._fence_seen(events[0].value)
            self._apply_events(revision, events, is_reloaded=False)
        else:
            self._replica.apply(revision, [])

    def _apply_events(self, revision: int, events: list[StoreEvent], is_reloaded: bool) -> None:
        anomalies: list[str] = []
        unknown_keys: list[bytes] = []
        changes = changes_from_events(events, self._replica, self._keyspace, anomalies, unknown_keys)
        if not is_reloaded and not self._accept_events(revision, events, anomalies):
            return
        if unknown_keys and not self._has_logged_unknown_key:
            # An etcd client wrote keys that zkbridge does not use. Only the first key is logged, since there may be
            # very many.
            self._has_logged_unknown_key = True
            _log.warning("foreign_key_left_alone", key=repr(unknown_keys[0]), revision=revision)
        for reason in anomalies:
            _log.error("foreign_write_ignored", reason=reason, revision=revision, cure=REMEDY_FOREIGN_WRITE)
        unsettled = unsettled_parents(changes, self._replica, is_reloaded)
        self._apply(revision, changes)
        self._tracker.changes_applied(changes)
        self._parents.add(unsettled)

    def _accept_events(self, revision: int, events: list[StoreEvent], anomalies: list[str]) -> bool:
        """Returns whether the revision may be applied to the in-memory tree. The base class accepts every revision.

        `anomalies` has a message for each event that contradicts the tree, which can mean that earlier events were
        lost.
        """
        return True

    def _fence_applied(self, token: WriteToken, revision: int) -> None:
        """Called when this server, as a new leader, has stored its id in the fence key and so can start writing."""

    def _fence_seen(self, value: bytes) -> None:
        """Called with the value of the fence key, the etcd key to which each new leader writes its id.

        The call comes after the tree is loaded, and whenever another server or an etcd client changes the key.
        """

    def _tree_replaced(self, fence_value: bytes) -> None:
        """Called after the in-memory tree has skipped revisions and was replaced with the store's current state."""

    def state_read(self, pairs: list[StoreEvent]) -> None:
        """Collects one page of the store's keys and values, from which the in-memory tree will be rebuilt.

        The store sends its whole state when this server has missed revisions, for example after a Raft snapshot.
        """
        if self.held is not None:
            self.held.append(partial(self.state_read, pairs))
            return
        if self._replacement is None:
            self._replacement = Replacement(self._replica, self._keyspace, self.key_revisions())
        self._replacement.add(pairs)

    def state_replaced(self, revision: int) -> None:
        """Replaces the in-memory tree with the keys that `state_read` collected, and fires watches for the differences.

        Only the old and the new tree are compared. So a znode that was created and deleted in between fires no watch.
        """
        if self.held is not None:
            self.held.append(partial(self.state_replaced, revision))
            return
        replacement, self._replacement = self._replacement, None
        assert replacement is not None, "state_read comes first, since every tree has a format key"
        events = replacement.finish(revision)
        _log.warning("tree_read_anew", keys_changed=len(events), revision=revision, zxid=hex(self._replica.zxid))
        self._apply_events(revision, events, is_reloaded=True)
        self._tree_replaced(replacement.fence_value)

    def _apply(self, revision: int, changes: list[Change]) -> None:
        """Applies the changes to the tree, and then queues their watch events."""
        self._replica.apply(revision, changes)
        self._watches.fire(changes, self._replica, revision)
        self._statistics.record_changes(changes)

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        assert isinstance(token, Plan), f"expected a plan, got {token!r}"
        self._committer.plan_refused(token, reason, revision)
        self._connections.flush_dirty()

    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None:
        assert isinstance(token, Plan), f"expected a plan, got {token!r}"
        self._committer.plan_dropped(token, reason, had_no_effect)
        self._connections.flush_dirty()

    def mark_shutting_down(self) -> None:
        """Marks the server as shutting down, so that the store's refusal of writes is not logged as an error."""
        self.is_shutting_down = True

    async def wait_decided(self) -> None:
        """Waits until all writes that were submitted before this call have succeeded or failed."""
        self._awaited_sequence = self._committer.last_sequence
        self._decided = asyncio.Event()
        self._wake_if_decided()
        await self._decided.wait()

    def _wake_if_decided(self) -> None:
        if self._decided is not None and self._committer.is_decided(self._awaited_sequence):
            self._decided.set()

    def batch_applied(self) -> None:
        self._connections.flush_dirty()
        self._wake_if_decided()
