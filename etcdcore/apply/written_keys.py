"""Which keys a command may change, for those who must know before it is applied."""

from etcdcore.apply.commands import AsUser, Command, DeleteRange, LeaseRevoke, Put, Txn
from etcdcore.apply.permissions import Permissions


def written_intervals(command: Command, permissions: Permissions) -> list[tuple[bytes, bytes]]:
    """Pairs of a key and a range end, as in etcd's requests. Both branches of a transaction count.

    Leases and permissions are taken as they are now. A user who may not give the command changes nothing.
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
