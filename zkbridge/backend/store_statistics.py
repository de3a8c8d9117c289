"""Converts the store's latency histograms to the summaries that `mntr` reports, counted since the last `srst`.

A summary computes its percentiles from individual samples, which a histogram lacks. So this module generates samples
that are evenly spaced within each bucket. For example, if a histogram has three durations below 1 ms and one between 1
and 2 ms, then three quarters of the samples are 0 ms and one quarter are 1 ms (rounded down).
"""

from collections.abc import Sequence
from typing import Final, final

from zkbridge.summary import Summary

SPREAD_VALUES: Final = 400
"""The number of samples that are generated to approximate a histogram. It is enough for the 99th percentile."""


@final
class TimesSinceReset:
    """Converts a latency histogram (in seconds) to a resettable `Summary` (in milliseconds).

    `reset` does not change the histogram. It saves the bucket counts, which are subtracted from then on.
    """

    __slots__ = ("_counts_before", "_summary")

    def __init__(self) -> None:
        self._summary: Final = Summary()
        self._counts_before: list[int] = []

    def summary_ms(
        self, bounds_s: Sequence[float], counts: list[int], sum_s: float, lowest_s: float, highest_s: float
    ) -> Summary:
        """Returns a `Summary`, in milliseconds, of the histogram that the arguments describe.

        Every call updates and returns the same object.
        """
        summary = self._summary
        before = self._counts_before
        since = [count - before[index] if before else count for index, count in enumerate(counts)]
        recent = spread_ms(bounds_s, since, highest_s)
        summary.replace(sum(counts), int(sum_s * 1000), int(lowest_s * 1000), int(highest_s * 1000), recent)
        return summary

    def reset(self, counts: list[int]) -> None:
        self._counts_before = counts.copy()
        self._summary.reset()


def spread_ms(bounds_s: Sequence[float], counts: list[int], highest_s: float) -> list[int]:
    """Returns sample values in milliseconds, evenly spaced within each bucket and in proportion to its count."""
    total = sum(counts)
    values: list[int] = []
    if not total:
        return values
    lower = 0.0
    for index, count in enumerate(counts):
        upper = bounds_s[index] if index < len(bounds_s) else highest_s
        upper = max(min(upper, highest_s), lower)
        share = -(-count * SPREAD_VALUES // total)  # Rounding up keeps a single slow outlier.
        for step in range(share):
            values.append(int((lower + (upper - lower) * (step + 0.5) / share) * 1000))
        lower = upper
    return values
