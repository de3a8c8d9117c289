"""Client calls for etcd's Auth, Maintenance and Cluster services. Each method makes one RPC."""

from collections.abc import AsyncGenerator, Sequence
from typing import Final, Unpack, final

from etcdcore.client.caller import Caller
from etcdcore.client.requests import Interval, Text, interval_of
from etcdcore.pb import auth_pb2, rpc_pb2

__all__ = ["Auth", "Maintenance", "Members"]

_AUTH: Final = "/etcdserverpb.Auth/"
_MAINTENANCE: Final = "/etcdserverpb.Maintenance/"
_CLUSTER: Final = "/etcdserverpb.Cluster/"


@final
class Auth:
    """Manages users, roles and permissions (etcd's Auth service)."""

    def __init__(self, caller: Caller) -> None:
        self._caller: Final = caller

    async def enable(self) -> rpc_pb2.AuthEnableResponse:
        """Enables authentication. The user `root` must exist and have the role `root`."""
        request = rpc_pb2.AuthEnableRequest()
        return await self._caller.write(_AUTH + "AuthEnable", request, rpc_pb2.AuthEnableResponse)

    async def disable(self) -> rpc_pb2.AuthDisableResponse:
        """Disables authentication."""
        request = rpc_pb2.AuthDisableRequest()
        return await self._caller.write(_AUTH + "AuthDisable", request, rpc_pb2.AuthDisableResponse)

    async def status(self) -> rpc_pb2.AuthStatusResponse:
        """Returns whether authentication is enabled, and the auth revision."""
        request = rpc_pb2.AuthStatusRequest()
        return await self._caller.read(_AUTH + "AuthStatus", request, rpc_pb2.AuthStatusResponse)

    async def user_add(
        self, name: str, password: str = "", *, no_password: bool = False
    ) -> rpc_pb2.AuthUserAddResponse:
        """Adds a user. A user without a password can authenticate only with a client certificate."""
        request = rpc_pb2.AuthUserAddRequest(
            name=name, password=password, options=auth_pb2.UserAddOptions(no_password=no_password)
        )
        return await self._caller.write(_AUTH + "UserAdd", request, rpc_pb2.AuthUserAddResponse)

    async def user_get(self, name: str) -> rpc_pb2.AuthUserGetResponse:
        """Returns the roles of a user."""
        request = rpc_pb2.AuthUserGetRequest(name=name)
        return await self._caller.read(_AUTH + "UserGet", request, rpc_pb2.AuthUserGetResponse)

    async def user_list(self) -> rpc_pb2.AuthUserListResponse:
        """Lists all users."""
        request = rpc_pb2.AuthUserListRequest()
        return await self._caller.read(_AUTH + "UserList", request, rpc_pb2.AuthUserListResponse)

    async def user_delete(self, name: str) -> rpc_pb2.AuthUserDeleteResponse:
        """Removes a user."""
        request = rpc_pb2.AuthUserDeleteRequest(name=name)
        return await self._caller.write(_AUTH + "UserDelete", request, rpc_pb2.AuthUserDeleteResponse)

    async def user_change_password(self, name: str, password: str) -> rpc_pb2.AuthUserChangePasswordResponse:
        """Changes a user's password."""
        request = rpc_pb2.AuthUserChangePasswordRequest(name=name, password=password)
        return await self._caller.write(_AUTH + "UserChangePassword", request, rpc_pb2.AuthUserChangePasswordResponse)

    async def user_grant_role(self, name: str, role: str) -> rpc_pb2.AuthUserGrantRoleResponse:
        """Grants a role to a user."""
        request = rpc_pb2.AuthUserGrantRoleRequest(user=name, role=role)
        return await self._caller.write(_AUTH + "UserGrantRole", request, rpc_pb2.AuthUserGrantRoleResponse)

    async def user_revoke_role(self, name: str, role: str) -> rpc_pb2.AuthUserRevokeRoleResponse:
        """Revokes a role from a user."""
        request = rpc_pb2.AuthUserRevokeRoleRequest(name=name, role=role)
        return await self._caller.write(_AUTH + "UserRevokeRole", request, rpc_pb2.AuthUserRevokeRoleResponse)

    async def role_add(self, name: str) -> rpc_pb2.AuthRoleAddResponse:
        """Adds a role without permissions."""
        request = rpc_pb2.AuthRoleAddRequest(name=name)
        return await self._caller.write(_AUTH + "RoleAdd", request, rpc_pb2.AuthRoleAddResponse)

    async def role_get(self, name: str) -> rpc_pb2.AuthRoleGetResponse:
        """Returns the permissions of a role."""
        request = rpc_pb2.AuthRoleGetRequest(role=name)
        return await self._caller.read(_AUTH + "RoleGet", request, rpc_pb2.AuthRoleGetResponse)

    async def role_list(self) -> rpc_pb2.AuthRoleListResponse:
        """Lists all roles."""
        request = rpc_pb2.AuthRoleListRequest()
        return await self._caller.read(_AUTH + "RoleList", request, rpc_pb2.AuthRoleListResponse)

    async def role_delete(self, name: str) -> rpc_pb2.AuthRoleDeleteResponse:
        """Deletes a role and revokes it from all users."""
        request = rpc_pb2.AuthRoleDeleteRequest(role=name)
        return await self._caller.write(_AUTH + "RoleDelete", request, rpc_pb2.AuthRoleDeleteResponse)

    async def role_grant_permission(
        self, name: str, kind: str, key: Text, **interval: Unpack[Interval]
    ) -> rpc_pb2.AuthRoleGrantPermissionResponse:
        """Grants a role a permission on a key or key range. `kind` is READ, WRITE or READWRITE."""
        first, end = interval_of(key, interval)
        permission = auth_pb2.Permission(permType=kind, key=first, range_end=end)
        request = rpc_pb2.AuthRoleGrantPermissionRequest(name=name, perm=permission)
        kind_of = rpc_pb2.AuthRoleGrantPermissionResponse
        return await self._caller.write(_AUTH + "RoleGrantPermission", request, kind_of)

    async def role_revoke_permission(
        self, name: str, key: Text, **interval: Unpack[Interval]
    ) -> rpc_pb2.AuthRoleRevokePermissionResponse:
        """Revokes a permission from a role. The key range must equal the one that was granted."""
        first, end = interval_of(key, interval)
        request = rpc_pb2.AuthRoleRevokePermissionRequest(role=name, key=first, range_end=end)
        kind = rpc_pb2.AuthRoleRevokePermissionResponse
        return await self._caller.write(_AUTH + "RoleRevokePermission", request, kind)


