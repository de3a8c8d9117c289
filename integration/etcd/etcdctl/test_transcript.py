"""Tests that recorded etcdctl output masks sizes and times of any value, but keeps the TTL of a lease."""

import pytest

from integration.etcd.etcdctl.transcript import hide_figures


@pytest.mark.parametrize(
    ("text", "hidden"),
    [
        ("took = 594.25µs", "took = <time>"),
        ("took = 1.594s", "took = <time>"),
        ("took = 600.5ms", "took = <time>"),
        ("2027-01-05T09:30:00.594+01:00", "<time>"),
        ('"raftIndex":594', '"raftIndex":<n>'),
        ("true, false, 2, 594, 594", "<leads>, <learns>, <n>, <n>, <n>"),
        ("594 kB", "<size>"),
        ("granted with TTL(600s), remaining(594s)", "granted with TTL(<ttl>s), remaining(<ttl>s)"),
        ('"ttl":594', '"ttl":<ttl>'),
        ('"ttl":300', '"ttl":300'),
    ],
)
def test_a_figure_is_hidden_by_its_kind(text, hidden):
    assert hide_figures(text) == hidden
