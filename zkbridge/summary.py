"""Running statistics of a series of integers, for `mntr` and Prometheus: count, sum, minimum, maximum and quantiles.

Quantiles are computed from the most recent values. In this example, the 2 most recent values are kept:

    calls                                 count  total  lowest  highest  recent  count_since_reset
    observe(5), observe(2), observe(9)    3      16     2       9        [9, 2]  3
    reset()                               3      16     0       0        []      0
    observe(4)                            4      20     4       4        [4]     1

Source: ZooKeeper AvgMinMaxCounter, AvgMinMaxPercentileCounter. ZooKeeper keeps a random sample of all values since the
last reset. Keeping the latest values instead reflects the current load and needs no random numbers.
"""

from typing import Final, final

KEPT_FOR_PERCENTILES: Final = 4096
"""The number of recent values kept for a metric with percentiles, the same as in ZooKeeper."""
KEPT: Final = 256
"""The number of recent values kept for a metric that reports only a median and no percentiles."""


_NO_VALUE: Final = -(2**61)
"""A sentinel that never occurs as an observed value."""


@final
class Summary:
    """Accumulates integer observations, such as latencies in milliseconds.

    `count` and `total` survive a reset, because Prometheus treats them as counters.
    """

    __slots__ = (
        "_count",
        "_count_before",
        "_kept",
        "_lengths",
        "_next",
        "_run_length",
        "_run_value",
        "_total",
        "_total_before",
        "_values",
        "highest",
        "lowest",
    )

    def __init__(self, kept: int = KEPT) -> None:
        self._kept: Final = kept
        # Consecutive values are often equal. They are run-length encoded, so that a repeat costs one addition.
        # The current run, and a ring of earlier runs. The ring holds `kept` runs, so at least `kept` values.
        self._run_value = _NO_VALUE
        self._run_length = 0
        self._values: list[int] = []
        self._lengths: list[int] = []
        self._next = 0
        # These exclude the current run.
        self._count = 0
        self._total = 0
        self._count_before = 0
        self._total_before = 0
        self.lowest = 0
        self.highest = 0
        """The largest value since the last reset, or 0 if there is none. `lowest` is the smallest."""

    def observe(self, value: int) -> None:
        if value == self._run_value:
            self._run_length += 1
        else:
            self._begin_run(value, 1)

    def observe_many(self, value: int, count: int) -> None:
        """Records `count` observations of the same value."""
        if count > 0:
            if value == self._run_value:
                self._run_length += count
            else:
                self._begin_run(value, count)

    def _begin_run(self, value: int, length: int) -> None:
        ended = self._run_length
        if ended:
            ended_value = self._run_value
            self._count += ended
            self._total += ended * ended_value
            values = self._values
            if len(values) < self._kept:
                values.append(ended_value)
                self._lengths.append(ended)
            else:
                at = self._next
                values[at] = ended_value
                self._lengths[at] = ended
                self._next = at + 1 if at + 1 < self._kept else 0
        if value > self.highest:
            self.highest = value
        if value < self.lowest or self._count == self._count_before:
            self.lowest = value
        self._run_value = value
        self._run_length = length

    def replace(self, count: int, total: int, lowest: int, highest: int, recent: list[int]) -> None:
        """Replaces all observations with statistics that were computed elsewhere."""
        self._count = count
        self._total = total
        self.lowest = lowest
        self.highest = highest
        self._run_value = _NO_VALUE
        self._run_length = 0
        self._values = recent
        self._lengths = [1] * len(recent)
        self._next = 0

    def reset(self) -> None:
        """Implements `srst`: clears the minimum, the maximum, the recent values and the `*_since_reset` values."""
        self._count = self._count_before = self.count
        self._total = self._total_before = self.total
        self._run_value = _NO_VALUE
        self._run_length = 0
        self._values = []
        self._lengths = []
        self._next = 0
        self.lowest = 0
        self.highest = 0

    @property
    def count(self) -> int:
        """The number of observations since the server started."""
        return self._count + self._run_length

    @property
    def total(self) -> int:
        """The sum of all observations since the server started."""
        return self._total + self._run_length * self._run_value

    @property
    def recent(self) -> list[int]:
        """The most recent values, in no particular order."""
        kept = self._kept
        found = [self._run_value] * min(self._run_length, kept)
        position = self._next
        for _ in range(len(self._values)):
            if len(found) >= kept:
                break
            position = (position if position else len(self._values)) - 1
            found += [self._values[position]] * min(self._lengths[position], kept - len(found))
        return found

    @property
    def count_since_reset(self) -> int:
        return self.count - self._count_before

    @property
    def total_since_reset(self) -> int:
        return self.total - self._total_before

    @property
    def average(self) -> float:
        """The mean of the values since the last reset, or 0.0 if there are none."""
        count = self.count - self._count_before
        return (self.total - self._total_before) / count if count else 0.0

    def quantiles(self, quantiles: list[float]) -> list[int]:
        """Returns quantiles of the recent values, interpolated as in ZooKeeper. All are 0 if there are no values."""
        values = sorted(self.recent)
        found: list[int] = []
        for quantile in quantiles:
            found.append(_quantile(values, quantile))
        return found


def _quantile(values: list[int], quantile: float) -> int:
    """Returns a quantile of sorted values. Source: com.codahale.metrics UniformSnapshot.getValue, then Math.round."""
    count = len(values)
    if count == 0:
        return 0
    position = quantile * (count + 1)
    index = int(position)
    if index < 1:
        return values[0]
    if index >= count:
        return values[count - 1]
    lower = values[index - 1]
    return int(lower + (position - index) * (values[index] - lower) + 0.5)
