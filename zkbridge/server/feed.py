"""Applies each revision of the store to the replica, and notifies the clients.

For each revision, without yielding, the feed changes the tree, queues the watch events on their connections, and then
answers the write that waited for this revision (docs/design.md#the-replica).

Invariants:
1. Revisions are applied in order, each once. The replica's zxid is the last one, even if it changed only foreign keys.
2. A watch event is queued before any reply that shows its change.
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
    """Applies revisions in every mode. Each kind of store has a subclass that adds its own steps."""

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
        """The notifications that wait until the replica is loaded, or None once it is."""
        self._replacement: Replacement | None = None
        self._has_logged_foreign = False
        self.is_ending = False
        self._decided: asyncio.Event | None = None
        self._awaited_sequence = 0

    def key_revisions(self) -> KeyRevisions | None:
        """Returns the table in which a load has to record each key's revision, if the committer needs one."""
        return None

    def load_again(self) -> None:
        """Discards the held notifications, because the replica is about to be loaded again at the current revision."""
        self.held = []

    def loaded(self, fence_value: bytes) -> None:
        """Delivers the notifications that were held during the load. `fence_value` is the loaded value of the fence
        key.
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
                if token.opcode <= opcodes.CREATE_SESSION:
                    self._tracker.changes_applied(token.changes)
                plans.append(token)
            else:
                self._replica.apply(revision, [])
                self._fence_applied(token, revision)
        for plan in plans:  # I2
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
        foreign_keys: list[bytes] = []
        changes = changes_from_events(events, self._replica, self._keyspace, anomalies, foreign_keys)
        if not is_reloaded and not self._accept_events(revision, events, anomalies):
            return
        if foreign_keys and not self._has_logged_foreign:
            # Only the first key is logged, since the etcd client may have written very many.
            self._has_logged_foreign = True
            _log.warning("foreign_key_left_alone", key=repr(foreign_keys[0]), revision=revision)
        for reason in anomalies:
            _log.error("foreign_write_ignored", reason=reason, revision=revision, cure=REMEDY_FOREIGN_WRITE)
        unsettled = unsettled_parents(changes, self._replica, is_reloaded)
        self._apply(revision, changes)
        self._tracker.changes_applied(changes)
        self._parents.add(unsettled)

    def _accept_events(self, revision: int, events: list[StoreEvent], anomalies: list[str]) -> bool:
        """Returns whether the revision may be applied. `anomalies` describes the events that do not fit the tree."""
        return True

    def _fence_applied(self, token: WriteToken, revision: int) -> None:
        """Called when the store has applied this server's write of the fence key."""

    def _fence_seen(self, value: bytes) -> None:
        """Called with the fence key's value when it was loaded, or written by another server or an etcd client."""

    def _tree_replaced(self, fence_value: bytes) -> None:
        """Called when the replica has skipped revisions and now shows the store's current state."""

    def state_read(self, pairs: list[StoreEvent]) -> None:
        if self.held is not None:
            self.held.append(partial(self.state_read, pairs))
            return
        if self._replacement is None:
            self._replacement = Replacement(self._replica, self._keyspace, self.key_revisions())
        self._replacement.add(pairs)

    def state_replaced(self, revision: int) -> None:
        """Brings the replica to the state that `state_read` delivered, and fires watches for the difference.

        A change that was undone within the skipped revisions fires no watch.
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
        self._statistics.note_changes(changes)

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        assert isinstance(token, Plan), f"expected a plan, got {token!r}"
        self._committer.plan_refused(token, reason, revision)
        self._connections.flush_dirty()

    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None:
        assert isinstance(token, Plan), f"expected a plan, got {token!r}"
        self._committer.plan_dropped(token, reason, had_no_effect)
        self._connections.flush_dirty()

    def ending(self) -> None:
        """Marks the server as shutting down, so that the store's refusal of writes is not logged as an error."""
        self.is_ending = True

    async def wait_decided(self) -> None:
        """Returns once the writes that are in flight now are decided. Other servers may go on forwarding more."""
        self._awaited_sequence = self._committer.last_sequence
        self._decided = asyncio.Event()
        self._note_decided()
        await self._decided.wait()

    def _note_decided(self) -> None:
        if self._decided is not None and self._committer.is_decided(self._awaited_sequence):
            self._decided.set()

    def batch_applied(self) -> None:
        self._connections.flush_dirty()
        self._note_decided()
