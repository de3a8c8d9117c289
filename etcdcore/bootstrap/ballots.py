"""Newcomers agree on one table of founders, from which all derive the same ids. Source: Lamport, Paxos Made Simple.

Nothing is kept on disk. A newcomer that restarts and forgets can let a second table be chosen. That loses no data: the
two clusters refuse each other, and only one of them can have a majority.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import final

from etcdcore.config.initial_cluster import InitialMember

Ballot = tuple[int, str]
"""A round, and the nonce of the process that proposes."""
InitialMembers = tuple[InitialMember, ...]


@dataclass(frozen=True, slots=True)
class Vote:
    """The highest ballot that a voter has seen, and the last one whose founders it has accepted."""

    promised: Ballot = (0, "")
    accepted: Ballot = (0, "")
    members: InitialMembers = ()


@final
class Voter:
    """One newcomer's part in the agreement."""

    def __init__(self) -> None:
        self._vote = Vote()
        self._round = 0

    def vote(self, ballot: Ballot, members: InitialMembers) -> Vote:
        """Accepts the founders unless a higher ballot was seen. A ballot without founders asks only for the promise."""
        last = self._vote
        if ballot >= last.promised:
            self._vote = Vote(ballot, ballot, members) if members else Vote(ballot, last.accepted, last.members)
        return self._vote

    async def propose(
        self,
        nonce: str,
        wanted: InitialMembers,
        majority: int,
        poll: Callable[[Ballot, InitialMembers], Awaitable[Sequence[Vote]]],
    ) -> InitialMembers:
        """Returns the chosen founders, or none if this ballot has failed. `poll` asks all voters that it can reach."""
        self._round = max(self._round, self._vote.promised[0]) + 1
        ballot = (self._round, nonce)
        votes = await poll(ballot, ())
        self._round = max([self._round, *(vote.promised[0] for vote in votes)])
        promises = [vote for vote in votes if vote.promised == ballot]
        if len(promises) < majority:
            return ()
        members = max(promises, key=lambda vote: vote.accepted).members or wanted
        votes = await poll(ballot, members)
        return members if sum(vote.accepted == ballot for vote in votes) >= majority else ()
