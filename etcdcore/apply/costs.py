"""Estimates how many bytes a command adds to the store, for the quota check. Source: etcd storage/quota.go."""

from collections.abc import Sequence
from typing import Final

from etcdcore.apply.commands import Command, LeaseGrant, Op, Put, Txn

PUT_OVERHEAD: Final = 256
LEASE_COST: Final = 64


def cost_of(command: Command) -> int:
    """Returns the estimated bytes that a command adds to the store. For a transaction, the larger branch counts."""
    if isinstance(command, Put):
        return PUT_OVERHEAD + len(command.key) + len(command.value)
    if isinstance(command, Txn):
        return max(_cost_of_branch(command.success), _cost_of_branch(command.failure))
    return LEASE_COST if isinstance(command, LeaseGrant) else 0


def _cost_of_branch(branch: Sequence[Op]) -> int:
    return sum(cost_of(op) for op in branch)
