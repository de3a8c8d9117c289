"""Validates a command without reading the store.

These checks run before the command is proposed to Raft, and are not repeated when the command is applied.

Source: etcd server/etcdserver/api/v3rpc/key.go, docs/etcd-api.md#transactions.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from typing import Final, final

from etcdcore.apply.commands import (
    Command,
    DeleteRange,
    LeaseGrant,
    Op,
    Put,
    Range,
    Txn,
)
from etcdcore.errors import (
    CoreError,
    DuplicateKey,
    InvalidSortOption,
    KeyNotFound,
    KeyNotProvided,
    LeaseProvided,
    LeaseTtlTooLarge,
    TooManyOperations,
    ValueProvided,
)
from etcdcore.lease.lessor import TTL_MAX_S

OPERATIONS_MAX: Final = 128
"""etcd's default for `--max-txn-ops`."""

EMPTY_OP: Final[Op] = Range(b"")
"""Represents a transaction operation (RequestOp) that the client left empty. Validation rejects such an operation."""


def check_command(command: Command, operations_max: int = OPERATIONS_MAX) -> CoreError | None:
    """Returns an error if the command is invalid regardless of the store's state, otherwise None."""
    if isinstance(command, Txn):
        return check_txn(command, operations_max)
    if isinstance(command, Put):
        return check_put(command)
    if isinstance(command, DeleteRange):
        return None if command.key else KeyNotProvided()
    if isinstance(command, Range):
        return check_range(command)
    if isinstance(command, LeaseGrant):
        return LeaseTtlTooLarge() if command.ttl_s > TTL_MAX_S else None
    return None


def check_put(put: Put) -> CoreError | None:
    """Validates a put. Returns KeyNotProvided, ValueProvided, LeaseProvided or None."""
    if not put.key:
        return KeyNotProvided()
    if put.ignore_value and put.value:
        return ValueProvided()
    if put.ignore_lease and put.lease:
        return LeaseProvided()
    return None


def check_range(wanted: Range) -> CoreError | None:
    """Validates a range. Returns KeyNotProvided, InvalidSortOption or None."""
    if not wanted.key:
        return KeyNotProvided()
    if not 0 <= wanted.sort_order <= 2 or not 0 <= wanted.sort_target <= 4:
        return InvalidSortOption()
    return None


def check_txn(txn: Txn, operations_max: int = OPERATIONS_MAX) -> CoreError | None:
    """Validates a transaction in etcd's order. May return TooManyOperations, DuplicateKey or an operation's error."""
    error = _check_operations(txn, operations_max)
    if error is not None:
        return error
    for branch in (txn.success, txn.failure):
        if _Writes().collect(branch):
            return DuplicateKey()
    return None


def _check_operations(txn: Txn, operations_max: int) -> CoreError | None:
    size = max(len(txn.compares), len(txn.success), len(txn.failure))
    if size > operations_max:
        return TooManyOperations()
    for compare in txn.compares:
        if not compare.key:
            return KeyNotProvided()
    for branch in (txn.success, txn.failure):
        for op in branch:
            if op is EMPTY_OP:
                return KeyNotFound()
            error = _check_operations(op, operations_max - size) if isinstance(op, Txn) else check_command(op)
            if error is not None:
                return error
    return None


@final
class _Writes:
    """The keys that one branch of a transaction puts and deletes, collected to detect a key that is written twice.

    Like etcd's checkIntervals, this check misses two kinds of conflict:

    - One nested transaction puts a key, and a later nested transaction deletes that key.
    - A key is put, and also lies in a deleted range that has no upper bound.
    """

    __slots__ = ("ends", "puts", "starts")

    def __init__(self) -> None:
        self.puts: Final[set[bytes]] = set()
        self.starts: Final[list[bytes]] = []
        """The starts of the deleted intervals, which are disjoint and sorted. `ends` holds their ends."""
        self.ends: Final[list[bytes]] = []

    def collect(self, branch: Sequence[Op]) -> bool:
        """Adds the puts and deletes of a transaction's branch. Returns True if the branch writes a key twice."""
        for op in branch:
            if isinstance(op, DeleteRange):
                self._add_deleted(op.key, op.range_end or op.key + b"\0")
        for op in branch:
            if isinstance(op, Txn) and self._collect_nested(op):
                return True
        for op in branch:
            if isinstance(op, Put):
                if op.key in self.puts or self._is_deleted(op.key):
                    return True
                self.puts.add(op.key)
        return False

    def _collect_nested(self, txn: Txn) -> bool:
        success = _Writes()
        failure = _Writes()
        if success.collect(txn.success) or failure.collect(txn.failure):
            return True
        for key in success.puts:
            if key in self.puts or self._is_deleted(key):
                return True
        self.puts.update(success.puts)
        for key in failure.puts:
            # Only one of the two branches will run, so the same key in both is fine.
            if (key in self.puts and key not in success.puts) or self._is_deleted(key):
                return True
        self.puts.update(failure.puts)
        for writes in (success, failure):
            for position, start in enumerate(writes.starts):
                self._add_deleted(start, writes.ends[position])
        return False

    def _add_deleted(self, start: bytes, end: bytes) -> None:
        """Adds a deleted interval, merging it with those that it overlaps or adjoins."""
        if start >= end:
            return
        first = bisect_left(self.ends, start)
        behind = bisect_right(self.starts, end)
        if first < behind:
            start = min(start, self.starts[first])
            end = max(end, self.ends[behind - 1])
        self.starts[first:behind] = [start]
        self.ends[first:behind] = [end]

    def _is_deleted(self, key: bytes) -> bool:
        position = bisect_right(self.starts, key)
        return position > 0 and key < self.ends[position - 1]
