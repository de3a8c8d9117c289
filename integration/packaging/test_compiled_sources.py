"""Checks the list of compiled modules, and finds code that would fail only when compiled. Compiles nothing."""

import ast

import pytest

from integration.packaging.compiled_modules import (
    compiled_by_configuration,
    find_closed_bases,
    find_overlooked,
    find_unsafe_constants,
    find_unsafe_type_checks,
    hook_patterns,
    select,
    source_files,
    syntax_trees,
)
from zkbridge.packaging.wheels import ROOT

# hatch-mypyc uses a pattern class that pathspec has deprecated.
pytestmark = pytest.mark.filterwarnings("ignore:GitWildMatchPattern:DeprecationWarning")


def test_every_include_pattern_selects_a_module() -> None:
    files, exclude = source_files(), hook_patterns("exclude")
    assert [pattern for pattern in hook_patterns("include") if not select(files, [pattern], exclude)] == []


def test_every_exclude_pattern_removes_an_included_module() -> None:
    included = select(source_files(), hook_patterns("include"))
    assert [pattern for pattern in hook_patterns("exclude") if not select(included, [pattern])] == []


def test_every_module_below_a_compiled_package_is_compiled_or_excluded() -> None:
    overlooked = find_overlooked(source_files(), hook_patterns("include"), hook_patterns("exclude"))
    assert overlooked == [], "write the package's pattern as /package/**/*.py"


def test_a_pattern_that_misses_a_subfolder_is_detected() -> None:
    files = ["a/one.py", "a/b/two.py", "c/three.py"]
    assert find_overlooked(files, ["/a/*.py"], []) == ["a/b/two.py"]
    assert find_overlooked(files, ["/a/*.py"], ["/a/b/"]) == []
    assert select(files, ["/a/**/*.py"]) == ["a/one.py", "a/b/two.py"]


def test_no_compiled_module_has_a_constant_that_reads_as_unset() -> None:
    found = {
        name: unsafe
        for name in sorted(compiled_by_configuration())
        if (unsafe := find_unsafe_constants((ROOT / name.replace(".", "/")).with_suffix(".py").read_text()))
    }
    assert found == {}, "annotate them: Final[tuple[float, ...]]"


@pytest.mark.parametrize(
    "source",
    [
        "A: Final = (0.1, 0.2)",
        "A: Final = (-0.1,)",
        "A: Final = ((0.1, 0.2), (0.3, 0.4))",
        "A: Final = (B, C)",
        "A: Final[tuple[float, float]] = (0.1, 0.2)",
        "class A:\n    B: Final = (0.1, 0.2)",
        "class A:\n    B: ClassVar[Final] = (0.1, 0.2)",
        "def pair() -> tuple[float, float]: ...\nA: Final = pair()",
    ],
)
def test_fixed_tuples_of_floats_are_found(source: str) -> None:
    """Compiled with mypyc 2.4.1, each of these constants raises an error as if it had never been set.

    `(B, C)` is reported too, because the types of its elements are unknown.
    """
    assert len(find_unsafe_constants(source)) == 1


@pytest.mark.parametrize(
    "source",
    [
        "A: Final[tuple[float, ...]] = (0.1, 0.2)",
        "A: Final = (1, 0.1)",
        "A: Final = (0.1, 'a')",
        "A: Final = 0.1",
        "A: Final = [0.1]",
        "A: Final = (1 << 63) - 1",
        "def bounds() -> tuple[float, ...]: ...\nA: Final = bounds()",
        "A: Final = ()",
    ],
)
def test_safe_constants_are_accepted(source: str) -> None:
    assert find_unsafe_constants(source) == []


HARMLESS_CHECK = "zkbridge.server.monitoring.four_letter:"
"""The one uncompiled module that may use `isinstance` with a compiled abstract class.

That check is true for every object that reaches it, and no other module checks the class of those objects. So the cache
that compiled abstract classes share always holds the right result.
"""


def test_plain_modules_do_not_use_isinstance_with_compiled_abstract_classes() -> None:
    """Compiled abstract classes share one `isinstance` cache.

    After `isinstance(x, A)` was false, `isinstance(x, B)` is false too, even if `x` is a `B`.
    """
    checks = find_unsafe_type_checks(syntax_trees(), compiled_by_configuration())
    assert [found for found in checks if not found.startswith(HARMLESS_CHECK)] == []


def test_a_type_check_is_traced_to_the_module_that_defines_the_class() -> None:
    sources = {
        "hot": "from abc import ABC\nclass Base(ABC): ...\nclass Number(Base): ...",
        "package": "from hot import Number",
        "user": "from package import Number as Alias\nisinstance(1, Alias)",
        "namesake": "from abc import ABC\nclass Number(ABC): ...\nisinstance(1, Number)",
    }
    trees = {module: ast.parse(source) for module, source in sources.items()}
    assert find_unsafe_type_checks(trees, {"hot"}) == ["user:2: Alias"]


def test_plain_python_inherits_only_from_compiled_classes_that_allow_it() -> None:
    assert find_closed_bases() == [], "decorate the base: @mypyc_attr(allow_interpreted_subclasses=True)"
