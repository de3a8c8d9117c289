"""Tracks each write to etcd from its submission to its result. It does no I/O: `commits` sends the transactions.

A lane is a sequence of writes that must stay in order, normally the writes of one session.

    submit -> waiting --take--> in flight --answered--> applied: reported with its revision
                 ^                                      conflict: refused, with the later writes of its lane
                 hold, release: pause a lane  --failed--> dropped

Invariants:
1. A lane has at most one transaction in flight.
2. After a write's compares fail, its lane is paused until this server has applied the conflicting revision. Then that
   write and all later writes of the lane are refused.
3. A write that got no response is sent again. If the retry is applied, the write has succeeded. If the retry's compares
   fail, the first attempt may be the cause, so the write is dropped with an unknown outcome.
4. The writes queued behind a write with an unknown outcome are not sent, because a client's later write must not be
   applied without its earlier write. They are refused, and their requests are retried if the client is still connected.
5. Nothing is sent while the tree is reloaded, because no reply can be computed for a write that the reloaded tree
   already includes.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final, final

from zkbridge.backend.external.arrivals import Arrivals, RevisionWaiter
from zkbridge.backend.external.batches import Chain, Limits, take_batch
from zkbridge.backend.external.interface import REFUSED_BEHIND, REFUSED_RACE, GuardedWrite, ViewToken
from zkbridge.backend.interface import RevisionSink, WriteToken


@final
class _Lost(RevisionWaiter):
    """A callback that reports a write conflict once this server has applied the conflicting change.

    The delay ensures that the retried request sees that change.
    """

    __slots__ = ("_outbox", "_writes")

    def __init__(self, outbox: "Outbox", writes: Chain) -> None:
        self._outbox: Final = outbox
        self._writes: Final = writes

    def revision_delivered(self, revision: int) -> None:
        self._outbox.refuse(self._writes, revision)


@final
class _Ended(RevisionWaiter):
    """A callback that reports a session's close as applied once this server has applied the revocation of its lease."""

    __slots__ = ("_sink", "_token")

    def __init__(self, sink: RevisionSink, token: WriteToken) -> None:
        self._sink: Final = sink
        self._token: Final = token

    def revision_delivered(self, revision: int) -> None:
        self._sink.writes_applied(revision, [self._token])


