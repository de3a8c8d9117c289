"""Evaluates the compares of a transaction. Source: etcd txn.go applyCompare, docs/etcd-api.md#transactions."""

from etcdcore.apply.commands import (
    EQUAL,
    GREATER,
    LESS,
    NOT_EQUAL,
    TARGET_CREATE,
    TARGET_MOD,
    TARGET_VALUE,
    TARGET_VERSION,
    Compare,
)
from etcdcore.mvcc.key_index import NO_KEY, KeyIndex
from etcdcore.mvcc.revision import decode_record
from etcdcore.mvcc.store import Store


def holds(store: Store, compare: Compare) -> bool:
    """Returns True if a transaction's compare holds on the store's current state.

    A compare with a range end must hold for every key of the interval. An interval without keys is treated like a
    missing key.
    """
    if compare.range_end:
        keys = store.live_keys_between(compare.key, compare.range_end)
        if keys:
            return all(holds_for(store, compare, store.index[key]) for key in keys)
        return holds_for(store, compare, NO_KEY)
    return holds_for(store, compare, store.index.get(compare.key, NO_KEY))


def holds_for(store: Store, compare: Compare, entry: KeyIndex) -> bool:
    """Returns True if a transaction's compare holds for one key.

    `entry` gives the key's version, lease, create revision and mod revision. To evaluate the compare at an older
    revision, pass an entry with the values from that revision.
    """
    operand = compare.operand
    result = compare.result
    target = compare.target
    if target == TARGET_VALUE:
        if not entry.version:
            # As in etcd, every value compare on a missing key is false, even NOT_EQUAL.
            return False
        expected = b"" if isinstance(operand, int) else operand
        value = decode_record(store.read_record(entry.mod_main, entry.mod_sub)).value
        if result == EQUAL:
            return value == expected
        if result == GREATER:
            return value > expected
        if result == LESS:
            return value < expected
        return result == NOT_EQUAL and value != expected
    if target == TARGET_MOD:
        # The index entry of a deleted key still holds the revision of the deletion.
        actual = entry.mod_main if entry.version else 0
    elif target == TARGET_VERSION:
        actual = entry.version
    elif target == TARGET_CREATE:
        actual = entry.create
    else:
        actual = entry.lease
    number = operand if isinstance(operand, int) else 0
    if result == EQUAL:
        return actual == number
    if result == GREATER:
        return actual > number
    if result == LESS:
        return actual < number
    return result == NOT_EQUAL and actual != number
