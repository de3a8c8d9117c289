"""Executes puts, deletes and transactions, including nested transactions.

A transaction is processed in three passes:

1. Evaluate all compares on the state before the transaction (`choose_branch`).
2. Check the operations of the selected branch for errors (`check`).
3. Execute those operations, which can no longer fail (`execute`).

Many functions here share two parameters, neither of which affects what is written:

- `events`: a list that receives the watch events, or None.
- `with_pairs`: False to omit the key-value pairs of ranges and of `prev_kv` from the results.

Source: etcd server/etcdserver/txn/txn.go.
"""

from typing import Final, final

from etcdcore.apply.commands import DeleteRange, Op, Put, Range, Txn
from etcdcore.apply.compare import holds
from etcdcore.apply.demands import count_read_pairs
from etcdcore.apply.reads import read_range
from etcdcore.apply.results import DeleteRangeResult, OpResult, PutResult, RangeResult, TxnResult
from etcdcore.errors import CoreError, KeyNotFound, LeaseNotFound, RevisionCompacted, RevisionInFuture
from etcdcore.lease.lessor import Lessor
from etcdcore.mvcc.store import Store
from etcdcore.types import KeyEvent, KeyValue

FEW_COMPARES_MAX: Final = 8


@final
class ChosenBranch:
    """The branch, success or failure, that a transaction's compares select. `branch` holds the branch's operations.

    Some of the operations may be transactions themselves. `nested` has one `ChosenBranch` for each of those, in order.
    """

    __slots__ = ("branch", "nested", "succeeded")

    def __init__(self, succeeded: bool, branch: tuple[Op, ...], nested: "list[ChosenBranch]") -> None:
        self.succeeded: Final = succeeded
        self.branch: Final = branch
        self.nested: Final = nested


_NONE_NESTED: Final[list[ChosenBranch]] = []
"""The empty list that every `ChosenBranch` without nested transactions shares."""


def succeeds(store: Store, txn: Txn) -> bool:
    """Returns True if all compares of the transaction hold on the current state."""
    return all(holds(store, compare) for compare in txn.compares)


def choose_branch(store: Store, txn: Txn) -> ChosenBranch:
    """Evaluates a transaction's compares and returns the branch to execute.

    The branches of nested transactions are chosen at the same time, so all compares see the same state.
    """
    succeeded = succeeds(store, txn)
    branch = txn.success if succeeded else txn.failure
    nested = _NONE_NESTED
    for op in branch:
        if isinstance(op, Txn):
            nested = [*nested, choose_branch(store, op)]
    return ChosenBranch(succeeded, branch, nested)


def check(store: Store, lessor: Lessor, chosen: ChosenBranch) -> CoreError | None:
    """Returns the first error that executing the chosen branch of a transaction would cause, or None.

    The possible errors are RevisionInFuture, RevisionCompacted, KeyNotFound and LeaseNotFound.
    """
    nested = 0
    for op in chosen.branch:
        error: CoreError | None = None
        if isinstance(op, Put):
            if op.lease or op.ignore_value or op.ignore_lease:
                error = check_put_now(store, lessor, op)
        elif isinstance(op, Range):
            error = _check_range_now(store, op)
        elif isinstance(op, Txn):
            error = check(store, lessor, chosen.nested[nested])
            nested += 1
        if error is not None:
            return error
    return None


def _check_range_now(store: Store, wanted: Range) -> CoreError | None:
    revision = wanted.revision
    if revision == 0:
        return None
    if revision > store.current_revision:
        return RevisionInFuture()
    # In a transaction a negative revision is compared literally. A single range treats it as the latest.
    return RevisionCompacted() if revision < store.compacted_revision else None


def check_put_now(store: Store, lessor: Lessor, put: Put) -> CoreError | None:
    """Checks a put against the current state. Returns KeyNotFound, LeaseNotFound or None."""
    if put.ignore_value or put.ignore_lease:
        entry = store.index.get(put.key)
        if entry is None or entry.version == 0:
            return KeyNotFound()
    if put.lease and put.lease not in lessor.leases:
        return LeaseNotFound()
    return None


