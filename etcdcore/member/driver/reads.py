"""Makes each linearizable read wait until the member has applied everything committed so far (a read barrier).

Reads that arrive at about the same time share one ReadIndex request, called a round.

    read arrives -> ReadIndex request -> the leader's read index -> log applied up to that index -> read is answered

A response can be lost, so the request is repeated periodically and after a leader change. A later read index is always
safe, so a response serves every read that arrived before its request was sent. A read fails only by timeout or when the
member stops.

Invariant: each read is answered exactly once.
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
    """Linearizable reads that arrived together.

    The response to the ReadIndex request numbered `first_round`, or to any later request, serves these reads.
    """

    __slots__ = ("first_round", "proposals", "since_tick")

    def __init__(self, proposals: list[Proposal], since_tick: int, first_round: int) -> None:
        self.first_round: Final = first_round
        self.proposals: Final = proposals
        self.since_tick: Final = since_tick


@final
class ReadBarriers:
    """The pending linearizable reads of one member. `unsent` holds those that no ReadIndex request covers yet."""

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
        "unsent",
    )

    def __init__(self, counts: MemberCounts, ticks_max: int, nonce: int) -> None:
        """Creates an empty queue of reads. A read that gets no read index within `ticks_max` ticks times out.

        `nonce` is sent with every ReadIndex request. It must differ for each start of the member, so that a late
        response to a request from before the restart is ignored.
        """
        self._nonce: Final = nonce
        self._counts: Final = counts
        self._ticks_max: Final = ticks_max
        self._tick = 0
        self.unsent: list[Proposal] = []
        self._delay: Final = BatchDelay()
        self._groups: Final[deque[_Group]] = deque()
        """The groups of reads that wait for a read index from the leader, oldest first."""
        self._last_round = 0
        self._is_round_due = False
        self._waiting: Final[deque[tuple[LogIndex, _Group]]] = deque()

    @property
    def is_waiting(self) -> bool:
        """Whether some read has received its read index and waits for the member to apply the log up to that index."""
        return len(self._waiting) > 0

    def is_delaying(self) -> bool:
        """Returns whether to delay the ReadIndex request by one event-loop iteration, so that more reads share it."""
        return self._delay.should_wait(len(self.unsent))

    def propose(self, raft: RawNode) -> None:
        """Sends a ReadIndex request if there are new reads or a retry is due. Without a known leader the reads wait."""
        if self.unsent:
            self._delay.sent(len(self.unsent))
            self._groups.append(_Group(self.unsent, self._tick, self._last_round + 1))
            self.unsent = []
            self._is_round_due = True
        if self._is_round_due and self._groups and raft.leader_id != NO_MEMBER:
            self._is_round_due = False
            self._last_round += 1
            raft.read_index(_CONTEXT.pack(self._nonce, self._last_round))

    def tick(self, raft: RawNode) -> None:
        """Fails the reads that have timed out, and periodically repeats the ReadIndex request for the others."""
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
        """Makes the next `propose` send a ReadIndex request even without new reads, since the last one may be lost."""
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
        """Fails all pending reads with `error`, in the order in which they arrived."""
        groups = [group for _, group in self._waiting] + list(self._groups)
        proposals = [proposal for group in groups for proposal in group.proposals] + self.unsent
        self._waiting.clear()
        self._groups.clear()
        self.unsent = []
        self._drop(proposals, error)

    def _drop(self, proposals: list[Proposal], error: CoreError) -> None:
        self._counts.read_indexes_failed += len(proposals)
        for proposal in proposals:
            proposal.dropped(error, True)
