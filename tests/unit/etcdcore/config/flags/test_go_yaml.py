"""Tests that YAML is parsed as Go's YAML library parses it."""

import pytest

from etcdcore.config.flags.go_yaml import YamlError, read_yaml


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("a:\tb\t# c", {"a": "b"}),
        ("a: [\t1,\t2 ]", {"a": [1, 2]}),
        ("a: 1e1", {"a": 10.0}),
        ("a: 2020-01-01", {"a": "2020-01-01"}),
        ("a: 12:30", {"a": "12:30"}),
        ("a: 010", {"a": 8}),
        ("a: 0o10", {"a": 8}),
        ("a: 0x10", {"a": 16}),
        ("a: 1_000", {"a": 1000}),
        ("a: on", {"a": True}),
        ("a: !foo {b: [c]}", {"a": {"b": ["c"]}}),
        ("a: 1\n---\nb: [", {"a": 1}),
        ("\ufeffa: 1", {"a": 1}),
        ("", None),
    ],
)
def test_common_forms_are_parsed_as_in_go(text: str, value: object) -> None:
    assert read_yaml(text) == value


@pytest.mark.parametrize("text", ["\ta: 1", "a: 1\n\tb: 2", "a: [", 'a: "\x01"', "a: *b", "[" * 5000])
def test_invalid_yaml_raises_yaml_error(text: str) -> None:
    with pytest.raises(YamlError):
        read_yaml(text)


def test_aliases_merge_keys_and_a_redefined_anchor_work_within_the_limits() -> None:
    document = read_yaml("a: &x {k: 1}\nb: {<<: *x, l: 2}\nc: &x 3\nd: *x")
    assert document == {"a": {"k": 1}, "b": {"k": 1, "l": 2}, "c": 3, "d": 3}


@pytest.mark.parametrize("value", ["!!bool x", "!!timestamp x", "!!float ''"])
def test_a_value_that_does_not_match_its_tag_is_an_error(value: str) -> None:
    with pytest.raises(YamlError):
        read_yaml(f"name: {value}")
