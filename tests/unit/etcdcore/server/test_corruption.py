"""Tests which members get a CORRUPT alarm when the members' hashes differ."""

import pytest

from etcdcore.server.corruption import mismatched_members


@pytest.mark.parametrize(
    ("hashes", "named"),
    [
        ({1: 7}, []),
        ({1: 7, 2: 7, 3: 7}, []),
        ({1: 7, 2: 8, 3: 7}, [2]),
        ({1: 7, 2: 8}, [0]),
        ({1: 7, 2: 8, 3: 9}, [0]),
        ({1: 7, 2: 8, 3: 7, 4: 9, 5: 7}, [2, 4]),
    ],
)
def test_the_minority_is_reported_or_member_0_without_a_majority(hashes: dict[int, int], named: list[int]) -> None:
    """Source: etcd server/etcdserver/corrupt.go, CompactHashCheck."""
    assert mismatched_members(hashes) == named
