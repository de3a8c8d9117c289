"""Receives the revisions and notifications of an external etcd, and detects when the etcd watch has lost events."""

from __future__ import annotations

from typing import Final, final

import structlog

from zkbridge.backend.external.interface import ExternalStoreListener
from zkbridge.backend.interface import StoreEvent
from zkbridge.commit.external import ExternalCommitter
from zkbridge.keyspace.revisions import KeyRevisions
from zkbridge.server.external.role import ExternalRole
from zkbridge.server.feed import RevisionFeed
from zkbridge.server.outage import StoreOutage
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.sessions.parent_repair import ParentRepair
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.state import ServerState

_log = structlog.get_logger()


@final
class ExternalFeed(RevisionFeed):
    """Applies an external etcd's revisions to the in-memory tree, and records each key's latest revision.

    Reloads the whole tree if a revision shows that earlier events were missed.
    """

    def __init__(
        self, state: ServerState, committer: ExternalCommitter, tracker: SessionTracker, parents: ParentRepair
    ) -> None:
        super().__init__(state, committer, tracker, parents)
        self._external_committer: Final = committer
        self._revisions: Final = committer.key_revisions()

    def key_revisions(self) -> KeyRevisions | None:
        return self._revisions

    def _accept_events(self, revision: int, events: list[StoreEvent], anomalies: list[str]) -> bool:
        # An event that does not fit the tree may depend on a missed one, as an ephemeral does on its session's opening.
        key = self._revisions.key_with_gap(events)
        if key or anomalies:
            reason = f"an earlier event of key {key!r} is missing" if key else anomalies[0]
            self._external_committer.reload(f"revision {revision} does not fit the replica: {reason}")
            return False
        self._revisions.record_events(events)
        return True


@final
class EtcdListener(ExternalStoreListener):
    """Handles outages of etcd, and the start or death of other servers that use the same etcd."""

    def __init__(self, outage: StoreOutage, role: ExternalRole, expirer: SessionExpirer) -> None:
        self._outage: Final = outage
        self._role: Final = role
        self._expirer: Final = expirer

    def reachability_changed(self, reason: str) -> None:
        if reason:
            self._outage.begin(reason)
            self._role.suspend()
        else:
            self._outage.end()
            self._role.resume()

    def bridges_changed(self, live: frozenset[str]) -> None:
        _log.info("bridges_changed", live=sorted(live))
        self._expirer.bridges_changed(live)
