"""Tests the conversion of the Raft cluster's members into ZooKeeper's `server.N` lines."""

from zkbridge.backend.ensemble_interface import EnsembleMember
from zkbridge.protocol.server_lines import parse_server_line
from zkbridge.server.ensemble.member_lines import lines_of


def test_a_member_that_has_moved_is_known_by_its_name_and_keeps_the_rest_of_its_line() -> None:
    known = parse_server_line("server.0", "old:2888:3999;public:2181")
    (line,) = lines_of([EnsembleMember(7, "server.0", ("http://new:2889",), is_learner=False)], [known])
    assert (line.server_id, line.text()) == (0, "new:2889:3999:participant;public:2181")


def test_host_names_are_case_insensitive() -> None:
    known = parse_server_line("server.7", "Zoo7:2888:3999;2181")
    assert lines_of([EnsembleMember(1, "", ("http://Zoo7:2888",), is_learner=False)], [known]) == (known,)


def test_two_members_at_one_port_keep_the_lines_that_they_were_given() -> None:
    members = [
        EnsembleMember(1, "", ("http://a:1",), is_learner=False),
        EnsembleMember(2, "", ("https://a:1",), is_learner=True),
    ]
    lines = lines_of(members, [])
    assert len(lines) == 2 and lines_of(members, lines) == lines
