"""Tests the Maintenance service (docs/etcd-api.md#maintenance). integration/etcd/admin compares it with etcd."""

from pathlib import Path

import pytest

from etcdcore.api.admin.maintenance import PREFIX
from etcdcore.api.kv.service import DELETE_RANGE, PUT
from etcdcore.api.settings import ApiSettings
from etcdcore.config.settings import ETCD_VERSION
from etcdcore.pb import rpc_pb2 as pb
from etcdcore.pb.health_pb2 import HealthCheckResponse
from tests.unit.etcdcore.api.harness import Client, Refused, serving
from tests.unit.etcdcore.member.fakes import on_loop
from tests.waiting import until


async def alarm(client: Client, action: int, kind: int = 0, member_id: int = 0) -> list[tuple[int, int]]:
    request = pb.AlarmRequest(action=action, alarm=kind, memberID=member_id)
    answer = await client.call(PREFIX + "Alarm", request, pb.AlarmResponse)
    return [(shown.memberID, int(shown.alarm)) for shown in answer.alarms]


async def status(client: Client) -> pb.StatusResponse:
    return await client.call(PREFIX + "Status", pb.StatusRequest(), pb.StatusResponse)


@on_loop
async def test_status_reports_versions_leader_raft_indexes_and_sizes(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        member = client.services.member
        await until(lambda: member.admin_state.members.cluster_version != "")
        found = await status(client)
        assert (found.version, found.storageVersion) == (ETCD_VERSION, "3.6.0")
        assert (found.leader, found.raftTerm, found.isLearner) == (member.member_id, member.term, False)
        assert found.raftIndex >= found.raftAppliedIndex > 0
        assert 0 < found.dbSizeInUse <= found.dbSize
        assert (list(found.errors), found.downgradeInfo.enabled) == ([], False)


@on_loop
async def test_a_nospace_alarm_appears_in_status_and_blocks_puts_until_it_is_deactivated(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        own = client.services.member.member_id
        assert await alarm(client, pb.AlarmRequest.ACTIVATE, pb.NOSPACE, own) == [(own, pb.NOSPACE)]
        assert list((await status(client)).errors) == [f"memberID:{own} alarm:NOSPACE "]
        with pytest.raises(Refused, match="mvcc: database space exceeded"):
            await client.call(PUT, pb.PutRequest(key=b"a"), pb.PutResponse)
        await client.call(DELETE_RANGE, pb.DeleteRangeRequest(key=b"a"), pb.DeleteRangeResponse)
        assert await alarm(client, pb.AlarmRequest.DEACTIVATE, pb.NOSPACE, 0) == []
        assert await alarm(client, pb.AlarmRequest.GET) == [(own, pb.NOSPACE)]
        assert await alarm(client, pb.AlarmRequest.DEACTIVATE, pb.NOSPACE, own) == [(own, pb.NOSPACE)]
        await client.call(PUT, pb.PutRequest(key=b"a"), pb.PutResponse)


@on_loop
async def test_hashkv_hashes_up_to_a_revision_and_reports_that_revision(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        for value in (b"1", b"2"):
            await client.call(PUT, pb.PutRequest(key=b"a", value=value), pb.PutResponse)
        newest = await client.call(PREFIX + "HashKV", pb.HashKVRequest(), pb.HashKVResponse)
        assert (newest.header.revision, newest.hash_revision, newest.compact_revision) == (3, 3, -1)
        older = await client.call(PREFIX + "HashKV", pb.HashKVRequest(revision=2), pb.HashKVResponse)
        assert older.hash_revision == 2 and older.hash != newest.hash
        with pytest.raises(Refused, match="required revision is a future revision"):
            await client.call(PREFIX + "HashKV", pb.HashKVRequest(revision=4), pb.HashKVResponse)
        whole = await client.call(PREFIX + "Hash", pb.HashRequest(), pb.HashResponse)
        assert whole.hash != 0 and whole.header.revision == 3


@on_loop
async def test_defragment_and_move_leader_responses_have_no_header(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        member = client.services.member
        done = await client.call(PREFIX + "Defragment", pb.DefragmentRequest(), pb.DefragmentResponse)
        assert not done.HasField("header")
        moved = await client.call(
            PREFIX + "MoveLeader", pb.MoveLeaderRequest(targetID=member.member_id), pb.MoveLeaderResponse
        )
        assert not moved.HasField("header")
        with pytest.raises(Refused, match="bad leader transferee"):
            await client.call(PREFIX + "MoveLeader", pb.MoveLeaderRequest(targetID=5), pb.MoveLeaderResponse)


@pytest.mark.parametrize("stop_on_defrag", [False, True])
@on_loop
async def test_defragmentation_changes_the_health_status_only_with_stop_on_defrag(
    tmp_path: Path, stop_on_defrag: bool
) -> None:
    async with serving(tmp_path, ApiSettings(stop_on_defrag=stop_on_defrag)) as client:
        statuses: list[int] = []
        health = client.services.health
        set_serving = health.set_serving

        def record_status(service: str, is_serving: bool) -> None:
            set_serving(service, is_serving)
            statuses.append(HealthCheckResponse.FromString(health.response("") or b"").status)

        health.set_serving = record_status
        await client.call(PREFIX + "Defragment", pb.DefragmentRequest(), pb.DefragmentResponse)
        expected = [HealthCheckResponse.NOT_SERVING, HealthCheckResponse.SERVING] if stop_on_defrag else []
        assert statuses == expected


@on_loop
async def test_a_downgrade_can_be_validated_enabled_and_cancelled(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        await until(lambda: client.services.member.admin_state.members.cluster_version != "")

        async def call_downgrade(action: int, version: str) -> str:
            request = pb.DowngradeRequest(action=action, version=version)
            return (await client.call(PREFIX + "Downgrade", request, pb.DowngradeResponse)).version

        assert await call_downgrade(pb.DowngradeRequest.VALIDATE, "3.5.0") == "3.6"
        assert await call_downgrade(pb.DowngradeRequest.ENABLE, "3.5.0") == "3.6"
        assert (await status(client)).downgradeInfo.targetVersion == "3.5.0"
        with pytest.raises(Refused, match="cluster has a downgrade job in progress"):
            await call_downgrade(pb.DowngradeRequest.ENABLE, "3.5.0")
        assert await call_downgrade(pb.DowngradeRequest.CANCEL, "") == "3.6"
        with pytest.raises(Refused, match="invalid downgrade target version"):
            await call_downgrade(pb.DowngradeRequest.VALIDATE, "3.4.0")
        with pytest.raises(Refused, match="wrong downgrade target version format"):
            await call_downgrade(pb.DowngradeRequest.VALIDATE, "x")
        with pytest.raises(Refused, match="unknown method"):
            await call_downgrade(7, "3.5.0")
