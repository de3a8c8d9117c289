"""The in-memory state of one server, which does not depend on the kind of store."""

from __future__ import annotations

from typing import Final, final

from zkbridge.config.load import Config
from zkbridge.keyspace.keys import Keyspace
from zkbridge.server.availability import Availability
from zkbridge.server.clock import monotonic_ms, wall_ms
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.plan_rules import PlanRules
from zkbridge.server.statistics import ServerStatistics
from zkbridge.sessions.owners import SessionOwners
from zkbridge.sessions.table import SessionTable
from zkbridge.tree.replica import Replica
from zkbridge.watches.table import WatchTable


@final
class ServerState:
    """The tree, the watches, the sessions and the connections, all empty at first."""

    def __init__(self, config: Config) -> None:
        self.config: Final = config
        self.keyspace: Final = Keyspace(config.prefix.encode())
        self.replica: Final = Replica()
        if config.quorum_peer is not None:
            membership = config.quorum_peer.membership
            self.replica.show_config(membership.config_text().encode(), membership.version, wall_ms())
        self.watches: Final = WatchTable()
        self.statistics: Final = ServerStatistics(monotonic_ms())
        self.sessions: Final = SessionTable(
            config.tick_time_ms, config.min_session_timeout_ms, config.max_session_timeout_ms, monotonic_ms()
        )
        self.owners: Final = SessionOwners()
        self.availability: Final = Availability(offers_read_only=config.offers_read_only)
        self.connections: Final = OpenConnections(self.statistics)
        self.auth_rules: Final = config.auth_rules()
        self.plan_rules: Final = PlanRules(
            is_ttl_enabled=config.extended_types,
            enforces_quota=config.enforce_quota,
            acl_schemes=config.acl_schemes,
            any_sasl_user=config.any_sasl_user,
        )
