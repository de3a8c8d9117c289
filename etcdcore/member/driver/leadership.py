"""Handles a change of Raft leader: updates leases, retries linearizable reads, and holds or resumes writes."""

from typing import Final, final

from etcdcore.config.settings import MemberConfig
from etcdcore.errors import LeaderChanged, NoLeader
from etcdcore.member.driver.membership import Membership
from etcdcore.member.driver.reads import ReadBarriers
from etcdcore.member.driver.submissions import Submissions
from etcdcore.member.driver.write_state import WriteState
from etcdcore.member.ports import Clock, Host
from etcdcore.member.proposals import RevisionListener
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.raft.messages import NO_MEMBER
from etcdcore.raft.raw_node import RawNode, SoftState
from etcdcore.raft.replicator import ROLE_LEADER
from etcdcore.types import Term


@final
class Leadership:
    """Updates the rest of the member when Raft's leader, role or term changes."""

    __slots__ = (
        "_clock",
        "_host",
        "_leader_seen",
        "_lease_extension_ms",
        "_listeners",
        "_membership",
        "_raft",
        "_reads",
        "_reported",
        "_state",
        "_submissions",
        "_write_state",
    )

    def __init__(
        self,
        *,
        config: MemberConfig,
        raft: RawNode,
        state: AppliedState,
        membership: Membership,
        submissions: Submissions,
        reads: ReadBarriers,
        write_state: WriteState,
        listeners: list[RevisionListener],
        clock: Clock,
        host: Host,
    ) -> None:
        self._raft: Final = raft
        self._state: Final = state
        self._membership: Final = membership
        self._submissions: Final = submissions
        self._reads: Final = reads
        self._write_state: Final = write_state
        self._listeners: Final = listeners
        self._clock: Final = clock
        self._host: Final = host
        self._lease_extension_ms: Final = config.tick_ms * config.election_ticks
        """A new leader extends every lease by this much, because clients could not renew during the election."""
        self._leader_seen = NO_MEMBER
        self._reported = (NO_MEMBER, Term(0), False)

    def role_changed(self, soft_state: SoftState) -> None:
        """Handles a new leader or role: promotes or demotes the lessor, and retries the pending linearizable reads."""
        if soft_state.leader_id not in (NO_MEMBER, self._leader_seen):
            self._leader_seen = soft_state.leader_id
            self._state.counts.leader_changes += 1
        lessor = self._state.lessor
        if soft_state.role == ROLE_LEADER:
            lessor.promote(self._clock.now_ms(), self._lease_extension_ms)
        elif lessor.is_primary:
            lessor.demote()
            self._membership.drop_waiting(LeaderChanged())
        self._reads.ask_again()
        self._reads.propose(self._raft)
        self.update()

    def term_changed(self, term: Term) -> None:
        """Notifies the listeners if `term`, taken from a new Raft hard state, differs from the term last reported."""
        if term != self._reported[1]:
            self.update()

    def update(self) -> None:
        """Recomputes `is_writer`: whether this member leads and has applied all entries of earlier terms.

        Notifies the listeners if the leader, the term or `is_writer` has changed.
        """
        is_open = self._submissions.is_open
        self._write_state.set_role(None if is_open else NoLeader(), is_open and self._raft.is_leader)
        leadership = (self._raft.leader_id, self._raft.term, self._write_state.is_writer)
        if leadership != self._reported:
            self._reported = leadership
            for listener in list(self._listeners):
                listener.leadership_changed(*leadership)
            self._host.progressed()
