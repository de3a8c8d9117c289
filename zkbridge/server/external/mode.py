"""Assembles a server whose store is an external etcd cluster, to which other servers write too."""

from __future__ import annotations

from typing import Final, final

from zkbridge.backend.external.interface import ExternalBackend
from zkbridge.commit.external import ExternalCommitter
from zkbridge.config.load import Config
from zkbridge.server.clock import wall_ms
from zkbridge.server.external.feed import EtcdListener, ExternalFeed
from zkbridge.server.external.role import ExternalRole
from zkbridge.server.external.writes import ExternalWriteHandler
from zkbridge.server.mode import Mode, new_expirer
from zkbridge.server.outage import StoreOutage
from zkbridge.server.sessions.close_policy import ClosePolicy
from zkbridge.server.sessions.moves import SessionMoves
from zkbridge.server.sessions.opener import LocalSessionOpener
from zkbridge.server.sessions.parent_repair import GuardedParentRepair
from zkbridge.server.sessions.touches import TouchReporter
from zkbridge.server.state import ServerState
from zkbridge.server.writes.planners import WriteRequests, reconfig_error_without_ensemble
from zkbridge.sessions.ids import SessionIds
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.znode import INT32_MAX

EXTERNAL_LEASE_SLACK_MS: Final = 30_000
"""Extra time in the TTL of a session's etcd lease, so that the session survives the death of its server.

The TTL is the session timeout, plus this value, plus twice the maximum session timeout. The lease must last while the
other servers notice the death (about 12 s) and then give the client a full timeout to reconnect.
"""


@final
class ExternalMode(Mode):
    """A server on an external etcd, which writes with optimistic concurrency.

    Each write is validated against the in-memory tree, and commits only if the keys that were read are unchanged.
    """

    def __init__(self, config: Config, backend: ExternalBackend) -> None:
        state = ServerState(config)
        keyspace, table = state.keyspace, state.sessions
        overlay = Overlay(state.replica, records_reads=True)
        committer = ExternalCommitter(backend, overlay, keyspace)
        close_policy = ClosePolicy()
        expirer = new_expirer(state, backend, committer, overlay, close_policy)
        reconfig_error = reconfig_error_without_ensemble(is_enabled=config.reconfig_enabled)
        requests = WriteRequests(overlay, close_policy, reconfig_error=reconfig_error)
        super().__init__(
            state,
            backend=backend,
            overlay=overlay,
            committer=committer,
            write_handler=ExternalWriteHandler(requests, committer, table, expirer),
            session_opener=LocalSessionOpener(
                backend=backend,
                committer=committer,
                overlay=overlay,
                keyspace=keyspace,
                owners=state.owners,
                moves=SessionMoves(backend, committer, overlay, table, keyspace, state.owners),
                # Two maximum timeouts are added: the lease's last renewal may be a third of a timeout old when a server
                # dies, and the client may have negotiated a longer timeout since the lease was granted.
                lease_slack_ms=EXTERNAL_LEASE_SLACK_MS + 2 * table.negotiate(INT32_MAX),
            ),
            session_ids=SessionIds(config.server_id, wall_ms()),
            touches=TouchReporter(backend),
            expirer=expirer,
            parents=GuardedParentRepair(committer, overlay, keyspace),
        )
        self._store: Final = backend
        self.role = role = ExternalRole(backend, committer, self._writer_tasks, self.tracker)
        self.feed = ExternalFeed(state, committer, self.tracker, self.parents)
        self._store_listener: Final = EtcdListener(StoreOutage(state.availability, state.connections), role, expirer)

    def subscribe(self) -> int:
        return self._store.subscribe(self.feed, self._store_listener, self.state.keyspace.prefix)

    def begin(self) -> None:
        """Renews every session's lease at startup, since all servers may have been down for a while."""
        for session_id in self.state.replica.sessions:
            self.touches.touch(session_id)
