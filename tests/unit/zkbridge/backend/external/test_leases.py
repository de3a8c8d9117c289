"""Leases on an external etcd whose keepalive streams end early or whose quota is exhausted."""

import asyncio
from collections.abc import Mapping

from etcdcore.pb import rpc_pb2
from etcdcore.rpc.channel import Stream
from etcdcore.rpc.status import EtcdError
from tests.unit.zkbridge.backend.external.test_store import Etcd, Outcomes, SkippingLoop, bridge_on
from zkbridge.backend.external.leases import RENEWALS_MAX

LEASES = 3 * RENEWALS_MAX


class Renewals(Stream):
    """A keepalive stream that ends after a fixed number of renewals."""

    def __init__(self, etcd: "EtcdWithLeases") -> None:
        self._etcd = etcd
        self._left = RENEWALS_MAX + 100
        self._asked: asyncio.Queue[int] = asyncio.Queue()

    async def send(self, message: bytes) -> None:
        self._asked.put_nowait(rpc_pb2.LeaseKeepAliveRequest.FromString(message).ID)

    async def receive(self) -> bytes | None:
        if not self._left:
            return None
        self._left -= 1
        lease_id = await self._asked.get()
        self._etcd.renew(lease_id)
        return rpc_pb2.LeaseKeepAliveResponse(ID=lease_id, TTL=10).SerializeToString()

    def end_input(self) -> None: ...

    def cancel(self) -> None: ...


class EtcdWithLeases(Etcd):
    def __init__(self) -> None:
        super().__init__()
        self._renewed: set[int] = set()
        self.are_all_renewed = asyncio.Event()

    def stream(self, path: str, metadata: Mapping[str, str]) -> Stream:
        return Renewals(self) if path.endswith("/LeaseKeepAlive") else super().stream(path, metadata)

    def renew(self, lease_id: int) -> None:
        self._renewed.add(lease_id)
        if len(self._renewed) == LEASES:
            self.are_all_renewed.set()


class EtcdAtQuota(Etcd):
    async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
        if path.endswith("/LeaseGrant"):
            raise EtcdError(8, "etcdserver: mvcc: database space exceeded")
        return await super().unary(path, request, metadata, timeout_s)


def test_leases_that_were_never_granted_are_forgotten() -> None:
    """While etcd is at its quota, every client tries to open a session about once a second."""

    async def scenario() -> None:
        async with bridge_on(EtcdAtQuota(), Outcomes()) as store:
            for lease_id in range(1, 51):
                store.grant_lease(lease_id, 10)
                await asyncio.sleep(1)
            await asyncio.sleep(5)
            assert len(store._leases._renewed_s) < 10

    with asyncio.Runner(loop_factory=SkippingLoop) as runner:
        runner.run(scenario())


def test_more_leases_than_can_be_renewed_at_once_are_all_renewed() -> None:
    async def scenario() -> None:
        etcd = EtcdWithLeases()
        async with bridge_on(etcd, Outcomes()) as store:
            store.renew_leases(range(1, LEASES + 1))
            await etcd.are_all_renewed.wait()

    asyncio.run(scenario())
