"""Tests which members may join a cluster that has a configured member list (a roster), and which ids they get.

The members run in one process, on real ports.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from etcdcore import Member, PeerPort, ServerConfig, find_place, roster_of
from etcdcore.bootstrap.messages import MEMBER_ID_PATH, Refused, ask
from etcdcore.bootstrap.previous_id import read_previous_member, write_previous_member
from etcdcore.bootstrap.static import LOG_PATH
from etcdcore.config.initial_cluster import KnownMember
from etcdcore.errors import MemberNotFound, RequestTimedOut
from etcdcore.member.state.identity import new_identity
from etcdcore.rpc.listening import peer_tls_of
from etcdcore.transport.dialer import Dialer
from integration.peers.process import free_port
from tests.waiting import until


class Three:
    """An in-process cluster of the members a, b and c."""

    def __init__(self, folder: Path, group: asyncio.TaskGroup) -> None:
        self.folder, self.group = folder, group
        self.urls = {name: f"http://127.0.0.1:{free_port()}" for name in "abc"}
        self.members: dict[str, Member] = {}
        self.tasks: dict[str, asyncio.Task[None]] = {}

    def config(self, name: str) -> ServerConfig:
        """Returns a member's configuration. Each member spells the host of its peers differently."""
        host = {"a": "127.0.0.1", "b": "localhost", "c": "LOCALHOST"}[name]
        urls = {one: url if one == name else url.replace("127.0.0.1", host) for one, url in self.urls.items()}
        return ServerConfig(
            name=name,
            data_dir=str(self.folder / name),
            listen_peer_urls=(urls[name],),
            initial_advertise_peer_urls=(urls[name],),
            advertise_client_urls=(f"http://{name}:1",),
            initial_cluster=",".join(f"{one}={url}" for one, url in urls.items()),
            strict_reconfig_check=False,
        )

    async def start(self, name: str, is_forced: bool = False) -> Member:
        """Starts a member, and waits until all running members have learned its client URLs."""
        config = replace(self.config(name), force_new_cluster=is_forced)
        roster = roster_of(config, frozenset())
        peers = PeerPort(config, roster=roster)
        settings = replace(await find_place(config, roster), segment_bytes=1 << 20)
        member = self.members[name] = Member.open(settings, connect=peers.connect)
        self.tasks[name] = self.group.create_task(peers.serve(member))
        await until(lambda: all(member.member_id in served_ids(one) for one in self.members.values()))
        return member

    async def stop(self, name: str) -> None:
        """Stops a member and waits until its port is closed."""
        await self.members.pop(name).stop()
        await self.tasks.pop(name)

    async def erase(self, name: str) -> KnownMember:
        """Stops a member and deletes its data. An empty WAL folder remains, as after a crash during the first start.

        Returns the member's former identity.
        """
        member = self.members[name]
        urls = member.admin_state.members.members[member.member_id].peer_urls
        await self.stop(name)
        for part in ("wal", "snap", "db"):
            shutil.rmtree(self.folder / name / "member" / part)
        (self.folder / name / LOG_PATH).mkdir()
        return KnownMember(member.member_id, name, urls)


def served_ids(member: Member) -> set[int]:
    """Returns the ids of the members that have published client URLs, according to `member`."""
    return {one.member_id for one in member.admin.members() if one.client_urls}


def test_a_member_without_data_never_rejoins_under_its_old_id(tmp_path: Path) -> None:
    async def run(*steps: Callable[[Three], Awaitable[None]]) -> None:
        async with asyncio.timeout(240), asyncio.TaskGroup() as group:
            three = Three(tmp_path, group)
            await asyncio.wait([group.create_task(three.start(name)) for name in "abc"])
            for step in steps:
                await step(three)
                await until(lambda: all(len(served_ids(one)) == 3 for one in three.members.values()))
                assert len({tuple(one.admin.members()) for one in three.members.values()}) == 1
            for name in "abc":
                await three.stop(name)

    asyncio.run(run(an_impostor_is_refused, a_crash_interrupts_the_replacement, two_wait_for_a_majority))


def test_a_cluster_that_is_bootstrapped_again_has_a_different_id(tmp_path: Path) -> None:
    """Otherwise a survivor of the first cluster would mistake the log of the second for its own."""

    async def bootstrap(three: Three) -> int:
        configs = [replace(three.config(name), initial_cluster=three.config("a").initial_cluster) for name in "ab"]
        tasks = [three.group.create_task(find_place(one, roster_of(one, frozenset()))) for one in configs]
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        return new_identity(done.pop().result()).cluster_id

    async def run() -> None:
        async with asyncio.timeout(240), asyncio.TaskGroup() as group:
            three = Three(tmp_path, group)
            assert await bootstrap(three) != await bootstrap(three)

    asyncio.run(run())


async def an_impostor_is_refused(three: Three) -> None:
    """Checks that a request to replace a stopped member is refused unless the sender is at that member's address."""
    old = await three.erase("c")
    former = {"member_id": old.member_id, "name": "c", "peer_urls": old.peer_urls, "is_learner": False}
    dialer = Dialer(peer_tls_of(three.config("c")))
    with pytest.raises(Refused):
        await ask(dialer, three.urls["a"], MEMBER_ID_PATH, {"name": "c", "nonce": "stranger", "former": former}, 60)
    assert old.member_id in served_ids(three.members["a"])
    assert (await three.start("c")).member_id != old.member_id


async def a_crash_interrupts_the_replacement(three: Three) -> None:
    """Checks that a member with erased data rejoins, even if it crashed while its old id was being replaced.

    The crash comes after the removal of the old id, or after the addition of the new id.
    """
    for is_added in (False, True):
        # Erase the leader. A leader that has just made two snapshots would wait half a minute before the third.
        name = max(three.members, key=lambda one: three.members[one].is_leader)
        old = await three.erase(name)
        admin = next(iter(three.members.values())).admin
        write_previous_member(three.folder / name, old)
        while old.member_id in admin.state.members.members:
            with suppress(RequestTimedOut, MemberNotFound):
                await admin.remove_member(old.member_id)
        if is_added:
            with suppress(RequestTimedOut):
                await admin.add_member(old.peer_urls, False, 1)
        assert (await three.start(name)).member_id != old.member_id
        assert read_previous_member(three.folder / name) is None


async def two_wait_for_a_majority(three: Three) -> None:
    """Checks that two members with erased data do not bootstrap a second cluster.

    They join the third member once that member restarts with --force-new-cluster.
    """
    old_ids = {(await three.erase(name)).member_id for name in "bc"}
    starts = [three.group.create_task(three.start(name)) for name in "bc"]
    await until(lambda: all(read_previous_member(three.folder / name) for name in "bc"))
    assert old_ids < served_ids(three.members["a"])
    await three.stop("a")
    await three.start("a", is_forced=True)
    assert not old_ids & {(await start).member_id for start in starts}
