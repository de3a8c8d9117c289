"""Keeps, for each znode, the number of its descendants and the total size of their data.

getAllChildrenNumber and quota statistics read these totals, so they need not walk the tree. A change to a znode costs
one addition for each of its ancestors. Only znodes with children have an entry. For example:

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
    """Keeps the descendant count and the descendants' data size for every znode that has children."""

    __slots__ = ("_totals",)

    def __init__(self) -> None:
        self._totals: Final[dict[str, _Totals]] = {}

    def add(self, parent_path: str, znode_count: int, data_bytes: int) -> None:
        """Updates the totals of `parent_path` and its ancestors after a change to a child of `parent_path`.

        `znode_count` is 1 for a create, -1 for a delete and 0 for a setData. `data_bytes` is the change in data size.
        """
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
