"""The state of the ensemble as one server knows it, and the ZooKeeper metrics that report that state."""

from dataclasses import dataclass
from typing import Final

from zkbridge.protocol.monitor import Metric, gauge
from zkbridge.protocol.server_lines import ServerLine

LEADER: Final = "leader"
FOLLOWER: Final = "follower"
OBSERVER: Final = "observer"
STANDALONE: Final = "standalone"
READ_ONLY: Final = "read-only"
PEER_STATES: Final = {
    LEADER: "leading - broadcast",
    FOLLOWER: "following - broadcast",
    OBSERVER: "observing - broadcast",
    READ_ONLY: "looking",
}


@dataclass(frozen=True, slots=True)
class QuorumStatus:
    """The state of the ensemble as one server sees it. All IDs are ZooKeeper server IDs, or -1 if unknown."""

    own: ServerLine
    client_address: str
    lines: tuple[ServerLine, ...]
    mode: str
    leader_id: int
    learner_ids: tuple[int, ...] = ()
    """The followers and observers that recently answered this server, if it is the leader. Otherwise empty."""
    synced_ids: frozenset[int] = frozenset()
    """The followers and observers that are up to date with this server, if it is the leader. Otherwise empty."""
    led_ms: int = 0
    """The time since this server became the leader, or 0 if it is not the leader."""
    pending_sync_count: int = 0
    """The number of unanswered sync requests of this server's clients, if it is the leader. Otherwise 0."""
    proposal_bytes: tuple[int, int, int] = (-1, -1, -1)
    """The sizes of the last, the smallest and the largest write to the Raft log, or -1 if there was none."""
    writer_id: int = -1
    """The ID of the leader to which this server forwards writes, or its own ID if it is that leader.

    During a change of leader, this is the former leader until the new leader's first write is applied.
    """
    forwards: int = 0
    """The number of requests that this server has forwarded to the leader and that have no result yet."""
    forward_lag_ms: int = 0
    """The age of the oldest request that this server has forwarded to the leader and that has no result yet."""
    forwards_waiting: int = 0
    """The number of requests that other servers have forwarded to this server and that wait to be processed."""

    @property
    def voters(self) -> tuple[ServerLine, ...]:
        """The `server.N` lines of the voting members."""
        return tuple([line for line in self.lines if not line.is_observer])

    @property
    def observers(self) -> tuple[ServerLine, ...]:
        """The `server.N` lines of the observers that recently answered the leader."""
        return tuple([line for line in self.lines if line.is_observer and line.server_id in self.learner_ids])

    def line_of(self, server_id: int) -> ServerLine | None:
        """Returns the `server.N` line whose N is `server_id`, or None if there is none."""
        for line in self.lines:
            if line.server_id == server_id:
                return line
        return None


def quorum_gauges(quorum: QuorumStatus) -> list[Metric]:
    """Returns the metrics that a server has only in an ensemble (docs/ensemble-monitoring.md)."""
    gauges: list[Metric] = [
        gauge("quorum_size", len(quorum.voters), "Voting members of the ensemble."),
        gauge("zkbridge_writer_id", quorum.writer_id, "ID of the server that commits all writes; -1 if unknown."),
        gauge("zkbridge_forwards", quorum.forwards, "Requests forwarded to the leader that await a result."),
        gauge("zkbridge_forward_lag_ms", quorum.forward_lag_ms, "Age of the oldest pending forwarded request."),
        gauge(
            "zkbridge_forwards_waiting", quorum.forwards_waiting, "Requests from other servers that wait in the leader."
        ),
    ]
    if quorum.mode == OBSERVER:
        gauges.append(gauge("observer_master_id", quorum.leader_id, "ID of the leader that this observer replicates."))
    if quorum.mode != LEADER:
        return gauges
    synced = [line.is_observer for line in quorum.lines if line.server_id in quorum.synced_ids]
    last, lowest, highest = quorum.proposal_bytes
    gauges += [
        gauge("leader_uptime", quorum.led_ms, "Milliseconds for which this server has been the leader."),
        gauge("learners", len(quorum.learner_ids), "Followers and observers that answered this leader recently."),
        gauge("synced_followers", synced.count(False), "Followers that keep up with this leader's log."),
        gauge("synced_non_voting_followers", 0, "Always 0: every non-voting member is an observer."),
        gauge("synced_observers", synced.count(True), "Observers that keep up with this leader's log."),
        gauge("pending_syncs", quorum.pending_sync_count, "Unanswered sync requests of this server's clients."),
        gauge("last_proposal_size", last, "Bytes of the last write to the log; -1 before the first."),
        gauge("max_proposal_size", highest, "Bytes of the largest write to the log."),
        gauge("min_proposal_size", lowest, "Bytes of the smallest write to the log."),
    ]
    return gauges


def proposal_line(quorum: QuorumStatus) -> str:
    """Returns the line on proposal sizes that `srvr` and `stat` print on a leader."""
    last, lowest, highest = quorum.proposal_bytes
    return f"Proposal sizes last/min/max: {last}/{lowest}/{highest}\n"
