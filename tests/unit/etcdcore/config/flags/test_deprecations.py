"""Warnings for deprecated flags. integration/etcd/lifecycle/test_log_lines.py compares the set with etcd's."""

from etcdcore.config.flags.deprecations import deprecation
from etcdcore.config.flags.table import FLAGS


def test_every_old_name_says_what_to_use_instead() -> None:
    for flag in FLAGS.values():
        if flag.renamed:
            assert deprecation(flag).startswith(f"--{flag.name} is deprecated"), flag.name
            assert flag.renamed.removeprefix("feature-gates:") in deprecation(flag)


def test_a_deprecated_flag_without_a_successor_is_said_to_have_no_effect() -> None:
    for name in ("max-snapshots", "v2-deprecation"):
        assert deprecation(FLAGS[name]).startswith(f"--{name} is deprecated and has no effect")


def test_a_current_flag_causes_no_warning() -> None:
    assert [deprecation(FLAGS[name]) for name in ("name", "max-wals")] == ["", ""]
