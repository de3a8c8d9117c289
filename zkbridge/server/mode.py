"""What stores differ in for those who write: the view that is planned on, the committer, the desks, the writer's role.

| store | view | committer | who writes |
|---|---|---|---|
| in this process (`FencedBackend`) | the replica under plans in flight | ordered | who has the fence; others ask |
| shared (`ExternalBackend`) | the replica alone | optimistic | every bridge |
"""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Final, final

from zkbridge.backend.external.interface import ExternalBackend, as_shared
from zkbridge.backend.interface import Backend, FencedBackend, as_fenced
from zkbridge.commit.committer import Committer
from zkbridge.commit.external import ExternalCommitter
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.keyspace.keys import Keyspace
from zkbridge.server.ensemble.follower import EnsembleSessionOpener, EnsembleWriteHandler
from zkbridge.server.ensemble.leader import ForwardedWrites, PlanRules
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.ensemble.peers import EnsembleBridge, LeadershipWatcher
from zkbridge.server.external.role import ExternalRole
from zkbridge.server.external.writes import ExternalWriteHandler
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.sessions.moves import SessionMoves
from zkbridge.server.sessions.opener import LocalSessionOpener, SessionOpener
from zkbridge.server.sessions.touches import TouchReporter
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.writer.role import FencedRole, WritePermit, WriterRole, WriterTask
from zkbridge.server.writes.local import LocalWriteHandler, WriteHandler
from zkbridge.server.writes.planners import WriteRequests
from zkbridge.sessions.ids import SERVER_ID_MAX
from zkbridge.sessions.owners import SessionOwners, bridge_name
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica
from zkbridge.tree.znode import INT32_MAX

SHARED_LEASE_SLACK_MS: Final = 30_000
"""How much longer than its session a lease lives where other bridges end the sessions of one that died, beside twice
the longest timeout. They see that after some 12 s, and give each session its whole timeout once more. The lease must
not run out before, though its client was last heard a third of a timeout earlier, or has come back with a longer one.
"""


class WriteSide(ABC):
    """Made for one bridge, used by its wiring only, in the order of the methods."""

    overlay: Overlay
    committer: Committer
    sessions: SessionOpener
    heard: TouchReporter
    link: WriterLink | None = None
    forwarded: ForwardedWrites | None = None
    member_id: int = 0
    """Names the member beside which this bridge is, if there are others."""

    @abstractmethod
    def desk(self, writes: WriteRequests, closer: SessionExpirer) -> WriteHandler:
        """Where clients' writes are decided."""

    @abstractmethod
    def role(self, duties: Sequence[WriterTask], keeper: SessionTracker, server_id: int) -> WriterRole:
        """When this bridge may write. `server_id` is 0 if nobody has numbered the servers."""

    def begin(self, watchers: Sequence[LeadershipWatcher]) -> None:  # noqa: B027  # only an ensemble has a leader
        """The replica is loaded: the bridge may become the writer, and hears of others."""


@final
class FencedSide(WriteSide):
    """One writer at a time."""

    def __init__(
        self,
        backend: FencedBackend,
        replica: Replica,
        keyspace: Keyspace,
        table: SessionTable,
        owners: SessionOwners,
        rules: PlanRules,
    ) -> None:
        self._backend: Final = backend
        self._keyspace: Final = keyspace
        self._table: Final = table
        self._owners: Final = owners
        self._rules: Final = rules
        self.overlay = Overlay(replica)
        self.committer = self._committer = OrderedCommitter(backend, self.overlay, keyspace.fence_key)
        moves = SessionMoves(backend, self.committer, self.overlay, table, keyspace, owners)
        planning = LocalSessionOpener(backend, self.committer, self.overlay, keyspace, owners, moves)
        ensemble = self._ensemble = backend.ensemble()
        self._permit: Final = WritePermit(ensemble is None)
        self._audience: EnsembleBridge | None = None
        if ensemble is None:
            self.sessions = planning
            self.heard = TouchReporter(backend, table)
        else:
            self.member_id = ensemble.member_id
            owners.be(bridge_name(self.member_id))
            self._nonce = int.from_bytes(os.urandom(8), "big")
            self.link = link = WriterLink(ensemble, self._nonce)
            self.sessions = EnsembleSessionOpener(self._permit, planning, link, self.overlay, table, owners)
            self.heard = TouchReporter(backend, table, ensemble, link, self._permit)

    def desk(self, writes: WriteRequests, closer: SessionExpirer) -> WriteHandler:
        planning = LocalWriteHandler(writes, self.committer, self._table, closer)
        if self._ensemble is None or self.link is None:
            return planning
        self.forwarded = ForwardedWrites(
            self._backend, self.committer, writes, self.overlay, self._table, self._keyspace, self._rules
        )
        return EnsembleWriteHandler(
            self._ensemble,
            self.committer,
            self._permit,
            planning,
            self.link,
            self.overlay,
            self._table,
            self._owners,
        )

    def role(self, duties: Sequence[WriterTask], keeper: SessionTracker, server_id: int) -> WriterRole:
        ensemble, link, forwarded = self._ensemble, self.link, self.forwarded
        if ensemble is None or link is None or forwarded is None:
            return FencedRole(self._committer, self._permit, duties)
        # Another member may have the same first byte, and may have started at the same time.
        keeper.begin_ids(server_id or ensemble.member_id % (SERVER_ID_MAX + 1), self._nonce)
        # What others were asked is planned before what waits here: it is older.
        duties = (self.heard, forwarded, link, *duties)
        role = FencedRole(self._committer, self._permit, duties, ensemble.member_id, self._nonce)
        self._audience = EnsembleBridge(ensemble.member_id, role, link, forwarded, self.heard)
        return role

    def begin(self, watchers: Sequence[LeadershipWatcher]) -> None:
        if self._ensemble is not None and self._audience is not None:
            self._audience.tell(watchers)
            self._ensemble.join(self._audience)


@final
class SharedSide(WriteSide):
    """Any number of writers."""

    def __init__(
        self, backend: ExternalBackend, replica: Replica, keyspace: Keyspace, table: SessionTable, owners: SessionOwners
    ) -> None:
        self._backend: Final = backend
        self._table: Final = table
        self.overlay = Overlay(replica, records_reads=True)
        self.committer = self._committer = ExternalCommitter(backend, self.overlay, keyspace)
        moves = SessionMoves(backend, self.committer, self.overlay, table, keyspace, owners)
        lease_slack_ms = SHARED_LEASE_SLACK_MS + 2 * table.negotiate(INT32_MAX)
        self.sessions = LocalSessionOpener(
            backend, self.committer, self.overlay, keyspace, owners, moves, lease_slack_ms
        )
        self.heard = TouchReporter(backend, table)

    def desk(self, writes: WriteRequests, closer: SessionExpirer) -> WriteHandler:
        return ExternalWriteHandler(writes, self._committer, self._table, closer)

    def role(self, duties: Sequence[WriterTask], keeper: SessionTracker, server_id: int) -> WriterRole:
        return ExternalRole(self._backend, self._committer, duties, keeper)


def write_side_of(
    backend: Backend,
    replica: Replica,
    keyspace: Keyspace,
    table: SessionTable,
    owners: SessionOwners,
    rules: PlanRules,
) -> WriteSide:
    """The one that the store allows."""
    shared, fenced = as_shared(backend), as_fenced(backend)
    if shared is not None:
        return SharedSide(shared, replica, keyspace, table, owners)
    assert fenced is not None, f"{backend!r} takes no writes that the bridge knows"
    return FencedSide(fenced, replica, keyspace, table, owners, rules)
