"""Tests starting a member on a data directory whose Raft log and key-value store disagree.

Most such directories are refused. The only voter of a cluster can recover if its log has lost entries that its store
has already applied.
"""

import asyncio
import errno
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Final

import pytest

from etcdcore import EngineError, Member, MemberConfig, Put, PutResult, StorageError
from etcdcore.config.initial_cluster import JoinedCluster, KnownMember
from etcdcore.member.state.recovery import check_applied, open_parts
from etcdcore.raft.messages import ConfState
from etcdcore.storage.errors import DataDirUnusable, WalWriteFailed
from etcdcore.types import MemberId
from tests.unit.etcdcore.member.ensemble import ensemble
from tests.unit.etcdcore.member.fakes import contents, decide, on_loop, quick_config, running
from tests.unit.etcdcore.storage.fakes import FaultyFileOps
from tests.waiting import until

PUTS: Final = 8


async def _written(data_dir: Path) -> None:
    async with running(quick_config(data_dir)) as (member, _):
        for number in range(20):
            await decide(member, Put(b"k%d" % number, b"v"))


@on_loop
async def test_a_store_without_its_log_is_refused(tmp_path: Path) -> None:
    await _written(tmp_path)
    shutil.rmtree(tmp_path / "member" / "wal")
    with pytest.raises((StorageError, EngineError)):
        Member.open(quick_config(tmp_path))


@on_loop
async def test_a_truncated_log_without_its_store_is_refused(tmp_path: Path) -> None:
    await _written(tmp_path)
    shutil.rmtree(tmp_path / "member" / "db")
    with pytest.raises(DataDirUnusable, match="but the log begins at"):
        Member.open(quick_config(tmp_path))


@on_loop
async def test_an_in_memory_store_is_refused_on_a_truncated_log(tmp_path: Path) -> None:
    await _written(tmp_path)
    with pytest.raises(DataDirUnusable, match="begin with an empty data directory"):
        Member.open(quick_config(tmp_path, in_memory=True))


@on_loop
async def test_a_refused_start_releases_the_directory(tmp_path: Path) -> None:
    await _written(tmp_path)
    (tmp_path / "member" / "db").rename(tmp_path / "kept")
    with pytest.raises(DataDirUnusable):
        Member.open(quick_config(tmp_path))
    shutil.rmtree(tmp_path / "member" / "db")
    (tmp_path / "kept").rename(tmp_path / "member" / "db")
    async with running(quick_config(tmp_path)) as (member, _):
        assert member.revision() == 21


@on_loop
async def test_a_default_single_member_has_the_same_ids_as_in_etcd(tmp_path: Path) -> None:
    """etcd logs these defaults as member 8e9e05c52164694d of cluster cdf818194e3a8c32."""
    async with running(quick_config(tmp_path)) as (member, _):
        assert (member.member_id, member.cluster_id) == (0x8E9E05C52164694D, 0xCDF818194E3A8C32)


def _config(data_dir: Path) -> MemberConfig:
    return quick_config(data_dir, commit_interval_ms=10_000, checkpoint_interval_s=3600)


async def _write_image(tmp_path: Path) -> Path:
    """Returns a copy of a data directory whose store is synced but whose log has no snapshot marker for that sync.

    A kill in the middle of a checkpoint leaves this state.
    """
    image = tmp_path / "image"
    async with running(_config(tmp_path / "data")) as (member, _):
        for number in range(PUTS):
            assert isinstance(await decide(member, Put(b"k%d" % number, b"value %d" % number)), PutResult)
        member.commit()
        member._parts.engine.sync()
        shutil.copytree(tmp_path / "data", image)
    return image


def _segment(image: Path) -> Path:
    (segment,) = (image / "member" / "wal").glob("*.wal")
    return segment


def _tear(image: Path, offset: int) -> None:
    intact = _segment(image).read_bytes()
    _segment(image).write_bytes(intact[:offset] + bytes(len(intact) - offset))


