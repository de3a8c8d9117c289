"""Distributed locks and leader elections, implemented with etcd's Lock and Election services."""

import contextlib
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from typing import Final, final

from etcdcore.client.caller import Caller
from etcdcore.client.requests import Text, encode
from etcdcore.pb import kv_pb2, v3election_pb2, v3lock_pb2
from etcdcore.rpc.status import EtcdError

_LOCK: Final = "/v3lockpb.Lock/"
_ELECTION: Final = "/v3electionpb.Election/"
UNLOCK_TIMEOUT_S: Final = 5.0


@asynccontextmanager
async def held_lock(caller: Caller, name: Text, lease_id: int) -> AsyncIterator[bytes]:
    """Holds the lock `name` during the `async with` block, and yields the lock's etcd key.

    The key is attached to the lease `lease_id`. This function does not renew that lease; `Client.lock` does.
    """
    request = v3lock_pb2.LockRequest(name=encode(name), lease=lease_id)
    answer = await caller.write(_LOCK + "Lock", request, v3lock_pb2.LockResponse)
    try:
        yield answer.key
    finally:
        unlock = v3lock_pb2.UnlockRequest(key=answer.key)
        with contextlib.suppress(EtcdError):  # If this fails, the end of the lease releases the lock.
            await caller.write(_LOCK + "Unlock", unlock, v3lock_pb2.UnlockResponse, UNLOCK_TIMEOUT_S)


@final
class Election:
    """A named leader election. A candidate must keep its lease alive, or it loses the leadership."""

    def __init__(self, caller: Caller, name: bytes) -> None:
        self._caller: Final = caller
        self._name: Final = name

    async def campaign(self, value: Text, lease_id: int, *, timeout_s: float | None = None) -> v3election_pb2.LeaderKey:
        """Waits until this candidate is elected. Returns the key that `proclaim` and `resign` need."""
        request = v3election_pb2.CampaignRequest(name=self._name, lease=lease_id, value=encode(value))
        kind = v3election_pb2.CampaignResponse
        return (await self._caller.write(_ELECTION + "Campaign", request, kind, timeout_s)).leader

    async def proclaim(self, leader: v3election_pb2.LeaderKey, value: Text) -> v3election_pb2.ProclaimResponse:
        """Changes the leader's value without a new election."""
        request = v3election_pb2.ProclaimRequest(leader=leader, value=encode(value))
        return await self._caller.write(_ELECTION + "Proclaim", request, v3election_pb2.ProclaimResponse)

    async def resign(self, leader: v3election_pb2.LeaderKey) -> v3election_pb2.ResignResponse:
        """Gives up the leadership, so that the next candidate is elected."""
        request = v3election_pb2.ResignRequest(leader=leader)
        return await self._caller.write(_ELECTION + "Resign", request, v3election_pb2.ResignResponse)

    async def leader(self) -> kv_pb2.KeyValue:
        """Returns the leader's key and value. Raises EtcdError (`election: no leader`) if there is no leader."""
        request = v3election_pb2.LeaderRequest(name=self._name)
        return (await self._caller.read(_ELECTION + "Leader", request, v3election_pb2.LeaderResponse)).kv

    async def observe(self) -> AsyncGenerator[kv_pb2.KeyValue, None]:
        """Yields the current leader, then each change of the leader or its value, until the server ends the stream."""
        stream = await self._caller.open_stream(_ELECTION + "Observe")
        try:
            await stream.send(v3election_pb2.LeaderRequest(name=self._name).SerializeToString())
            stream.end_input()
            while (message := await stream.receive()) is not None:
                yield v3election_pb2.LeaderResponse.FromString(message).kv
        finally:
            stream.cancel()
