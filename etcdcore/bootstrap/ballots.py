"""Single-decree Paxos, by which members without data agree on the member list of a new cluster.

Unlike in standard Paxos, votes are not kept on disk. If a member restarts and forgets its vote, two different lists may
be chosen. That loses no data: the two resulting clusters refuse each other's connections, and only one of them can have
a majority. Source: Lamport, Paxos Made Simple.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import final

from etcdcore.config.initial_cluster import InitialMember

Ballot = tuple[int, str]
"""A Paxos ballot: the round number, and a random string that identifies the proposing process."""
InitialMembers = tuple[InitialMember, ...]


@dataclass(frozen=True, slots=True)
class Vote:
    """A Paxos acceptor's state: the highest ballot promised, and the last accepted ballot with its member list."""

    promised: Ballot = (0, "")
    accepted: Ballot = (0, "")
    members: InitialMembers = ()


@final
class Voter:
    """One member's Paxos acceptor and proposer, for choosing the member list of a new cluster."""

    def __init__(self) -> None:
        self._vote = Vote()
        self._round = 0

    def vote(self, ballot: Ballot, members: InitialMembers) -> Vote:
        """Handles a Paxos request and returns the acceptor's state. A ballot below the promised one changes nothing.

        With empty `members` the request is a prepare. Otherwise it asks to accept that member list.
        """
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
        """Runs one Paxos ballot and returns the chosen member list, or () if the ballot reached no majority.

        `wanted` is the list to propose, unless a voter has already accepted another list. `nonce` identifies this
        process. The callback `poll` sends a request to all reachable voters and returns their replies.
        """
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
