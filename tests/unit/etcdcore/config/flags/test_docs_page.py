"""Tests that the tables of flags in docs/etcdcore.md match the flags that the code defines."""

import re
from pathlib import Path

from etcdcore.config.flags.docs_page import MARKER, with_flag_tables
from etcdcore.config.flags.table import FLAGS

PAGE = (Path(__file__).parents[5] / "docs" / "etcdcore.md").read_text(encoding="utf-8")


def test_the_page_is_up_to_date():
    """On failure, run `python -m etcdcore.config.flags.docs_page docs/etcdcore.md`."""
    assert with_flag_tables(PAGE) == PAGE


def test_every_flag_is_listed_once():
    listed = re.findall(r"^[|-] `--([a-z0-9-]+)`", PAGE.partition(MARKER)[2], re.MULTILINE)
    assert sorted(listed) == sorted([*FLAGS, "config-file", "version"])
