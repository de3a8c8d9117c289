"""Tests that `--help` lists each flag once, with the common flags first and the deprecated flags last."""

import re

from etcdcore.config.flags.table import FLAGS, IGNORED
from etcdcore.config.flags.usage import COMMON, usage


def test_each_flag_is_listed_once_except_those_of_etcd_before_version_2() -> None:
    named = re.findall(r"^  --([a-z0-9-]+) '", usage(), re.MULTILINE)
    assert sorted(named) == sorted({*FLAGS, "config-file", "version"} - {flag.name for flag in IGNORED})


def test_the_common_ones_come_first_the_deprecated_ones_last_then_examples() -> None:
    text = usage()
    deprecated = text.index("\nDeprecated:\n")
    assert text.index("Common:") < text.index("\nMember:") < deprecated < text.index("\nExamples:")
    for name in COMMON:
        assert text.index(f"  --{name} '") < text.index("\nMember:")
    assert text.index("  --experimental-memory-mlock '") > deprecated
