"""Raft configurations and the changes between them. Raft thesis §4, etcd raft confchange.

Example: the voters are 1, 2 and 3. One change removes 3, adds voter 4 and demotes 2 to a learner. It takes two steps:
1. The cluster enters a joint configuration: voters {1, 4}, voters_outgoing {1, 2, 3}, learners_next {2}. Every decision
   now needs a majority of both sets of voters.
2. An empty ConfChangeV2 ends the joint configuration: voters {1, 4}, learners {2}. If `auto_leave` is set, the leader
   proposes this step automatically.

Invariants:
1. There is at least one voter. No member is both a learner and a voter, whether incoming or outgoing.
2. Every member of learners_next is an outgoing voter. Outside a joint configuration, learners_next is empty and
   auto_leave is false.
"""

from typing import Final, final

from etcdcore.errors import ConfChangeRefused
from etcdcore.raft.messages import (
    CHANGE_ADD_LEARNER,
    CHANGE_ADD_VOTER,
    CHANGE_REMOVE,
    NO_MEMBER,
    TRANSITION_AUTO,
    TRANSITION_JOINT_EXPLICIT,
    ConfChange,
    ConfChangeV2,
    ConfState,
)
from etcdcore.types import MemberId


@final
class Configuration:
    """An immutable Raft configuration: the sorted member ids of each role."""

    __slots__ = ("auto_leave", "learners", "learners_next", "voters", "voters_outgoing")

    def __init__(
        self,
        voters: set[MemberId],
        voters_outgoing: set[MemberId],
        learners: set[MemberId],
        learners_next: set[MemberId],
        auto_leave: bool,
    ) -> None:
        self.voters: Final = tuple(sorted(voters))
        self.voters_outgoing: Final = tuple(sorted(voters_outgoing))
        self.learners: Final = tuple(sorted(learners))
        self.learners_next: Final = tuple(sorted(learners_next))
        self.auto_leave: Final = auto_leave

    def is_joint(self) -> bool:
        return len(self.voters_outgoing) > 0

    def is_voter(self, member_id: MemberId) -> bool:
        return member_id in self.voters or member_id in self.voters_outgoing

    def all_voters(self) -> list[MemberId]:
        """Returns the voters of both halves of a joint configuration, sorted and without duplicates."""
        if not self.voters_outgoing:
            return list(self.voters)
        return sorted(set(self.voters) | set(self.voters_outgoing))

    def members(self) -> list[MemberId]:
        """Returns all voters and learners, sorted."""
        return sorted(set(self.voters) | set(self.voters_outgoing) | set(self.learners))

    def conf_state(self) -> ConfState:
        return ConfState(self.voters, self.learners, self.voters_outgoing, self.learners_next, self.auto_leave)

    def check_invariants(self) -> None:
        """Asserts that no voter is a learner, and that only a joint configuration has `learners_next` or `auto_leave`.

        An empty configuration is allowed, because a joining member starts with one.
        """
        voters = set(self.voters) | set(self.voters_outgoing)
        assert not voters & set(self.learners)  # invariant 1
        assert set(self.learners_next) <= set(self.voters_outgoing)  # invariant 2
        assert not set(self.learners_next) & set(self.voters)
        assert self.is_joint() or (not self.learners_next and not self.auto_leave)  # invariant 2


def configuration_from(state: ConfState) -> Configuration:
    """Builds the `Configuration` that a `ConfState` describes."""
    return Configuration(
        set(state.voters),
        set(state.voters_outgoing),
        set(state.learners),
        set(state.learners_next),
        state.auto_leave,
    )


def apply_change(current: Configuration, change: ConfChangeV2) -> Configuration:
    """Returns the configuration after a change. Raises ConfChangeRefused if the change is invalid for `current`."""
    if change.is_leave_joint():
        return _leave_joint(current)
    if change.transition != TRANSITION_AUTO or len(change.changes) > 1:
        return _enter_joint(current, change.changes, change.transition != TRANSITION_JOINT_EXPLICIT)
    return _change_simply(current, change.changes)


def _change_simply(current: Configuration, changes: tuple[ConfChange, ...]) -> Configuration:
    if current.is_joint():
        raise ConfChangeRefused("a simple change in a joint configuration")
    changed = _change_members(current, changes, set())
    if len(set(changed.voters) ^ set(current.voters)) > 1:
        raise ConfChangeRefused("more than one voter changes without a joint configuration")
    return changed


def _enter_joint(current: Configuration, changes: tuple[ConfChange, ...], auto_leave: bool) -> Configuration:
    if current.is_joint():
        raise ConfChangeRefused("the configuration is joint already")
    if not current.voters:
        raise ConfChangeRefused("a configuration without voters can't become joint")
    changed = _change_members(current, changes, set(current.voters))
    return Configuration(
        set(changed.voters),
        set(changed.voters_outgoing),
        set(changed.learners),
        set(changed.learners_next),
        auto_leave,
    )


def _leave_joint(current: Configuration) -> Configuration:
    if not current.is_joint():
        raise ConfChangeRefused("the configuration is not joint")
    return Configuration(set(current.voters), set(), set(current.learners) | set(current.learners_next), set(), False)


def _change_members(current: Configuration, changes: tuple[ConfChange, ...], outgoing: set[MemberId]) -> Configuration:
    voters = set(current.voters)
    learners = set(current.learners)
    learners_next = set(current.learners_next)
    for change in changes:
        member_id = change.member_id
        if member_id == NO_MEMBER:
            continue
        if change.kind == CHANGE_ADD_VOTER:
            voters.add(member_id)
            learners.discard(member_id)
            learners_next.discard(member_id)
        elif change.kind == CHANGE_ADD_LEARNER:
            voters.discard(member_id)
            if member_id in outgoing:
                # The member is still an outgoing voter, so it becomes a learner only when the joint configuration is
                # left (invariant 1).
                learners_next.add(member_id)
            else:
                learners.add(member_id)
        elif change.kind == CHANGE_REMOVE:
            voters.discard(member_id)
            learners.discard(member_id)
            learners_next.discard(member_id)
    if not voters:
        raise ConfChangeRefused("the change removes the last voter")  # invariant 1
    return Configuration(voters, outgoing, learners, learners_next, False)
