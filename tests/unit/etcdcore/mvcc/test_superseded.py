"""Tests the queue of keys that have old revisions for a compaction to remove."""

from etcdcore.mvcc.key_index import KeyIndex
from etcdcore.mvcc.superseded import Superseded


def test_taken_keys_are_dropped_once_they_make_up_half_of_the_list() -> None:
    superseded = Superseded()
    keys = [KeyIndex(number, number, 0, 1, 0) for number in range(5)]
    superseded.keys.extend(keys)
    superseded.take(2)
    assert (superseded.taken_count, superseded.keys) == (2, keys)
    superseded.take(1)
    assert (superseded.taken_count, superseded.keys) == (0, keys[3:])
    superseded.keys.append(keys[0])
    superseded.take(3)
    assert (superseded.taken_count, superseded.keys) == (0, [])
