"""Flags may precede the subcommand's name, as in etcd."""

import pytest

from etcdcore.cli.argv import subcommand_first


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (["start", "--a", "b"], ["start", "--a", "b"]),
        (["--a=b", "start", "--c"], ["start", "--a=b", "--c"]),
        (["--a", "b", "start"], ["start", "--a", "b"]),
        (["--a", "start"], ["--a", "start"]),
        (["--help"], ["--help"]),
        (["--a", "b", "--help", "start"], ["--a", "b", "--help", "start"]),
        (["--", "start"], ["--", "start"]),
        ([], []),
    ],
)
def test_the_subcommand_is_moved_to_the_front(given: list[str], expected: list[str]) -> None:
    assert subcommand_first(given) == expected
