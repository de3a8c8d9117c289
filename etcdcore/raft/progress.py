"""The leader's view of one member's log, and its flow control. Source: etcd raft tracker/progress.

The states:
- PROBE: the leader sends one append at a time. Once it finds where the logs match, it switches to REPLICATE.
- REPLICATE: the leader pipelines appends. It returns to PROBE if the member rejects one or is unreachable.
- SNAPSHOT: the leader sends no appends until the snapshot transfer ends, or until a response shows that the member can
  catch up from the log.

Invariants:
1. match < next, and match never decreases within a term.
2. Appends are tracked as in flight only in REPLICATE. A window limits both their number and their bytes.
"""

from collections import deque
from typing import Final, final

from etcdcore.raft.messages import NO_INDEX
from etcdcore.types import LogIndex

PROBE: Final = 0
REPLICATE: Final = 1
SNAPSHOT: Final = 2

STATE_NAMES: Final = ("probe", "replicate", "snapshot")

INFLIGHT_BYTES_MAX: Final = 16 << 20
"""The limit on unacknowledged bytes that the leader sends to one member. The last append may exceed the limit.

A window of this size fills a 1 Gbit/s link with a round trip of 130 ms.
"""


@final
class Progress:
    """The leader's replication state for one member."""

    __slots__ = (
        "_inflight",
        "_inflight_bytes",
        "inflight_max",
        "is_learner",
        "is_recently_active",
        "is_reluctant",
        "is_sending_paused",
        "match",
        "next",
        "pending_snapshot",
        "state",
    )

    def __init__(self, match: LogIndex, next_index: LogIndex, inflight_max: int, is_learner: bool) -> None:
        self.match = match
        self.next = next_index
        self.state = PROBE
        self.pending_snapshot: LogIndex = NO_INDEX
        self.is_learner = is_learner
        # A new member gets one election timeout to respond before it counts as inactive.
        self.is_recently_active = True
        # The member prefers not to become the leader, so a leadership transfer chooses it last.
        self.is_reluctant = False
        self.is_sending_paused = False
        self.inflight_max: Final = inflight_max
        # The last index and the bytes of each append.
        self._inflight: deque[tuple[int, int]] = deque()
        self._inflight_bytes = 0

    def become_probe(self) -> None:
        """Enters the PROBE state. Probing starts after the match index, or after the snapshot that was just sent."""
        pending = self.pending_snapshot if self.state == SNAPSHOT else NO_INDEX
        self._reset(PROBE)
        self.next = LogIndex(max(self.match, pending) + 1)

    def become_replicate(self) -> None:
        self._reset(REPLICATE)
        self.next = LogIndex(self.match + 1)

    def become_snapshot(self, index: LogIndex) -> None:
        self._reset(SNAPSHOT)
        self.pending_snapshot = index
        self.next = LogIndex(index + 1)

    def is_paused(self) -> bool:
        """Returns whether appends to this member are paused. Heartbeats are never paused."""
        return self.state == SNAPSHOT or self.is_sending_paused

    def is_window_full(self) -> bool:
        return len(self._inflight) >= self.inflight_max or self._inflight_bytes >= INFLIGHT_BYTES_MAX

    def inflight_count(self) -> int:
        return len(self._inflight)

    def sent(self, entry_count: int, size_bytes: int) -> None:
        """Records that an append with `entry_count` entries, starting at `next`, was sent."""
        if self.state == REPLICATE:
            if entry_count > 0:
                self.next = LogIndex(self.next + entry_count)
                self._inflight.append((self.next - 1, size_bytes))
                self._inflight_bytes += size_bytes
            self.is_sending_paused = self.is_window_full()
        elif entry_count > 0:
            self.is_sending_paused = True

    def maybe_update(self, index: LogIndex) -> bool:
        """Records that the member's log matches up to `index`. Returns whether the match index advanced."""
        if index <= self.match:
            return False
        self.match = index
        if self.next <= index:
            self.next = LogIndex(index + 1)
        self.is_sending_paused = False
        return True

    def free_up_to(self, index: LogIndex) -> None:
        """Removes the appends that are acknowledged up to `index` from the flow-control window."""
        inflight = self._inflight
        while inflight and inflight[0][0] <= index:
            self._inflight_bytes -= inflight.popleft()[1]
        self.is_sending_paused = False

    def maybe_back_up(self, rejected: LogIndex, hint: LogIndex) -> bool:
        """Lowers the `next` index after the member has rejected an append. Returns False if the rejection is stale.

        `rejected` is the index that preceded the append's entries. `hint` is the last index at which the logs may
        match.
        """
        if self.state == REPLICATE:
            if rejected <= self.match:
                return False
            self.next = LogIndex(self.match + 1)
            return True
        if self.next - 1 != rejected:
            return False
        self.next = LogIndex(max(min(rejected, hint + 1), self.match + 1))
        self.is_sending_paused = False
        return True

    def check_invariants(self) -> None:
        """Asserts that match < next, and that appends are in flight only in REPLICATE and within the window."""
        assert self.match < self.next, f"match {self.match}, next {self.next}"  # invariant 1
        assert self.state == REPLICATE or not self._inflight  # invariant 2
        assert len(self._inflight) <= self.inflight_max  # invariant 2
        assert self.state == SNAPSHOT or self.pending_snapshot == 0

    def _reset(self, state: int) -> None:
        self.state = state
        self.is_sending_paused = False
        self.pending_snapshot = NO_INDEX
        self._inflight.clear()
        self._inflight_bytes = 0
