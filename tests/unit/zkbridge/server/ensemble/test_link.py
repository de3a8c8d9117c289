"""Tests how a follower forwards requests to the leader, over a fake network that accepts all messages or none."""

import asyncio
from collections.abc import Iterator, Sequence

from tests.unit.etcdcore.member.fakes import on_loop
from zkbridge.backend.ensemble_interface import Ensemble, EnsembleListener, EnsembleMember, Follower
from zkbridge.backend.interface import StoreEvent
from zkbridge.commit.bridge_messages import NumberedMessage, OpenSession, UnderFence, decode_messages, encode_message
from zkbridge.commit.decisions import Answer
from zkbridge.plan.plan import Plan
from zkbridge.server.ensemble.link import ForwardedRequest, WriterLink

HERE, WRITER, NEXT_WRITER = 1, 2, 3


class FakeEnsemble(Ensemble):
    """A fake ensemble that can only send. `sent` has the sequence numbers of the requests that each member received."""

    member_id = HERE
    leader_id = WRITER

    def __init__(self) -> None:
        self.sent: list[tuple[int, list[int]]] = []

    def cut_off_ms(self) -> int:
        return 0

    def is_stranded(self) -> bool:
        return False

    def relies_on_survivors(self) -> bool:
        return False

    def is_connected(self, member_id: int) -> bool:
        return True

    def log_positions(self) -> tuple[int, int]:
        return 0, 0

    def read_state(self, prefix: bytes, revision: int) -> Iterator[list[StoreEvent]]:
        return iter(())

    def members(self) -> list[EnsembleMember]:
        return []

    async def add_member(self, peer_urls: Sequence[str], is_learner: bool) -> None: ...

    def check_removal(self, member_id: int) -> None: ...

    async def remove_member(self, member_id: int) -> None: ...

    async def update_member(self, member_id: int, peer_urls: Sequence[str]) -> None: ...

    async def promote_member(self, member_id: int) -> None: ...

    def followers(self) -> list[Follower]:
        return []

    def proposal_bytes(self) -> tuple[int, int, int]:
        return 0, 0, 0

    def join(self, listener: EnsembleListener) -> None: ...

    def send(self, member_id: int, data: bytes) -> bool:
        fence, *messages = decode_messages(data)
        assert isinstance(fence, UnderFence)
        self.sent.append((member_id, [one.number for one in messages if isinstance(one, NumberedMessage)]))
        return True


class Request(ForwardedRequest):
    """A request that records how it ended."""

    is_wanted = True

    def __init__(self) -> None:
        self.ends: list[str] = []

    def encode(self, nonce: int, number: int) -> bytes:
        return encode_message(OpenSession(nonce, number, 7, 1000, b""))

    def decided(self, outcome: Plan | Answer) -> None:
        self.ends.append("decided")

    def forwarding_cancelled(self) -> None:
        self.ends.append("returned")

    def resubmit(self) -> None: ...

    def lost(self) -> None:
        self.ends.append("lost")


@on_loop
async def test_skipping_the_log_loses_only_the_requests_that_were_sent() -> None:
    ensemble = FakeEnsemble()
    link = WriterLink(ensemble, 5)
    asked, waiting = Request(), Request()
    link.fence_seen(b"first", WRITER)
    link.send(asked)
    await asyncio.sleep(0)
    link.send(waiting)
    link.lose_all()
    link.fence_seen(b"second", NEXT_WRITER)
    await asyncio.sleep(0)
    assert (asked.ends, waiting.ends) == (["lost"], [])
    assert ensemble.sent == [(WRITER, [1]), (NEXT_WRITER, [2])]


class FirstOfTwo(Request):
    """A request that disconnects its client if it is lost, which cancels the client's second request."""

    def __init__(self, second: Request) -> None:
        super().__init__()
        self._second = second

    def lost(self) -> None:
        super().lost()
        self._second.is_wanted = False


@on_loop
async def test_a_clients_requests_after_a_lost_one_are_not_sent() -> None:
    """Otherwise the client's second request could take effect without the first."""
    ensemble = FakeEnsemble()
    link = WriterLink(ensemble, 5)
    second = Request()
    first = FirstOfTwo(second)
    link.fence_seen(b"first", WRITER)
    link.send(first)
    await asyncio.sleep(0)
    link.send(second)
    link.lose_all()
    await asyncio.sleep(0)
    assert (first.ends, second.ends) == (["lost"], ["lost"])
    assert ensemble.sent == [(WRITER, [1])]
