"""What a bridge has beside its other rooms if it is one of an ensemble: who leads, who the members are, who may change
them."""

from __future__ import annotations

import asyncio
from typing import Final, final

from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.backend.interface import Backend, Ensemble, RevisionSink, as_fenced
from zkbridge.config.load import Config
from zkbridge.keyspace.keys import Keyspace
from zkbridge.server.availability import Availability
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.ensemble.config_node import MembershipRecord
from zkbridge.server.ensemble.peers import LeadershipWatcher
from zkbridge.server.ensemble.quorum_monitor import LeaderReach
from zkbridge.server.ensemble.reconfig import Reconfiguration
from zkbridge.server.ensemble.status import QuorumView
from zkbridge.server.mode import WriteSide
from zkbridge.tree.replica import Replica


@final
class QuorumRooms:
    """Wired with the bridge; `reach` once there is a feed."""

    def __init__(
        self,
        config: Config,
        settings: EnsembleSettings,
        ensemble: Ensemble,
        replica: Replica,
        connections: OpenConnections,
        availability: Availability,
        side: WriteSide,
        keyspace: Keyspace,
    ) -> None:
        self._config: Final = config
        self._settings: Final = settings
        self.ensemble: Final = ensemble
        self._connections: Final = connections
        self._availability: Final = availability
        self._side: Final = side
        self.view: Final = QuorumView(config, ensemble, replica, connections, side)
        peer = config.quorum_peer
        self.record: Final = MembershipRecord(
            ensemble,
            replica,
            side.overlay,
            side.committer,
            keyspace,
            () if peer is None else peer.membership.lines,
            config.reconfig_enabled,
        )
        self.reconfiguration: Final = Reconfiguration(
            ensemble,
            replica,
            self.record,
            config.reconfig_enabled,
            1 if peer is None else peer.voters_min,
            settings.initial_advertise_peer_urls[0].partition(":")[0],
        )
        self._reach: LeaderReach | None = None

    def watchers(self, backend: Backend, feed: RevisionSink) -> list[LeadershipWatcher]:
        """Who wants to hear who leads."""
        self._reach = LeaderReach(
            backend,
            self.ensemble,
            feed,
            self._side.heard,
            self._connections,
            self._availability,
            self._settings.election_timeout_ms,
            self._config.tick_time_ms,
        )
        return [self.view, self._reach]

    async def serve(self) -> None:
        """Long-lived."""
        assert self._reach is not None, "the bridge is wired"
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._reach.serve(), name="leader reach")
                group.create_task(self._reach.serve_contact(), name="contact with the majority")
                group.create_task(self._reach.serve_lag(), name="lag behind the leader")
                group.create_task(self.reconfiguration.serve(), name="reconfiguration")
        finally:
            self._reach.end()


def quorum_rooms(
    config: Config,
    backend: Backend,
    replica: Replica,
    connections: OpenConnections,
    availability: Availability,
    side: WriteSide,
    keyspace: Keyspace,
) -> QuorumRooms | None:
    """None: this server stands alone, or others keep its store."""
    fenced = as_fenced(backend)
    ensemble = None if fenced is None else fenced.ensemble()
    if ensemble is None or config.ensemble is None:
        return None
    return QuorumRooms(config, config.ensemble, ensemble, replica, connections, availability, side, keyspace)
