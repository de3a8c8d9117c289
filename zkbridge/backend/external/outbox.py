"""Tracks each write to etcd from its submission to its outcome. Pure: `commits` does the sending.

    submit -> waiting --take--> in flight --answered--> applied: delivered with its revision
                 ^                                      lost a race: refused, with the later writes of its lane
                 hold, release: pause a lane  --failed--> dropped

Invariants:
1. A lane has at most one transaction in flight.
2. After a write loses a race, its lane is paused until the sink has received the conflicting revision. Then that write
   and all later ones of the lane are refused.
3. A write that got no response is doubtful, and is sent again. If the retry is applied, the write has succeeded. If the
   retry loses, it may have lost to the first attempt, so the write is dropped with an unknown outcome.
4. The writes that wait behind one with an unknown outcome are not sent, because a client's later write must not be
   applied without its earlier one. They are refused, and planned again if the client is still connected.
5. Nothing is sent during a reload, because no reply can be computed for a write that the reloaded state already
   contains.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final, final

from zkbridge.backend.external.arrivals import Arrivals, RevisionWaiter
from zkbridge.backend.external.batches import Chain, Limits, take_batch
from zkbridge.backend.external.interface import REFUSED_BEHIND, REFUSED_RACE, GuardedWrite, ViewToken
from zkbridge.backend.interface import RevisionSink, WriteToken


@final
class _Lost(RevisionWaiter):
    """Refuses the writes that lost a race, once the sink has received the conflicting revision."""

    __slots__ = ("_outbox", "_writes")

    def __init__(self, outbox: "Outbox", writes: Chain) -> None:
        self._outbox: Final = outbox
        self._writes: Final = writes

    def revision_delivered(self, revision: int) -> None:
        self._outbox.refuse(self._writes, revision)


@final
class _Ended(RevisionWaiter):
    """Reports a session's close as applied, once the sink has received the deletion of its lease's keys."""

    __slots__ = ("_sink", "_token")

    def __init__(self, sink: RevisionSink, token: WriteToken) -> None:
        self._sink: Final = sink
        self._token: Final = token

    def revision_delivered(self, revision: int) -> None:
        self._sink.writes_applied(revision, [self._token])


@final
class Outbox:
    """Queues writes, hands them out as transactions and reports their outcomes to the sink.

    `problems` collects errors that the caller must log. `reload` is `ExternalBackend.reload`.
    """

    def __init__(self, sink: RevisionSink, arrivals: Arrivals, limits: Limits, reload: Callable[[str], None]) -> None:
        self._sink: Final = sink
        self._arrivals: Final = arrivals
        self._limits: Final = limits
        self._reload: Final = reload
        self._waiting: Chain = []
        self._busy: Final[set[int]] = set()
        self._order = 0
        self.problems: list[str] = []

    # Submitting

    def submit(self, write: GuardedWrite) -> None:
        """Queues a write for the next transaction."""
        self._order += 1
        write.mark_submitted(self._order)
        self._waiting.append(write)

    def hold(self, lane: int) -> None:
        """Pauses a lane, so that none of its writes is sent until `release`."""
        self._busy.add(lane)

    def release(self, lane: int) -> None:
        """Resumes a lane that `hold` has paused."""
        self._busy.discard(lane)

    # Sending, and outcomes

    def take(self) -> list[Chain]:
        """Returns the chains of the next transaction, or an empty list if nothing can be sent now.

        The caller must later pass each chain to `answered` or `failed`.
        """
        if not self._arrivals.has_history:
            return []  # I5
        chains, self._waiting = take_batch(self._waiting, self._busy, self._limits)
        while len(chains) == 1 and (reason := self._limits.refusal_of(chains[0][0])):
            self.problems.append(reason)
            self._drop(chains[0], reason, had_no_effect=True)
            chains, self._waiting = take_batch(self._waiting, self._busy, self._limits)
        for chain in chains:
            if chain[0].lane:
                self._busy.add(chain[0].lane)  # I1
            for write in chain:
                self._arrivals.sent(_keys_of(write))
        return chains

    def unanswered(self, chains: list[Chain]) -> None:
        """Marks the writes of a transaction that got no response as doubtful. The caller may send them again (I3)."""
        for chain in chains:
            for write in chain:
                write.mark_outcome_unknown()

    def answered(self, chains: list[Chain], counts: Sequence[int], revision: int) -> Chain:
        """Processes etcd's response, in which `counts` is the number of applied writes of each chain.

        Returns the applied writes whose leases the caller must now revoke.
        """
        applied: Chain = []
        for chain, count in zip(chains, counts, strict=True):
            applied += chain[:count]
            if count == len(chain):
                self._busy.discard(chain[0].lane)
            else:
                self._lose(chain[count:], revision)
        # Submission order matters, because a write may change a key that an older write has read.
        applied.sort(key=_order_of)
        ending: Chain = []
        tokens: list[WriteToken] = []
        for write in applied:
            if isinstance(write.token, ViewToken):
                write.token.view_held()
            elif write.ends_lease:
                ending.append(write)
            else:
                tokens.append(write.token)
        if tokens and not self._arrivals.made(revision, tokens):
            if self._arrivals.was_skipped(revision):
                self._reload(f"the watch skipped revision {revision}, which this bridge wrote")
            self.overtaken(tokens)
        for chain in chains:
            for write in chain:
                self._arrivals.decided(_keys_of(write))
        self._arrivals.deliver()
        return ending

    def overtaken(self, tokens: Sequence[WriteToken]) -> None:
        """Drops writes that were applied, but whose replies cannot be computed because the replica is already past
        them.
        """
        for token in tokens:
            self._sink.write_dropped(token, "the tree was reloaded", had_no_effect=False)

    def lease_ended(self, write: GuardedWrite, revision: int) -> None:
        """Records that the revocation of the write's lease made this revision. The write is complete once the sink has
        it.
        """
        self._arrivals.wait(revision, _Ended(self._sink, write.token))
        self._arrivals.deliver()

    def failed(self, chain: Chain, reason: str, is_refused: bool) -> None:
        """Drops a chain that etcd rejected (`is_refused`) or did not respond to.

        Without a response the outcome counts as unknown, even if the chain was never sent. Otherwise the client's next
        write would be applied without this one as soon as etcd recovers (I4).
        """
        self._busy.discard(chain[0].lane)
        if chain[0].is_doubtful or not is_refused:
            self._drop_undecided(chain, reason)
        else:
            self._drop(chain, reason, had_no_effect=True)
        for write in chain:
            self._arrivals.decided(_keys_of(write))
        self._arrivals.deliver()

    def drop_lane(self, lane: int, reason: str) -> None:
        """Drops all waiting writes of one lane without sending them."""
        self._drop(self._take_waiting(lane), reason, had_no_effect=True)

    def drop_all(self, reason: str) -> None:
        """Drops all waiting writes without sending them."""
        dropped, self._waiting = self._waiting, []
        self._drop(dropped, reason, had_no_effect=True)

    def refuse(self, lost: Chain, revision: int) -> None:
        """Refuses a write that lost a race and the later writes of its lane. The sink already has the conflicting
        change.
        """
        lane = lost[0].lane
        if lane:  # I2
            lost += self._take_waiting(lane)
            self._busy.discard(lane)
        self._refuse_behind(lost[1:], revision)
        token = lost[0].token
        if isinstance(token, ViewToken):
            token.view_changed()
        else:
            self._sink.write_refused(token, REFUSED_RACE, revision)

    def _refuse_behind(self, writes: Chain, revision: int) -> None:
        """Refuses the writes that follow a failed one, in reverse order.

        So when the first is planned again, the others can follow at once. A `ViewToken` has no lane and is never among
        them.
        """
        for write in reversed(writes):
            self._sink.write_refused(write.token, REFUSED_BEHIND, revision)

    def _take_waiting(self, lane: int) -> Chain:
        """Removes and returns the waiting writes of one lane."""
        taken = [write for write in self._waiting if write.lane == lane]
        self._waiting = [write for write in self._waiting if write.lane != lane]
        return taken

    def _lose(self, lost: Chain, revision: int) -> None:
        """Handles the rest of a chain whose first write has lost a race."""
        first = lost[0]
        if isinstance(first.token, ViewToken):
            self._arrivals.wait(revision, _Lost(self, lost))
        elif first.is_doubtful:  # I3
            reason = "etcd did not answer, and then the keys had changed"
            self._busy.discard(first.lane)
            self._drop_undecided(lost, reason)
        else:
            self._arrivals.wait(revision, _Lost(self, lost))

    def _drop_undecided(self, writes: Chain, reason: str) -> None:
        """Drops writes whose outcome is unknown, and refuses the writes that wait behind them in their lane."""
        self._drop(writes, reason, had_no_effect=False)
        lane = writes[0].lane
        if lane:  # I4
            self._refuse_behind(self._take_waiting(lane), self._arrivals.delivered)

    def _drop(self, writes: Chain, reason: str, had_no_effect: bool) -> None:
        for write in writes:
            if isinstance(write.token, ViewToken):
                write.token.view_lost(reason, had_no_effect)
            else:
                self._sink.write_dropped(write.token, reason, had_no_effect)


def _keys_of(write: GuardedWrite) -> Iterable[bytes]:
    """Returns the keys whose watch events must be held back until this write is decided."""
    if write.ends_lease:
        return ()
    return [key for key, _, _ in write.puts] + write.deletes


def _order_of(write: GuardedWrite) -> int:
    return write.order
