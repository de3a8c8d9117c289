"""The Lock service. Each client that wants the lock `name` creates a key under `name/`, and the oldest key wins.

Invariant: a Lock call that fails or is cancelled deletes its key, which would otherwise block all later clients.
"""

import asyncio
import contextlib
from typing import Final, final

from etcdcore.api.codec.generated import parse
from etcdcore.api.concurrency.contenders import (
    CLEANUP_TIMEOUT_S,
    ConcurrencyError,
    Contenders,
    created_at,
    oldest_below,
)
from etcdcore.pb import rpc_pb2, v3lock_pb2
from etcdcore.rpc.calls import Call
from etcdcore.rpc.channel import Channel
from etcdcore.rpc.status import EtcdError

LOCK: Final = "/v3lockpb.Lock/Lock"
UNLOCK: Final = "/v3lockpb.Lock/Unlock"


@final
class LockService:
    """Implements the Lock service through a channel to the KV, Lease and Watch services."""

    def __init__(self, channel: Channel) -> None:
        self._channel: Final = channel

    async def lock(self, message: bytes, call: Call) -> bytes:
        """Waits until the caller holds the lock, and returns the key to delete in order to release it."""
        request = parse(v3lock_pb2.LockRequest, message)
        contenders = Contenders(self._channel, call.metadata, request.name)
        lease_id = await contenders.lease(request.lease)
        key = contenders.key_of(lease_id)
        try:
            header = await self._acquire(contenders, key, lease_id)
        except (EtcdError, asyncio.CancelledError):
            with contextlib.suppress(EtcdError, TimeoutError):  # The key also ends with its lease.
                async with asyncio.timeout(CLEANUP_TIMEOUT_S):
                    await contenders.delete(key)
            raise
        return v3lock_pb2.LockResponse(header=header, key=key).SerializeToString()

    async def _acquire(self, contenders: Contenders, key: bytes, lease_id: int) -> rpc_pb2.ResponseHeader:
        oldest = rpc_pb2.RequestOp(request_range=oldest_below(contenders.prefix))
        put = rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=key, lease=lease_id))
        own = rpc_pb2.RequestOp(request_range=rpc_pb2.RangeRequest(key=key))
        answer = await contenders.transact(
            rpc_pb2.TxnRequest(compare=[created_at(key, 0)], success=[put, oldest], failure=[own, oldest])
        )
        created = answer.header.revision
        if not answer.succeeded:
            created = answer.responses[0].response_range.kvs[0].create_revision
        holders = answer.responses[1].response_range.kvs
        if not holders or holders[0].create_revision == created:
            return answer.header
        await contenders.wait_predecessors_gone(created)
        found = await contenders.read(rpc_pb2.RangeRequest(key=key))
        if not found.kvs:
            raise ConcurrencyError("mutex: session is expired")
        return found.header

    async def unlock(self, message: bytes, call: Call) -> bytes:
        """Releases a lock by deleting its key, without checking that the caller holds it."""
        request = parse(v3lock_pb2.UnlockRequest, message)
        answer = await Contenders(self._channel, call.metadata, b"").delete(request.key)
        return v3lock_pb2.UnlockResponse(header=answer.header).SerializeToString()
