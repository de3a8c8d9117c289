"""The writer of Prometheus' text format."""

import pytest
from prometheus_client.parser import text_string_to_metric_families

from etcdcore.prometheus import counter, gauge, histogram, labelled, render
from etcdcore.statistics import Histogram


def test_a_histogram_is_cumulative_and_ends_at_infinity() -> None:
    observed = Histogram((0.5, 1.0))
    for value in (0.25, 0.75, 5.0):
        observed.observe(value)
    assert render([histogram("h", "About.", [({"op": "x"}, observed)])]) == (
        "# HELP h About.\n# TYPE h histogram\n"
        'h_bucket{op="x",le="0.5"} 1\nh_bucket{op="x",le="1"} 2\nh_bucket{op="x",le="+Inf"} 3\n'
        'h_sum{op="x"} 6\nh_count{op="x"} 3\n'
    )


def test_a_bound_of_a_million_or_more_has_an_exponent_as_in_go() -> None:
    family = histogram("h", "About.", [({}, Histogram((524288.0, 1048576.0)))])
    assert [labels["le"] for _, labels, _ in family.samples[:3]] == ["524288", "1.048576e+06", "+Inf"]


def test_a_family_without_samples_still_declares_its_type() -> None:
    assert render([labelled("c_total", "counter", "About.", ())]) == "# HELP c_total About.\n# TYPE c_total counter\n"


def test_a_counter_keeps_a_name_that_does_not_end_in_total() -> None:
    assert render([counter("c", "About.", 7)]) == "# HELP c About.\n# TYPE c counter\nc 7\n"


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (2**63 - 1, "9223372036854775807"),
        (3.0, "3"),
        (0.25, "0.25"),
        (float("nan"), "NaN"),
        (float("inf"), "+Inf"),
        (float("-inf"), "-Inf"),
    ],
)
def test_a_value_is_written_exactly(value: float, text: str) -> None:
    assert render([gauge("g", "About.", value)]).endswith(f"\ng {text}\n")


@pytest.mark.parametrize("value", ['a"b', "a\\b", "a\nb", "é"])
def test_any_label_reads_back(value: str) -> None:
    (family,) = text_string_to_metric_families(render([labelled("g", "gauge", "About.", [({"label": value}, 1.5)])]))
    (sample,) = family.samples
    assert (sample.labels, sample.value) == ({"label": value}, 1.5)
