"""ZooKeeper's kinds of metrics, and how each kind appears in `mntr` and in Prometheus.

Names and kinds follow ZooKeeper's ServerMetrics. The four-letter word `srst` resets the counters that `mntr` and the
AdminServer show. It does not reset the counters for Prometheus, which would interpret the decrease as a server restart.

    kind               mntr, for a name x                              Prometheus
    gauge              x                                               x
    counter            x (since srst)                                  x (since startup)
    summary            avg_x min_x max_x cnt_x sum_x                   x{quantile="0.5"} x_count x_sum
    detailed summary   also p50_x p95_x p99_x p999_x                   also quantiles 0.9 and 0.99
    set of metrics     the same for each key: <key>_x, avg_<key>_x     the same with a label `key`
"""

from abc import ABC, abstractmethod
from math import nan
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.prometheus import Family, Labels
from zkbridge.summary import Summary

Value = int | float

GAUGE: Final = "gauge"
COUNTER: Final = "counter"

_MNTR_QUANTILES: Final[list[float]] = [0.5, 0.95, 0.99, 0.999]
_MNTR_NAMES: Final[list[str]] = ["p50", "p95", "p99", "p999"]
_DETAILED_QUANTILES: Final[list[float]] = [0.5, 0.9, 0.99]
_MEDIAN: Final[list[float]] = [0.5]


@mypyc_attr(allow_interpreted_subclasses=True)
class Metric(ABC):
    """A metric that both `mntr` and `/metrics` report. `help_text` is its HELP line for Prometheus."""

    def __init__(self, name: str, help_text: str) -> None:
        self.name: Final = name
        self.help_text: Final = help_text

    @abstractmethod
    def monitor_values(self) -> list[tuple[str, Value]]:
        """Returns the keys and values that `mntr` prints for this metric, without the prefix `zk_`."""

    @abstractmethod
    def family(self) -> Family:
        """Returns the metric's samples for Prometheus."""


@final
class Number(Metric):
    """A metric with a single number: a gauge or a counter.

    `since_reset` is the value for `mntr`, counted since the last reset of statistics (`srst`). `lifetime` is the value
    for Prometheus, counted since startup. For a gauge, both are the current value.
    """

    def __init__(self, name: str, kind: str, since_reset: Value, lifetime: Value, help_text: str) -> None:
        super().__init__(name, help_text)
        self._kind: Final = kind
        self._since_reset: Final = since_reset
        self._lifetime: Final = lifetime

    def monitor_values(self) -> list[tuple[str, Value]]:
        return [(self.name, self._since_reset)]

    def family(self) -> Family:
        family = Family(self.name, self._kind, self.help_text)
        family.add({}, self._lifetime)
        return family


def gauge(name: str, value: Value, help_text: str) -> Number:
    return Number(name, GAUGE, value, value, help_text)


@final
class NumberSet(Metric):
    """A set of gauges or counters, one for each key, such as a top-level znode.

    Prometheus gets the key as a label, and `mntr` includes the key in the metric's name.
    """

    def __init__(
        self, name: str, kind: str, since_reset: dict[str, int], lifetime: dict[str, int], help_text: str
    ) -> None:
        super().__init__(name, help_text)
        self._kind: Final = kind
        self._since_reset: Final = since_reset
        self._lifetime: Final = lifetime

    def monitor_values(self) -> list[tuple[str, Value]]:
        return [(f"{key}_{self.name}", value) for key, value in self._since_reset.items()]

    def family(self) -> Family:
        family = Family(self.name, self._kind, self.help_text)
        for key, value in self._lifetime.items():
            family.add({"key": key}, value)
        return family


@final
class SummaryMetric(Metric):
    """A metric that reports the count, sum, extremes and quantiles of observed values.

    With `is_detailed`, `mntr` also prints percentiles, and Prometheus gets the 0.9 and 0.99 quantiles as well as the
    median.
    """

    def __init__(self, name: str, summary: Summary, is_detailed: bool, help_text: str) -> None:
        super().__init__(name, help_text)
        self._summary: Final = summary
        self._is_detailed: Final = is_detailed

    def monitor_values(self) -> list[tuple[str, Value]]:
        values = _monitor_values(self.name, self._summary)
        if self._is_detailed:
            found = self._summary.quantiles(_MNTR_QUANTILES)
            for index in range(len(found)):
                values.append((f"{_MNTR_NAMES[index]}_{self.name}", found[index]))
        return values

    def family(self) -> Family:
        family = Family(self.name, "summary", self.help_text)
        _add_summary(family, {}, self._summary, _DETAILED_QUANTILES if self._is_detailed else _MEDIAN)
        return family


@final
class SummarySet(Metric):
    """A set of summary metrics, one for each key, such as a top-level znode.

    Prometheus gets the key as a label, and `mntr` includes the key in the metric's name.
    """

    def __init__(self, name: str, summaries: dict[str, Summary], help_text: str) -> None:
        super().__init__(name, help_text)
        self._summaries: Final = summaries

    def monitor_values(self) -> list[tuple[str, Value]]:
        values: list[tuple[str, Value]] = []
        for key, summary in self._summaries.items():
            values += _monitor_values(f"{key}_{self.name}", summary)
        return values

    def family(self) -> Family:
        family = Family(self.name, "summary", self.help_text)
        for key, summary in self._summaries.items():
            _add_summary(family, {"key": key}, summary, _MEDIAN)
        return family


def _monitor_values(name: str, summary: Summary) -> list[tuple[str, Value]]:
    # Appended one by one: in a single list literal, mypyc would convert the integers to floats, and clients notice.
    values: list[tuple[str, Value]] = [(f"avg_{name}", summary.average)]
    values.append((f"min_{name}", summary.lowest))
    values.append((f"max_{name}", summary.highest))
    values.append((f"cnt_{name}", summary.count_since_reset))
    values.append((f"sum_{name}", summary.total_since_reset))
    return values


def _add_summary(family: Family, labels: Labels, summary: Summary, quantiles: list[float]) -> None:
    is_empty = not summary.recent
    values = summary.quantiles(quantiles)
    for index in range(len(quantiles)):
        quantile_labels = {**labels, "quantile": str(quantiles[index])}
        if is_empty:
            # A 0 would read as a very low latency.
            family.add(quantile_labels, nan)
        else:
            family.add(quantile_labels, values[index])
    family.add(labels, summary.count, "_count")
    family.add(labels, summary.total, "_sum")
