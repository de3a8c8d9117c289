"""The queue of command batches that this member has submitted and not yet applied.

The batches at the front have been sent to the current term's leader; the rest wait to be sent.

    event                             sent       | waiting
    at first                          17 18 19   | 20 21
    17 is applied, 20 is sent         18 19 20   | 21
    the leader lacks 19 and later     18         | 19 20 21
    a new term begins                            | 18 19 20 21

Invariant: batches leave the queue in submission order. The exception is a batch submitted as `leader_only`, which is
dropped when its term ends.
"""

from collections import deque
from typing import final

from etcdcore.errors import CoreError
from etcdcore.member.batches import Batch, drop_proposals
from etcdcore.member.proposals import Proposal


@final
class InFlight:
    """The command batches that this member has submitted and not yet applied, oldest first.

    Batches are numbered from 0 in each term. `position` is the number of the oldest batch.
    """

    __slots__ = ("_sent", "_waiting", "count", "position")

    def __init__(self) -> None:
        self._sent: deque[Batch] = deque()
        self._waiting: deque[Batch] = deque()
        self.count = 0
        """The number of commands in all batches."""
        self.position = 0

    @property
    def end_position(self) -> int:
        """The sequence number, within the current term, of the next batch to be sent to the leader."""
        return self.position + len(self._sent)

    def has_sent(self) -> bool:
        """Returns whether the leader was sent a batch that is not applied yet."""
        return len(self._sent) > 0

    def add(self, batch: Batch, now_s: float) -> None:
        batch.proposed_s = now_s
        self._waiting.append(batch)
        self.count += len(batch.commands)

    def next_waiting(self) -> Batch | None:
        """Returns the next batch to send, or None."""
        return self._waiting[0] if self._waiting else None

    def mark_sent(self) -> None:
        """Records that the batch from `next_waiting` was sent to the leader."""
        batch = self._waiting.popleft()
        batch.was_sent = True
        self._sent.append(batch)

    def resend_from(self, position: int) -> None:
        """Queues the batches numbered `position` and higher to be sent again, because the leader lacks them."""
        while self._sent and self.end_position > position:
            self._waiting.appendleft(self._sent.pop())

    def begin_term(self) -> list[Batch]:
        """Queues the unapplied batches to be sent again, to the new term's leader.

        Batches submitted as `leader_only` are valid for one term only, so they are removed and returned instead. The
        caller must fail them.
        """
        # Resending creates no duplicates, because no entry of an earlier term can follow an entry of the new term.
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
        """Returns the oldest batch that is not applied yet, whether it was sent or waits to be sent, or None."""
        if self._sent:
            return self._sent[0]
        return self._waiting[0] if self._waiting else None

    def remove_head(self) -> None:
        """Removes the oldest batch, which has been applied."""
        batch = self._sent.popleft() if self._sent else self._waiting.popleft()
        self.count -= len(batch.commands)
        self.position += 1

    def proposed_before(self, time_s: float) -> list[Proposal | None]:
        """Returns the result callback of each unapplied command whose batch was created before `time_s`.

        The list has None for a command that was submitted without a callback.
        """
        proposals: list[Proposal | None] = []
        for batches in (self._sent, self._waiting):
            for batch in batches:
                if batch.proposed_s >= time_s:
                    return proposals
                proposals.extend(batch.proposals)
        return proposals

    def drop_sent(self, error: CoreError) -> None:
        """Removes every batch that may have reached a leader, and fails its commands with an unknown outcome."""
        batches = [*self._sent, *self._waiting]
        self._sent.clear()
        self._waiting = deque(batch for batch in batches if not batch.was_sent)
        self.position = 0
        sent = [batch for batch in batches if batch.was_sent]
        for batch in sent:
            self.count -= len(batch.commands)
        for batch in sent:
            proposals, batch.proposals = batch.proposals, []
            drop_proposals(proposals, error, is_decided=False)

    def drop_all(self, error: CoreError) -> None:
        """Removes all batches and fails their commands with `error`.

        The outcome of a batch that was sent to a leader is unknown. An unsent batch is reported as having had no
        effect.
        """
        self.drop_sent(error)
        batches, self._waiting = self._waiting, deque()
        self.count = 0
        for batch in batches:
            drop_proposals(batch.proposals, error, is_decided=True)
