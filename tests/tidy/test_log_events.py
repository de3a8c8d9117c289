"""docs/log-events.md lists exactly the events that the sources log."""

import re

import pytest

from tests.tidy.files import ROOT
from tests.tidy.log_events import LEVELS, Event, log_events

LEVEL = "|".join(LEVELS.values())
ROW = re.compile(rf"^\| `([^`]+)`[^|]*\| ((?:{LEVEL})[^|]*)\|([^|]*)\|", re.MULTILINE)


@pytest.fixture(scope="module")
def logged():
    return log_events()


@pytest.fixture(scope="module")
def documented():
    rows = ROW.findall((ROOT / "docs" / "log-events.md").read_text(encoding="utf-8"))
    return {
        name: Event(set(re.findall(LEVEL, levels)), set(re.findall(r"`([^`]+)`", fields)))
        for name, levels, fields in rows
    }


def test_the_page_lists_every_event_and_no_other(logged, documented):
    assert sorted(documented) == sorted(logged)


def test_the_page_has_the_levels_and_fields_of_each_event(logged, documented):
    for name in logged.keys() & documented.keys():
        assert documented[name].levels == logged[name].levels, name
        assert documented[name].fields >= logged[name].fields, name
