"""Checks that a restarted member remembers every vote that it has sent.

A vote counts as soon as the candidate receives it. If the voter forgets it, one term can get two leaders.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from random import Random
from typing import Final
from unittest.mock import patch

from etcdcore.raft.messages import MSG_VOTE, MSG_VOTE_RESPONSE, Message
from etcdcore.raft.raw_node import RawNode
from etcdcore.raft.replicator import RaftConfig
from etcdcore.raft.storage import Storage
from etcdcore.types import MemberId, Term
from tests.simulation.ensemble.links import SimPeers


class Votes:
    """Records the votes that members send. `when_voted`, if set, is called once with the sender of the next vote."""

    def __init__(self) -> None:
        self._given: Final[dict[MemberId, tuple[Term, MemberId]]] = {}
        self.when_voted: Callable[[MemberId], None] | None = None

    def _note(self, message: Message) -> None:
        if message.kind == MSG_VOTE:
            self._given[message.sender] = (message.term, message.sender)
        elif message.kind == MSG_VOTE_RESPONSE and not message.reject:
            self._given[message.sender] = (message.term, message.target)
        else:
            return
        act, self.when_voted = self.when_voted, None
        if act is not None:
            act(message.sender)

    def _check(self, member_id: MemberId, term: Term, vote: MemberId) -> None:
        given_term, given_vote = self._given.get(member_id, (Term(0), MemberId(0)))
        is_known = term > given_term or (term == given_term and vote == given_vote)
        assert is_known, (
            f"{member_id:x} voted for {given_vote:x} in {given_term}, but restarted with a vote for {vote:x} in {term}"
        )

    @contextmanager
    def watching(self) -> Iterator[None]:
        """While the `with` block runs, records every vote and checks that each starting member remembers its votes."""
        send, begin = SimPeers.send, RawNode.__init__

        def watched_send(peers: SimPeers, messages: Sequence[Message]) -> None:
            send(peers, messages)
            for message in messages:
                self._note(message)

        def watched_begin(node: RawNode, config: RaftConfig, storage: Storage, rng: Random) -> None:
            begin(node, config, storage, rng)
            self._check(node.member_id, node.term, node.status().vote)

        with patch.object(SimPeers, "send", watched_send), patch.object(RawNode, "__init__", watched_begin):
            yield
