"""Batches that were submitted here and are not applied yet, in order, and which of them the term's leader was given.

given: 17 18 19 | waiting: 20 21      17 is applied, 20 is given:    18 19 20 | 21
The next leader's term begins:        | 18 19 20 21                  nothing is given yet
This term's leader lacks from 19 on:  18 | 19 20 21

Invariant: batches leave at the head only, in the order in which they came; but the leader's own leave with its term.
"""

from collections import deque
from typing import final

from etcdcore.errors import CoreError
from etcdcore.member.batches import Batch, drop_proposals
from etcdcore.member.proposals import Proposal


@final
class InFlight:
    """`position` is that of the head in what the leader of this term is given, counted from 0."""

    __slots__ = ("_sent", "_waiting", "count", "position")

    def __init__(self) -> None:
        self._sent: deque[Batch] = deque()
        self._waiting: deque[Batch] = deque()
        self.count = 0
        """Commands."""
        self.position = 0

    @property
    def end_position(self) -> int:
        """The position that the next batch will be given at."""
        return self.position + len(self._sent)

    def has_sent(self) -> bool:
        """Whether the leader was given something that is not applied yet."""
        return len(self._sent) > 0

    def add(self, batch: Batch, now_s: float) -> None:
        batch.proposed_s = now_s
        self._waiting.append(batch)
        self.count += len(batch.commands)

    def next_waiting(self) -> Batch | None:
        """The next one to give."""
        return self._waiting[0] if self._waiting else None

    def mark_sent(self) -> None:
        """The leader was given what `next_waiting` says."""
        batch = self._waiting.popleft()
        batch.was_sent = True
        self._sent.append(batch)

    def resend_from(self, position: int) -> None:
        """The leader lacks what it was given from this position on, or did when it said so: it is given again."""
        while self._sent and self.end_position > position:
            self._waiting.appendleft(self._sent.pop())

    def begin_term(self) -> list[Batch]:
        """What is left was given to earlier leaders, and never will be applied. Returns a leader's own, now out."""
        self.resend_from(0)
        self.position = 0
        own: list[Batch] = []
        others: deque[Batch] = deque()
        for batch in self._waiting:
            batch.was_sent = False
            if batch.is_leader_only:
                own.append(batch)
                self.count -= len(batch.commands)
            else:
                others.append(batch)
        self._waiting = others
        return own

    def head(self) -> Batch | None:
        """The oldest one. It may be applied although it is to be given again."""
        if self._sent:
            return self._sent[0]
        return self._waiting[0] if self._waiting else None

    def remove_head(self) -> None:
        """It was applied."""
        batch = self._sent.popleft() if self._sent else self._waiting.popleft()
        self.count -= len(batch.commands)
        self.position += 1

    def proposed_before(self, time_s: float) -> list[Proposal | None]:
        """Those who have waited since before then."""
        proposals: list[Proposal | None] = []
        for batches in (self._sent, self._waiting):
            for batch in batches:
                if batch.proposed_s >= time_s:
                    return proposals
                proposals.extend(batch.proposals)
        return proposals

    def drop_sent(self, error: CoreError) -> None:
        """Nobody will be told of their fate here, though they may be applied, or have been."""
        batches = [*self._sent, *self._waiting]
        self._sent.clear()
        self._waiting = deque(batch for batch in batches if not batch.was_sent)
        self.position = 0
        sent = [batch for batch in batches if batch.was_sent]
        for batch in sent:
            self.count -= len(batch.commands)
        for batch in sent:
            proposals, batch.proposals = batch.proposals, []
            drop_proposals(proposals, error, False)

    def drop_all(self, error: CoreError) -> None:
        """Those that no leader was given are surely without effect."""
        self.drop_sent(error)
        batches, self._waiting = self._waiting, deque()
        self.count = 0
        for batch in batches:
            drop_proposals(batch.proposals, error, True)
