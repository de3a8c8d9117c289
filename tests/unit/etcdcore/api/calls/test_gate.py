"""Tests the authentication and authorization of every gRPC call (docs/etcd-api.md#users)."""

import asyncio
from collections.abc import Mapping
from pathlib import Path

import pytest
from google.protobuf.message import Message

from etcdcore import Member, MemberConfig
from etcdcore.api import watch
from etcdcore.api.admin.snapshot import SNAPSHOT_PATH
from etcdcore.api.calls.gate import Gate, Identity
from etcdcore.api.kv.service import PUT, RANGE
from etcdcore.api.lease.service import GRANT, KEEP_ALIVE
from etcdcore.api.services import build_services
from etcdcore.api.settings import ApiSettings
from etcdcore.apply import admin_commands as commands
from etcdcore.apply.alarms import ALARM_CORRUPT, ALARM_NOSPACE
from etcdcore.apply.commands import AsUser, Compaction, DeleteRange, LeaseGrant, Put, Range, Txn
from etcdcore.apply.members import ClusterMember
from etcdcore.auth.records import READ_WRITE, Permission
from etcdcore.errors import (
    AuthRevisionOld,
    ClusterCorrupt,
    InvalidAuthToken,
    InvalidClientApiVersion,
    NoLeader,
    NoSpace,
    NotSupportedForLearner,
    PermissionDenied,
    UserNameEmpty,
)
from etcdcore.pb import health_pb2, v3election_pb2, v3lock_pb2
from etcdcore.pb import rpc_pb2 as pb
from etcdcore.rpc.calls import Call
from tests.unit.etcdcore.api.harness import Client, FakeCall, Refused, client_of, serving
from tests.unit.etcdcore.member.ensemble import SLOW_ELECTIONS, ensemble
from tests.unit.etcdcore.member.fakes import on_loop, quick_config, running
from tests.waiting import until

UNAUTHENTICATED = 16


async def enable(member: Member) -> None:
    """Enables authentication with the users root and u, where u may read and write the keys with prefix a."""
    for command in (
        commands.user_add("root", b"h"),
        commands.user_grant_role("root", "root"),
        commands.user_add("u", b"h"),
        commands.role_add("r"),
        commands.user_grant_role("u", "r"),
        commands.role_grant_permission("r", Permission(READ_WRITE, b"a", b"b")),
        commands.auth_enable(),
    ):
        await member.admin.decide(command)


def token_of(member: Member, user: str) -> str:
    return member.admin_state.tokens.assign("abcdefghijklmnop", len(user), user)


def call_with(**metadata: str) -> FakeCall:
    return FakeCall({name.replace("_", "-"): value for name, value in metadata.items()})


@on_loop
async def test_a_token_identifies_the_caller_in_either_metadata_key(tmp_path: Path) -> None:
    async with running(quick_config(tmp_path)) as (member, _):
        gate = Gate(member, ApiSettings())
        found = gate.identify(call_with(token="rubbish"))
        assert isinstance(found, Identity) and found.user == "", "tokens are ignored while auth is off"
        await enable(member)
        token = token_of(member, "u")
        for metadata in ({"token": token}, {"authorization": token}, {"authorization": f"Bearer {token}"}):
            found = gate.identify(FakeCall(metadata))
            assert isinstance(found, Identity)
            assert (found.user, found.auth_revision) == ("u", member.admin_state.auth.revision)
        assert gate.identify(call_with(token="")) == InvalidAuthToken()
        assert gate.identify(call_with(authorization="Bearer x.1")) == InvalidAuthToken()
        anonymous = gate.identify(FakeCall())
        assert isinstance(anonymous, Identity) and gate.check_user(anonymous) == UserNameEmpty()


@on_loop
async def test_with_client_cert_auth_the_common_name_is_the_user_unless_there_is_a_token(
    tmp_path: Path,
) -> None:
    async with running(quick_config(tmp_path)) as (member, _):
        await enable(member)

        def identify(common_name: str, client_cert_auth: bool, **metadata: str) -> object:
            call = FakeCall(metadata)
            Call.__init__(call, metadata, "test", common_name)
            found = Gate(member, ApiSettings(client_cert_auth=client_cert_auth)).identify(call)
            return found.user if isinstance(found, Identity) else found

        assert identify("u", True) == "u"
        assert identify("u", False) == ""
        assert identify("", True) == ""
        assert identify("u", True, token=token_of(member, "root")) == "root"
        assert identify("u", True, token="x") == InvalidAuthToken()


