"""The writes that wait for etcd, those that are with it, and what becomes of them. Pure: `commits` sends.

    submit -> waiting --take--> with etcd --answered--> applied: told with its revision
                 ^                                      lost: refused, with all behind it in its lane
                 hold, release: lanes that rest        --failed--> dropped

Invariants:
1. A lane has one transaction with etcd at a time.
2. A lane whose write has lost a race rests until that write and all behind it were refused, which is when the sink has
   heard of what they lost to.
3. A write that was sent and not answered is doubtful. If it is sent again and takes effect, all is well. If it loses,
   its first attempt may have been the winner: nobody knows, and it is dropped as undecided.
4. Nothing of a lane is sent behind a write that was dropped as undecided: what a client wrote later must not be there
   without what it wrote before. It is refused, and planned again for whoever is still connected.
5. Nothing is sent during a reload: a write that the reloaded state already contains cannot be answered.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final, final

from zkbridge.backend.external.arrivals import Arrivals, RevisionWaiter
from zkbridge.backend.external.batches import Chain, Limits, take_batch
from zkbridge.backend.external.interface import REFUSED_BEHIND, REFUSED_RACE, GuardedWrite, ViewToken
from zkbridge.backend.interface import RevisionSink, WriteToken


@final
class _Lost(RevisionWaiter):
    """Writes that lost a race, until the sink has heard of what they lost to."""

    __slots__ = ("_outbox", "_writes")

    def __init__(self, outbox: "Outbox", writes: Chain) -> None:
        self._outbox: Final = outbox
        self._writes: Final = writes

    def revision_delivered(self, revision: int) -> None:
        self._outbox.refuse(self._writes, revision)


@final
class _Ended(RevisionWaiter):
    """A write whose lease is gone, until the sink has heard what went with it."""

    __slots__ = ("_sink", "_token")

    def __init__(self, sink: RevisionSink, token: WriteToken) -> None:
        self._sink: Final = sink
        self._token: Final = token

    def revision_delivered(self, revision: int) -> None:
        self._sink.writes_applied(revision, [self._token])


@final
class Outbox:
    """`problems`: what the log should hear of; the shell takes them. `reload` is `ExternalBackend.reload`."""

    def __init__(self, sink: RevisionSink, arrivals: Arrivals, limits: Limits, reload: Callable[[str], None]) -> None:
        self._sink: Final = sink
        self._arrivals: Final = arrivals
        self._limits: Final = limits
        self._reload: Final = reload
        self._waiting: Chain = []
        self._busy: Final[set[int]] = set()
        self._order = 0
        self.problems: list[str] = []

    # In

    def submit(self, write: GuardedWrite) -> None:
        """It waits for the next transaction."""
        self._order += 1
        write.mark_submitted(self._order)
        self._waiting.append(write)

    def hold(self, lane: int) -> None:
        """Nothing of the lane is sent until `release`."""
        self._busy.add(lane)

    def release(self, lane: int) -> None:
        """The lane goes on."""
        self._busy.discard(lane)

    # Out, and what comes of it

    def take(self) -> list[Chain]:
        """The next transaction; empty if nothing can go now. Each chain ends in `answered` or `failed`."""
        if not self._arrivals.has_history:
            return []  # I5
        chains, self._waiting = take_batch(self._waiting, self._busy, self._limits)
        while len(chains) == 1 and (reason := self._limits.refusal_of(chains[0][0])):
            self.problems.append(reason)
            self._drop(chains[0], reason, is_decided=True)
            chains, self._waiting = take_batch(self._waiting, self._busy, self._limits)
        for chain in chains:
            if chain[0].lane:
                self._busy.add(chain[0].lane)  # I1
            for write in chain:
                self._arrivals.sent(_keys_of(write))
        return chains

    def unanswered(self, chains: list[Chain]) -> None:
        """They were sent, and will be again."""
        for chain in chains:
            for write in chain:
                write.mark_outcome_unknown()

    def answered(self, chains: list[Chain], counts: Sequence[int], revision: int) -> Chain:
        """At this revision so many of each chain took effect. Returns those whose lease has to be ended now."""
        applied: Chain = []
        for chain, count in zip(chains, counts, strict=True):
            applied += chain[:count]
            if count == len(chain):
                self._busy.discard(chain[0].lane)
            else:
                self._lose(chain[count:], revision)
        # As they were submitted: who writes what an older one has read comes behind it.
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
                self._reload(f"the watch passed over revision {revision}, which this bridge wrote")
            self.overtaken(tokens)
        for chain in chains:
            for write in chain:
                self._arrivals.decided(_keys_of(write))
        self._arrivals.deliver()
        return ending

    def overtaken(self, tokens: Sequence[WriteToken]) -> None:
        """They took effect, but the sink was given the state after it, and what they answer can't be told any more."""
        for token in tokens:
            self._sink.write_dropped(token, "the tree was read anew", is_decided=False)

    def lease_ended(self, write: GuardedWrite, revision: int) -> None:
        """Its keys went with this revision."""
        self._arrivals.wait(revision, _Ended(self._sink, write.token))
        self._arrivals.deliver()

    def failed(self, chain: Chain, reason: str, is_refused: bool) -> None:
        """etcd will not take it (`is_refused`), or does not answer. The latter counts as undecided though it may never
        have been sent, since what its client wrote next would take effect as soon as etcd is back (I4)."""
        self._busy.discard(chain[0].lane)
        if chain[0].is_doubtful or not is_refused:
            self._drop_undecided(chain, reason)
        else:
            self._drop(chain, reason, is_decided=True)
        for write in chain:
            self._arrivals.decided(_keys_of(write))
        self._arrivals.deliver()

    def drop_lane(self, lane: int, reason: str) -> None:
        """What waits in the lane is never sent."""
        self._drop(self._take_waiting(lane), reason, is_decided=True)

    def drop_all(self, reason: str) -> None:
        """Nothing that waits is ever sent."""
        dropped, self._waiting = self._waiting, []
        self._drop(dropped, reason, is_decided=True)

    def refuse(self, lost: Chain, revision: int) -> None:
        """The sink knows what they lost to."""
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
        """The last first: when the first is planned again, those behind it can follow at once. Questions have no lane,
        so none is among them."""
        for write in reversed(writes):
            self._sink.write_refused(write.token, REFUSED_BEHIND, revision)

    def _take_waiting(self, lane: int) -> Chain:
        """What waits in the lane, and does not any more."""
        taken = [write for write in self._waiting if write.lane == lane]
        self._waiting = [write for write in self._waiting if write.lane != lane]
        return taken

    def _lose(self, lost: Chain, revision: int) -> None:
        """The first has lost a race, the others were written behind it."""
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
        """Nobody knows their fate, and nothing follows them."""
        self._drop(writes, reason, is_decided=False)
        lane = writes[0].lane
        if lane:  # I4
            self._refuse_behind(self._take_waiting(lane), self._arrivals.delivered)

    def _drop(self, writes: Chain, reason: str, is_decided: bool) -> None:
        for write in writes:
            if isinstance(write.token, ViewToken):
                write.token.view_lost(reason, is_decided)
            else:
                self._sink.write_dropped(write.token, reason, is_decided)


def _keys_of(write: GuardedWrite) -> Iterable[bytes]:
    """Whose revision has to wait until it is known whether it is ours."""
    if write.ends_lease:
        return ()
    return [key for key, _, _ in write.puts] + write.deletes


def _order_of(write: GuardedWrite) -> int:
    return write.order
