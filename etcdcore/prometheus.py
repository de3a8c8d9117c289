"""Writes Prometheus' text format, version 0.0.4, for every metrics page of etcdcore and zkbridge.

The servers count in plain integers. A scrape builds a `Family` for each metric and passes them to `render`.

The `prometheus-client` library is not used, for two reasons:
- It appends `_total` to every counter's name. ZooKeeper and etcd have counters without that suffix, such as
  `commit_count` and `etcd_server_health_success`, and dashboards depend on their names and types.
- It takes about four times as long to write etcd's page, which blocks the event loop.
"""

from collections.abc import Iterable
from math import isinf, isnan
from typing import Final, final

from etcdcore.statistics import Histogram

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

Labels = dict[str, str]
Value = int | float

_EXPONENT_FROM: Final = 1_000_000.0
"""The smallest histogram bucket bound that is printed with an exponent (`1e+06`), as in Go."""


@final
class Family:
    """One metric and its samples. `kind` is its Prometheus type, such as "gauge" or "summary"."""

    __slots__ = ("help_text", "kind", "name", "samples")

    def __init__(self, name: str, kind: str, help_text: str) -> None:
        self.name: Final = name
        self.kind: Final = kind
        self.help_text: Final = help_text
        self.samples: Final[list[tuple[str, Labels, Value]]] = []
        """The full name, the labels and the value of each sample."""

    def add(self, labels: Labels, value: Value, suffix: str = "") -> None:
        """Adds a sample whose name is the family's name plus `suffix`, such as "_sum"."""
        self.samples.append((self.name + suffix, labels, value))


def gauge(name: str, help_text: str, value: Value) -> Family:
    """Returns a gauge with one sample and no labels."""
    return labelled(name, "gauge", help_text, [({}, value)])


def counter(name: str, help_text: str, value: Value) -> Family:
    """Returns a counter with one sample and no labels."""
    return labelled(name, "counter", help_text, [({}, value)])


def labelled(name: str, kind: str, help_text: str, samples: Iterable[tuple[Labels, Value]]) -> Family:
    """Returns a gauge or a counter with one sample for each set of labels."""
    family = Family(name, kind, help_text)
    for labels, value in samples:
        family.add(labels, value)
    return family


def histogram(name: str, help_text: str, samples: Iterable[tuple[Labels, Histogram]]) -> Family:
    """Returns a histogram with cumulative buckets, a sum and a count for each set of labels."""
    family = Family(name, "histogram", help_text)
    for labels, observed in samples:
        bounds = observed.bounds
        total = 0
        for index, count in enumerate(observed.counts):
            total += count
            bound = _bound_text(bounds[index]) if index < len(bounds) else "+Inf"
            family.add({**labels, "le": bound}, total, "_bucket")
        family.add(labels, observed.sum, "_sum")
        family.add(labels, total, "_count")
    return family


def render(families: Iterable[Family], names: frozenset[str] | None = None) -> str:
    """Returns the metrics in Prometheus' text format. A metric without samples still gets its HELP and TYPE lines.

    If `names` is not empty, only the samples with these names are included, and metrics without such a sample are
    omitted.
    """
    lines: list[str] = []
    for family in families:
        samples = family.samples
        if names:
            samples = [sample for sample in samples if sample[0] in names]
            if not samples:
                continue
        lines.append(f"# HELP {family.name} {family.help_text}\n# TYPE {family.name} {family.kind}\n")
        for name, labels, value in samples:
            lines.append(f"{name}{_labels_text(labels)} {_value_text(value)}\n")
    return "".join(lines)


def _labels_text(labels: Labels) -> str:
    if not labels:
        return ""
    return "{" + ",".join([f'{label}="{_escape(text)}"' for label, text in labels.items()]) + "}"


def _escape(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def _value_text(value: Value) -> str:
    """Formats a value. Whole numbers have no decimal point."""
    return str(int(value)) if isinstance(value, int) else _float_text(value)


def _float_text(value: float) -> str:
    if isnan(value):
        return "NaN"
    if isinf(value):
        return "+Inf" if value > 0 else "-Inf"
    return str(int(value)) if value == int(value) else repr(value)


def _bound_text(bound: float) -> str:
    """Formats a histogram bucket's upper bound exactly as Go does.

    The text is the value of the label `le`, so another spelling would be another time series.
    """
    if bound < _EXPONENT_FROM:
        return _float_text(bound)
    digits, _, exponent = f"{bound:.16e}".partition("e")
    return f"{digits.rstrip('0').rstrip('.')}e+{int(exponent):02d}"
