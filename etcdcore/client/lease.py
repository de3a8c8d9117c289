"""Grants, renews and revokes leases for `Client`."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final, final

from etcdcore.client.caller import Caller
from etcdcore.client.errors import LeaseLost
from etcdcore.errors import UNAVAILABLE
from etcdcore.exception_groups import unwrap_group
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.channel import Stream
from etcdcore.rpc.status import EtcdError, unavailable

_LEASE: Final = "/etcdserverpb.Lease/"
REOPEN_PAUSE_S: Final = 0.5
"""The pause before reopening a broken keepalive stream, as in clientv3."""
REVOKE_TIMEOUT_S: Final = 5.0
RENEWAL_BATCH_MAX: Final = 500
"""The maximum number of lease renewals that the client sends before it reads their responses.

The limit keeps a batch and its responses within the stream's HTTP/2 flow-control windows.
"""


@dataclass(frozen=True, slots=True)
class KeptLease:
    """The id and TTL of a lease that `Client.lease` keeps alive."""

    lease_id: int
    ttl_s: int


async def grant(caller: Caller, ttl_s: int, lease_id: int, timeout_s: float | None) -> rpc_pb2.LeaseGrantResponse:
    """Grants a lease. The server picks the id if `lease_id` is 0."""
    request = rpc_pb2.LeaseGrantRequest(TTL=ttl_s, ID=lease_id)
    return await caller.write(_LEASE + "LeaseGrant", request, rpc_pb2.LeaseGrantResponse, timeout_s)


async def revoke(caller: Caller, lease_id: int, timeout_s: float | None) -> rpc_pb2.LeaseRevokeResponse:
    """Revokes a lease, which deletes its keys."""
    request = rpc_pb2.LeaseRevokeRequest(ID=lease_id)
    return await caller.write(_LEASE + "LeaseRevoke", request, rpc_pb2.LeaseRevokeResponse, timeout_s)


async def keep_alive_once(caller: Caller, lease_id: int) -> int:
    """Renews a lease once and returns its TTL in seconds. Raises LeaseLost."""
    stream = await caller.open_stream(_LEASE + "LeaseKeepAlive")
    try:
        await stream.send(rpc_pb2.LeaseKeepAliveRequest(ID=lease_id).SerializeToString())
        stream.end_input()
        answer = await stream.receive()
    finally:
        stream.cancel()
    if answer is None:
        raise unavailable("the keepalive stream ended without an answer")
    ttl_s = rpc_pb2.LeaseKeepAliveResponse.FromString(answer).TTL
    if ttl_s <= 0:
        raise LeaseLost(lease_id)
    return ttl_s


@final
class Renewals:
    """Renews many leases over one keepalive stream. The first `renew` opens the stream."""

    def __init__(self, caller: Caller) -> None:
        self._caller: Final = caller
        self._stream: Stream | None = None
        self._switch_count = 0

    async def renew(self, lease_ids: Sequence[int]) -> list[int]:
        """Renews the leases and returns the ids that no longer exist. After an EtcdError the next call reconnects."""
        gone: list[int] = []
        is_done = False
        stream = self._stream
        try:
            if stream is None:
                self._switch_count = self._caller.switch_count
                stream = self._stream = await self._caller.open_stream(_LEASE + "LeaseKeepAlive")
            for start in range(0, len(lease_ids), RENEWAL_BATCH_MAX):
                piece = lease_ids[start : start + RENEWAL_BATCH_MAX]
                for lease_id in piece:
                    await stream.send(rpc_pb2.LeaseKeepAliveRequest(ID=lease_id).SerializeToString())
                for _ in piece:
                    answer = await stream.receive()
                    if answer is None:
                        raise unavailable("the keepalive stream ended without an answer")
                    renewed = rpc_pb2.LeaseKeepAliveResponse.FromString(answer)
                    if renewed.TTL <= 0:
                        gone.append(renewed.ID)
            is_done = True
        except EtcdError as error:
            if not await self._caller.renew_token_for(error):
                self._caller.switch_once(self._switch_count)
            raise
        finally:
            if not is_done:
                self.close()
        return gone

    def close(self) -> None:
        """Cancels the stream. Idempotent."""
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None


async def keep_alive(caller: Caller, lease_id: int) -> None:
    """Renews a lease at intervals of TTL / 3, reconnecting as needed.

    Raises LeaseLost if the server no longer has the lease, or if a whole TTL passes without a successful renewal.
    """
    loop = asyncio.get_running_loop()
    ttl_s = 0
    deadline_s: float | None = None
    while True:
        try:
            async with asyncio.timeout_at(deadline_s):
                ttl_s = await keep_alive_once(caller, lease_id)
            deadline_s = loop.time() + ttl_s
        except TimeoutError as error:
            raise LeaseLost(lease_id) from error
        except EtcdError as error:
            is_over = deadline_s is not None and loop.time() >= deadline_s
            if error.code != UNAVAILABLE and not await caller.renew_token_for(error):
                raise
            if is_over:
                raise LeaseLost(lease_id) from error
            caller.try_another()
            await asyncio.sleep(REOPEN_PAUSE_S)
            continue
        await asyncio.sleep(ttl_s / 3)


@asynccontextmanager
async def kept_lease(caller: Caller, ttl_s: int) -> AsyncIterator[KeptLease]:
    """Grants a lease, keeps it alive during the `async with` block, and revokes it afterwards."""
    granted = await grant(caller, ttl_s, 0, None)
    try:
        async with asyncio.TaskGroup() as group:
            keeper = group.create_task(keep_alive(caller, granted.ID), name=f"keep lease {granted.ID:x}")
            yield KeptLease(granted.ID, granted.TTL)
            keeper.cancel()
    except BaseExceptionGroup as group_error:
        raise unwrap_group(group_error) from group_error
    finally:
        await _revoke_now(caller, granted.ID)


async def _revoke_now(caller: Caller, lease_id: int) -> None:
    """Revokes the lease, so that its keys are deleted at once. Errors are ignored, because the lease will expire."""
    try:
        await revoke(caller, lease_id, REVOKE_TIMEOUT_S)
    except EtcdError:
        return
