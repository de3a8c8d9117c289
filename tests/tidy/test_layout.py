"""Checks that folders stay small, and that ARCHITECTURE.md matches the source tree."""

import re
from collections import Counter

import pytest

from tests.tidy.files import ROOT, text_files

MODULES_MAX = 20
ARCHITECTURE = (ROOT / "ARCHITECTURE.md").read_text(encoding="utf-8")


def test_no_folder_has_more_than_twenty_modules():
    counts = Counter(path.parent for path in text_files() if path.suffix == ".py" and path.stem != "__init__")
    assert {str(folder.relative_to(ROOT)): count for folder, count in counts.items() if count > MODULES_MAX} == {}


def test_the_architecture_names_files_that_exist():
    names = re.findall(r"`((?:zkbridge|etcdcore|proto)/[\w/]+\.\w+)`", ARCHITECTURE)
    assert len(names) > 30
    assert [name for name in names if not (ROOT / name).is_file()] == []


def test_the_architecture_names_definitions_that_exist():
    pairs = re.findall(r"`([\w.]+)` in `([\w/]+\.py)`", ARCHITECTURE)
    assert pairs
    for dotted, file in pairs:
        for name in dotted.split("."):
            assert re.search(rf"(?:class|def) {name}\b", (ROOT / file).read_text(encoding="utf-8")), (dotted, file)


@pytest.mark.parametrize("package", ["zkbridge", "etcdcore"])
def test_the_architecture_lists_every_package(package):
    table = ARCHITECTURE.partition(f"| in `{package}/` |")[2].partition("\n\n")[0]
    listed = {name for row in table.splitlines()[1:] for name in re.findall(r"`([\w/]+)`", row.split("|")[1])}
    assert [name for name in listed if not (ROOT / package / name / "__init__.py").exists()] == []
    found = {path.parent.name for path in (ROOT / package).glob("*/__init__.py")}
    assert found == {name.partition("/")[0] for name in listed}
