"""Tests the Auth service (docs/etcd-api.md#users). integration/etcd/admin compares it with a real etcd."""

from collections.abc import Mapping
from pathlib import Path
from typing import TypeVar

import pytest
from google.protobuf.message import Message

from etcdcore.api.admin.auth import PREFIX
from etcdcore.api.kv.service import PUT, RANGE
from etcdcore.auth.store import NAME_BYTES_MAX
from etcdcore.pb import auth_pb2
from etcdcore.pb import rpc_pb2 as pb
from tests.unit.etcdcore.api.harness import Client, Refused, serving
from tests.unit.etcdcore.member.fakes import on_loop

AnswerMessage = TypeVar("AnswerMessage", bound=Message)


async def call_auth(
    client: Client, method: str, request: Message, kind: type[AnswerMessage], token: str = ""
) -> AnswerMessage:
    metadata: Mapping[str, str] = {"token": token} if token else {}
    return await client.call(PREFIX + method, request, kind, metadata)


async def enable(client: Client) -> str:
    """Enables authentication with the users root and u, where u may read and write key a. Returns root's token."""
    for name in ("root", "u"):
        await call_auth(client, "UserAdd", pb.AuthUserAddRequest(name=name, password="secret"), pb.AuthUserAddResponse)
    await call_auth(client, "RoleAdd", pb.AuthRoleAddRequest(name="r"), pb.AuthRoleAddResponse)
    permission = auth_pb2.Permission(permType=auth_pb2.Permission.READWRITE, key=b"a")
    grant = pb.AuthRoleGrantPermissionRequest(name="r", perm=permission)
    await call_auth(client, "RoleGrantPermission", grant, pb.AuthRoleGrantPermissionResponse)
    for name, role in (("root", "root"), ("u", "r")):
        await call_auth(
            client, "UserGrantRole", pb.AuthUserGrantRoleRequest(user=name, role=role), pb.AuthUserGrantRoleResponse
        )
    await call_auth(client, "AuthEnable", pb.AuthEnableRequest(), pb.AuthEnableResponse)
    return await login(client, "root")


async def login(client: Client, name: str) -> str:
    request = pb.AuthenticateRequest(name=name, password="secret")
    return (await call_auth(client, "Authenticate", request, pb.AuthenticateResponse)).token


@on_loop
async def test_a_login_token_grants_exactly_the_permissions_of_the_users_roles(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        await enable(client)
        token = await login(client, "u")
        written = await client.call(PUT, pb.PutRequest(key=b"a"), pb.PutResponse, {"token": token})
        assert written.header.revision == 2
        for path, request, kind, metadata, text in (
            (PUT, pb.PutRequest(key=b"b"), pb.PutResponse, {"token": token}, "permission denied"),
            (PUT, pb.PutRequest(key=b"a"), pb.PutResponse, {}, "user name is empty"),
            (RANGE, pb.RangeRequest(key=b"a"), pb.RangeResponse, {"token": "x"}, "invalid auth token"),
        ):
            with pytest.raises(Refused, match=text):
                await client.call(path, request, kind, metadata)


@on_loop
async def test_an_auth_change_advances_the_auth_revision_but_not_the_store_revision(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        before = await call_auth(client, "AuthStatus", pb.AuthStatusRequest(), pb.AuthStatusResponse)
        added = await call_auth(
            client, "UserAdd", pb.AuthUserAddRequest(name="u", password="p"), pb.AuthUserAddResponse
        )
        after = await call_auth(client, "AuthStatus", pb.AuthStatusRequest(), pb.AuthStatusResponse)
        assert (before.authRevision, after.authRevision, after.enabled) == (1, 2, False)
        assert added.header.revision == after.header.revision == 1


@on_loop
async def test_users_can_read_only_their_own_user_and_roles_but_root_can_list_all_users(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        root = await enable(client)
        token = await login(client, "u")
        own_user = await call_auth(client, "UserGet", pb.AuthUserGetRequest(name="u"), pb.AuthUserGetResponse, token)
        assert list(own_user.roles) == ["r"]
        role = await call_auth(client, "RoleGet", pb.AuthRoleGetRequest(role="r"), pb.AuthRoleGetResponse, token)
        assert [permission.key for permission in role.perm] == [b"a"]
        for method, request, kind in (
            ("UserGet", pb.AuthUserGetRequest(name="root"), pb.AuthUserGetResponse),
            ("RoleGet", pb.AuthRoleGetRequest(role="root"), pb.AuthRoleGetResponse),
            ("UserList", pb.AuthUserListRequest(), pb.AuthUserListResponse),
            ("RoleList", pb.AuthRoleListRequest(), pb.AuthRoleListResponse),
            ("AuthStatus", pb.AuthStatusRequest(), pb.AuthStatusResponse),
        ):
            with pytest.raises(Refused, match="permission denied"):
                await call_auth(client, method, request, kind, token)
        users = await call_auth(client, "UserList", pb.AuthUserListRequest(), pb.AuthUserListResponse, root)
        assert list(users.users) == ["root", "u"]


@on_loop
async def test_only_an_administrator_can_change_a_password_and_the_change_invalidates_tokens(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        root = await enable(client)
        token = await login(client, "u")
        change = pb.AuthUserChangePasswordRequest(name="u", password="new")
        with pytest.raises(Refused, match="permission denied"):
            await call_auth(client, "UserChangePassword", change, pb.AuthUserChangePasswordResponse, token)
        await call_auth(client, "UserChangePassword", change, pb.AuthUserChangePasswordResponse, root)
        with pytest.raises(Refused, match="authentication failed, invalid user ID or password"):
            await login(client, "u")
        with pytest.raises(Refused, match="invalid auth token"):
            await call_auth(client, "UserGet", pb.AuthUserGetRequest(name="u"), pb.AuthUserGetResponse, token)


@on_loop
async def test_names_longer_than_the_engine_key_limit_are_refused(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        name = "n" * (NAME_BYTES_MAX + 1)
        with pytest.raises(Refused, match="invalid auth management"):
            await call_auth(client, "UserAdd", pb.AuthUserAddRequest(name=name, password="p"), pb.AuthUserAddResponse)
        with pytest.raises(Refused, match="invalid auth management"):
            await call_auth(client, "RoleAdd", pb.AuthRoleAddRequest(name=name), pb.AuthRoleAddResponse)
        await call_auth(client, "RoleAdd", pb.AuthRoleAddRequest(name=name[:-1]), pb.AuthRoleAddResponse)
        for attempt in (
            ("UserGrantRole", pb.AuthUserGrantRoleRequest(user=name, role=name)),
            ("UserDelete", pb.AuthUserDeleteRequest(name=name)),
        ):
            with pytest.raises(Refused, match="user name not found"):
                await call_auth(client, attempt[0], attempt[1], pb.AuthUserDeleteResponse)


@on_loop
async def test_a_malformed_request_is_an_internal_error(tmp_path: Path) -> None:
    async with serving(tmp_path) as client:
        with pytest.raises(Refused) as refused:
            await client.call(PREFIX + "UserAdd", b"\x0a\xff", pb.AuthUserAddResponse)
        assert refused.value.code == 13
