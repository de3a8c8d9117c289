"""Tests that a running server stays registered in etcd under a leased key (its name).

The other servers expire the sessions of a server that is not registered.
"""

from collections import deque
from collections.abc import Mapping

from etcdcore.client.caller import Caller
from etcdcore.client.client import Client
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.channel import Channel, Stream
from etcdcore.rpc.status import unavailable
from tests.simulation.harness.loop import SimLoop
from tests.simulation.harness.world import World
from zkbridge.backend.external.names import Names

LIMIT_S = 60.0


class Renewing(Stream):
    """A fake stream of lease keepalives."""

    def __init__(self, etcd: "Etcd") -> None:
        self._etcd = etcd
        self._asked: deque[int] = deque()

    async def send(self, message: bytes) -> None:
        self._asked.append(rpc_pb2.LeaseKeepAliveRequest.FromString(message).ID)

    async def receive(self) -> bytes | None:
        lease_id = self._asked.popleft()
        return rpc_pb2.LeaseKeepAliveResponse(ID=lease_id, TTL=int(lease_id in self._etcd.leases)).SerializeToString()

    def end_input(self) -> None: ...

    def cancel(self) -> None: ...


class Etcd(Channel):
    """A fake etcd with leased keys.

    Each item of `breaks` makes one Txn call fail. If the item is True, the transaction is applied before the call
    fails.
    """

    def __init__(self) -> None:
        self.leases: set[int] = set()
        self.keys: dict[bytes, int] = {}
        self.breaks: deque[bool] = deque()
        self._lease_count = 0

    def lose_leases(self) -> None:
        """Expires all leases, as after a long partition."""
        self.leases.clear()
        self.keys.clear()

    async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
        if path.endswith("/LeaseGrant"):
            self._lease_count += 1
            self.leases.add(self._lease_count)
            return rpc_pb2.LeaseGrantResponse(ID=self._lease_count).SerializeToString()
        if path.endswith("/Txn"):
            return self._txn(rpc_pb2.TxnRequest.FromString(request)).SerializeToString()
        answer = rpc_pb2.RangeResponse()
        for key, lease in self.keys.items():
            answer.kvs.add(key=key, lease=lease)
        return answer.SerializeToString()

    def _txn(self, request: rpc_pb2.TxnRequest) -> rpc_pb2.TxnResponse:
        put = request.success[0].request_put
        is_free = put.key not in self.keys
        breaks = bool(self.breaks)
        if is_free and (not breaks or self.breaks[0]):
            self.keys[put.key] = put.lease
        if breaks:
            self.breaks.popleft()
            raise unavailable("the connection is lost")
        answer = rpc_pb2.TxnResponse(succeeded=is_free)
        if not is_free and request.failure:
            answer.responses.add().response_range.kvs.add(key=put.key, lease=self.keys[put.key])
        return answer

    def stream(self, path: str, metadata: Mapping[str, str]) -> Stream:
        return Renewing(self)

    def try_another(self) -> None: ...

    async def close(self) -> None: ...


class Neighbours:
    """Records the last reported set of running servers."""

    def __init__(self) -> None:
        self.live: frozenset[str] = frozenset()

    def bridges_changed(self, live: frozenset[str]) -> None:
        self.live = live


def keys_before_and_after(breaks: list[bool]) -> tuple[set[bytes], set[bytes]]:
    """Returns the keys that register the server in etcd, before and after a fault.

    In the fault, the server's lease expires and the server's next transactions fail as `breaks` specifies.
    """
    world = World(1)
    loop = SimLoop(world, "bridge")  # type: ignore[abstract]  # the rest raises
    etcd, sink = Etcd(), Neighbours()
    names = Names(Client(Caller(etcd)), b"/zk/", sink)

    async def live() -> None:
        await names.claim()
        await names.serve()

    def begin() -> None:
        loop.create_task(live())

    loop.run(begin)
    world.run_until(lambda: bool(sink.live), LIMIT_S, "a name")
    before = set(etcd.keys)
    etcd.lose_leases()
    etcd.breaks.extend(breaks)
    world.run_for(LIMIT_S)
    loop.kill()
    loop.dispose()
    assert len(sink.live) == 1 and not etcd.breaks
    return before, set(etcd.keys)


def test_a_bridge_reclaims_its_name_despite_failed_calls() -> None:
    for breaks in ([], [False], [True], [False, True], [False, False]):
        before, after = keys_before_and_after(breaks)
        assert before == after, breaks


def test_foreign_keys_are_not_taken_for_bridges() -> None:
    world = World(1)
    loop = SimLoop(world, "bridge")  # type: ignore[abstract]  # the rest raises
    etcd, sink = Etcd(), Neighbours()
    etcd.keys = dict.fromkeys((b"/zk/backup", b"/zk/b1/format", "/zk/b\N{SUPERSCRIPT TWO}".encode(), b"/zk/b7"), 0)
    names = Names(Client(Caller(etcd)), b"/zk/", sink)
    loop.run(lambda: loop.create_task(names.claim()))
    world.run_until(lambda: bool(sink.live), LIMIT_S, "a name")
    loop.kill()
    loop.dispose()
    assert len(sink.live) == 2 and "7" in sink.live
