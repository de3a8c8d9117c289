"""docs/settings.md is generated from the tables and lists every flag and key."""

from pathlib import Path

from zkbridge.config.settings_page import settings_page
from zkbridge.config.table.flags import FLAGS
from zkbridge.config.table.zoo_keys import KEYS

PAGE = Path(__file__).parents[4] / "docs" / "settings.md"


def test_the_page_is_up_to_date() -> None:
    """On failure, run `python -m zkbridge.config.settings_page > docs/settings.md`."""
    assert PAGE.read_text(encoding="utf-8") == settings_page()


def test_every_flag_and_every_key_is_on_the_page() -> None:
    text = settings_page()
    for flag in FLAGS:
        assert f"| `--{flag.name} {flag.metavar}".rstrip() + "`" in text
        assert f"`{flag.variable}`" in text
    for key in KEYS:
        assert f"`{key.name}`" in text


def test_flags_name_keys_of_the_table() -> None:
    names = {key.name for key in KEYS}
    assert {flag.zoo_key for flag in FLAGS if flag.zoo_key} <= names
