"""Estimates the size of a write request: how many key-value pairs it returns, and how many keys it scans."""

from typing import Final

from etcdcore.apply.commands import DeleteRange, Op, Put, Range, Txn
from etcdcore.apply.results import DeleteRangeResult, OpResult, PutResult, TxnResult
from etcdcore.mvcc.store import Store

MANY_PAIRS: Final = 1 << 40
VISITED_KEYS_EXTRA: Final = 1_000_000
"""The number of keys that a transaction's compares and deletes may scan even if the store is empty.

Each key in the store raises this limit by two.
"""


def count_read_pairs(op: Op) -> int:
    """Returns an upper bound on the number of key-value pairs in the operation's response.

    This function does not read the store, so it assumes that every key range is huge (MANY_PAIRS keys).
    """
    if isinstance(op, Put):
        return 1 if op.prev_kv else 0
    if isinstance(op, Txn):
        success_count = failure_count = 0
        for inner in op.success:
            success_count += count_read_pairs(inner)
        for inner in op.failure:
            failure_count += count_read_pairs(inner)
        return max(success_count, failure_count)
    if isinstance(op, Range) or op.prev_kv:
        return MANY_PAIRS if op.range_end else 1
    return 0


def has_read(op: Op, result: OpResult) -> bool:
    """Returns True if an applied operation was a range read or asked for previous values (`prev_kv`).

    For a transaction, returns True if any operation in the branch that ran did so.
    """
    if not isinstance(op, Txn):
        return count_read_pairs(op) > 0
    assert isinstance(result, TxnResult)
    for position, inner in enumerate(op.success if result.succeeded else op.failure):
        if has_read(inner, result.responses[position]):
            return True
    return False


def has_changed(result: OpResult) -> bool:
    """Returns True if the operation changed a key, and so created a revision."""
    if isinstance(result, TxnResult):
        return any(has_changed(response) for response in result.responses)
    return isinstance(result, PutResult) or (isinstance(result, DeleteRangeResult) and result.deleted > 0)


def visited_keys_max(store: Store) -> int:
    return 2 * len(store.index) + VISITED_KEYS_EXTRA


def count_visited_keys(store: Store, op: Op, count: int = 0) -> int:
    """Returns `count` plus the number of keys that the operation's compares and deletes of key ranges would scan.

    Counting stops early once the total exceeds `visited_keys_max`, the limit for one transaction.
    """
    if isinstance(op, Txn):
        for compare in op.compares:
            if compare.range_end and count <= visited_keys_max(store):
                count += store.count_known(compare.key, compare.range_end)
        for inner in op.success:
            count = count_visited_keys(store, inner, count)
        for inner in op.failure:
            count = count_visited_keys(store, inner, count)
    elif isinstance(op, DeleteRange) and op.range_end and count <= visited_keys_max(store):
        count += store.count_known(op.key, op.range_end)
    return count
