import asyncio

from etcdcore.transport.counts import PeerCounts
from etcdcore.transport.hello import Hello
from etcdcore.transport.outgoing import LinkOwner, OutgoingLink
from tests.unit.etcdcore.member.fakes import on_loop


class Owner(LinkOwner):
    def outgoing_lost(self, link: OutgoingLink, reason: str) -> None:
        raise AssertionError("the link was never established")


@on_loop
async def test_a_connection_closes_silently_after_the_wait_for_its_answer_is_cancelled() -> None:
    """The wait is cancelled when the member stops before the peer has answered the handshake."""
    link = OutgoingLink(Owner(), Hello(1, 2, 3, 4, 5, ()), PeerCounts())
    async with asyncio.TaskGroup() as group:

        async def wait() -> None:
            await link.answer

        waiting = group.create_task(wait())
        await asyncio.sleep(0)
        waiting.cancel()
    link.connection_lost(None)
