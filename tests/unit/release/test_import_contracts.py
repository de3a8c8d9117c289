"""The import contracts in pyproject.toml stay complete when modules move. `lint-imports` checks the imports."""

import subprocess
import sys
import tomllib

import pytest

from zkbridge.packaging.wheels import PACKAGES, ROOT, TOOLS

CONTRACTS = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]["contracts"]


def named_modules(contract):
    """Yields every module name and module pattern in the contract."""
    for key in ("source_modules", "forbidden_modules", "modules", "ancestors", "containers"):
        yield from contract.get(key, ())
    for edge in contract.get("ignored_imports", ()):
        yield from edge.split(" -> ")
    for layer in contract.get("layers", ()):
        for name in layer.replace("|", " ").replace(":", " ").split():
            yield from [f"{container}.{name}" for container in contract.get("containers", ())] or [name]


def exists(name):
    path = name.replace(".", "/")
    return any(ROOT.glob(f"{path}/__init__.py")) or any(ROOT.glob(f"{path.replace('**', '**/*')}.py"))


@pytest.mark.parametrize("contract", CONTRACTS, ids=lambda contract: contract["name"])
def test_every_module_that_a_contract_names_exists(contract):
    """import-linter does not report a missing module that a contract lists as forbidden or as an optional layer."""
    ours = [name for name in named_modules(contract) if name.partition(".")[0] in PACKAGES]
    assert ours
    assert [name for name in ours if not exists(name)] == []


def test_a_missing_module_is_detected():
    assert not any(map(exists, ("zkbridge.missing", "zkbridge.missing.*", "zkbridge.(tree)", "zkbridge.**.missing")))


@pytest.mark.parametrize("contract", CONTRACTS, ids=lambda contract: contract["name"])
def test_unused_exceptions_and_unlisted_modules_fail_the_linter(contract):
    assert contract.get("unmatched_ignored_imports_alerting", "error") == "error"
    assert contract["type"] != "layers" or contract.get("exhaustive")


def test_the_build_tools_import_only_the_standard_library():
    """`make run` starts the build tools before anything is installed. `compile_hook` is exempt: hatchling loads it."""
    names = [f"zkbridge.packaging.{path.stem}" for path in TOOLS.glob("[a-z]*.py") if path.stem != "compile_hook"]
    subprocess.run([sys.executable, "-S", "-E", "-c", f"import {', '.join(names)}"], cwd=ROOT, check=True)
