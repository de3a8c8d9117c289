"""Collects the ensemble's status on demand, for the four-letter words, the metrics and the AdminServer."""

from __future__ import annotations

from typing import Final, final

from zkbridge.backend.ensemble_interface import Ensemble
from zkbridge.backend.interface import LeadershipListener
from zkbridge.config.load import Config
from zkbridge.plan.reconfig import read_config
from zkbridge.protocol.quorum import FOLLOWER, LEADER, OBSERVER, QuorumStatus
from zkbridge.protocol.server_lines import Membership, ServerLine
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.connection.pipeline import BARRIER
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.ensemble.leader import ForwardedWrites
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.ensemble.member_lines import line_of, lines_of
from zkbridge.tree.paths import CONFIG_PATH
from zkbridge.tree.replica import Replica


@final
class QuorumView(LeadershipListener):
    """Builds the ensemble's status for monitoring, on demand. Also records when this server became the leader."""

    def __init__(
        self,
        config: Config,
        ensemble: Ensemble,
        replica: Replica,
        connections: OpenConnections,
        link: WriterLink,
        forwarded: ForwardedWrites,
    ) -> None:
        self._config: Final = config
        self._ensemble: Final = ensemble
        self._replica: Final = replica
        self._connections: Final = connections
        self._link: Final = link
        self._forwarded: Final = forwarded
        self._leads_since_ms = -1

    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        """Records when this server became the leader.

        `is_writer` is True if this server is the Raft leader and has applied all earlier log entries.
        """
        if not is_writer:
            self._leads_since_ms = -1
        elif self._leads_since_ms < 0:
            self._leads_since_ms = monotonic_ms()

    def membership(self) -> Membership:
        """Returns the membership in /zookeeper/config. While that znode is empty, uses the configuration file."""
        shown = read_config(self._replica.znodes[CONFIG_PATH].data)
        peer = self._config.quorum_peer
        return shown if shown.lines or peer is None else peer.membership

    def _lines(self) -> tuple[ServerLine, ...]:
        return lines_of(self._ensemble.members(), self.membership().lines)

    def status(self) -> QuorumStatus:
        ensemble = self._ensemble
        members = ensemble.members()
        lines = self._lines()
        numbers: dict[int, int] = {}
        own = lines[0]
        for member in members:
            line = line_of(member, lines)
            assert line is not None, "every member has a line"
            numbers[member.member_id] = line.server_id
            if member.member_id == ensemble.member_id:
                own = line
        # While the member bootstraps, its own id is 0, which also means "no leader" and "no writer".
        numbers.pop(0, None)
        leads = ensemble.leader_id != 0 and ensemble.leader_id == ensemble.member_id
        active = [
            follower
            for follower in ensemble.followers()
            if follower.is_recently_active and follower.member_id in numbers
        ]
        link, forwarded = self._link, self._forwarded
        host, port = own.client or (self._config.client_host, self._connections.port)
        return QuorumStatus(
            own=own,
            client_address=f"{host or '0.0.0.0'}:{port}",
            lines=lines,
            mode=LEADER if leads else OBSERVER if own.is_observer else FOLLOWER,
            leader_id=numbers.get(ensemble.leader_id, -1),
            learner_ids=tuple(numbers[follower.member_id] for follower in active),
            synced_ids=frozenset(numbers[follower.member_id] for follower in active if follower.is_synced),
            led_ms=monotonic_ms() - self._leads_since_ms if self._leads_since_ms >= 0 else 0,
            pending_sync_count=self._pending_sync_count() if leads else 0,
            proposal_bytes=ensemble.proposal_bytes(),
            writer_id=numbers.get(link.writer_id, -1),
            forwards=link.undecided_count,
            forward_lag_ms=link.lag_ms(),
            forwards_waiting=forwarded.waiting_count,
        )

    def _pending_sync_count(self) -> int:
        clients = self._connections.clients
        return sum(entry.kind == BARRIER for client in clients for entry in client.pipeline.entries)
