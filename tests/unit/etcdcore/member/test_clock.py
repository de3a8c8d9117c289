"""Tests that periodic work is due once per period, and that missed periods are skipped."""

from etcdcore.member.clock import Interval


def test_an_interval_is_due_once_per_period_without_drift() -> None:
    interval = Interval(0.125, 0.0)
    assert [interval.is_due(now) for now in (0.0625, 0.125, 0.25, 0.3125, 0.375)] == [False, True, True, False, True]


def test_a_stall_counts_as_one_period() -> None:
    interval = Interval(0.125, 0.0)
    assert interval.is_due(10.0)
    assert not interval.is_due(10.0)
    assert not interval.is_due(10.0625)
    assert interval.is_due(10.125)
