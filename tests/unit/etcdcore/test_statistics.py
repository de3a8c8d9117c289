"""Tests histograms and a member's counters."""

from etcdcore.statistics import SLOW_APPLY_S, Histogram, MemberCounts, exponential_bounds


def test_bucket_bounds_are_inclusive_and_larger_values_go_to_the_last_bucket() -> None:
    histogram = Histogram((1.0, 2.0))
    for value in (0.5, 1.0, 1.5, 2.0, 9.0):
        histogram.observe(value)
    assert histogram.counts == [2, 2, 1]
    assert histogram.sum == 14.0
    assert (histogram.count, histogram.lowest, histogram.highest) == (5, 0.5, 9.0)


def test_bounds_grow_by_their_factor() -> None:
    assert exponential_bounds(0.001, 2.0, 4) == (0.001, 0.002, 0.004, 0.008)


def test_only_an_apply_above_the_threshold_counts_as_slow() -> None:
    counts = MemberCounts()
    counts.observe_apply(SLOW_APPLY_S)
    counts.observe_apply(SLOW_APPLY_S * 2)
    assert counts.slow_apply_count == 1
    assert sum(counts.apply_s.counts) == 2
