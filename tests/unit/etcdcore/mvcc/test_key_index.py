"""Tests the in-memory index entry of one key, mostly on the worked example in its module docstring."""

import gc

import pytest

from etcdcore.mvcc.key_index import NO_KEY, KeyIndex, tombstone_item
from etcdcore.mvcc.revision import record_key


def put(entry: KeyIndex, main: int, sub: int, lease: int = 0) -> None:
    entry.put(main, sub, lease, record_key(main, sub))


def tombstone(entry: KeyIndex, main: int, sub: int) -> None:
    entry.tombstone(main, sub, tombstone_item(main.to_bytes(8, "big"), sub))


def example() -> KeyIndex:
    """Returns the worked example of `key_index`: put (2,0), put (5,0), delete (7,1), put (9,0)."""
    entry = KeyIndex(2, 2, 0, 1, 0)
    put(entry, 5, 0)
    tombstone(entry, 7, 1)
    put(entry, 9, 0)
    return entry


def test_each_change_updates_the_current_state_as_in_the_worked_example() -> None:
    entry = KeyIndex(2, 2, 0, 1, 8)
    put(entry, 5, 0, 8)
    assert _present(entry) == (2, 5, 0, 2, 8)
    tombstone(entry, 7, 1)
    assert _present(entry) == (0, 7, 1, 0, 0)
    put(entry, 9, 0)
    assert _present(entry) == (9, 9, 0, 1, 0)


def _present(entry: KeyIndex) -> tuple[int, int, int, int, int]:
    return (entry.create, entry.mod_main, entry.mod_sub, entry.version, entry.lease)


def test_the_history_grows_at_the_new_end_and_shrinks_at_the_old_end() -> None:
    entry = example()
    assert entry.items() == [(2, 0), (5, 0), (7, 3), (9, 0)]
    entry.forget_oldest()
    assert entry.items() == [(5, 0), (7, 3), (9, 0)] and entry.item(1) == (7, 3)
    entry.forget_oldest()
    entry.forget_oldest()
    assert entry.history is None and entry.items() == [(9, 0)]


def test_the_garbage_collector_does_not_walk_histories() -> None:
    assert not gc.is_tracked(example().history)


@pytest.mark.parametrize(
    ("revision", "found"),
    [
        (1, None),
        (2, (2, 0)),
        (4, (2, 0)),
        (5, (5, 0)),
        (6, (5, 0)),
        (7, None),
        (8, None),
        (9, (9, 0)),
        (99, (9, 0)),
    ],
)
def test_find_returns_the_record_in_effect_at_each_revision(revision: int, found: tuple[int, int] | None) -> None:
    assert example().find(revision) == found


def test_a_deleted_key_is_found_only_before_its_deletion() -> None:
    entry = KeyIndex(2, 2, 0, 1, 0)
    tombstone(entry, 7, 0)
    assert (entry.find(8), entry.find(7), entry.find(6)) == (None, None, (2, 0))


def test_the_later_of_two_records_in_one_revision_wins() -> None:
    entry = KeyIndex(5, 5, 0, 1, 0)
    tombstone(entry, 5, 1)
    put(entry, 9, 0)
    assert entry.find(5) is None


def test_the_no_key_placeholder_has_only_zeros() -> None:
    assert (NO_KEY.version, NO_KEY.create, NO_KEY.lease, NO_KEY.find(100)) == (0, 0, 0, None)
