"""The grace period after a long apply step, during which a peer's silence does not count as a failure.

A log entry is applied in one step, and some entries take seconds: the deletion of 500,000 keys, for example. Every
member pauses for such an entry, each at its own time, and reads neither heartbeats nor renewals meanwhile.

    the step              the wait                                   the margin
    this member applies   until every connected member has applied   for renewals and reconnects to arrive

During the grace period, Raft counts connected members as active, the transport keeps silent connections, and leases and
sessions expire by the time at which the step began.

Invariants:
1. A grace period only delays elections and expiries. No read or write relies on it.
2. Each step has its own grace period of a bounded number of ticks, so a series of steps cannot stop expiry.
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
"""An apply step counts as long from this share of an election timeout, since a peer may need several times as long."""
WAIT_STEPS: Final = 4
"""The wait for the other members lasts at most this many times as long as the apply step."""
WAIT_ELECTIONS_MAX: Final = 60
"""The wait for the other members lasts at most this many election timeouts."""
MARGIN_STEPS: Final = 2
MARGIN_ELECTIONS_MAX: Final = 4


@final
class _LongStep:
    """A long apply step: the last entry that it applied, and the ticks left of its wait and its margin."""

    __slots__ = ("began_ms", "index", "margin_ticks", "wait_ticks")

    def __init__(self, began_ms: int, index: LogIndex, wait_ticks: int, margin_ticks: int) -> None:
        self.began_ms: Final = began_ms
        self.index: Final = index
        self.wait_ticks = wait_ticks
        self.margin_ticks = margin_ticks


@final
class Grace:
    """Tracks the grace periods of one member. The caller probes the members in `awaited`, whose replies end a wait."""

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
        """Returns how far the clock by which leases and sessions expire lags behind `now_ms`."""
        return now_ms - self._steps[0].began_ms if self._steps else 0

    def begin(self, began_s: float, ended_s: float) -> None:
        """Records a step that took `long_step_s` or more. The caller does so before it reads any renewal."""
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
        """Excuses the silence of connected members and counts the grace periods down. Call it before Raft's tick."""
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
