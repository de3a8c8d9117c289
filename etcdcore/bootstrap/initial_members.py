"""Forms a new cluster: the configured members find each other, and a majority agrees on the initial member list."""

import asyncio
import secrets
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Final, final

from etcdcore.bootstrap.ballots import Ballot, InitialMembers, Vote, Voter
from etcdcore.bootstrap.messages import (
    BALLOT_PATH,
    IDENTITY_PATH,
    MALFORMED,
    Fields,
    Refused,
    answer,
    ask,
    decode_initial_member,
)
from etcdcore.config.initial_cluster import SALT_BITS, Roster
from etcdcore.rpc.http import HttpHandler, HttpRequest, HttpResponse
from etcdcore.rpc.listening import NotFoundHandler
from etcdcore.transport.dialer import Dialer


@dataclass(frozen=True, slots=True)
class _EmptyVoter:
    """Another configured voter that is running and, like this member, has no data yet."""

    url: str
    nonce: str
    roster: Roster


@final
class ClusterFormation(HttpHandler):
    """This member's part in forming a new cluster with the other members that have no data.

    The object sends HTTP requests to those members to agree on the member list, and also answers their requests.
    """

    def __init__(self, roster: Roster, token: str, dialer: Dialer, may_bootstrap: bool) -> None:
        self.nonce: Final = secrets.token_hex(16)
        """A random string that distinguishes this process from any other process with the same member name."""
        self.may_bootstrap = may_bootstrap
        """Whether this member may form a new cluster. It becomes False once the cluster is known to exist."""
        self._roster: Final = roster
        self._token: Final = token
        self._dialer: Final = dialer
        self._voter: Final = Voter()
        self._empty_voters: Final[dict[str, _EmptyVoter]] = {}
        self._disagreeing: Final[set[str]] = set()

    async def handle(self, request: HttpRequest) -> HttpResponse:
        decide = {IDENTITY_PATH: self._introduce, BALLOT_PATH: self._vote}.get(request.path)
        if decide is None or request.method != "POST":
            return await NotFoundHandler().handle(request)
        return await answer(request, decide)

    async def _introduce(self, question: Fields) -> Fields:
        return {"nonce": self.nonce, "token": self._token, **asdict(self._roster)}

    async def _vote(self, question: Fields) -> Fields:
        ballot = _ballot_in(question, "ballot")
        # The proposer must be at an address of this roster, or it may belong to another cluster.
        if not self.may_bootstrap or all(voter.nonce != ballot[1] for voter in self._empty_voters.values()):
            raise Refused("this member does not form a cluster with the proposer")
        vote = self._voter.vote(ballot, tuple(map(decode_initial_member, question["founders"])))
        return {"promised": vote.promised, "accepted": vote.accepted, "founders": [asdict(one) for one in vote.members]}

    async def discover_voters(self) -> None:
        """Polls the other configured voters, to find those that can form a new cluster with this member.

        Such a voter is running, has no data, and is configured with the same voters and the same cluster token.
        """
        if self.may_bootstrap:
            async with asyncio.TaskGroup() as group:
                for one in self._roster.others:
                    if not one.is_learner:
                        group.create_task(self._discover_voter(one.name), name=one.name)

    async def _discover_voter(self, name: str) -> None:
        self._disagreeing.discard(name)
        for url in self._roster.urls_of(name):
            with suppress(Refused, *MALFORMED):
                reply = await ask(self._dialer, url, IDENTITY_PATH, {})
                roster = Roster(str(reply["own_name"]), tuple(map(decode_initial_member, reply["members"])))
                if (roster.own_name, roster.voter_names, reply["token"]) == (name, self._voters, self._token):
                    self._empty_voters[name] = _EmptyVoter(url, str(reply["nonce"]), roster)
                    return
                self._disagreeing.add(name)
        self._empty_voters.pop(name, None)

    @property
    def _voters(self) -> list[str]:
        return self._roster.voter_names

    async def agree(self) -> InitialMembers:
        """Runs one Paxos ballot and returns the member list that a majority has agreed on. Raises Refused."""
        own_name, majority = self._roster.own_name, len(self._voters) // 2 + 1
        if not self.may_bootstrap or own_name not in self._voters:
            raise Refused("no member of the cluster answers")
        # Prefer another member's roster for this member's URLs, since its own may be a wildcard address.
        view = next((voter.roster for voter in self._empty_voters.values()), self._roster)
        salt = secrets.randbits(SALT_BITS)
        wanted = tuple(
            replace(one, peer_urls=view.urls_of(own_name) if one.name == own_name else one.peer_urls, salt=salt)
            for one in self._roster.members
        )
        if chosen := await self._voter.propose(self.nonce, wanted, majority, self._poll):
            return chosen
        reason = f"{majority} of {', '.join(self._voters)} must run and reach each other"
        if self._disagreeing:
            names = ", ".join(sorted(self._disagreeing))
            reason += f"; the server at the address of {names} has another name, other voters or another cluster token"
        raise Refused(reason)

    async def _poll(self, ballot: Ballot, members: InitialMembers) -> list[Vote]:
        votes = [self._voter.vote(ballot, members)]
        question = {"ballot": ballot, "founders": [asdict(one) for one in members]}
        for voter in list(self._empty_voters.values()):
            with suppress(Refused, *MALFORMED):
                reply = await ask(self._dialer, voter.url, BALLOT_PATH, question)
                accepted = tuple(map(decode_initial_member, reply["founders"]))
                votes.append(Vote(_ballot_in(reply, "promised"), _ballot_in(reply, "accepted"), accepted))
        return votes


def _ballot_in(fields: Fields, key: str) -> Ballot:
    number, nonce = fields[key]
    return int(number), str(nonce)
