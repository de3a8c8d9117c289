"""Computes majorities, of one set of voters or of both halves of a joint configuration. Raft thesis §4.3.

An empty set of voters always counts as having a majority. A normal configuration can therefore be treated as a joint
one with no outgoing voters.
"""

from typing import Final

from etcdcore.raft.progress import Progress
from etcdcore.types import LogIndex, MemberId

VOTE_PENDING: Final = 0
VOTE_LOST: Final = 1
VOTE_WON: Final = 2

EVERYTHING: Final = LogIndex(1 << 63)
"""An index above every real index. It is the quorum's match index when the set of voters is empty."""


def majority_match(voters: tuple[MemberId, ...], progress: dict[MemberId, Progress]) -> LogIndex:
    """Returns the highest index that a majority of the voters has stored."""
    count = len(voters)
    if count == 0:
        return EVERYTHING
    if count == 1:
        return progress[voters[0]].match
    matches: list[LogIndex] = []
    for voter in voters:
        matches.append(progress[voter].match)
    matches.sort()
    return matches[count - (count // 2 + 1)]


def majority_vote(voters: tuple[MemberId, ...], votes: dict[MemberId, bool]) -> int:
    """Returns VOTE_WON, VOTE_LOST or VOTE_PENDING for the votes received so far."""
    count = len(voters)
    if count == 0:
        return VOTE_WON
    quorum = count // 2 + 1
    granted = 0
    missing = 0
    for voter in voters:
        vote = votes.get(voter)
        if vote is None:
            missing += 1
        elif vote:
            granted += 1
    if granted >= quorum:
        return VOTE_WON
    if granted + missing >= quorum:
        return VOTE_PENDING
    return VOTE_LOST


def joint_vote(incoming: tuple[MemberId, ...], outgoing: tuple[MemberId, ...], votes: dict[MemberId, bool]) -> int:
    """Returns an election's result in a joint configuration.

    The election is won if both sets of voters grant a majority, and lost if either set can no longer do so.
    """
    first = majority_vote(incoming, votes)
    second = majority_vote(outgoing, votes)
    if first == second:
        return first
    if first == VOTE_LOST or second == VOTE_LOST:
        return VOTE_LOST
    return VOTE_PENDING
