"""Serves a range request in one step, with its filters, sort order, limit and count.

Source: etcd server/etcdserver/txn/range.go, docs/etcd-api.md#ranges.
"""

from typing import Final, final

from etcdcore.apply.commands import (
    SORT_BY_CREATE,
    SORT_BY_KEY,
    SORT_BY_MOD,
    SORT_BY_VALUE,
    SORT_BY_VERSION,
    SORT_DESCEND,
    SORT_NONE,
    Range,
)
from etcdcore.apply.results import RangeResult
from etcdcore.errors import CoreError
from etcdcore.mvcc.store import Store
from etcdcore.types import KeyValue

FEW_KEYS_MAX: Final = 256
FEW_BYTES_MAX: Final = 96 * 1024
"""The size limit of a range that `read_few_records` serves. The last key-value pair does not count towards it."""


def read_range(store: Store, wanted: Range) -> RangeResult | CoreError:
    """Serves a range from the store. Returns RevisionCompacted or RevisionInFuture if its revision is unreadable."""
    store.counts.range_count += 1
    visible = store.visible_revision
    revision = wanted.revision
    if revision <= 0:
        revision = visible
    else:
        error = store.check_revision(revision)
        if error is not None:
            return error
    if wanted.count_only:
        _, count = store.collect(wanted.key, wanted.range_end, revision, -1, True)
        return RangeResult(visible, [], False, count)
    limit = max(wanted.limit, 0)
    is_filtered = has_filter(wanted)
    # Like etcd, pass the limit to the store only without a sort order or filter. One extra pair decides `more`.
    fetched = limit + 1 if limit and wanted.sort_order == SORT_NONE and not is_filtered else 0
    needs_values = not wanted.keys_only or wanted.sort_target == SORT_BY_VALUE
    pairs, count = store.collect(wanted.key, wanted.range_end, revision, fetched, not needs_values)
    if is_filtered:
        pairs = [pair for pair in pairs if passes_filter(pair, wanted)]
    _sort(pairs, wanted)
    more = limit > 0 and len(pairs) > limit
    if more:
        del pairs[limit:]
    if wanted.keys_only and needs_values:
        pairs = [
            KeyValue(pair.key, pair.create_revision, pair.mod_revision, pair.version, b"", pair.lease) for pair in pairs
        ]
    return RangeResult(visible, pairs, more, count)


@final
class RecordsResult:
    """The result of a range request, with each key-value pair still serialized as a protobuf KeyValue."""

    __slots__ = ("count", "more", "records", "revision")

    def __init__(self, revision: int, records: list[bytes], more: bool, count: int) -> None:
        self.revision: Final = revision
        self.records: Final = records
        self.more: Final = more
        self.count: Final = count


def is_plain(wanted: Range) -> bool:
    """Returns True if the range request has no sorting, revision filter, `keys_only` or `count_only`.

    `read_few_records` can answer such a request with the stored bytes.
    """
    return (
        wanted.sort_order == SORT_NONE
        and wanted.sort_target == SORT_BY_KEY
        and not wanted.keys_only
        and not wanted.count_only
        and not has_filter(wanted)
    )


def read_few_records(store: Store, wanted: Range) -> RecordsResult | CoreError | None:
    """Serves a small range request with the stored KeyValue bytes, undecoded. The request must pass `is_plain`.

    Returns None if the range has too many keys or bytes to read at once. Returns RevisionCompacted or RevisionInFuture
    if the requested revision is unreadable.
    """
    visible = store.visible_revision
    revision = wanted.revision
    if revision <= 0:
        revision = visible
    else:
        error = store.check_revision(revision)
        if error is not None:
            return error
    if wanted.range_end and not store.sorted_keys.sort_some_pending():
        return None
    keys = store.keys_between(wanted.key, wanted.range_end, FEW_KEYS_MAX + 1)
    if len(keys) > FEW_KEYS_MAX:
        return None
    limit = max(wanted.limit, 0)
    records, count = store.collect_records(keys, revision, limit + 1 if limit else 0, FEW_BYTES_MAX)
    if count < 0:
        return None
    more = limit > 0 and len(records) > limit
    if more:
        records.pop()
    return RecordsResult(visible, records, more, count)


def has_filter(wanted: Range) -> bool:
    return (
        wanted.min_mod_revision != 0
        or wanted.max_mod_revision != 0
        or wanted.min_create_revision != 0
        or wanted.max_create_revision != 0
    )


def passes_filter(pair: KeyValue, wanted: Range) -> bool:
    """Returns True if the KeyValue passes the request's min and max filters on mod and create revision.

    The bounds are inclusive, and 0 means no bound.
    """
    mod = pair.mod_revision
    create = pair.create_revision
    return (
        (wanted.min_mod_revision == 0 or mod >= wanted.min_mod_revision)
        and (wanted.max_mod_revision == 0 or mod <= wanted.max_mod_revision)
        and (wanted.min_create_revision == 0 or create >= wanted.min_create_revision)
        and (wanted.max_create_revision == 0 or create <= wanted.max_create_revision)
    )


def _sort(pairs: list[KeyValue], wanted: Range) -> None:
    """Sorts `pairs`, which must be in key order, by the sort options of the range request.

    A request with a sort target but no sort order is sorted ascending.
    """
    target = wanted.sort_target
    descend = wanted.sort_order == SORT_DESCEND
    if target == SORT_BY_KEY:
        if descend:
            pairs.reverse()
    elif target == SORT_BY_VERSION:
        pairs.sort(key=_version_of, reverse=descend)
    elif target == SORT_BY_CREATE:
        pairs.sort(key=_create_of, reverse=descend)
    elif target == SORT_BY_MOD:
        pairs.sort(key=_mod_of, reverse=descend)
    else:
        assert target == SORT_BY_VALUE, f"sort target {target} passed the static checks"
        pairs.sort(key=_value_of, reverse=descend)


def _version_of(pair: KeyValue) -> int:
    return pair.version


def _create_of(pair: KeyValue) -> int:
    return pair.create_revision


def _mod_of(pair: KeyValue) -> int:
    return pair.mod_revision


def _value_of(pair: KeyValue) -> bytes:
    return pair.value
