"""Validates and splits znode paths. Source: ZooKeeper PathUtils.validatePath; docs/zookeeper-protocol.md#paths."""

import re
from typing import Final

_ILLEGAL: Final = re.compile(
    # C0 controls with NUL; DEL and C1 controls; surrogates and the private-use area; the last 16 of the first plane.
    r"[\x00-\x1f\x7f-\x9f\ud800-\uf8ff\ufff0-\uffff\U00010000-\U0010ffff]"
    # An empty, "." or ".." component, and with it a trailing slash.
    "|/(?:/|\\.{1,2}(?:/|\\Z)|\\Z)"
)

# Nearly all paths match this pattern, which is twice as fast as searching for illegal characters.
_PLAIN: Final = re.compile(r"(?:/[\w:@=+,-][\w.:@=+,-]*+)++", re.ASCII)

CONFIG_PATH: Final = "/zookeeper/config"

SYSTEM_PATHS: Final = frozenset(("/", "/zookeeper", "/zookeeper/quota", CONFIG_PATH))
"""The znodes that exist from the start and cannot be deleted. Source: ZooKeeper DataTree.isSpecialPath."""


def parent_of(path: str) -> str:
    """Returns the parent's path. For the root it returns the root."""
    return path[: path.rfind("/")] or "/"


def ancestors_of_lengths(path: str, lengths: set[int]) -> list[str]:
    """Returns those of `path` and its ancestors whose string length is in `lengths`, deepest first.

    Filtering by length avoids building every ancestor string, which takes quadratic time for a deep path.
    """
    found: list[str] = []
    end = len(path)
    while end > 1:
        if end in lengths:
            found.append(path[:end])
        end = path.rfind("/", 0, end)
    if 1 in lengths:
        found.append("/")
    return found


def is_valid_path(path: str | None) -> bool:
    """Returns True if the path is well-formed, as create, setData, setACL and check require."""
    if path is None:
        return False
    if _PLAIN.fullmatch(path) is not None:
        return True
    if path == "" or path[0] != "/":
        return False
    return _ILLEGAL.search(path) is None or path == "/"