@final
class Maintenance:
    """Inspects and maintains the member that the client is connected to (etcd's Maintenance service)."""

    def __init__(self, caller: Caller) -> None:
        self._caller: Final = caller

    async def status(self) -> rpc_pb2.StatusResponse:
        """Returns the member's version, store sizes, leader and Raft indexes."""
        request = rpc_pb2.StatusRequest()
        return await self._caller.read(_MAINTENANCE + "Status", request, rpc_pb2.StatusResponse)

    async def defragment(self) -> rpc_pb2.DefragmentResponse:
        """Defragments the member's database, which gives unused disk space back to the file system."""
        request = rpc_pb2.DefragmentRequest()
        return await self._caller.write(_MAINTENANCE + "Defragment", request, rpc_pb2.DefragmentResponse)

    async def hash(self) -> rpc_pb2.HashResponse:
        """Returns a hash of the whole store. Meant for tests."""
        request = rpc_pb2.HashRequest()
        return await self._caller.read(_MAINTENANCE + "Hash", request, rpc_pb2.HashResponse)

    async def hash_kv(self, revision: int = 0) -> rpc_pb2.HashKVResponse:
        """Returns a hash of the keys' history up to a revision.

        Members with the same compaction revision return the same hash.
        """
        request = rpc_pb2.HashKVRequest(revision=revision)
        return await self._caller.read(_MAINTENANCE + "HashKV", request, rpc_pb2.HashKVResponse)

    async def move_leader(self, member_id: int) -> rpc_pb2.MoveLeaderResponse:
        """Transfers the leadership to a member. The client must be connected to the leader."""
        request = rpc_pb2.MoveLeaderRequest(targetID=member_id)
        return await self._caller.write(_MAINTENANCE + "MoveLeader", request, rpc_pb2.MoveLeaderResponse)

    async def alarms(self) -> rpc_pb2.AlarmResponse:
        """Lists the active alarms of all members."""
        request = rpc_pb2.AlarmRequest(action="GET")
        return await self._caller.read(_MAINTENANCE + "Alarm", request, rpc_pb2.AlarmResponse)

    async def disarm(self, member_id: int, alarm: str) -> rpc_pb2.AlarmResponse:
        """Deactivates an alarm of a member. `alarm` is NOSPACE or CORRUPT."""
        request = rpc_pb2.AlarmRequest(action="DEACTIVATE", memberID=member_id, alarm=alarm)
        return await self._caller.write(_MAINTENANCE + "Alarm", request, rpc_pb2.AlarmResponse)

    async def snapshot(self) -> AsyncGenerator[bytes, None]:
        """Yields a snapshot file in chunks. The last 32 bytes are the SHA-256 digest of all preceding bytes."""
        stream = await self._caller.open_stream(_MAINTENANCE + "Snapshot")
        try:
            await stream.send(rpc_pb2.SnapshotRequest().SerializeToString())
            stream.end_input()
            while (message := await stream.receive()) is not None:
                yield rpc_pb2.SnapshotResponse.FromString(message).blob
        finally:
            stream.cancel()


