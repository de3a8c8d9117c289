"""The public names, flags, settings and routes are those of the checked-in list and of docs/api.md."""

import re
from importlib import import_module
from pathlib import Path

import etcdcore
from tests.unit.release.public_surface import LISTED, MODULES, exported, surface

PAGE = Path(__file__).parents[3] / "docs" / "api.md"
UPDATE = "python -m tests.unit.release.public_surface"


def test_the_public_surface_is_the_listed_one():
    listed, found = set(LISTED.read_text(encoding="utf-8").splitlines()), set(surface())
    assert sorted(listed - found) == [], f"removed or changed: keep the old form working, then run `{UPDATE}`"
    assert sorted(found - listed) == [], f"new: it is public from the next release on; run `{UPDATE}`"


def test_the_page_names_what_the_modules_export():
    sections = re.findall(r"^### `([\w.]+)`\n(.*?)(?=^#)", PAGE.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)
    documented = {module: sorted(re.findall(r"`(\w+)`", text)) for module, text in sections}
    assert documented == {module: sorted(exported(import_module(module))) for module in MODULES}


def test_each_lazily_imported_name_is_exported():
    assert sorted(etcdcore._MODULE_OF) == sorted(etcdcore.__all__)
    assert set(etcdcore.__all__) <= set(dir(etcdcore))
