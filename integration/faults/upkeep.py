"""An operator's maintenance tasks through the etcd API: compact, defragment, transfer leadership, replace a member.

Each task returns a description of what it did, or "" if it could not be done.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from etcdcore.client import Client, EtcdError, connect
from integration.faults.cluster import HEALTHY_S_MAX, POLL_S, Cluster
from integration.faults.members import ETCD_PEER_PORT, ETCD_PORT, Member

KEPT_REVISIONS: Final = 1000
"""The history that a compaction keeps, so that a briefly disconnected watch can resume."""
CALL_S_MAX: Final = 10.0
Result = TypeVar("Result")


def client_of(member: Member) -> Client:
    """Returns a client that connects only to this member."""
    return connect(f"{member.host.ip}:{ETCD_PORT}", timeout_s=CALL_S_MAX)


async def retry_until_accepted(ask: Callable[[], Awaitable[Result]]) -> Result:
    """Retries a call until it succeeds. The cluster may lack a leader, or consider itself unhealthy for a while."""
    async with asyncio.timeout(HEALTHY_S_MAX):
        while True:
            try:
                return await ask()
            except EtcdError:
                await asyncio.sleep(POLL_S)


async def find_leader(cluster: Cluster) -> Member | None:
    """Returns the current leader, or None."""
    for member in cluster.members:
        if member.has_etcd:
            async with client_of(member) as client:
                status = await retry_until_accepted(client.maintenance.status)
            if status.leader == status.header.member_id:
                return member
        elif await asyncio.to_thread(member.reports_leadership):
            return member
    return None


async def compact_and_defragment(member: Member) -> str:
    """Compacts old history and defragments the member's store."""
    async with client_of(member) as client:
        status = await retry_until_accepted(client.maintenance.status)
        revision = status.header.revision - KEPT_REVISIONS
        if revision <= 0:
            return ""
        try:
            await client.compact(revision, physical=True)
        except EtcdError:
            return ""  # The store is already compacted past this revision.
        await retry_until_accepted(client.maintenance.defragment)
        return f"history up to revision {revision} is compacted, {status.dbSize} bytes were defragmented"


async def move_leader(cluster: Cluster, member: Member) -> str:
    """Transfers leadership to `member`, unless it already leads."""
    async with client_of(member) as client:
        status = await retry_until_accepted(client.maintenance.status)
    own, leader = status.header.member_id, status.leader
    for other in cluster.members:
        if not other.has_etcd or other is member:
            continue
        async with client_of(other) as client:
            if (await retry_until_accepted(client.maintenance.status)).header.member_id == leader:
                try:
                    await client.maintenance.move_leader(own)
                except EtcdError:
                    return ""  # The leader has changed in the meantime.
                return f"it leads instead of {other.name}"
    return ""


async def replace(cluster: Cluster, member: Member) -> str:
    """Kills the member, erases its data, removes it from the cluster, and adds it again under its old name."""
    other = next(one for one in cluster.members if one.has_etcd and one is not member)
    member.child.kill()
    shutil.rmtree(member.disk.path / "data")
    url = f"http://{member.host.ip}:{ETCD_PEER_PORT}"
    async with client_of(other) as client:
        members = (await retry_until_accepted(client.members.list)).members
        (old_id,) = [one.ID for one in members if url in one.peerURLs]

        async def remove() -> None:
            if any(old_id == one.ID for one in (await client.members.list()).members):
                await client.members.remove(old_id)

        async def add() -> None:
            if not any(url in one.peerURLs for one in (await client.members.list()).members):
                await client.members.add([url])

        await retry_until_accepted(remove)
        await retry_until_accepted(add)
    if "existing" not in member.child.command:
        member.child.command += ["--initial-cluster-state", "existing"]
    member.child.spawn()
    return f"{old_id:x} was erased and replaced by a new member"