@final
class Members:
    """Manages the cluster's membership (etcd's Cluster service)."""

    def __init__(self, caller: Caller) -> None:
        self._caller: Final = caller

    async def list(self, *, linearizable: bool = True) -> rpc_pb2.MemberListResponse:
        """Lists all members."""
        request = rpc_pb2.MemberListRequest(linearizable=linearizable)
        return await self._caller.read(_CLUSTER + "MemberList", request, rpc_pb2.MemberListResponse)

    async def add(self, peer_urls: Sequence[str], *, is_learner: bool = False) -> rpc_pb2.MemberAddResponse:
        """Adds a member. Call this before starting the new member."""
        request = rpc_pb2.MemberAddRequest(peerURLs=peer_urls, isLearner=is_learner)
        return await self._caller.write(_CLUSTER + "MemberAdd", request, rpc_pb2.MemberAddResponse)

    async def remove(self, member_id: int) -> rpc_pb2.MemberRemoveResponse:
        """Removes a member permanently."""
        request = rpc_pb2.MemberRemoveRequest(ID=member_id)
        return await self._caller.write(_CLUSTER + "MemberRemove", request, rpc_pb2.MemberRemoveResponse)

    async def update(self, member_id: int, peer_urls: Sequence[str]) -> rpc_pb2.MemberUpdateResponse:
        """Replaces a member's peer URLs."""
        request = rpc_pb2.MemberUpdateRequest(ID=member_id, peerURLs=peer_urls)
        return await self._caller.write(_CLUSTER + "MemberUpdate", request, rpc_pb2.MemberUpdateResponse)

    async def promote(self, member_id: int) -> rpc_pb2.MemberPromoteResponse:
        """Promotes a learner to a voting member."""
        request = rpc_pb2.MemberPromoteRequest(ID=member_id)
        return await self._caller.write(_CLUSTER + "MemberPromote", request, rpc_pb2.MemberPromoteResponse)
