"""Keeping leases alive."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final, final

from etcdcore.client.caller import Caller
from etcdcore.client.errors import LeaseLost
from etcdcore.errors import UNAVAILABLE
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.channel import Stream
from etcdcore.rpc.status import EtcdError, unavailable

_LEASE: Final = "/etcdserverpb.Lease/"
REOPEN_PAUSE_S: Final = 0.5
"""As clientv3, after a keepalive stream broke."""
REVOKE_TIMEOUT_S: Final = 5.0
RENEWALS_AT_ONCE: Final = 500
"""Requests sent before their answers are read: as many as fit into the stream's windows both ways."""


@dataclass(frozen=True, slots=True)
class KeptLease:
    """A lease that somebody keeps alive."""

    lease_id: int
    ttl_s: int


async def grant(caller: Caller, ttl_s: int, lease_id: int, timeout_s: float | None) -> rpc_pb2.LeaseGrantResponse:
    """See `Client.lease_grant`."""
    request = rpc_pb2.LeaseGrantRequest(TTL=ttl_s, ID=lease_id)
    return await caller.write(_LEASE + "LeaseGrant", request, rpc_pb2.LeaseGrantResponse, timeout_s)


async def revoke(caller: Caller, lease_id: int, timeout_s: float | None) -> rpc_pb2.LeaseRevokeResponse:
    """See `Client.lease_revoke`."""
    request = rpc_pb2.LeaseRevokeRequest(ID=lease_id)
    return await caller.write(_LEASE + "LeaseRevoke", request, rpc_pb2.LeaseRevokeResponse, timeout_s)


async def keep_alive_once(caller: Caller, lease_id: int) -> int:
    """The seconds that the lease has again. Raises LeaseLost."""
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
    """Many leases over one stream, which is opened when it is needed."""

    def __init__(self, caller: Caller) -> None:
        self._caller: Final = caller
        self._stream: Stream | None = None
        self._turn = 0

    async def renew(self, lease_ids: Sequence[int]) -> list[int]:
        """Returns those that are gone. Raises EtcdError; the next call then opens a new stream."""
        gone: list[int] = []
        is_done = False
        stream = self._stream
        try:
            if stream is None:
                self._turn = self._caller.turn
                stream = self._stream = await self._caller.open_stream(_LEASE + "LeaseKeepAlive")
            for start in range(0, len(lease_ids), RENEWALS_AT_ONCE):
                piece = lease_ids[start : start + RENEWALS_AT_ONCE]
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
                self._caller.leave(self._turn)
            raise
        finally:
            if not is_done:
                self.close()
        return gone

    def close(self) -> None:
        """May be called again."""
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None


async def keep_alive(caller: Caller, lease_id: int) -> None:
    """Renews each third of the TTL, over broken connections too. Raises LeaseLost, if it is or must be gone."""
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
    """See `Client.lease`."""
    granted = await grant(caller, ttl_s, 0, None)
    try:
        async with asyncio.TaskGroup() as group:
            keeper = group.create_task(keep_alive(caller, granted.ID), name=f"keep lease {granted.ID:x}")
            yield KeptLease(granted.ID, granted.TTL)
            keeper.cancel()
    except BaseExceptionGroup as group_error:
        raise _only(group_error) from group_error
    finally:
        await _revoke_now(caller, granted.ID)


def _only(error: BaseExceptionGroup) -> BaseException:
    """What the body raised, or why it was cancelled, without the group around it if it is alone."""
    inner = error.exceptions[0]
    if len(error.exceptions) > 1:
        return error
    return _only(inner) if isinstance(inner, BaseExceptionGroup) else inner


async def _revoke_now(caller: Caller, lease_id: int) -> None:
    """So that its keys go at once. If that fails they go when the lease runs out."""
    try:
        await revoke(caller, lease_id, REVOKE_TIMEOUT_S)
    except EtcdError:
        return
