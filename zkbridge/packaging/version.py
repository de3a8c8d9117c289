"""Computes the package version from git, so that every commit has a higher version than its ancestors.

    0.2.0                                the commit with the tag v0.2.0
    0.2.0.post20270105093000             a later commit, with its date in UTC
    0.2.0.post20270105093000+compiled    the compiled wheel of that commit

The version consists of the `__version__` in the sources and the commit's date. setuptools-scm is not used because it
needs the tags and the commit count, which shallow clones and source archives lack.

`python3 zkbridge/packaging/version.py` prints the version. Hatchling loads this file by its path.
"""

import os
import re
import subprocess
import sys
import time
from email.parser import HeaderParser
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
VERSION_VARIABLE = "ZKBRIDGE_BUILD_VERSION"
"""The environment variable that overrides the computed package version."""
COMPILE_VARIABLE = "HATCH_BUILD_HOOK_ENABLE_MYPYC"
RELEASE_FILE = "zkbridge/__init__.py"
ARCHIVE_FILE = "zkbridge/packaging/archive_date.txt"
"""The file into which `git archive` writes the commit's date, as configured in .gitattributes."""
_NUMBER = r"(0|[1-9]\d*)"
_NORMAL_FORM = rf"{_NUMBER}(\.{_NUMBER})*((a|b|rc){_NUMBER})?(\.post{_NUMBER})?(\.dev{_NUMBER})?(\+[a-z\d.]+)?"

Release = tuple[int, ...]


def build_version(root: Path = ROOT, *, is_compiled: bool = False) -> str:
    """Returns the version for a wheel or an sdist that is built from the source directory `root`."""
    if given := os.environ.get(VERSION_VARIABLE):
        if not re.fullmatch(_NORMAL_FORM, given):
            raise SystemExit(f"zkbridge: {VERSION_VARIABLE} must be a version like 1.2.3 or 1.2.3.post4, got {given!r}")
        return given
    # pip keeps what is installed if a wheel has the same version, so the compiled wheel needs a higher one.
    return _source_version(root) + ("+compiled" if is_compiled else "")


def hatch_version() -> str:
    """Returns the version for the package that hatchling is currently building."""
    return build_version(is_compiled=os.environ.get(COMPILE_VARIABLE) in ("1", "true"))


def declared_release(source: str) -> Release:
    """Parses the `__version__` line of a module's source text into numbers. Returns () if there is no such line."""
    found = re.search(r'^__version__ = "([\d.]+)"$', source, re.MULTILINE)
    return _parse(found[1]) if found else ()


def tagged_release(root: Path, selection: str = "--merged") -> Release:
    """Returns the highest version that has a `vX.Y.Z` git tag, or () if there is no such tag.

    With `--merged`, the tags of HEAD and its ancestors count. With `--points-at`, only the tags of HEAD count.
    """
    tags = _git(root, "tag", selection, "HEAD").split()
    return max((_parse(tag[1:]) for tag in tags if re.fullmatch(r"v\d+\.\d+\.\d+", tag)), default=())


def _source_version(root: Path) -> str:
    if (root / "PKG-INFO").exists():
        return str(HeaderParser().parsestr((root / "PKG-INFO").read_text(encoding="utf-8"))["Version"])
    release = max(declared_release((root / RELEASE_FILE).read_text(encoding="utf-8")), tagged_release(root))
    name = ".".join(map(str, release))
    if _is_first_commit_of(root, release):
        return name
    date_s = _commit_date_s(root) or _archive_date_s(root)
    if date_s is None:
        print(
            f"zkbridge: git finds no commit in {root}, so the version is {name}.post0; "
            f"build in a clone or set {VERSION_VARIABLE} for a version that upgrades",
            file=sys.stderr,
        )
        return f"{name}.post0"
    return f"{name}.post{time.strftime('%Y%m%d%H%M%S', time.gmtime(date_s))}"


def _is_first_commit_of(root: Path, release: Release) -> bool:
    """Returns True if HEAD has the git tag of `release` and is also the commit that raised `__version__` to it.

    Only such a commit gets the plain version X.Y.Z. Otherwise an ancestor could have the higher version X.Y.Z.postN.
    """
    if tagged_release(root, "--points-at") != release:
        return False
    return declared_release(_git(root, "cat-file", "blob", f"HEAD^:{RELEASE_FILE}")) < release


def _commit_date_s(root: Path) -> int | None:
    """Returns HEAD's commit date in Unix seconds, adjusted so that each commit is later than its parents.

    The date is part of the package version, which must grow with every commit. Raw dates do not always grow: a rebase
    gives many commits the same date, and a clock can be wrong.
    """
    dates_s: dict[str, int] = {}
    for line in _git(root, "rev-list", "--timestamp", "--parents", "--topo-order", "--reverse", "HEAD").splitlines():
        date_s, commit, *parents = line.split()
        dates_s[commit] = max([int(date_s), *(dates_s[parent] + 1 for parent in parents)])
    return max(dates_s.values(), default=None)


def _archive_date_s(root: Path) -> int | None:
    text = (root / ARCHIVE_FILE).read_text(encoding="utf-8").strip()
    return int(text) if text.isdigit() else None


def _parse(release: str) -> Release:
    return tuple(int(part) for part in release.split("."))


def _git(root: Path, *arguments: str) -> str:
    """Runs git and returns its output. Returns "" if git is not installed or the command fails."""
    # With --git-dir, git does not search the parent directories and accepts a checkout that another user owns.
    command = ["git", f"--git-dir={root / '.git'}", *arguments]
    try:
        done = subprocess.run(command, capture_output=True, encoding="utf-8", errors="replace", check=False)
    except FileNotFoundError:
        return ""
    return done.stdout if done.returncode == 0 else ""


if __name__ == "__main__":
    print(build_version())
