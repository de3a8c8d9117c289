"""The number of descendants of each znode and the bytes of their data, updated with every change.

getAllChildrenNumber and a quota's statistics read them, so neither walks the tree. A change costs one addition for each
ancestor, and only znodes with children have an entry.

    /a (3 bytes), /a/b (5 bytes), /a/b/c (7 bytes)      /a: 2 descendants, 12 bytes      /a/b: 1 descendant, 7 bytes
"""

from __future__ import annotations

from typing import Final, final

from zkbridge.tree.paths import parent_of


@final
class _Totals:
    """The descendant count and data size of one znode. `above` links to the totals of its parent."""

    __slots__ = ("above", "data_bytes", "znode_count")

    def __init__(self, above: _Totals | None) -> None:
        self.above: Final = above
        self.znode_count = 0
        self.data_bytes = 0


@final
class Subtrees:
    """Keeps the descendant count and data size of every znode that has children. The replica owns it."""

    __slots__ = ("_totals",)

    def __init__(self) -> None:
        self._totals: Final[dict[str, _Totals]] = {}

    def add(self, parent_path: str, znode_count: int, data_bytes: int) -> None:
        """Records that a child of `parent_path` was created (count 1), deleted (-1) or changed in size (0)."""
        totals = self._totals.get(parent_path)
        if totals is None:
            above = None if parent_path == "/" else self._totals[parent_of(parent_path)]
            totals = self._totals[parent_path] = _Totals(above)
        if totals.znode_count + znode_count == 0:
            del self._totals[parent_path]
        ancestor: _Totals | None = totals
        while ancestor is not None:
            ancestor.znode_count += znode_count
            ancestor.data_bytes += data_bytes
            ancestor = ancestor.above

    def below(self, path: str) -> tuple[int, int]:
        """Returns the number of descendants of `path` and the total bytes of their data."""
        totals = self._totals.get(path)
        return (0, 0) if totals is None else (totals.znode_count, totals.data_bytes)

    def clear(self) -> None:
        self._totals.clear()
