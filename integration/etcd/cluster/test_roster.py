"""Members with rosters, in one process on real ports: who gets a place, and under which id."""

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
    """The members a, b and c."""

    def __init__(self, folder: Path, group: asyncio.TaskGroup) -> None:
        self.folder, self.group = folder, group
        self.urls = {name: f"http://127.0.0.1:{free_port()}" for name in "abc"}
        self.members: dict[str, Member] = {}
        self.tasks: dict[str, asyncio.Task[None]] = {}

    def config(self, name: str) -> ServerConfig:
        """Each member spells the others' host in its own way."""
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
        """Returns once all that run know that it has served."""
        config = replace(self.config(name), force_new_cluster=is_forced)
        roster = roster_of(config, frozenset())
        peers = PeerPort(config, roster=roster)
        settings = replace(await find_place(config, roster), segment_bytes=1 << 20)
        member = self.members[name] = Member.open(settings, connect=peers.connect)
        self.tasks[name] = self.group.create_task(peers.serve(member))
        await until(lambda: all(member.member_id in served_ids(one) for one in self.members.values()))
        return member

    async def stop(self, name: str) -> None:
        """Returns once its port is closed."""
        await self.members.pop(name).stop()
        await self.tasks.pop(name)

    async def erase(self, name: str) -> KnownMember:
        """Leaves what a crash in the first start leaves, a directory without a log. Returns the member's place."""
        member = self.members[name]
        urls = member.admin_state.members.members[member.member_id].peer_urls
        await self.stop(name)
        for part in ("wal", "snap", "db"):
            shutil.rmtree(self.folder / name / "member" / part)
        (self.folder / name / LOG_PATH).mkdir()
        return KnownMember(member.member_id, name, urls)


def served_ids(member: Member) -> set[int]:
    """Returns the members that this one knows to have served."""
    return {one.member_id for one in member.admin.members() if one.client_urls}


def test_a_member_without_data_never_comes_back_under_its_old_id(tmp_path: Path) -> None:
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

    asyncio.run(run(a_stranger_gets_no_place, a_crash_interrupts_the_replacement, two_wait_for_a_majority))


def test_a_cluster_that_is_founded_again_has_another_id(tmp_path: Path) -> None:
    """Otherwise a survivor of the first would take the log of the second for its own."""

    async def found(three: Three) -> int:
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
            assert await found(three) != await found(three)

    asyncio.run(run())


async def a_stranger_gets_no_place(three: Three) -> None:
    """It claims the name of a member that is away, but does not answer at its address."""
    old = await three.erase("c")
    former = {"member_id": old.member_id, "name": "c", "peer_urls": old.peer_urls, "is_learner": False}
    dialer = Dialer(peer_tls_of(three.config("c")))
    with pytest.raises(Refused):
        await ask(dialer, three.urls["a"], MEMBER_ID_PATH, {"name": "c", "nonce": "stranger", "former": former}, 60)
    assert old.member_id in served_ids(three.members["a"])
    assert (await three.start("c")).member_id != old.member_id


async def a_crash_interrupts_the_replacement(three: Three) -> None:
    """The crash comes after the removal, or after the addition."""
    for is_added in (False, True):
        # The leader goes: one that has just made two snapshots would make the third only after half a minute.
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
    """They found no second cluster, and join once the survivor goes on alone."""
    old_ids = {(await three.erase(name)).member_id for name in "bc"}
    starts = [three.group.create_task(three.start(name)) for name in "bc"]
    await until(lambda: all(read_previous_member(three.folder / name) for name in "bc"))
    assert old_ids < served_ids(three.members["a"])
    await three.stop("a")
    await three.start("a", is_forced=True)
    assert not old_ids & {(await start).member_id for start in starts}
