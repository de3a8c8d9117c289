"""Read barriers. All that arrive in one event-loop iteration, or in a few (`batch_delay`), share one ReadIndex.

    asked -> `propose` -> in a round -> `take_states` -> waiting for the index to be applied -> `answer`

A round's response can be lost, so the request is repeated periodically and after a leader change. A later read index is
always safe, so a response serves every barrier that arrived before its round began. A barrier fails only by timeout or
when the member stops.

Invariant: each barrier is answered exactly once.
"""

from collections import deque
from struct import Struct
from typing import Final, final

from etcdcore.errors import CoreError, RequestTimedOut
from etcdcore.member.driver.batch_delay import BatchDelay
from etcdcore.member.proposals import Proposal
from etcdcore.raft.messages import NO_MEMBER
from etcdcore.raft.raw_node import RawNode
from etcdcore.raft.read_index import ReadState
from etcdcore.statistics import MemberCounts
from etcdcore.types import LogIndex

RETRY_TICKS: Final = 5
"""The interval at which an unanswered ReadIndex request is repeated. etcd repeats it after 500 ms."""

_CONTEXT: Final = Struct(">QQ")


@final
class _Group:
    """Barriers that arrived together. The response to `first_round`, or to any later round, serves them."""

    __slots__ = ("first_round", "proposals", "since_tick")

    def __init__(self, proposals: list[Proposal], since_tick: int, first_round: int) -> None:
        self.first_round: Final = first_round
        self.proposals: Final = proposals
        self.since_tick: Final = since_tick


@final
class ReadBarriers:
    """The pending read barriers of one member. `asked` holds the new ones, which no round covers yet."""

    __slots__ = (
        "_counts",
        "_delay",
        "_groups",
        "_is_round_due",
        "_last_round",
        "_nonce",
        "_tick",
        "_ticks_max",
        "_waiting",
        "asked",
    )

    def __init__(self, counts: MemberCounts, ticks_max: int, nonce: int) -> None:
        """A barrier without a read index fails with RequestTimedOut after `ticks_max`.

        `nonce` must differ for each start, because a late response to the previous process would carry a stale index.
        """
        self._nonce: Final = nonce
        self._counts: Final = counts
        self._ticks_max: Final = ticks_max
        self._tick = 0
        self.asked: list[Proposal] = []
        self._delay: Final = BatchDelay()
        self._groups: Final[deque[_Group]] = deque()
        """The groups that have no read index yet, oldest first."""
        self._last_round = 0
        self._is_round_due = False
        self._waiting: Final[deque[tuple[LogIndex, _Group]]] = deque()

    @property
    def is_waiting(self) -> bool:
        """Whether a barrier has its read index and waits for that index to be applied."""
        return len(self._waiting) > 0

    def is_delaying(self) -> bool:
        """Returns whether to delay the ReadIndex request by one event-loop iteration."""
        return self._delay.should_wait(len(self.asked))

    def propose(self, raft: RawNode) -> None:
        """Starts a round for the new barriers, or a retry that is due, if a leader is known."""
        if self.asked:
            self._delay.sent(len(self.asked))
            self._groups.append(_Group(self.asked, self._tick, self._last_round + 1))
            self.asked = []
            self._is_round_due = True
        if self._is_round_due and self._groups and raft.leader_id != NO_MEMBER:
            self._is_round_due = False
            self._last_round += 1
            raft.read_index(_CONTEXT.pack(self._nonce, self._last_round))

    def tick(self, raft: RawNode) -> None:
        """Times out old barriers, and repeats the request for the others."""
        groups = self._groups
        if not groups:
            return
        self._tick += 1
        if self._tick % RETRY_TICKS:
            return
        while groups and self._tick - groups[0].since_tick >= self._ticks_max:
            self._drop(groups.popleft().proposals, RequestTimedOut())
        self.ask_again()
        self.propose(raft)

    def ask_again(self) -> None:
        """Makes the next `propose` start a round even without new barriers, since the last request may be lost."""
        self._is_round_due = True

    def take_states(self, states: list[ReadState]) -> None:
        groups = self._groups
        for state in states:
            if len(state.context) != _CONTEXT.size:
                continue
            nonce, answered_round = _CONTEXT.unpack(state.context)
            while nonce == self._nonce and groups and groups[0].first_round <= answered_round:
                self._waiting.append((state.index, groups.popleft()))

    def answer(self, applied: LogIndex, revision: int) -> None:
        waiting = self._waiting
        while waiting and waiting[0][0] <= applied:
            for proposal in waiting.popleft()[1].proposals:
                proposal.applied(revision)

    def drop_all(self, error: CoreError) -> None:
        """Fails all barriers, in the order in which they arrived."""
        groups = [group for _, group in self._waiting] + list(self._groups)
        proposals = [proposal for group in groups for proposal in group.proposals] + self.asked
        self._waiting.clear()
        self._groups.clear()
        self.asked = []
        self._drop(proposals, error)

    def _drop(self, proposals: list[Proposal], error: CoreError) -> None:
        self._counts.read_indexes_failed += len(proposals)
        for proposal in proposals:
            proposal.dropped(error, True)
