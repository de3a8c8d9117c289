"""Creates an etcd user and role that may read and write only below the tree's prefix. Leases need no permission."""

from collections.abc import Sequence

from etcdcore.client import EtcdError
from zkbridge.backend.external.endpoints import open_cluster
from zkbridge.backend.interface import BackendError

_ALREADY_EXISTS = ("etcdserver: user name already exists", "etcdserver: role name already exists")
TIMEOUT_S = 10.0


async def set_up_user(
    endpoints: Sequence[str],
    admin: tuple[str, str],
    certificates: tuple[str, str, str] | None,
    prefix: str,
    user: str,
    password: str,
) -> list[str]:
    """Creates or updates a user and a role of the same name, and returns one message for each step.

    It is safe to repeat. Raises BackendError.
    """
    try:
        return await _set_up(endpoints, admin, certificates, prefix, user, password)
    except EtcdError as error:
        raise BackendError(f"etcd refused: {error.text}") from error


async def _set_up(
    endpoints: Sequence[str],
    admin: tuple[str, str],
    certificates: tuple[str, str, str] | None,
    prefix: str,
    user: str,
    password: str,
) -> list[str]:
    done: list[str] = []
    async with open_cluster(endpoints, admin, certificates, TIMEOUT_S) as client:
        try:
            await client.auth.role_add(user)
            done.append(f"role {user} created")
        except EtcdError as error:
            if error.text not in _ALREADY_EXISTS:
                raise
            done.append(f"role {user} already exists")
        await client.auth.role_grant_permission(user, "READWRITE", prefix, prefix=True)
        done.append(f"role {user} may read and write below {prefix}")
        try:
            await client.auth.user_add(user, password)
            done.append(f"user {user} created")
        except EtcdError as error:
            if error.text not in _ALREADY_EXISTS:
                raise
            await client.auth.user_change_password(user, password)
            done.append(f"user {user} already exists and has the new password")
        await client.auth.user_grant_role(user, user)
        status = await client.auth.status()
        if not status.enabled:
            done.append("authentication is off: until `etcdctl auth enable`, any etcd client may write the tree")
    return done
