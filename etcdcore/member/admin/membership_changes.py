"""Carries out each membership change exactly once, whichever member receives the client's request.

A follower gives the change a unique number and sends it to the leader. The follower repeats that message until it
applies the change's log entry, and then answers its client. So neither a lost message nor a leader change leaves the
client without an answer.

Invariants:
1. Every member remembers the numbers of the changes in its log, so a leader never proposes the same change twice.
2. A leader proposes a change only after it has applied the entries of all earlier leaders.
3. The changes requested on one member are serialized.
4. A member that is being removed might never receive the log entry of its removal. So a request to remove this member
   also succeeds when a peer reports the removal.
5. If a snapshot arrives while a change is pending and the change is then refused, the client gets a timeout (outcome
   unknown). The snapshot may already include the change, but does not record its number, so the refusal may be of a
   duplicate.
"""

import asyncio
from typing import Final, final

from etcdcore.apply.admin import (
    CHANGE_ADD,
    CHANGE_PROMOTE,
    CHANGE_REMOVE,
    CHANGE_UPDATE,
    MemberChange,
    decode_change,
)
from etcdcore.errors import (
    ConfChangeRefused,
    CoreError,
    LeaderChanged,
    LearnerNotReady,
    MemberNotFound,
    NoLeader,
    NotEnoughStartedMembers,
    NotLeader,
    ProposalDropped,
    RequestTimedOut,
    TooManyRequests,
    is_outcome_unknown,
)
from etcdcore.member.driver.driver import Driver
from etcdcore.member.leader_calls import CHANGE, LeaderCalls, LeaderReply, MembershipHandler
from etcdcore.member.waiter import Waiter
from etcdcore.raft.messages import CHANGE_ADD_LEARNER, CHANGE_ADD_VOTER, ConfChange, ConfChangeV2
from etcdcore.raft.messages import CHANGE_REMOVE as RAFT_REMOVE
from etcdcore.raft.messages import CHANGE_UPDATE as RAFT_UPDATE
from etcdcore.types import MemberId

LEARNER_READY: Final = 0.9
"""The share of the leader's log that a learner must have before it can be promoted."""
DECIDED_MAX: Final = 256
"""The number of applied membership changes that a member remembers, to recognize a repeated request.

A request is repeated for a few seconds at most.
"""
PAUSE_S: Final = 0.05
"""The delay before a membership change is retried because there was no leader."""
_RAFT_KINDS: Final = {CHANGE_PROMOTE: CHANGE_ADD_VOTER, CHANGE_REMOVE: RAFT_REMOVE, CHANGE_UPDATE: RAFT_UPDATE}