@final
class Outbox:
    """Queues writes for etcd, groups them into transactions, and reports their results to the listener `sink`.

    `problems` collects error messages that the caller must log. `reload` is called to reload the tree if the etcd watch
    has skipped a revision.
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
        """Holds back the writes of one session (`lane` is the session id) until `release` is called."""
        self._busy.add(lane)

    def release(self, lane: int) -> None:
        """Lets the writes of one session be sent again after `hold`. `lane` is the session id."""
        self._busy.discard(lane)

    # Sending, and outcomes

    def take(self) -> list[Chain]:
        """Returns the writes for the next transaction, grouped by session, or an empty list if none can be sent now.

        The caller must later pass each group to `answered` or `failed`.
        """
        if not self._arrivals.has_history:
            return []  # invariant 5
        chains, self._waiting = take_batch(self._waiting, self._busy, self._limits)
        while len(chains) == 1 and (reason := self._limits.refusal_of(chains[0][0])):
            self.problems.append(reason)
            self._drop(chains[0], reason, had_no_effect=True)
            chains, self._waiting = take_batch(self._waiting, self._busy, self._limits)
        for chain in chains:
            if chain[0].lane:
                self._busy.add(chain[0].lane)  # invariant 1
            for write in chain:
                self._arrivals.sent(_keys_of(write))
        return chains

    def unanswered(self, chains: list[Chain]) -> None:
        """Records that these writes got no response from etcd, so they may have been applied (invariant 3).

        The caller may send the writes again.
        """
        for chain in chains:
            for write in chain:
                write.mark_outcome_unknown()

    def answered(self, chains: list[Chain], counts: Sequence[int], revision: int) -> Chain:
        """Processes etcd's response to a transaction. `counts[i]` is how many writes of `chains[i]` were applied.

        Returns the applied writes that close a session by revoking its lease. The caller must now revoke those leases.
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
                self._reload(f"the watch skipped revision {revision}, which this server wrote")
            self.overtaken(tokens)
        for chain in chains:
            for write in chain:
                self._arrivals.decided(_keys_of(write))
        self._arrivals.deliver()
        return ending

    def overtaken(self, tokens: Sequence[WriteToken]) -> None:
        """Reports an unknown outcome for writes that etcd applied, but whose replies can no longer be built.

        A reply is built from the in-memory tree at the write's revision. The tree may already be past that revision,
        for example because it was reloaded.
        """
        for token in tokens:
            self._sink.write_dropped(token, "the tree was reloaded", had_no_effect=False)

    def lease_ended(self, write: GuardedWrite, revision: int) -> None:
        """Records that the lease of the session that `write` closes was revoked at `revision`.

        The write is reported as applied once this server has applied that revision.
        """
        self._arrivals.wait(revision, _Ended(self._sink, write.token))
        self._arrivals.deliver()

    def failed(self, chain: Chain, reason: str, is_refused: bool) -> None:
        """Reports that one session's writes failed: etcd rejected them (`is_refused`) or did not respond.

        Without a response, the outcome is reported as unknown, even if the request never reached etcd. The session's
        queued writes are then not sent, so that no write is applied without the earlier ones (invariant 4).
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
        """Fails all queued writes of one session without sending them. `lane` is the session id."""
        self._drop(self._take_waiting(lane), reason, had_no_effect=True)

    def drop_all(self, reason: str) -> None:
        """Drops all waiting writes without sending them."""
        dropped, self._waiting = self._waiting, []
        self._drop(dropped, reason, had_no_effect=True)

    def refuse(self, lost: Chain, revision: int) -> None:
        """Reports a write whose compares failed, and all later writes of its session, as refused.

        This server has already applied the conflicting change, so the requests can be retried.
        """
        lane = lost[0].lane
        if lane:  # invariant 2
            lost += self._take_waiting(lane)
            self._busy.discard(lane)
        self._refuse_behind(lost[1:], revision)
        token = lost[0].token
        if isinstance(token, ViewToken):
            token.view_changed()
        else:
            self._sink.write_refused(token, REFUSED_RACE, revision)

    def _refuse_behind(self, writes: Chain, revision: int) -> None:
        """Reports the writes that were queued behind a failed write as refused, so that their requests are retried."""
        # Read-only checks (`ViewToken`) are unordered, so none is ever queued behind a write.
        # A session retries its requests in order. Reporting the newest write first means that all of them are ready
        # to be retried when the oldest one starts.
        for write in reversed(writes):
            self._sink.write_refused(write.token, REFUSED_BEHIND, revision)

    def _take_waiting(self, lane: int) -> Chain:
        """Removes and returns the queued writes of one session. `lane` is the session id."""
        taken = [write for write in self._waiting if write.lane == lane]
        self._waiting = [write for write in self._waiting if write.lane != lane]
        return taken

    def _lose(self, lost: Chain, revision: int) -> None:
        """Handles a write whose compares failed, `lost[0]`, and the same session's later writes in that transaction."""
        first = lost[0]
        if isinstance(first.token, ViewToken):
            self._arrivals.wait(revision, _Lost(self, lost))
        elif first.is_doubtful:  # invariant 3
            reason = "etcd did not answer, and then the keys had changed"
            self._busy.discard(first.lane)
            self._drop_undecided(lost, reason)
        else:
            self._arrivals.wait(revision, _Lost(self, lost))

    def _drop_undecided(self, writes: Chain, reason: str) -> None:
        """Reports that these writes of one session may or may not have been applied.

        The session's later writes, which are still queued, are reported as refused and are not sent.
        """
        self._drop(writes, reason, had_no_effect=False)
        lane = writes[0].lane
        if lane:  # invariant 4
            self._refuse_behind(self._take_waiting(lane), self._arrivals.delivered)

    def _drop(self, writes: Chain, reason: str, had_no_effect: bool) -> None:
        for write in writes:
            if isinstance(write.token, ViewToken):
                write.token.view_lost(reason, had_no_effect)
            else:
                self._sink.write_dropped(write.token, reason, had_no_effect)


def _keys_of(write: GuardedWrite) -> Iterable[bytes]:
    """Returns the keys whose watch events must be held back until etcd has responded to this write."""
    if write.ends_lease:
        return ()
    return [key for key, _, _ in write.puts] + write.deletes


def _order_of(write: GuardedWrite) -> int:
    return write.order
