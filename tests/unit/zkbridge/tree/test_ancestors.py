"""Tests the search for those ancestors of a path that have a watch or a quota."""

from zkbridge.tree.paths import ancestors_of_lengths


def test_only_ancestors_of_the_given_lengths_are_built_and_the_deepest_comes_first():
    assert ancestors_of_lengths("/a/bc/d", set(range(10))) == ["/a/bc/d", "/a/bc", "/a", "/"]
    assert ancestors_of_lengths("/a" * 5000, {1, 3, 4}) == ["/a/a", "/"]
    assert ancestors_of_lengths("/", {1}) == ["/"]
    assert ancestors_of_lengths("/", {2}) == ancestors_of_lengths("", {2}) == []