@final
class MembershipChanges(MembershipHandler):
    """Carries out membership changes, and forwards them to the leader if this member is a follower.

    The caller holds the lock `changing` while it validates and makes a change, so that changes are serialized.
    """

    __slots__ = (
        "_asked",
        "_calls",
        "_decided",
        "_driver",
        "_is_removed",
        "_is_strict",
        "_leaving",
        "_snapshot_count",
        "_timeout_s",
        "changing",
    )

    def __init__(self, driver: Driver, calls: LeaderCalls, is_strict: bool, timeout_s: float) -> None:
        self._driver: Final = driver
        self._calls: Final = calls
        self._is_strict: Final = is_strict
        self._timeout_s: Final = timeout_s
        self._asked: Final[dict[int, LeaderReply]] = {}
        self._decided: Final[dict[int, CoreError | None]] = {}
        self._snapshot_count = 0
        self._is_removed = False
        self._leaving: asyncio.Timeout | None = None
        """The timeout of the pending request to remove this member from the cluster, or None without such a request."""
        self.changing: Final = asyncio.Lock()

    async def make(self, change: MemberChange) -> None:
        """Makes a membership change, and returns once this member has applied the change.

        Raises the error with which the change was refused, or RequestTimedOut if the outcome is unknown.
        """
        numbered = change.numbered(self._calls.new_number())
        is_own_removal = change.kind == CHANGE_REMOVE and change.member.member_id == self._driver.raft.member_id
        snapshot_count = self._snapshot_count
        try:
            async with asyncio.timeout(self._timeout_s) as limit:
                self._leaving = limit if is_own_removal else None
                while not await self._try_change(numbered):  # noqa: ASYNC110  # Raft has no event for a new leader.
                    await asyncio.sleep(PAUSE_S)
        except TimeoutError as error:
            if is_own_removal and self._is_removed:
                return  # invariant 4
            self._driver.state.counts.proposals_failed += 1
            raise RequestTimedOut from error
        except CoreError as error:
            # A repeated request may find the queue full although the first one was applied.
            may_be_applied = snapshot_count != self._snapshot_count or isinstance(error, TooManyRequests)  # invariant 5
            if may_be_applied and not is_outcome_unknown(error):
                raise RequestTimedOut from error
            raise
        finally:
            self._leaving = None

    def note_snapshot(self) -> None:
        """Records that a snapshot is being installed, which may already include a pending membership change.

        If that change is later refused, its outcome is reported as unknown.
        """
        self._snapshot_count += 1

    def note_removal(self) -> None:
        """Records a peer's report that this member was removed. A pending request for that removal then succeeds."""
        self._is_removed = True
        if self._leaving is not None and not self._leaving.expired():
            self._leaving.reschedule(0)

    async def wait_removal_answered(self) -> None:
        """Waits until the request in which a client asked this member to remove itself, if any, has completed.

        Call this after `note_removal`. The wait takes a few event-loop iterations.
        """
        while self._leaving is not None:  # noqa: ASYNC110  # This runs at most once.
            await asyncio.sleep(0)

    async def _try_change(self, change: MemberChange) -> bool:
        """Makes the change through the current leader. Returns False if the leader was lost meanwhile."""
        try:
            if self._driver.raft.is_leader:
                await self._make_as_leader(change)
            else:
                await self._ask_leader(change)
        except (LeaderChanged, NoLeader, NotLeader):
            return False
        return True

    async def _ask_leader(self, change: MemberChange) -> None:
        reply = self._asked[change.number] = LeaderReply()
        question = self._calls.ask(CHANGE, change.encode(), reply)
        try:
            await reply.future
        finally:
            self._calls.withdraw(question)
            del self._asked[change.number]

    async def make_change(self, encoded: bytes) -> None:
        async with self.changing:
            await self._make_as_leader(decode_change(encoded))

    async def _make_as_leader(self, change: MemberChange) -> None:
        """Makes the change on the leader, and counts successful and failed promotions for the metrics."""
        counts = self._driver.state.counts
        try:
            await self._decide(change)
        except (LeaderChanged, NoLeader, NotLeader):
            raise
        except CoreError as error:
            if change.kind == CHANGE_PROMOTE:
                counts.promotion_failures[error.text] = counts.promotion_failures.get(error.text, 0) + 1
            raise
        if change.kind == CHANGE_PROMOTE:
            counts.promotion_count += 1

    async def _decide(self, change: MemberChange) -> None:
        await self._catch_up()  # invariant 2
        is_decided = change.number in self._decided  # invariant 1
        error = self._decided[change.number] if is_decided else self._check(change)
        if error is not None:
            raise error
        if is_decided:
            return
        kind = _RAFT_KINDS.get(change.kind)
        if kind is None:
            assert change.kind == CHANGE_ADD, f"a change of members, not {change.kind!r}"
            kind = CHANGE_ADD_LEARNER if change.member.is_learner else CHANGE_ADD_VOTER
        single = ConfChange(kind, MemberId(change.member.member_id))
        waiter = Waiter()
        try:
            self._driver.propose_conf_change(ConfChangeV2((single,), context=change.encode()), waiter)
        except ConfChangeRefused as refused:
            # The last voter cannot be removed. The strict check, if enabled, refuses that earlier.
            raise NotEnoughStartedMembers from refused
        except ProposalDropped as dropped:
            raise self._driver.write_state.refusal or NotLeader from dropped
        await waiter.result()

    async def _catch_up(self) -> None:
        waiter = Waiter()
        self._driver.read_index(waiter)
        await waiter.result()

    def _check(self, change: MemberChange) -> CoreError | None:
        error = self._check_promotion(change.member.member_id) if change.kind == CHANGE_PROMOTE else None
        return error or self._driver.state.applier.admin.check_change(change)

    def _check_promotion(self, member_id: int) -> CoreError | None:
        """Checks that a learner may be promoted. Only the leader knows how far the learner's log reaches."""
        progress = self._driver.raft.status().progress
        learner = progress.get(MemberId(member_id))
        if learner is None:
            return MemberNotFound()
        if learner.match < progress[self._driver.raft.member_id].match * LEARNER_READY:
            return LearnerNotReady()
        if self._is_strict and not self._driver.state.applier.admin.members.can_promote():
            return NotEnoughStartedMembers()
        return None

    def decided(self, encoded: bytes, error: CoreError | None) -> None:
        """Records the outcome of a membership change whose log entry was applied. `error` is None on success.

        If a request on this member is waiting for the change, that request is answered.
        """
        number = decode_change(encoded).number
        if len(self._decided) >= DECIDED_MAX:
            del self._decided[next(iter(self._decided))]
        self._decided[number] = error
        reply = self._asked.get(number)
        if reply is None:
            return
        if error is None:
            reply.answered(b"")
        else:
            reply.refused(error)
