"""Lists the modules that mypyc compiles, and finds code that would fail only in the compiled build.

docs/build.md explains the three mistakes that are found here: a `Final` tuple of floats, a plain subclass of a compiled
class, and `isinstance` with a compiled abstract class in a plain module.
"""

from __future__ import annotations

import ast
import tomllib
from collections.abc import Collection, Mapping, Sequence

from hatch_mypyc.plugin import MypycBuildHook

from zkbridge.packaging.wheels import PACKAGES, ROOT


def hook_patterns(key: str) -> list[str]:
    """Returns the `include` or `exclude` patterns of the mypyc hook in pyproject.toml."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    patterns: list[str] = project["tool"]["hatch"]["build"]["targets"]["wheel"]["hooks"]["mypyc"][key]
    return patterns


def source_files() -> list[str]:
    """Returns the paths of all modules of both packages, relative to the repository."""
    return sorted(str(path.relative_to(ROOT)) for package in PACKAGES for path in (ROOT / package).rglob("*.py"))


def select(files: Sequence[str], include: Sequence[str], exclude: Sequence[str] = ()) -> list[str]:
    """Returns the files that hatch-mypyc would compile with these patterns. Uses the hook's own matching."""
    hook = MypycBuildHook(str(ROOT), {"include": list(include), "exclude": list(exclude)}, None, None, "", "wheel")
    return list(filter(hook.include_path, files))


def _module_name(file: str) -> str:
    return file.removesuffix(".py").removesuffix("/__init__").replace("/", ".")


def compiled_by_configuration() -> set[str]:
    """Returns the names of the modules that the compiled wheel compiles."""
    files = select(source_files(), hook_patterns("include"), hook_patterns("exclude"))
    return set(map(_module_name, files))


def compiled_packages(include: Sequence[str]) -> list[str]:
    """Returns the folders of the `include` patterns that have a wildcard, each with a trailing slash."""
    return [pattern.partition("*")[0].lstrip("/") for pattern in include if "*" in pattern]


def find_overlooked(files: Sequence[str], include: Sequence[str], exclude: Sequence[str]) -> list[str]:
    """Returns the files below a compiled package that match neither list of patterns."""
    packages = tuple(compiled_packages(include))
    listed = set(select(files, [*include, *exclude]))
    return [file for file in files if file.startswith(packages) and file not in listed]


def unit_suites() -> list[str]:
    """Returns the folders with the unit tests of the compiled packages."""
    suites = [f"tests/unit/{package}" for package in compiled_packages(hook_patterns("include"))]
    return [suite for suite in suites if any((ROOT / suite).rglob("test_*.py"))]


def find_unsafe_constants(source: str) -> list[str]:
    """Returns `line: name` for each `Final` of a module or class that may be a fixed-length tuple of only floats."""
    tree = ast.parse(source)
    fixed = {
        node.name for node in ast.walk(tree) if isinstance(node, ast.FunctionDef) and _is_fixed_tuple(node.returns)
    }
    bodies = [tree.body, *(node.body for node in ast.walk(tree) if isinstance(node, ast.ClassDef))]
    return [
        f"{statement.lineno}: {ast.unparse(statement.target)}"
        for body in bodies
        for statement in body
        if isinstance(statement, ast.AnnAssign) and statement.value is not None and _is_unsafe(statement, fixed)
    ]


def _is_unsafe(statement: ast.AnnAssign, fixed: set[str]) -> bool:
    annotation, value = statement.annotation, statement.value
    while isinstance(annotation, ast.Subscript):
        name = ast.unparse(annotation.value)
        if name not in ("Final", "ClassVar"):
            return _is_fixed_tuple(annotation) and value is not None and _may_be_floats(value)
        annotation = annotation.slice
    if ast.unparse(annotation) != "Final" or value is None:
        return False
    if isinstance(value, ast.Call):
        return ast.unparse(value.func) in fixed
    return isinstance(value, ast.Tuple) and _may_be_floats(value)