@on_loop
async def test_a_log_torn_below_the_applied_index_loses_no_data(tmp_path: Path) -> None:
    image = await _write_image(tmp_path)
    intact = _segment(image).read_bytes()
    losses: list[int] = []
    for offset in (intact.index(b"value 1") + 3, intact.index(b"value 4"), intact.index(b"value 7") + 6):
        torn = tmp_path / f"torn{offset}"
        await asyncio.to_thread(shutil.copytree, image, torn)
        _tear(torn, offset)
        async with running(_config(torn)) as (member, _):
            assert len(contents(member)) == PUTS
            losses.append(member.recovery_report.lost_entries)
            assert isinstance(await decide(member, Put(b"later", b"1")), PutResult)
            revision = member.revision()
        async with running(_config(torn)) as (member, _):
            assert member.recovery_report.lost_entries == 0
            assert len(contents(member)) == PUTS + 1 and member.revision() == revision
    assert losses == sorted(losses, reverse=True) and losses[-1] > 0


@on_loop
async def test_the_next_start_recovers_from_a_crash_while_the_torn_log_is_replaced(tmp_path: Path) -> None:
    image = await _write_image(tmp_path)
    _tear(image, _segment(image).read_bytes().index(b"value 3"))
    ops = FaultyFileOps()
    ops.errors["write_synced"] = errno.EIO
    with pytest.raises(WalWriteFailed):
        Member.open(_config(image), ops)
    async with running(_config(image)) as (member, _):
        assert member.recovery_report.lost_entries > 0 and len(contents(member)) == PUTS
        assert isinstance(await decide(member, Put(b"later", b"1")), PutResult)
    async with running(_config(image)) as (member, _):
        assert len(contents(member)) == PUTS + 1


@on_loop
async def test_a_killed_member_without_a_quorum_starts_with_what_it_had_applied(tmp_path: Path) -> None:
    """A restart discards the store's unsynced commits, so the log must record the commit index of the last write."""
    async with ensemble(tmp_path, {"checkpoint_interval_s": 3600}) as three:
        leader = await three.leader()
        name = next(name for name, member in three.members.items() if member is leader)
        assert isinstance(await decide(leader, Put(b"last", b"write")), PutResult)
        await until(lambda: leader._wal.writer.pending_bytes == 0 and leader._wal.writer._is_idle)
        shutil.copytree(tmp_path / name, tmp_path / "image")
        for other in list(three.members):
            await three.stop(other)
        restarted = await three.start(name, data_dir=tmp_path / "image")
        await until(lambda: contents(restarted) == {b"last": b"write"})


@on_loop
async def test_a_voter_with_peers_is_refused_if_its_log_lost_entries(tmp_path: Path) -> None:
    image = await _write_image(tmp_path)
    _tear(image, _segment(image).read_bytes().index(b"value 3"))
    parts = open_parts(_config(image), None, None)
    parts.log.set_conf_state(ConfState(voters=(parts.identity.member_id, MemberId(7))))
    with pytest.raises(DataDirUnusable, match="but the log ends at"):
        check_applied(parts, parts.wal.last_index + 1)
    parts.wal.files.close()
    parts.close()


@on_loop
async def test_force_new_cluster_makes_a_survivor_the_only_member_and_keeps_its_data(tmp_path: Path) -> None:
    async with ensemble(tmp_path, {}) as three:
        leader = await three.leader()
        survivor = next(member for member in three.members.values() if member is not leader)
        for number in range(20):
            await decide(leader, Put(b"k%d" % number, b"v"))
        name = survivor.config.name
        await until(lambda: survivor.revision() == 21)
    for _ in range(2):
        async with running(quick_config(tmp_path / name, name=name, force_new_cluster=True)) as (single, _recorder):
            assert [member.member_id for member in single.admin.members()] == [single.member_id]
            assert isinstance(await decide(single, Put(b"after", b"")), PutResult)
            assert len(contents(single)) == 21


@on_loop
async def test_force_new_cluster_is_refused_without_a_stored_configuration(tmp_path: Path) -> None:
    known = (KnownMember(7, "", ("http://b:2380",)), KnownMember(5, "a", ("http://a:2380",)))
    config = replace(quick_config(tmp_path), joined=JoinedCluster(99, 7, known), force_new_cluster=True)
    with pytest.raises(DataDirUnusable, match="holds no cluster configuration"):
        Member.open(config)
