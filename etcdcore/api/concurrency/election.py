"""etcd's Election service. The oldest key below an election's name belongs to the leader and holds the leader's value.

Invariant: a Campaign call that fails or is cancelled deletes the key that it created.
"""

import asyncio
import contextlib
from typing import Final, final

from etcdcore.api.calls.tasks import CallStream
from etcdcore.api.codec.generated import parse
from etcdcore.api.concurrency.contenders import (
    CLEANUP_TIMEOUT_S,
    ConcurrencyError,
    Contenders,
    created_at,
    oldest_below,
)
from etcdcore.pb import kv_pb2, rpc_pb2, v3election_pb2
from etcdcore.rpc.calls import Call
from etcdcore.rpc.channel import Channel
from etcdcore.rpc.status import EtcdError
from etcdcore.types import prefix_end

CAMPAIGN: Final = "/v3electionpb.Election/Campaign"
PROCLAIM: Final = "/v3electionpb.Election/Proclaim"
LEADER: Final = "/v3electionpb.Election/Leader"
OBSERVE: Final = "/v3electionpb.Election/Observe"
RESIGN: Final = "/v3electionpb.Election/Resign"


@final
class ElectionService:
    """Implements the Election service through a channel to the KV, Lease and Watch services."""

    def __init__(self, channel: Channel) -> None:
        self._channel: Final = channel

    async def campaign(self, message: bytes, call: Call) -> bytes:
        """Waits until the caller is the leader, and returns the leader key needed to proclaim and to resign."""
        request = parse(v3election_pb2.CampaignRequest, message)
        contenders = Contenders(self._channel, call.metadata, request.name)
        lease_id = await contenders.lease(request.lease)
        key = contenders.key_of(lease_id)
        put = rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=key, value=request.value, lease=lease_id))
        own = rpc_pb2.RequestOp(request_range=rpc_pb2.RangeRequest(key=key))
        answer = await contenders.transact(
            rpc_pb2.TxnRequest(compare=[created_at(key, 0)], success=[put], failure=[own])
        )
        leader = v3election_pb2.LeaderKey(name=request.name, key=key, rev=answer.header.revision, lease=lease_id)
        try:
            if not answer.succeeded:
                # This lease is already a candidate. Keep its position, and update the value if it differs.
                former = answer.responses[0].response_range.kvs[0]
                leader.rev = former.create_revision
                if former.value != request.value:
                    await _proclaim(contenders, leader, request.value)
            await contenders.wait_predecessors_gone(leader.rev)
        except (EtcdError, asyncio.CancelledError):
            with contextlib.suppress(EtcdError, TimeoutError):  # The key also ends with its lease.
                async with asyncio.timeout(CLEANUP_TIMEOUT_S):
                    await _resign(contenders, leader)
            raise
        return v3election_pb2.CampaignResponse(header=answer.header, leader=leader).SerializeToString()

    async def proclaim(self, message: bytes, call: Call) -> bytes:
        """Sets a new value, provided that the caller is still the leader."""
        request = parse(v3election_pb2.ProclaimRequest, message)
        _check_leader(request.HasField("leader"))
        contenders = Contenders(self._channel, call.metadata, request.leader.name)
        answer = await _proclaim(contenders, request.leader, request.value)
        return v3election_pb2.ProclaimResponse(header=answer.header).SerializeToString()

    async def resign(self, message: bytes, call: Call) -> bytes:
        """Deletes the caller's key, so that the next candidate leads. Does nothing if that key is already gone."""
        request = parse(v3election_pb2.ResignRequest, message)
        _check_leader(request.HasField("leader"))
        contenders = Contenders(self._channel, call.metadata, request.leader.name)
        answer = await _resign(contenders, request.leader)
        return v3election_pb2.ResignResponse(header=answer.header).SerializeToString()

    async def leader(self, message: bytes, call: Call) -> bytes:
        """Returns the key and value of the current leader."""
        request = parse(v3election_pb2.LeaderRequest, message)
        contenders = Contenders(self._channel, call.metadata, request.name)
        found = await contenders.read(oldest_below(contenders.prefix))
        if not found.kvs:
            raise ConcurrencyError("election: no leader")
        return v3election_pb2.LeaderResponse(header=found.header, kv=found.kvs[0]).SerializeToString()

    async def observe(self, message: bytes, stream: CallStream) -> None:
        """Streams every value that the current and later leaders proclaim, until the client cancels."""
        request = parse(v3election_pb2.LeaderRequest, message)
        contenders = Contenders(self._channel, stream.call.metadata, request.name)
        while True:
            header, leader = await _wait_leader(contenders)
            await stream.send(v3election_pb2.LeaderResponse(header=header, kv=leader).SerializeToString())
            async for response in contenders.watch(leader.key, b"", header.revision + 1):
                if await _send_proclaimed(stream, response):
                    break


async def _send_proclaimed(stream: CallStream, response: rpc_pb2.WatchResponse) -> bool:
    """Sends an Observe client each new value of the election leader's key that the watch `response` reports.

    Returns True if the key was deleted, which ends that leadership.
    """
    for event in response.events:
        if event.type == kv_pb2.Event.EventType.DELETE:
            return True
        proclaimed = v3election_pb2.LeaderResponse(header=response.header, kv=event.kv)
        await stream.send(proclaimed.SerializeToString())
    return False


async def _wait_leader(contenders: Contenders) -> tuple[rpc_pb2.ResponseHeader, kv_pb2.KeyValue]:
    """Waits until the election has a leader. Returns a response header and the leader's key-value pair.

    The header has the revision at which the leader's key was seen.
    """
    found = await contenders.read(oldest_below(contenders.prefix))
    if found.kvs:
        return found.header, found.kvs[0]
    async for response in contenders.watch(contenders.prefix, prefix_end(contenders.prefix), found.header.revision):
        for event in response.events:
            if event.type == kv_pb2.Event.EventType.PUT:
                # The caller's next watch starts after this event, so it sees the rest of this response again.
                header = rpc_pb2.ResponseHeader()
                header.CopyFrom(response.header)
                header.revision = event.kv.mod_revision
                return header, event.kv
    raise AssertionError("a watch ends by an error only")


async def _proclaim(contenders: Contenders, leader: v3election_pb2.LeaderKey, value: bytes) -> rpc_pb2.TxnResponse:
    put = rpc_pb2.PutRequest(key=leader.key, value=value, lease=leader.lease)
    answer = await contenders.transact(
        rpc_pb2.TxnRequest(compare=[created_at(leader.key, leader.rev)], success=[rpc_pb2.RequestOp(request_put=put)])
    )
    if not answer.succeeded:
        raise ConcurrencyError("election: not leader")
    return answer


async def _resign(contenders: Contenders, leader: v3election_pb2.LeaderKey) -> rpc_pb2.TxnResponse:
    delete = rpc_pb2.DeleteRangeRequest(key=leader.key)
    return await contenders.transact(
        rpc_pb2.TxnRequest(
            compare=[created_at(leader.key, leader.rev)],
            success=[rpc_pb2.RequestOp(request_delete_range=delete)],
        )
    )


def _check_leader(is_given: bool) -> None:
    if not is_given:
        raise ConcurrencyError('"leader" field must be provided')
