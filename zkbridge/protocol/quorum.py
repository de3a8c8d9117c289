"""What a member of an ensemble tells of it, under ZooKeeper's names (Leader, Follower and Observer register them)."""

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
    """`leader_id` is a server's number, -1 if no leader is known. What only a leader knows is 0 elsewhere.

    `learner_ids`: the others that the leader hears of, observers included. `proposal_bytes`: last, least, greatest; -1
    before there was one. `writer_id`: the server that plans all writes; `forwards` are those that this one has asked it
    for and that are not decided, the oldest for `forward_lag_ms`. `forwards_waiting`: those that others have asked this
    one for and that can't be planned yet.
    """

    own: ServerLine
    client_address: str
    lines: tuple[ServerLine, ...]
    mode: str
    leader_id: int
    learner_ids: tuple[int, ...] = ()
    synced_ids: frozenset[int] = frozenset()
    led_ms: int = 0
    pending_sync_count: int = 0
    proposal_bytes: tuple[int, int, int] = (-1, -1, -1)
    writer_id: int = -1
    forwards: int = 0
    forward_lag_ms: int = 0
    forwards_waiting: int = 0

    @property
    def voters(self) -> tuple[ServerLine, ...]:
        """Those whose majority decides."""
        return tuple([line for line in self.lines if not line.is_observer])

    @property
    def observers(self) -> tuple[ServerLine, ...]:
        """Those without a vote that the leader hears of."""
        return tuple([line for line in self.lines if line.is_observer and line.server_id in self.learner_ids])

    def line_of(self, server_id: int) -> ServerLine | None:
        """None for a number that no member has."""
        for line in self.lines:
            if line.server_id == server_id:
                return line
        return None


def quorum_gauges(quorum: QuorumStatus) -> list[Metric]:
    """What mntr has beside a standalone server's figures."""
    gauges: list[Metric] = [
        gauge("quorum_size", len(quorum.voters), "Members that vote."),
        gauge("zkbridge_writer_id", quorum.writer_id, "The server that plans all writes; -1 if none is known."),
        gauge("zkbridge_forwards", quorum.forwards, "Requests to the writer that are not decided yet."),
        gauge("zkbridge_forward_lag_ms", quorum.forward_lag_ms, "For how long the oldest of them has waited."),
        gauge("zkbridge_forwards_waiting", quorum.forwards_waiting, "Others' requests that can't be planned yet."),
    ]
    if quorum.mode == OBSERVER:
        gauges.append(gauge("observer_master_id", quorum.leader_id, "The server that this one learns from."))
    if quorum.mode != LEADER:
        return gauges
    synced = [line.is_observer for line in quorum.lines if line.server_id in quorum.synced_ids]
    last, lowest, highest = quorum.proposal_bytes
    gauges += [
        gauge("leader_uptime", quorum.led_ms, "Milliseconds since it leads."),
        gauge("learners", len(quorum.learner_ids), "Other members that it hears of."),
        gauge("synced_followers", synced.count(False), "Voters beside it that keep up."),
        gauge("synced_non_voting_followers", 0, "Always 0: who has no vote is an observer."),
        gauge("synced_observers", synced.count(True), "Observers that keep up."),
        gauge("pending_syncs", quorum.pending_sync_count, "Syncs of its clients that are not answered yet."),
        gauge("last_proposal_size", last, "Bytes of the last write to the log; -1 before there is one."),
        gauge("max_proposal_size", highest, "Bytes of the longest."),
        gauge("min_proposal_size", lowest, "Bytes of the shortest."),
    ]
    return gauges


def proposal_line(quorum: QuorumStatus) -> str:
    """What srvr says on a leader."""
    last, lowest, highest = quorum.proposal_bytes
    return f"Proposal sizes last/min/max: {last}/{lowest}/{highest}\n"
