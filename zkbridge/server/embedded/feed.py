"""Receives the revisions and notifications of the etcd store that runs in this process."""

from __future__ import annotations

from typing import Final

import structlog

from zkbridge.backend.interface import REFUSED_NO_SPACE, REFUSED_SESSION, FencedStoreListener, StoreEvent, WriteToken
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import Plan
from zkbridge.server.feed import RevisionFeed
from zkbridge.server.frontend.dispatcher import Dispatcher
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.sessions.parent_repair import ParentRepair
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.state import ServerState
from zkbridge.server.writer.role import FencedRole
from zkbridge.types import hex_of

_log = structlog.get_logger()

REMEDY_NO_SPACE: Final = "free some space: writes and new sessions then resume automatically; reads still work"


class EmbeddedFeed(RevisionFeed):
    """Applies the embedded store's revisions to the in-memory tree.

    It also notifies `role` when a new leader writes its id to the store (to the "fence key"). `role` is the object that
    decides whether this server may write.
    """

    def __init__(
        self,
        state: ServerState,
        committer: OrderedCommitter,
        tracker: SessionTracker,
        parents: ParentRepair,
        role: FencedRole,
    ) -> None:
        super().__init__(state, committer, tracker, parents)
        self._role: Final = role

    def _fence_applied(self, token: WriteToken, revision: int) -> None:
        self._role.fence_applied(token, revision)

    def _fence_seen(self, value: bytes) -> None:
        self._role.fence_seen(value)

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        # A write's token is a `Plan` for a change of the tree, and any other object for a write of the fence key.
        if not isinstance(token, Plan):
            self._role.fence_dropped()
            return
        if reason == REFUSED_SESSION:
            _log.warning("write_refused", reason=reason, session_id=hex_of(token.session_id), op=token.opcode)
        self._committer.plan_refused(token, reason, revision)
        self._role.check_fence()
        self._connections.flush_dirty()

    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None:
        if isinstance(token, Plan):
            super().write_dropped(token, reason, had_no_effect)
        else:
            self._role.fence_dropped()

    def batch_applied(self) -> None:
        self._connections.flush_dirty()
        self._role.store_progressed()
        self._wake_if_decided()


class EmbeddedStoreListener(FencedStoreListener):
    """Handles the embedded store's notifications: etcd clients' writes, expired leases, and a full or failed store."""

    def __init__(
        self,
        *,
        feed: RevisionFeed,
        keyspace: Keyspace,
        committer: OrderedCommitter,
        role: FencedRole,
        expirer: SessionExpirer,
        dispatcher: Dispatcher,
    ) -> None:
        self._feed: Final = feed
        self._keyspace: Final = keyspace
        self._committer: Final = committer
        self._role: Final = role
        self._expirer: Final = expirer
        self._dispatcher: Final = dispatcher

    def decision_applied(self, revision: int, events: list[StoreEvent], note: bytes) -> None:
        """Applies a revision to the in-memory tree. Ignores `note`, the metadata that only an ensemble needs."""
        self._feed.revision_applied(revision, events)

    def foreign_write_submitted(self, intervals: list[tuple[bytes, bytes]]) -> None:
        if any(self._keyspace.overlaps(key, range_end) for key, range_end in intervals):
            self._committer.foreign_write_submitted()

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        if self._feed.held is not None:
            # Until the tree is loaded, it is unknown which leases are sessions, and their clients cannot renew them.
            return lease_ids
        return self._expirer.leases_expired(lease_ids)

    def write_state_changed(self, reason: str | None) -> None:
        if reason is None:
            _log.warning("writes_resumed")
            self._role.store_writable()
        elif not self._feed.is_shutting_down:
            hint = (
                REMEDY_NO_SPACE
                if reason == REFUSED_NO_SPACE
                else "see the log for the cause; reads work until the server stops"
            )
            _log.error("writes_refused", reason=reason, cure=hint)
        self._dispatcher.write_state_changed(reason)

    def backend_failed(self, error: BaseException) -> None:
        _log.error("backend_failed", error=repr(error))
