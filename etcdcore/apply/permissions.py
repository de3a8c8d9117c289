"""Checks a user's permissions for a command, when a write is applied or a read is served (docs/etcd-api.md#users).

Both branches of a transaction are checked, including nested transactions. Source: etcd server/etcdserver/apply/auth.go.
"""

from typing import Final, final

from etcdcore.apply.commands import DeleteRange, LeaseRevoke, Op, Put, Range, Txn
from etcdcore.auth.records import READ, WRITE
from etcdcore.auth.store import AuthStore
from etcdcore.errors import CoreError
from etcdcore.lease.lessor import Lessor


@final
class Permissions:
    """The permission checks for commands. Each method returns the error that refuses the user, or None."""

    __slots__ = ("auth", "lessor")

    def __init__(self, auth: AuthStore, lessor: Lessor) -> None:
        self.auth: Final = auth
        self.lessor: Final = lessor

    def check_command(self, user_name: str, auth_revision: int, command: object) -> CoreError | None:
        """Returns an error if the user may not run this key operation or lease revocation, otherwise None.

        Returns None for any other command. Such a command is authorized elsewhere or needs no authorization.
        """
        if isinstance(command, Put | DeleteRange | Range | Txn):
            return self.check_op(user_name, auth_revision, command)
        if isinstance(command, LeaseRevoke):
            return self.check_lease_write(user_name, auth_revision, command.lease_id)
        return None

    def check_op(self, user_name: str, auth_revision: int, op: Op) -> CoreError | None:
        auth = self.auth
        if isinstance(op, Put):
            error = auth.check(user_name, auth_revision, op.key, b"", WRITE)
            if error is None and op.lease:
                # Attaching a key to a lease requires write permission on all keys of that lease.
                error = self.check_lease_write(user_name, auth_revision, op.lease)
            if error is None and op.prev_kv:
                error = auth.check(user_name, auth_revision, op.key, b"", READ)
            return error
        if isinstance(op, Range):
            return auth.check(user_name, auth_revision, op.key, op.range_end, READ)
        if isinstance(op, DeleteRange):
            error = auth.check(user_name, auth_revision, op.key, op.range_end, WRITE)
            if error is None and op.prev_kv:
                error = auth.check(user_name, auth_revision, op.key, op.range_end, READ)
            return error
        for compare in op.compares:
            error = auth.check(user_name, auth_revision, compare.key, compare.range_end, READ)
            if error is not None:
                return error
        for branch in (op.success, op.failure):
            for inner in branch:
                error = self.check_op(user_name, auth_revision, inner)
                if error is not None:
                    return error
        return None

    def check_lease_write(self, user_name: str, auth_revision: int, lease_id: int) -> CoreError | None:
        """Checks that the user may write every key of the lease. A missing lease passes."""
        auth = self.auth
        lease = self.lessor.leases.get(lease_id)
        if lease is None or auth.check_admin(user_name) is None:
            return None
        for key in sorted(lease.keys):
            error = auth.check(user_name, auth_revision, key, b"", WRITE)
            if error is not None:
                return error
        return None