@on_loop
async def test_a_single_member_attaches_the_caller_only_when_authentication_is_enabled(tmp_path: Path) -> None:
    async with running(quick_config(tmp_path)) as (member, _):
        gate = Gate(member, ApiSettings())
        put, anonymous = Put(b"a", b""), Identity("", 0)
        assert gate.attach_caller(anonymous, put) is put
        await enable(member)
        user = Identity("u", member.admin_state.auth.revision)
        admitted = gate.attach_caller(user, put)
        assert isinstance(admitted, AsUser) and admitted.command is put
        assert (admitted.user_name, admitted.auth_revision) == ("u", user.auth_revision)
        assert isinstance(gate.attach_caller(anonymous, put), AsUser), "refused only at apply, as in etcd"
        assert gate.attach_caller(anonymous, LeaseGrant(1, 5)) == UserNameEmpty()
        assert gate.attach_caller(user, Compaction(1)) == PermissionDenied()
        assert isinstance(gate.attach_caller(Identity("root", 9), Compaction(1)), AsUser)


@on_loop
async def test_a_member_of_a_larger_cluster_attaches_the_caller_to_every_command(tmp_path: Path) -> None:
    """Authentication may already be enabled in the cluster although this member has not applied that change yet."""
    async with running(quick_config(tmp_path)) as (member, _):
        member.admin_state.members.add(ClusterMember(7, "", ("http://127.0.0.1:1",), (), False))
        admitted = Gate(member, ApiSettings()).attach_caller(Identity("", 0), Put(b"a", b""))
        assert isinstance(admitted, AsUser) and (admitted.user_name, admitted.auth_revision) == ("", 0)


@on_loop
async def test_alarms_refuse_commands_before_they_enter_the_log(tmp_path: Path) -> None:
    async with running(quick_config(tmp_path)) as (member, _):
        gate, anonymous = Gate(member, ApiSettings()), Identity("", 0)
        await member.admin.activate_alarm(member.member_id, ALARM_NOSPACE)
        assert gate.attach_caller(anonymous, Put(b"a", b"")) == NoSpace()
        assert gate.attach_caller(anonymous, Txn((), (), (Put(b"a", b""),))) == NoSpace()
        assert isinstance(gate.attach_caller(anonymous, DeleteRange(b"a")), AsUser)
        await member.admin.activate_alarm(member.member_id, ALARM_CORRUPT)
        assert gate.attach_caller(anonymous, DeleteRange(b"a")) == ClusterCorrupt()


@on_loop
async def test_a_lagging_follower_accepts_a_put_after_the_alarm_was_deactivated(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SLOW_ELECTIONS) as three:
        leader = await three.leader()
        follower = next(member for member in three.members.values() if member is not leader)
        await follower.admin.activate_alarm(follower.member_id, ALARM_NOSPACE)
        async with client_of(follower) as client:
            with pytest.raises(Refused, match="space exceeded"):
                await client.call(PUT, pb.PutRequest(key=b"a"), pb.PutResponse)
            three.isolated.add(follower.config.name)
            await leader.admin.decide(commands.alarm_deactivate(follower.member_id, ALARM_NOSPACE))
            asyncio.get_running_loop().call_soon(three.isolated.clear)
            await client.call(PUT, pb.PutRequest(key=b"a"), pb.PutResponse)


@on_loop
async def test_a_lagging_follower_serves_a_read_that_a_new_permission_allows(tmp_path: Path) -> None:
    async with ensemble(tmp_path, SLOW_ELECTIONS) as three:
        leader = await three.leader()
        follower = next(member for member in three.members.values() if member is not leader)
        await enable(follower)
        token = {"token": token_of(follower, "u")}
        async with client_of(follower) as client:
            three.isolated.add(follower.config.name)
            await leader.admin.decide(commands.role_grant_permission("r", Permission(READ_WRITE, b"c", b"d")))
            asyncio.get_running_loop().call_soon(three.isolated.clear)
            await client.call(RANGE, pb.RangeRequest(key=b"c"), pb.RangeResponse, token)


