"""Linearizable reads without log entries (ReadIndex). Raft thesis §6.4.

Before a read is served, the leader confirms with a round of heartbeats that a quorum still follows it. All reads that
arrive during one round share the next round.

Example: request A starts round 1. Requests B and C arrive during that round and wait. When a quorum has acknowledged
round 1, the leader answers A and starts round 2 for B and C.

With three voters, a follower's request needs no heartbeats: that follower and the leader already form a quorum
(`Replicator.add_read`).

Invariants:
1. A read never joins a round that started before the read arrived.
2. A round's read index is the commit index at the round's start. A round starts only once an entry of the leader's term
   is committed.
"""

import struct
from typing import Final, final

from etcdcore.raft.messages import NO_INDEX
from etcdcore.types import LogIndex, MemberId

WAITING_MAX: Final = 65536
"""The limit on ReadIndex requests that wait at the leader. Further requests are dropped, and their senders retry."""

_ROUND: Final = struct.Struct(">Q")


@final
class ReadRequest:
    """A ReadIndex request from the leader itself or a follower. One request may serve many client reads."""

    __slots__ = ("context", "member_id")

    def __init__(self, member_id: MemberId, context: bytes) -> None:
        self.member_id: Final = member_id
        self.context: Final = context


@final
class ReadState:
    """The response to a ReadIndex request: the read may be served once `index` is applied."""

    __slots__ = ("context", "index")

    def __init__(self, index: LogIndex, context: bytes) -> None:
        self.index: Final = index
        self.context: Final = context

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ReadState) and self.index == other.index and self.context == other.context

    def __hash__(self) -> int:
        return hash((self.index, self.context))

    def __repr__(self) -> str:
        return f"ReadState({self.index}, {self.context!r})"


@final
class ReadRounds:
    """The ReadIndex requests that a leader has yet to answer.

    Each round of heartbeats confirms the leadership for one batch of requests. Rounds are numbered, and no number is
    reused, even across terms.
    """

    __slots__ = ("_number", "_running", "acks", "index", "waiting")

    def __init__(self) -> None:
        self._number = 0
        self._running: list[ReadRequest] = []
        self.waiting: list[ReadRequest] = []
        self.acks: dict[MemberId, bool] = {}
        self.index: LogIndex = NO_INDEX

    def reset(self) -> None:
        """Forgets all requests when the term or the role changes. Their senders retry with the new leader."""
        self._running = []
        self.waiting = []
        self.acks = {}

    def add(self, request: ReadRequest) -> None:
        if len(self.waiting) < WAITING_MAX:
            self.waiting.append(request)

    def take_waiting(self) -> list[ReadRequest]:
        """Removes and returns the requests that wait for the next round of heartbeats."""
        waiting = self.waiting
        self.waiting = []
        return waiting

    def is_running(self) -> bool:
        return len(self._running) > 0

    def start(self, index: LogIndex, self_id: MemberId) -> None:
        """Starts a round of heartbeats for all waiting ReadIndex requests. `index` is the current commit index."""
        assert not self._running and self.waiting
        self._number += 1
        self._running = self.take_waiting()
        self.index = index
        self.acks = {self_id: True}

    def context(self) -> bytes:
        """Returns the `context` for outgoing heartbeats: the encoded number of the current ReadIndex round.

        Followers echo the context, so the leader knows which round a response confirms. The result is empty if no
        round is in progress.
        """
        return _ROUND.pack(self._number) if self._running else b""

    def acknowledge(self, member_id: MemberId, context: bytes) -> bool:
        """Counts a heartbeat response as confirming the leader. Returns False if its `context` is outdated."""
        if not self._running or context != _ROUND.pack(self._number):
            return False
        self.acks[member_id] = True
        return True

    def finish(self) -> list[ReadRequest]:
        """Ends the current round of heartbeats, and returns the ReadIndex requests that the round has confirmed."""
        running = self._running
        self._running = []
        self.acks = {}
        return running
