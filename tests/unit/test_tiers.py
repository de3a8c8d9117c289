"""Tests that every test belongs to a tier in tests/tiers.py, and that the tier runner reports pytest's results."""

import pytest
import yaml

from integration.peers.prefetch import GROUPS
from tests import run_tier
from tests.run_tier import ROOT
from tests.scale import VARIABLE, parse_scale, scaled
from tests.tiers import LONG, TEST, TIERS, Part

PARTS = [part for parts in TIERS.values() for part in parts]


def files_under(paths):
    """Returns the test files in the given folders and files. Paths of single tests (`file::test`) are ignored."""
    roots = [ROOT / path for path in paths if "::" not in path]
    return {file for root in roots for file in (root.rglob("test_*.py") if root.is_dir() else [root])}


def files_of(parts):
    """Returns the test files that the given parts of a tier run completely."""
    found = set()
    for part in parts:
        found |= files_under(part.paths) - files_under(path.partition("::")[0] for path in part.without)
    return found


def test_the_long_tier_runs_every_test_at_full_size():
    assert files_under(["tests", "integration"]) == files_of(LONG)
    assert {part.scale for part in LONG} == {1}


def test_make_test_runs_every_unit_property_and_simulation_test_and_needs_no_peer():
    assert files_under(["tests"]) <= files_of(TEST)
    assert not any(part.peers or part.is_compiled for part in TEST)


@pytest.mark.parametrize("part", PARTS, ids=lambda part: part.name)
def test_a_part_names_tests_and_peers_that_exist(part):
    """pytest is silent about a --deselect that matches nothing."""
    for path in [*part.paths, *part.without]:
        file, _, test = path.partition("::")
        assert (ROOT / file).exists(), path
        assert not test or f"def {test}(" in (ROOT / file).read_text(), path
    assert set(part.peers) <= GROUPS.keys()


def test_the_scale_multiplies_counts_down_to_their_minimum(monkeypatch):
    monkeypatch.delenv(VARIABLE, raising=False)
    assert scaled(100) == 100
    monkeypatch.setenv(VARIABLE, "0.1")
    assert (scaled(100), scaled(3), scaled(15, minimum=4)) == (10, 1, 4)
    monkeypatch.setenv(VARIABLE, "2")
    assert scaled(100) == 200


@pytest.mark.parametrize("text", ["0", "-1", "nan", "inf", "half"])
def test_a_scale_that_is_no_positive_number_is_refused(text):
    with pytest.raises(ValueError, match=text):
        parse_scale(text)


@pytest.mark.parametrize(
    ("body", "status", "totals"),
    [
        ("assert scaled(10) == 5", 0, "1 passed, 0 failed, 0 skipped"),
        ("assert False", 1, "0 passed, 1 failed, 0 skipped"),
        ("pytest.skip()", 1, "0 passed, 0 failed, 1 skipped"),
        ("pass\ndef test_two():\n    pytest.xfail()", 0, "1 passed, 0 failed, 0 skipped"),
        ("require_program('sh', 'dash')", 1, "0 passed, 1 failed, 0 skipped"),
    ],
    ids=["passes", "fails", "skips", "fails as expected", "needs an undeclared peer"],
)
def test_the_runner_fails_unless_every_test_passes(body, status, totals, tmp_path, monkeypatch, capsys):
    file = tmp_path / "test_one.py"
    imports = (
        "import pytest\nfrom integration.peers.requirements import require_program\nfrom tests.scale import scaled"
    )
    file.write_text(f"{imports}\ndef test_one():\n    {body}\n")
    monkeypatch.setitem(TIERS, "one", [Part("only", [str(file)], is_compiled=False, workers=0)])
    assert run_tier.main(["one", "--scale", "0.5", "--", "--basetemp", str(tmp_path / "inner")]) == status
    assert capsys.readouterr().out.splitlines()[-1] == f"one: {totals}"


@pytest.mark.parametrize(("selection", "status"), [("test_first", 0), ("test_missing", 1)])
def test_a_selection_must_match_in_some_part_but_not_in_each(selection, status, tmp_path, monkeypatch):
    parts = []
    for name in ("first", "second"):
        (tmp_path / f"{name}.py").write_text(f"def test_{name}():\n    assert True\n")
        parts.append(Part(name, [str(tmp_path / f"{name}.py")], is_compiled=False, workers=0))
    monkeypatch.setitem(TIERS, "two", parts)
    assert run_tier.main(["two", "--", "-k", selection]) == status


def test_the_nightly_workflow_runs_every_part_of_the_long_tier():
    workflow = yaml.safe_load((ROOT / ".github/workflows/tests.yml").read_text())
    assert workflow["jobs"]["long"]["strategy"]["matrix"]["part"] == [part.name for part in LONG]