@on_loop
async def test_reads_are_checked_against_the_current_permissions_and_auth_revision(tmp_path: Path) -> None:
    async with running(quick_config(tmp_path)) as (member, _):
        gate = Gate(member, ApiSettings())
        await enable(member)
        user = Identity("u", member.admin_state.auth.revision)
        assert gate.check_range(user, Range(b"a", b"b")) is None
        assert gate.check_range(user, Range(b"a", b"c")) == PermissionDenied()
        assert gate.check_watch(user, b"a", b"\0") == PermissionDenied()
        assert gate.check_read_txn(user, Txn((), (Range(b"a"),), (Range(b"c"),))) == PermissionDenied()
        assert gate.check_keys(user, [b"a", b"a1"]) is None
        assert gate.check_keys(user, [b"a", b"c"]) == PermissionDenied()
        assert gate.check_keys(Identity("", 0), []) == UserNameEmpty()
        await member.admin.decide(commands.role_add("other"))
        assert gate.check_range(user, Range(b"a")) == AuthRevisionOld()
        assert gate.check_read_txn(user, Txn((), (), ())) == AuthRevisionOld()


@on_loop
async def test_the_hasleader_and_client_api_version_metadata_are_checked(tmp_path: Path) -> None:
    config = MemberConfig(tmp_path, tick_ms=5, segment_bytes=1 << 16, strict_reconfig_check=False)
    async with running(config) as (member, _):
        gate = Gate(member, ApiSettings())
        assert gate.check_call(call_with(hasleader="true")) is None
        assert gate.check_call(call_with(client_api_version="3.6")) is None
        assert gate.check_call(call_with(client_api_version="ok \xc3\xa9")) is None
        assert gate.check_call(call_with(client_api_version="\xff\xfe")) == InvalidClientApiVersion()
        # The second voter does not exist, so the leader loses its quorum and steps down.
        await member.admin.add_member(["http://127.0.0.1:1"], False, 5)
        await until(lambda: not member.has_leader)
        assert gate.check_call(call_with(hasleader="true")) == NoLeader()
        assert gate.check_call(call_with(hasleader="yes")) is None


async def _become_learner(member: Member) -> None:
    """Marks the member as a learner in its own member list, as if it had joined as a learner."""
    await member.admin.publish()
    members = member.admin_state.members
    own = members.members[member.member_id]
    await member.admin.add_member(["http://127.0.0.1:1"], True, 5)
    members.members[member.member_id] = type(own)(own.member_id, own.name, own.peer_urls, own.client_urls, True)
    member.admin.note_change()


