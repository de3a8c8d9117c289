from zkbridge.summary import Summary


def statistics_of(summary: Summary) -> tuple[float, int, int, int, int]:
    """Returns the average, minimum, maximum, count and sum that `mntr` shows."""
    return (
        summary.average,
        summary.lowest,
        summary.highest,
        summary.count_since_reset,
        summary.total_since_reset,
    )


def test_a_summary_has_the_bounds_count_and_sum_of_its_values() -> None:
    summary = Summary()
    for value in (5, 2, 9):
        summary.observe(value)
    assert statistics_of(summary) == (16 / 3, 2, 9, 3, 16)


def test_an_empty_summary_is_all_zeros() -> None:
    assert statistics_of(Summary()) == (0.0, 0, 0, 0, 0)
    assert Summary().quantiles([0.5, 0.99]) == [0, 0]


def test_a_zero_is_a_lowest_value_too() -> None:
    summary = Summary()
    summary.observe(0)
    summary.observe(3)
    assert (summary.lowest, summary.highest) == (0, 3)


def test_the_last_values_are_kept_and_only_those() -> None:
    summary = Summary(2)
    for value in (5, 2, 9):
        summary.observe(value)
    assert sorted(summary.recent) == [2, 9]


def test_a_reset_clears_everything_but_count_and_total() -> None:
    """Prometheus treats count and total as counters, so they must not decrease."""
    summary = Summary()
    summary.observe(5)
    summary.observe(7)
    summary.reset()
    assert statistics_of(summary) == (0.0, 0, 0, 0, 0) and summary.recent == []
    summary.observe(4)
    assert statistics_of(summary) == (4.0, 4, 4, 1, 4)
    assert (summary.count, summary.total) == (3, 16)


def test_observe_many_equals_repeated_observe() -> None:
    one_by_one, at_once = Summary(3), Summary(3)
    for summary in (one_by_one, at_once):
        summary.observe(9)
    for _ in range(5):
        one_by_one.observe(1)
    at_once.observe_many(1, 5)
    at_once.observe_many(1, 0)
    assert statistics_of(one_by_one) == statistics_of(at_once)
    assert one_by_one.recent == at_once.recent == [1, 1, 1]


def test_quantiles_are_interpolated_as_in_zookeepers_histogram() -> None:
    summary = Summary()
    for value in range(1, 101):
        summary.observe(value)
    # UniformSnapshot takes the value at share * (n + 1), here 50.5, 95.95, 99.99 and 100.899.
    assert summary.quantiles([0.5, 0.95, 0.99, 0.999]) == [51, 96, 100, 100]


def test_runs_of_equal_values_are_kept_as_the_values_themselves() -> None:
    """The values are added in runs of equal values, and the ring buffer of recent runs wraps around more than once."""
    summary = Summary(4)
    observed: list[int] = []
    for value, length in ((1, 3), (2, 1), (3, 9), (4, 1), (5, 1), (6, 1), (7, 2), (8, 1)):
        summary.observe_many(value, length)
        observed += [value] * length
        assert sorted(summary.recent) == sorted(observed[-4:])
        assert statistics_of(summary) == (sum(observed) / len(observed), 1, value, len(observed), sum(observed))


def test_after_a_reset_the_same_value_starts_a_new_run() -> None:
    summary = Summary()
    summary.observe(5)
    summary.reset()
    summary.observe(5)
    assert statistics_of(summary) == (5.0, 5, 5, 1, 5) and summary.recent == [5]
    assert (summary.count, summary.total) == (2, 10)
