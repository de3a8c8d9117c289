"""Each object gets its dependencies in its constructor, and no other object assigns its fields."""

from __future__ import annotations

import ast
from pathlib import Path

import pytest

import zkbridge.server.app

SERVER = Path(zkbridge.server.app.__file__).parent


def _assigned_to_others(path: Path) -> list[str]:
    """Returns the file's assignments of the form `other.name = …`, where `other` is not `self`."""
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


# The caller of a planner updates the plan context for each request (see plan.PlanContext), and the server's counters
# are incremented where their events occur.
ALLOWED = ("context.", "self._statistics.")


@pytest.mark.parametrize("path", sorted(SERVER.rglob("*.py")), ids=lambda path: path.name)
def test_no_attribute_of_another_object_is_set(path: Path) -> None:
    assert [line for line in _assigned_to_others(path) if not line.split()[1].startswith(ALLOWED)] == []


def test_the_check_finds_an_assignment_to_another_object(tmp_path: Path) -> None:
    path = tmp_path / "wired.py"
    path.write_text("def wire(a, b):\n    a.listener = b\n")
    assert _assigned_to_others(path) == ["wired.py:2 a.listener"]
