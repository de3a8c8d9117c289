"""Predicts which keys a command may change, before it is applied."""

from etcdcore.apply.commands import AsUser, Command, DeleteRange, LeaseRevoke, Put, Txn
from etcdcore.apply.permissions import Permissions


def written_intervals(command: Command, permissions: Permissions) -> list[tuple[bytes, bytes]]:
    """Returns the key ranges that the command may write if it is applied now, as (key, range end) pairs.

    For a transaction, both branches are included. For a lease revocation, the result has the lease's keys. The result
    is empty if the user is not allowed to run the command.
    """
    if isinstance(command, Put):
        return [(command.key, b"")]
    if isinstance(command, DeleteRange):
        return [(command.key, command.range_end)]
    if isinstance(command, Txn):
        return [one for op in command.success + command.failure for one in written_intervals(op, permissions)]
    if isinstance(command, LeaseRevoke):
        lease = permissions.lessor.leases.get(command.lease_id)
        return [] if lease is None else [(key, b"") for key in lease.keys]
    if isinstance(command, AsUser):
        refusal = permissions.check_command(command.user_name, command.auth_revision, command.command)
        return written_intervals(command.command, permissions) if refusal is None else []
    return []
