"""What operators do to a cluster in use, by etcd's calls: compact, defragment, move the lead, replace a member.

Each says what it has done, or nothing if it couldn't be done.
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
"""A watch that was cut off a moment ago still finds its place."""
CALL_S_MAX: Final = 10.0
Result = TypeVar("Result")


def client_of(member: Member) -> Client:
    """A client of this member alone."""
    return connect(f"{member.host.ip}:{ETCD_PORT}", timeout_s=CALL_S_MAX)


async def until_taken(ask: Callable[[], Awaitable[Result]]) -> Result:
    """Asks again while it is refused: the cluster may lack a leader, or not be sure of all its members yet."""
    async with asyncio.timeout(HEALTHY_S_MAX):
        while True:
            try:
                return await ask()
            except EtcdError:
                await asyncio.sleep(POLL_S)


async def find_leader(cluster: Cluster) -> Member | None:
    """Who leads, if somebody does at the moment."""
    for member in cluster.members:
        if member.has_etcd:
            async with client_of(member) as client:
                status = await until_taken(client.maintenance.status)
            if status.leader == status.header.member_id:
                return member
        elif await asyncio.to_thread(member.says_it_leads):
            return member
    return None


async def compact_and_defragment(member: Member) -> str:
    """Gives up old history, and writes the member's store anew."""
    async with client_of(member) as client:
        status = await until_taken(client.maintenance.status)
        revision = status.header.revision - KEPT_REVISIONS
        if revision <= 0:
            return ""
        try:
            await client.compact(revision, physical=True)
        except EtcdError:
            return ""  # another member has been asked for more
        await until_taken(client.maintenance.defragment)
        return f"history up to revision {revision} is gone, {status.dbSize} bytes were written anew"


async def move_leader(cluster: Cluster, member: Member) -> str:
    """The member takes the lead, if another has it."""
    async with client_of(member) as client:
        status = await until_taken(client.maintenance.status)
    own, leader = status.header.member_id, status.leader
    for other in cluster.members:
        if not other.has_etcd or other is member:
            continue
        async with client_of(other) as client:
            if (await until_taken(client.maintenance.status)).header.member_id == leader:
                try:
                    await client.maintenance.move_leader(own)
                except EtcdError:
                    return ""  # the lead has moved by itself meanwhile
                return f"it leads instead of {other.name}"
    return ""


async def replace(cluster: Cluster, member: Member) -> str:
    """The member dies with its disk, is removed, and comes back empty under its old name."""
    other = next(one for one in cluster.members if one.has_etcd and one is not member)
    member.child.kill()
    shutil.rmtree(member.disk.path / "data")
    url = f"http://{member.host.ip}:{ETCD_PEER_PORT}"
    async with client_of(other) as client:
        members = (await until_taken(client.members.list)).members
        (old_id,) = [one.ID for one in members if url in one.peerURLs]

        async def remove() -> None:
            if any(old_id == one.ID for one in (await client.members.list()).members):
                await client.members.remove(old_id)

        async def add() -> None:
            if not any(url in one.peerURLs for one in (await client.members.list()).members):
                await client.members.add([url])

        await until_taken(remove)
        await until_taken(add)
    if "existing" not in member.child.command:
        member.child.command += ["--initial-cluster-state", "existing"]
    member.child.spawn()
    return f"{old_id:x} is gone with its disk, another one has its place"
