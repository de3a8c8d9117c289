"""Keeps the proxy's endpoints in step with the cluster's member list, like clientv3's auto-sync.

Source: etcd client/v3/client.go, autoSync.
"""

import asyncio
from typing import Final

from etcdcore.client.remote import RemoteChannel
from etcdcore.logs.logger import get_logger
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.status import EtcdError

SYNC_TIMEOUT_S: Final = 5.0
RETIREMENT_S: Final = 60.0
"""How long the proxy's calls may continue on a server that has left the member list.

The connection is then closed, and the watches that used it resume on another server.
"""
_MEMBER_LIST: Final = "/etcdserverpb.Cluster/MemberList"

_log = get_logger()


async def serve_endpoint_sync(channel: RemoteChannel, interval_s: float) -> None:
    """Replaces the channel's endpoints with those in the cluster's member list, every `interval_s` seconds.

    If the MemberList request fails, the endpoints stay unchanged.
    """
    known: list[str] = []
    async with asyncio.TaskGroup() as group:
        while True:
            await asyncio.sleep(interval_s)
            try:
                answer = await channel.unary(_MEMBER_LIST, b"", {}, SYNC_TIMEOUT_S)
            except EtcdError as error:
                channel.try_another()
                _log.warning("endpoints_not_synced", reason=error.text)
                continue
            if found := endpoints_of(rpc_pb2.MemberListResponse.FromString(answer)):
                if found != known:
                    known = found
                    _log.info("endpoints_synced", endpoints=found)
                for retired in channel.set_endpoints(found):
                    group.create_task(channel.retire(retired, RETIREMENT_S), name="retire connection")


def endpoints_of(members: rpc_pb2.MemberListResponse) -> list[str]:
    """Returns the client URLs of the voting members that have started."""
    started = [member for member in members.members if member.name and not member.isLearner]
    return [url for member in started for url in member.clientURLs]
