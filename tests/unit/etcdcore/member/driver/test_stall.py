"""Tests that a stalled disk is distinguished from a slow one."""

from etcdcore.member.driver.stall import StallWatch


def test_one_write_pending_for_an_election_timeout_is_a_stall_and_successive_writes_are_not() -> None:
    watch = StallWatch(10)
    assert not any(watch.has_stalled(token) for token in range(1, 100))
    assert not any(watch.has_stalled(0) for _ in range(100))
    assert [tick for tick in range(1, 30) if watch.has_stalled(7)] == [11, 21]
