"""Tracks whether this member still reaches a majority, to distinguish a network partition from an election.

In both cases the leader's heartbeats stop. So a member that misses heartbeats sends a probe to all voters. If a
majority answers, the member is not partitioned. A slow disk does not delay a voter's answer.

Time is counted in Raft ticks. If this process is suspended, only one tick passes, however long the suspension lasts. So
a suspension is not mistaken for a partition.
"""

from typing import Final, final

from etcdcore.member.driver.membership import Membership
from etcdcore.member.ports import PeersPort
from etcdcore.raft.messages import MSG_APPEND, MSG_HEARTBEAT, Message
from etcdcore.types import MemberId

PROBE_TICKS: Final = 3
"""After this many ticks without contact with a leader or a majority, a member probes the other voters.

A heartbeat comes with every tick, so a healthy cluster sends no probes.
"""


@final
class MajorityContact:
    """Tracks when this member was last in contact with a majority of the voters.

    A message from a leader counts as such contact, because a leader without a majority steps down.
    """

    __slots__ = ("_contact_ticks", "_member_id", "_membership", "_peers", "_reached_tick", "_tick")

    def __init__(self, member_id: MemberId, membership: Membership, peers: PeersPort) -> None:
        self._member_id: Final = member_id
        self._membership: Final = membership
        self._peers: Final = peers
        self._tick = 0
        self._reached_tick = 0
        self._contact_ticks: Final[dict[MemberId, int]] = {}

    def record_message(self, message: Message) -> None:
        self._contact_ticks[message.sender] = self._tick
        if message.kind in (MSG_APPEND, MSG_HEARTBEAT):
            self._reached_tick = self._tick

    def tick(self) -> list[MemberId]:
        """Advances by one tick. Returns the other voters, to be probed, if contact with a majority is overdue."""
        self._tick += 1
        self._contact_ticks[self._member_id] = self._tick
        # Keep the last contact, so that a membership change cannot make it seem older.
        self._reached_tick = self._tick - self.silent_ticks()
        if self._tick - self._reached_tick < PROBE_TICKS:
            return []
        conf_state = self._membership.conf_state
        return sorted(set(conf_state.voters + conf_state.voters_outgoing) - {self._member_id})

    def silent_ticks(self) -> int:
        """Returns the number of ticks since the last contact with a leader or a majority."""
        conf_state = self._membership.conf_state
        majority_tick = min(self._majority_tick(conf_state.voters), self._majority_tick(conf_state.voters_outgoing))
        return self._tick - max(self._reached_tick, majority_tick)

    def relies_on_survivors(self) -> bool:
        """Returns whether some voter is disconnected while the connected ones still form a majority.

        That suggests a crashed peer rather than a network partition. A crash closes the connections to one peer,
        whereas a partition that isolates this member makes all of its connections time out.
        """
        voters = self._membership.conf_state.voters
        return len(voters) // 2 < self._connected_count(voters) < len(voters)

    def is_majority_connected(self) -> bool:
        """Returns whether this member and the voters to which it has an open connection form a quorum."""
        conf_state = self._membership.conf_state
        for voters in (conf_state.voters, conf_state.voters_outgoing):
            if voters and self._connected_count(voters) <= len(voters) // 2:
                return False
        return True

    def _connected_count(self, voters: tuple[MemberId, ...]) -> int:
        return len([voter for voter in voters if voter == self._member_id or self._peers.is_connected(voter)])

    def _majority_tick(self, voters: tuple[MemberId, ...]) -> int:
        if not voters:
            return self._tick
        return sorted([self._contact_ticks.get(voter, 0) for voter in voters])[(len(voters) - 1) // 2]
