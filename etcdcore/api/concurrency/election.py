"""The Election service. The oldest key below a name belongs to the leader and holds the value it proclaims.

Invariant: a campaign that fails or is cancelled deletes its key.
"""

import asyncio
import contextlib
from typing import Final, final

from etcdcore.api.calls.tasks import CallStream
from etcdcore.api.codec.generated import parse
from etcdcore.api.concurrency.contenders import (
    CLEANUP_TIMEOUT_S,
    Contest,
    ContestError,
    is_untouched_since,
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
        contest = Contest(self._channel, call.metadata, request.name)
        lease_id = await contest.lease(request.lease)
        key = contest.key_of(lease_id)
        put = rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=key, value=request.value, lease=lease_id))
        own = rpc_pb2.RequestOp(request_range=rpc_pb2.RangeRequest(key=key))
        answer = await contest.transact(
            rpc_pb2.TxnRequest(compare=[is_untouched_since(key, 0)], success=[put], failure=[own])
        )
        leader = v3election_pb2.LeaderKey(name=request.name, key=key, rev=answer.header.revision, lease=lease_id)
        try:
            if not answer.succeeded:
                # This lease is already a candidate. Keep its position, and update the value if it differs.
                former = answer.responses[0].response_range.kvs[0]
                leader.rev = former.create_revision
                if former.value != request.value:
                    await _proclaim(contest, leader, request.value)
            await contest.wait_alone(leader.rev)
        except (EtcdError, asyncio.CancelledError):
            with contextlib.suppress(EtcdError, TimeoutError):  # The key also ends with its lease.
                async with asyncio.timeout(CLEANUP_TIMEOUT_S):
                    await _resign(contest, leader)
            raise
        return v3election_pb2.CampaignResponse(header=answer.header, leader=leader).SerializeToString()

    async def proclaim(self, message: bytes, call: Call) -> bytes:
        """Sets a new value, provided that the caller is still the leader."""
        request = parse(v3election_pb2.ProclaimRequest, message)
        _check_leader(request.HasField("leader"))
        contest = Contest(self._channel, call.metadata, request.leader.name)
        answer = await _proclaim(contest, request.leader, request.value)
        return v3election_pb2.ProclaimResponse(header=answer.header).SerializeToString()

    async def resign(self, message: bytes, call: Call) -> bytes:
        """Deletes the caller's key, so that the next candidate leads. Does nothing if that key is already gone."""
        request = parse(v3election_pb2.ResignRequest, message)
        _check_leader(request.HasField("leader"))
        contest = Contest(self._channel, call.metadata, request.leader.name)
        answer = await _resign(contest, request.leader)
        return v3election_pb2.ResignResponse(header=answer.header).SerializeToString()

    async def leader(self, message: bytes, call: Call) -> bytes:
        """Returns the key and value of the current leader."""
        request = parse(v3election_pb2.LeaderRequest, message)
        contest = Contest(self._channel, call.metadata, request.name)
        found = await contest.read(oldest_below(contest.prefix))
        if not found.kvs:
            raise ContestError("election: no leader")
        return v3election_pb2.LeaderResponse(header=found.header, kv=found.kvs[0]).SerializeToString()

    async def observe(self, message: bytes, stream: CallStream) -> None:
        """Streams every value that the current and later leaders proclaim, until the client cancels."""
        request = parse(v3election_pb2.LeaderRequest, message)
        contest = Contest(self._channel, stream.call.metadata, request.name)
        while True:
            header, leader = await _wait_leader(contest)
            await stream.send(v3election_pb2.LeaderResponse(header=header, kv=leader).SerializeToString())
            async for response in contest.watch(leader.key, b"", header.revision + 1):
                if await _tell(stream, response):
                    break


async def _tell(stream: CallStream, response: rpc_pb2.WatchResponse) -> bool:
    """Sends the values proclaimed in a watch response. Returns True if the leader's key was deleted."""
    for event in response.events:
        if event.type == kv_pb2.Event.EventType.DELETE:
            return True
        said = v3election_pb2.LeaderResponse(header=response.header, kv=event.kv)
        await stream.send(said.SerializeToString())
    return False


async def _wait_leader(contest: Contest) -> tuple[rpc_pb2.ResponseHeader, kv_pb2.KeyValue]:
    """Waits until there is a leader. Returns a header with the revision at which it was seen, and its key."""
    found = await contest.read(oldest_below(contest.prefix))
    if found.kvs:
        return found.header, found.kvs[0]
    async for response in contest.watch(contest.prefix, prefix_end(contest.prefix), found.header.revision):
        for event in response.events:
            if event.type == kv_pb2.Event.EventType.PUT:
                # The caller's next watch starts after this event, so it sees the rest of this response again.
                header = rpc_pb2.ResponseHeader()
                header.CopyFrom(response.header)
                header.revision = event.kv.mod_revision
                return header, event.kv
    raise AssertionError("a watch ends by an error only")


async def _proclaim(contest: Contest, leader: v3election_pb2.LeaderKey, value: bytes) -> rpc_pb2.TxnResponse:
    put = rpc_pb2.PutRequest(key=leader.key, value=value, lease=leader.lease)
    answer = await contest.transact(
        rpc_pb2.TxnRequest(
            compare=[is_untouched_since(leader.key, leader.rev)], success=[rpc_pb2.RequestOp(request_put=put)]
        )
    )
    if not answer.succeeded:
        raise ContestError("election: not leader")
    return answer


async def _resign(contest: Contest, leader: v3election_pb2.LeaderKey) -> rpc_pb2.TxnResponse:
    delete = rpc_pb2.DeleteRangeRequest(key=leader.key)
    return await contest.transact(
        rpc_pb2.TxnRequest(
            compare=[is_untouched_since(leader.key, leader.rev)],
            success=[rpc_pb2.RequestOp(request_delete_range=delete)],
        )
    )


def _check_leader(is_given: bool) -> None:
    if not is_given:
        raise ContestError('"leader" field must be provided')
