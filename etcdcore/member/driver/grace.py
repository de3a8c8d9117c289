"""Postpones elections and expiries for a grace period after a log entry took long to apply.

A log entry is applied without interruption, and some entries take seconds: the deletion of 500,000 keys, for example.
Every member pauses for such an entry, each at its own time, and meanwhile reads neither heartbeats nor lease renewals.

The grace period has three phases:

- This member applies the slow entry.
- It waits until every connected member has applied the entry too.
- It allows some more time for lease renewals and reconnects to arrive.

During the grace period, Raft counts connected members as active, and the transport keeps silent connections open.
Leases and sessions are checked for expiry against the time at which the grace period began.

Invariants:
1. A grace period only delays elections and expiries. No read or write relies on it.
2. Each slow entry has its own grace period of bounded length, so a series of slow entries cannot stop expiry forever.
"""

from collections import deque
from typing import Final, final

from etcdcore.config.settings import MemberConfig
from etcdcore.member.driver.membership import Membership
from etcdcore.member.ports import PeersPort
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.raft.raw_node import RawNode
from etcdcore.types import LogIndex, MemberId

LONG_STEP_ELECTIONS: Final = 0.25
"""The time from which applying log entries counts as slow, as a fraction of the election timeout.

After a slow apply, the member postpones elections and lease expiry. The fraction is small because a peer may need
several times as long for the same entries.
"""
WAIT_STEPS: Final = 4
"""Limits the wait for other members to apply a slow entry, as a multiple of the time that this member needed."""
WAIT_ELECTIONS_MAX: Final = 60
"""Limits the wait for other members to apply a slow entry, in election timeouts."""
MARGIN_STEPS: Final = 2
MARGIN_ELECTIONS_MAX: Final = 4


@final
class _LongStep:
    """A period in which elections and lease expiry are postponed, because applying the log up to `index` was slow.

    The period lasts until the other members have also applied `index` (at most `wait_ticks`), plus `margin_ticks` for
    lease renewals to arrive.
    """

    __slots__ = ("began_ms", "index", "margin_ticks", "wait_ticks")

    def __init__(self, began_ms: int, index: LogIndex, wait_ticks: int, margin_ticks: int) -> None:
        self.began_ms: Final = began_ms
        self.index: Final = index
        self.wait_ticks = wait_ticks
        self.margin_ticks = margin_ticks


@final
class Grace:
    """Postpones elections and lease expiry while members may be unresponsive because they apply a slow log entry.

    `awaited` lists the members that have not yet reported the entry as applied. The caller asks those members for their
    applied index.
    """

    __slots__ = ("_applied", "_config", "_membership", "_peers", "_raft", "_state", "_steps", "awaited", "long_step_s")

    def __init__(
        self, config: MemberConfig, raft: RawNode, state: AppliedState, membership: Membership, peers: PeersPort
    ) -> None:
        self._config: Final = config
        self._raft: Final = raft
        self._state: Final = state
        self._membership: Final = membership
        self._peers: Final = peers
        self._steps: Final[deque[_LongStep]] = deque()
        self._applied: Final[dict[MemberId, int]] = {}
        self.awaited: list[MemberId] = []
        self.long_step_s: Final = LONG_STEP_ELECTIONS * config.tick_ms * config.election_ticks / 1000

    @property
    def is_active(self) -> bool:
        return len(self._steps) > 0

    def expiry_delay_ms(self, now_ms: int) -> int:
        """Returns the milliseconds to subtract from `now_ms` when checking whether a lease or session has expired.

        The result is normally 0. While members apply a slow log entry and cannot read renewals, it is the time since
        this member began to apply that entry.
        """
        return now_ms - self._steps[0].began_ms if self._steps else 0

    def begin(self, began_s: float, ended_s: float) -> None:
        """Starts postponing elections and expiries, because applying entries has blocked this member for too long.

        The member was blocked from `began_s` to `ended_s`. Call this before processing the lease renewals that arrived
        meanwhile.
        """
        config = self._config
        step_ticks = int((ended_s - began_s) * 1000) // config.tick_ms + 1
        wait_ticks = min(WAIT_STEPS * step_ticks, WAIT_ELECTIONS_MAX * config.election_ticks)
        margin_ticks = min(MARGIN_STEPS * step_ticks, MARGIN_ELECTIONS_MAX * config.election_ticks)
        self._steps.append(_LongStep(int(began_s * 1000), self._state.applied_index, wait_ticks, margin_ticks))
        self._state.lessor.advance(int(ended_s * 1000))
        self._state.lessor.hold_expiry(self._steps[0].began_ms)

    def note_applied(self, member_id: MemberId, index: int) -> None:
        """Records the applied index that another member has reported."""
        if self._steps:
            self._applied[member_id] = index

    def tick(self) -> None:
        """Counts down the time for which elections and expiries are postponed. Call this before Raft's tick.

        Until that time is over, each call marks every connected member as active in Raft.
        """
        steps = self._steps
        if not steps:
            return
        connected = self._connected_members()
        for member_id in connected:
            self._raft.excuse_silence(member_id)
        awaited: set[MemberId] = set()
        for step in steps:
            late = [member_id for member_id in connected if self._applied.get(member_id, 0) < step.index]
            if late and step.wait_ticks:
                step.wait_ticks -= 1
                awaited.update(late)
            else:
                step.wait_ticks = 0
                step.margin_ticks -= 1
        self.awaited = sorted(awaited)
        while steps and steps[0].margin_ticks <= 0:
            steps.popleft()
        if steps:
            self._state.lessor.hold_expiry(steps[0].began_ms)
        else:
            self._state.lessor.release_expiry()
            self._applied.clear()

    def _connected_members(self) -> list[MemberId]:
        conf_state = self._membership.conf_state
        others = set(conf_state.voters + conf_state.voters_outgoing + conf_state.learners) - {self._raft.member_id}
        return [member_id for member_id in others if self._peers.is_connected(member_id)]
