"""Single-decree Paxos, by which empty members agree on the initial members. Source: Lamport, Paxos Made Simple.

Nothing is kept on disk, so a member that restarts can let a second list be chosen. That loses no data: the two clusters
refuse each other, and only one of them can have a majority.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import final

from etcdcore.config.initial_cluster import InitialMember

Ballot = tuple[int, str]
"""A Paxos ballot: the round number and the proposing process's nonce."""
InitialMembers = tuple[InitialMember, ...]


@dataclass(frozen=True, slots=True)
class Vote:
    """An acceptor's state: its highest promised ballot, and the last ballot and members that it accepted."""

    promised: Ballot = (0, "")
    accepted: Ballot = (0, "")
    members: InitialMembers = ()


@final
class Voter:
    """The Paxos acceptor and proposer of one empty member."""

    def __init__(self) -> None:
        self._vote = Vote()
        self._round = 0

    def vote(self, ballot: Ballot, members: InitialMembers) -> Vote:
        """Accepts `members` unless a higher ballot was promised. Empty `members` only asks for the promise."""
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
        """Runs one ballot and returns the chosen members, or () if it failed. `poll` asks all reachable voters."""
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