@on_loop
async def test_a_learner_serves_serializable_reads_and_status_but_refuses_other_calls(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        await _become_learner(client.services.member)
        serializable = pb.RangeRequest(key=b"a", serializable=True)
        await client.call(RANGE, serializable, pb.RangeResponse)
        status = await client.call("/etcdserverpb.Maintenance/Status", pb.StatusRequest(), pb.StatusResponse)
        assert status.isLearner
        refused: list[tuple[str, Message, type[Message]]] = [
            (RANGE, pb.RangeRequest(key=b"a"), pb.RangeResponse),
            (PUT, pb.PutRequest(key=b"a"), pb.PutResponse),
            (GRANT, pb.LeaseGrantRequest(TTL=5), pb.LeaseGrantResponse),
            ("/etcdserverpb.Cluster/MemberList", pb.MemberListRequest(), pb.MemberListResponse),
            ("/etcdserverpb.Auth/AuthStatus", pb.AuthStatusRequest(), pb.AuthStatusResponse),
            ("/v3lockpb.Lock/Lock", v3lock_pb2.LockRequest(name=b"a"), v3lock_pb2.LockResponse),
            ("/v3electionpb.Election/Leader", v3election_pb2.LeaderRequest(), v3election_pb2.LeaderResponse),
            # This keeps load balancers that check health from sending calls to a learner.
            ("/grpc.health.v1.Health/Check", health_pb2.HealthCheckRequest(), health_pb2.HealthCheckResponse),
        ]
        for path, request, kind in refused:
            with pytest.raises(Refused, match="rpc not supported for learner") as refusal:
                await client.call(path, request, kind)
            assert refusal.value.code == NotSupportedForLearner.grpc_code
        for path in (watch.WATCH, "/v3electionpb.Election/Observe", "/grpc.health.v1.Health/Watch"):
            with pytest.raises(Refused, match="rpc not supported for learner"):
                await client.open(path).read(pb.WatchResponse)


@on_loop
async def test_a_learner_serves_snapshots(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        await _become_learner(client.services.member)
        stream = client.open(SNAPSHOT_PATH)
        stream.write(pb.SnapshotRequest())
        assert (await stream.read(pb.SnapshotResponse)).blob


@on_loop
async def test_renewing_a_lease_requires_write_permission_on_its_keys(tmp_path: Path) -> None:
    """Source: etcd's test V3AuthWithLeaseRenew."""
    async with serving(tmp_path) as client:
        member = client.services.member
        for lease_id, key in ((11, b"a"), (12, b"z")):
            await client.call(GRANT, pb.LeaseGrantRequest(TTL=100, ID=lease_id), pb.LeaseGrantResponse)
            await client.call(PUT, pb.PutRequest(key=key, lease=lease_id), pb.PutResponse)
        await enable(member)

        async def renew(client: Client, lease_id: int, metadata: Mapping[str, str]) -> int:
            stream = client.open(KEEP_ALIVE, metadata)
            stream.write(pb.LeaseKeepAliveRequest(ID=lease_id))
            answer = await stream.read(pb.LeaseKeepAliveResponse)
            return answer.TTL

        assert await renew(client, 11, {"token": token_of(member, "u")}) == 100
        assert await renew(client, 99, {"token": token_of(member, "u")}) == 0
        assert await renew(client, 12, {"token": token_of(member, "root")}) == 100
        for lease_id, metadata, text in (
            (12, {"token": token_of(member, "u")}, "permission denied"),
            (11, {}, "user name is empty"),
            (11, {"token": "x"}, "invalid auth token"),
        ):
            with pytest.raises(Refused, match=text):
                await renew(client, lease_id, metadata)


@on_loop
async def test_every_method_except_authenticate_health_and_reflection_refuses_an_invalid_token(tmp_path: Path) -> None:
    open_to_all = ("/etcdserverpb.Auth/Authenticate", "/grpc.")
    async with running(quick_config(tmp_path)) as (member, _):
        await enable(member)
        guarded_paths = [path for path in build_services(member).table.methods if not path.startswith(open_to_all)]
    assert len(guarded_paths) > 40
    async with serving(tmp_path / "other") as client:
        await enable(client.services.member)
        for path in guarded_paths:
            method = client.services.table.methods[path]
            with pytest.raises(Refused) as refused:
                if hasattr(method, "call"):
                    await client.call(path, _request_of(path), pb.ResponseHeader, {"token": "unknown.1"})
                else:
                    stream = client.open(path, {"token": "unknown.1"})
                    stream.listener.message_received(_request_of(path))
                    answer = await stream.read(pb.WatchResponse)
                    assert answer.canceled and "invalid auth token" in answer.cancel_reason, path
                    raise Refused(UNAUTHENTICATED, answer.cancel_reason)
            assert "invalid auth token" in refused.value.text, f"{path}: {refused.value}"
            # Lock and Election act as clients of the server and lose the status code, as they do in etcd.
            assert refused.value.code == UNAUTHENTICATED or path.startswith("/v3"), f"{path}: {refused.value}"


def _request_of(path: str) -> bytes:
    """Returns a minimal request for the gRPC method, valid enough to reach the authentication check."""
    requests: dict[str, Message] = {
        "Range": pb.RangeRequest(key=b"k"),
        "RangeStream": pb.RangeRequest(key=b"k"),
        "Put": pb.PutRequest(key=b"k"),
        "DeleteRange": pb.DeleteRangeRequest(key=b"k"),
        "MemberAdd": pb.MemberAddRequest(peerURLs=["http://127.0.0.1:1"]),
        "Watch": pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k")),
        "Unlock": v3lock_pb2.UnlockRequest(key=b"k"),
        "Proclaim": v3election_pb2.ProclaimRequest(leader=v3election_pb2.LeaderKey(key=b"k")),
        "Resign": v3election_pb2.ResignRequest(leader=v3election_pb2.LeaderKey(key=b"k")),
    }
    request = requests.get(path.rpartition("/")[2])
    return b"" if request is None else request.SerializeToString()
