"""Every object gets what it needs when it is made, and changes its own fields: nobody sets them from outside."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

import zkbridge.server.app

SERVER = Path(zkbridge.server.app.__file__).parent


def _assigned_to_others(path: Path) -> list[str]:
    """The targets like `other.name = …` of a file, but those of `self`."""
    found = []
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Assign):
            targets = node.targets
        elif isinstance(node, ast.AnnAssign | ast.AugAssign):
            targets = [node.target]
        else:
            continue
        for target in targets:
            for part in target.elts if isinstance(target, ast.Tuple) else [target]:
                if isinstance(part, ast.Attribute) and ast.unparse(part.value) != "self":
                    found.append(f"{path.name}:{part.lineno} {ast.unparse(part)}")
    return found


# The planner's context is made anew for each batch of requests by whoever plans (plan.PlanContext says so), and sums of
# the server are added to where they arise.
ALLOWED = ("context.", "self._statistics.")


@pytest.mark.parametrize("path", sorted(SERVER.rglob("*.py")), ids=lambda path: path.name)
def test_no_attribute_of_another_object_is_set(path: Path) -> None:
    assert [line for line in _assigned_to_others(path) if not line.split()[1].startswith(ALLOWED)] == []


def test_a_file_that_does_it_is_found(tmp_path: Path) -> None:
    path = tmp_path / "wired.py"
    path.write_text("def wire(a, b):\n    a.audience = b\n")
    assert _assigned_to_others(path) == ["wired.py:2 a.audience"]