def execute(
    store: Store, lessor: Lessor, chosen: ChosenBranch, events: list[KeyEvent] | None, with_pairs: bool
) -> list[OpResult]:
    """Executes the operations of a transaction's chosen branch in order, and returns their results.

    Each operation sees the changes of the earlier ones.
    """
    results: list[OpResult] = []
    nested = 0
    for op in chosen.branch:
        if isinstance(op, Put):
            results.append(execute_put(store, lessor, op, events, with_pairs))
        elif isinstance(op, DeleteRange):
            results.append(execute_delete(store, lessor, op, events, with_pairs))
        elif isinstance(op, Range) and not with_pairs:
            store.counts.range_count += 1
            results.append(RangeResult(store.visible_revision, [], False, 0))
        elif isinstance(op, Range):
            result = read_range(store, op)
            assert isinstance(result, RangeResult), "a range passed its check and failed"
            results.append(result)
        else:
            inner = chosen.nested[nested]
            nested += 1
            responses = execute(store, lessor, inner, events, with_pairs)
            results.append(TxnResult(store.visible_revision, inner.succeeded, responses))
    return results


def is_plain(op: Op, lessor: Lessor) -> bool:
    """Returns True if the operation is a put or a delete that cannot fail and does not ask for `prev_kv`."""
    if isinstance(op, Put):
        if op.prev_kv or op.ignore_value or op.ignore_lease:
            return False
        return not op.lease or op.lease in lessor.leases
    return isinstance(op, DeleteRange) and not op.prev_kv


def is_read_only(txn: Txn) -> bool:
    """Returns True if both branches hold only ranges, so that the transaction need not enter the log.

    A nested transaction always counts as a write.
    """
    for op in txn.success:
        if not isinstance(op, Range):
            return False
    return all(isinstance(op, Range) for op in txn.failure)


def is_serializable(txn: Txn) -> bool:
    """Returns True if a read-only transaction has no linearizable range."""
    for branch in (txn.success, txn.failure):
        for op in branch:
            if isinstance(op, Range) and not op.serializable:
                return False
    return True


def is_small_read(txn: Txn) -> bool:
    """Returns True if a read-only transaction is cheap: it returns at most one key, and has only a few compares.

    Each compare must be on a single key.
    """
    if len(txn.compares) > FEW_COMPARES_MAX or count_read_pairs(txn) > 1:
        return False
    return not any(compare.range_end for compare in txn.compares)


def read_txn(store: Store, lessor: Lessor, txn: Txn) -> TxnResult | CoreError:
    """Serves a read-only transaction from the local state, in one step. Returns the same errors as `check`."""
    chosen = choose_branch(store, txn)
    error = check(store, lessor, chosen)
    if error is not None:
        return error
    return TxnResult(store.current_revision, chosen.succeeded, execute(store, lessor, chosen, None, True))


def execute_put(store: Store, lessor: Lessor, put: Put, events: list[KeyEvent] | None, with_pairs: bool) -> PutResult:
    """Executes a put that has passed `check_put_now`."""
    key = put.key
    value = put.value
    lease = put.lease
    former: KeyValue | None = None
    wants_former = with_pairs and put.prev_kv
    if wants_former or put.ignore_value:
        former = store.current_pair(key)
        if put.ignore_value and former is not None:
            value = former.value
    if put.ignore_lease:
        entry = store.index.get(key)
        lease = 0 if entry is None else entry.lease
    put_pair(store, lessor, key, value, lease, events)
    return PutResult(store.current_revision + 1, former if wants_former else None)


def put_pair(store: Store, lessor: Lessor, key: bytes, value: bytes, lease: int, events: list[KeyEvent] | None) -> None:
    """Sets a key and updates its lease attachment."""
    former_lease = store.put(key, value, lease, events)
    if former_lease != lease:
        lessor.move(key, former_lease, lease)


def execute_delete(
    store: Store, lessor: Lessor, op: DeleteRange, events: list[KeyEvent] | None, with_pairs: bool
) -> DeleteRangeResult:
    store.counts.delete_count += 1
    keys = store.live_keys_between(op.key, op.range_end)
    former: list[KeyValue] = []
    if with_pairs and op.prev_kv:
        for key in keys:
            pair = store.current_pair(key)
            assert pair is not None
            former.append(pair)
    delete_keys(store, lessor, keys, events)
    return DeleteRangeResult(store.visible_revision, len(keys), former)


def delete_keys(store: Store, lessor: Lessor, keys: list[bytes], events: list[KeyEvent] | None) -> None:
    """Deletes existing keys in the given order, and detaches them from their leases."""
    for key in keys:
        former_lease = store.delete(key, events)
        if former_lease:
            lessor.move(key, former_lease, 0)