def _is_fixed_tuple(annotation: ast.expr | None) -> bool:
    if not isinstance(annotation, ast.Subscript) or ast.unparse(annotation.value) != "tuple":
        return False
    return "..." not in ast.unparse(annotation) and "float" in ast.unparse(annotation)


def _may_be_floats(value: ast.expr) -> bool:
    """Returns whether the expression may be a tuple of only floats. One integer or string rules that out."""
    if isinstance(value, ast.Tuple):
        return bool(value.elts) and all(_may_be_floats(part) for part in value.elts)
    if isinstance(value, ast.UnaryOp):
        return _may_be_floats(value.operand)
    if isinstance(value, ast.Constant):
        return isinstance(value.value, float)
    # The type of a name or an expression is unknown here, so the constant needs an annotation.
    return not isinstance(value, (ast.JoinedStr, ast.List, ast.Dict, ast.Set, ast.Lambda))


def syntax_trees() -> dict[str, ast.Module]:
    """Returns the syntax tree of every module of both packages, by module name."""
    return {_module_name(file): ast.parse((ROOT / file).read_text()) for file in source_files()}


def _imports(tree: ast.Module) -> dict[str, tuple[str, str]]:
    """Maps each name that a `from ... import` binds to the source module and the original name in that module."""
    return {
        alias.asname or alias.name: (node.module or "", alias.name)
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
    }


def find_closed_bases() -> list[str]:
    """Returns `module: class < base` for each compiled base that lacks a needed `allow_interpreted_subclasses`.

    A base needs that mypyc attribute if a subclass is not compiled, or if a subclass has the attribute too.
    """
    compiled = compiled_by_configuration()
    trees = syntax_trees()
    found: list[str] = []
    for name, tree in sorted(trees.items()):
        imports = _imports(tree)
        for node in ast.walk(tree):
            if not isinstance(node, ast.ClassDef) or (name in compiled and not _is_open(node)):
                continue
            for base in node.bases:
                module, base_name = imports.get(ast.unparse(base), (name, ast.unparse(base)))
                if module in compiled and _is_closed(base_name, trees[module]):
                    found.append(f"{name}: {node.name} < {base_name}")
    return found


def _is_open(node: ast.ClassDef) -> bool:
    return any("allow_interpreted_subclasses=True" in ast.unparse(decorator) for decorator in node.decorator_list)


def _is_closed(name: str, tree: ast.Module) -> bool:
    """Returns whether mypyc forbids uncompiled subclasses of this class. Exception classes always allow them."""
    classes = {node.name: node for node in ast.walk(tree) if isinstance(node, ast.ClassDef)}
    if name not in classes or _is_open(classes[name]):
        return False
    bases = [ast.unparse(base) for base in classes[name].bases]
    return not any(base.endswith(("Exception", "Error")) for base in bases)


def find_unsafe_type_checks(trees: Mapping[str, ast.Module], compiled: Collection[str]) -> list[str]:
    """Returns `module:line: class` for each `isinstance` or `issubclass` of a compiled ABC in an uncompiled module."""
    imports = {module: _imports(tree) for module, tree in trees.items()}
    bases = {
        (module, node.name): [ast.unparse(base) for base in node.bases]
        for module, tree in trees.items()
        for node in ast.walk(tree)
        if isinstance(node, ast.ClassDef)
    }

    def definition(module: str, name: str) -> tuple[str, str]:
        """Follows imports to the defining module, because class names are not unique."""
        source = imports.get(module, {}).get(name, (module, name))
        return source if source == (module, name) else definition(*source)

    def is_abstract(module: str, name: str) -> bool:
        return name == "ABC" or any(is_abstract(*definition(module, base)) for base in bases.get((module, name), ()))

    return [
        f"{module}:{node.lineno}: {tested.id}"
        for module, tree in sorted(trees.items())
        if module not in compiled
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and ast.unparse(node.func) in ("isinstance", "issubclass")
        for tested in ast.walk(node.args[1])
        if isinstance(tested, ast.Name)
        and (found := definition(module, tested.id))[0] in compiled
        and is_abstract(*found)
    ]
