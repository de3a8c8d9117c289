"""Assembles a server of an ensemble, in which each server embeds one Raft member of a replicated store."""

from __future__ import annotations

import asyncio
from typing import Final, final

import structlog

from zkbridge.backend.embedded.store import EmbeddedBackend
from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.config.load import Config
from zkbridge.errors import RECONFIG_DISABLED
from zkbridge.keyspace.changes import ReplicaLoader
from zkbridge.protocol.quorum import QuorumStatus
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.embedded.leadership import RoleSwitch
from zkbridge.server.embedded.write_path import EmbeddedWritePath
from zkbridge.server.ensemble.config_node import MembershipRecord
from zkbridge.server.ensemble.feed import EnsembleFeed, EnsembleStoreListener
from zkbridge.server.ensemble.follower import EnsembleSessionOpener, EnsembleWriteHandler
from zkbridge.server.ensemble.leader import ForwardedWrites
from zkbridge.server.ensemble.lease_close import LeaseClosePolicy
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.ensemble.peers import PeerMessages
from zkbridge.server.ensemble.quorum_monitor import QuorumMonitor
from zkbridge.server.ensemble.reconfig import Reconfiguration
from zkbridge.server.ensemble.status import QuorumView
from zkbridge.server.ensemble.touches import EnsembleTouchReporter
from zkbridge.server.mode import Mode, Tasks, new_expirer
from zkbridge.server.state import ServerState
from zkbridge.server.stopping import unless_stranded
from zkbridge.server.writer.role import FencedRole
from zkbridge.server.writes.local import LocalWriteHandler
from zkbridge.server.writes.planners import WriteRequests
from zkbridge.sessions.owners import bridge_name

_log = structlog.get_logger()


@final
class EnsembleMode(Mode):
    """A server of an ensemble. The leader writes to the store, and the other servers forward their writes to it."""

    # As in ZooKeeper, a server without a quorum refuses clients itself, or serves the read-only ones.
    listens_before_start = True

    role: FencedRole
    feed: EnsembleFeed

    def __init__(self, config: Config, settings: EnsembleSettings, backend: EmbeddedBackend) -> None:
        state = ServerState(config)
        path = EmbeddedWritePath(state, backend)
        overlay, committer, permit, table = path.overlay, path.committer, path.permit, state.sessions
        ensemble = backend.ensemble()
        self._store: Final = backend
        self.ensemble: Final = ensemble
        self.link: Final = WriterLink(ensemble, path.nonce)
        close_policy = LeaseClosePolicy(backend, committer, overlay, path.parents)
        expirer = new_expirer(state, backend, committer, overlay, close_policy)
        requests = WriteRequests(
            overlay, close_policy, reconfig_error=0 if config.reconfig_enabled else RECONFIG_DISABLED
        )
        touches = EnsembleTouchReporter(backend, table, ensemble, self.link, permit)
        peer = config.quorum_peer
        self.record: Final = MembershipRecord(
            ensemble=ensemble,
            replica=state.replica,
            overlay=overlay,
            committer=committer,
            keyspace=state.keyspace,
            first_lines=() if peer is None else peer.membership.lines,
            is_enabled=config.reconfig_enabled,
        )
        self.reconfiguration: Final = Reconfiguration(
            ensemble=ensemble,
            replica=state.replica,
            record=self.record,
            voters_min=1 if peer is None else peer.voters_min,
            scheme=settings.initial_advertise_peer_urls[0].partition(":")[0],
        )
        super().__init__(
            state,
            backend=backend,
            overlay=overlay,
            committer=committer,
            write_handler=EnsembleWriteHandler(
                backend=backend,
                committer=committer,
                permit=permit,
                local=LocalWriteHandler(requests, committer, table, expirer),
                link=self.link,
                overlay=overlay,
                table=table,
                owners=state.owners,
            ),
            session_opener=EnsembleSessionOpener(permit, path.session_opener, self.link, overlay, table, state.owners),
            session_ids=path.session_ids,
            touches=touches,
            expirer=expirer,
            parents=path.parents,
            reconfigurer=self.reconfiguration if config.reconfig_enabled else None,
        )
        forwarded = ForwardedWrites(
            backend=backend,
            committer=committer,
            writes=requests,
            overlay=overlay,
            table=table,
            keyspace=state.keyspace,
            rules=state.plan_rules,
        )
        # Forwarded requests are planned before the ones that wait in the dispatcher, because they are older.
        writer_tasks = (touches, forwarded, self.link, *self._writer_tasks)
        self.role = FencedRole(backend, committer, permit, writer_tasks, path.nonce)
        self.feed = EnsembleFeed(state, committer, self.tracker, self.parents, self.role, self.link)
        self._store_listener: Final = EnsembleStoreListener(
            feed=self.feed,
            keyspace=state.keyspace,
            committer=committer,
            role=self.role,
            expirer=expirer,
            dispatcher=self.dispatcher,
        )
        self._messages: Final = PeerMessages(self.role, self.link, forwarded, touches)
        self._view: Final = QuorumView(config, ensemble, state.replica, state.connections, self.link, forwarded)
        self._monitor: Final = QuorumMonitor(
            backend=backend,
            ensemble=ensemble,
            touches=touches,
            connections=state.connections,
            availability=state.availability,
            election_timeout_ms=settings.election_timeout_ms,
            tick_ms=config.tick_time_ms,
        )

    def store_unreachable(self, reason: str) -> None:
        """Serves this server's local copy of the tree to read-only clients, if the configuration allows such clients.

        The copy may be stale. The missing revisions are applied once there is a leader.
        """
        state = self.state
        state.availability.change(reason)
        if not state.availability.is_read_only or self.is_loaded:
            return
        began_ms = monotonic_ms()
        revision = self.subscribe()
        loader = ReplicaLoader(state.replica, state.keyspace)
        for page in self.ensemble.read_state(state.keyspace.prefix, revision):
            loader.add(page)
        loader.finish(revision)
        self.tree_loaded(loader, began_ms)
        _log.warning("readers_served", zxid=hex(state.replica.zxid), znodes=len(state.replica.znodes), reason=reason)

    def subscribe(self) -> int:
        return self._store.subscribe(self.feed, self._store_listener, self.state.keyspace.prefix)

    def begin(self) -> None:
        member_id = self._store.member_id
        self.state.owners.set_own_name(bridge_name(member_id))
        self.feed.begin(member_id)
        self.ensemble.join(self._messages)
        self._store.watch_leadership(RoleSwitch(self._store, self.role, (self._view, self._monitor)))

    def tasks(self) -> Tasks:
        return super().tasks() | {"quorum": self._serve_quorum}

    async def _serve_quorum(self) -> None:
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._monitor.serve(), name="unreported sessions")
                group.create_task(self._monitor.serve_contact(), name="contact with the majority")
                group.create_task(self._monitor.serve_lag(), name="lag behind the leader")
                group.create_task(self.reconfiguration.serve(), name="reconfiguration")
        finally:
            self._monitor.end()

    def quorum_status(self) -> QuorumStatus:
        return self._view.status()

    async def drain(self, timeout_s: float) -> None:
        """At shutdown, answers the writes in flight. Gives up early if no quorum is left to commit those writes."""
        if not await unless_stranded(super().drain(timeout_s), self.ensemble):
            _log.warning("writes_left_undecided", count=self.committer.in_flight_count, reason="no quorum")
            self.feed.mark_shutting_down()
