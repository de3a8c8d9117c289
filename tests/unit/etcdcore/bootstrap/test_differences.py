"""Tests the comparison of the configured member list with the member list in the data directory."""

from etcdcore.apply.members import ClusterMember
from etcdcore.bootstrap.differences import roster_differences
from etcdcore.config.initial_cluster import InitialMember, Roster


def test_each_difference_is_reported_except_a_guessed_address() -> None:
    stored = [ClusterMember(number, name, [name.upper()], (), False) for number, name in enumerate("abcd")]
    listed = (
        InitialMember("a", ("guess",)),
        InitialMember("b", ("X",)),
        InitialMember("c", ("C",), True),
        InitialMember("e", ("E",)),
    )
    assert roster_differences(Roster("a", listed, True), stored, 0) == [
        "b is stored at B, but configured at X",
        "c has a vote, but is configured otherwise",
        "d at D is a member, but is not configured",
        "e is configured, but is no member",
    ]
    assert "its data is that of b" in roster_differences(Roster("a", listed[:2], True), stored[1:], 1)[0]
