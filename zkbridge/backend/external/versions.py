"""Decides which etcd releases have watches that are reliable enough for zkbridge to run on them.

One watch keeps the server's in-memory tree current, and ZooKeeper's `sync` relies on the watch's progress
notifications. The relevant fixes, from etcd's changelogs:

    3.4.25, 3.5.8            a requested progress notification no longer overtakes events
    3.4.31, 3.5.13           a watch without events gets progress notifications; no events are lost after a compaction
    3.4.38, 3.5.22, 3.6.2    a watch on a future revision no longer returns older events or notifications
"""

import re
from typing import Final

_VERSION: Final = re.compile(r"v?(\d{1,9})\.(\d{1,9})\.(\d{1,9})(-[^+\s]+)?(\+\S+)?")
_MINIMUM: Final = {(3, 4): "3.4.31", (3, 5): "3.5.13", (3, 6): "3.6.0-rc.0"}
"""The oldest supported etcd version of each release line.

Builds named 3.6.0-alpha.0 or 3.6.0-pre are excluded, because they may lack the required fixes to watches.
"""
_RECOMMENDED: Final = {(3, 4): "3.4.38", (3, 5): "3.5.22", (3, 6): "3.6.2"}
_OLDEST_LINE: Final = min(_MINIMUM)
_EARLY, _CANDIDATE, _RELEASE = range(3)


def refusal_of(version: str) -> str:
    """Returns why an etcd server of this version must not be used, or an empty string if it is supported."""
    order = _order_of(version)
    if order is None:
        return f"it reports the version {version[:40]!r}, which is not one of etcd; the minimum is 3.4.31 or 3.5.13"
    minimum = _MINIMUM.get(max(order[:2], _OLDEST_LINE))
    if not _is_below(order, minimum):
        return ""
    return (
        f"etcd {version} is too old, the minimum is {minimum}: its watches can lose events or report progress ahead of "
        "them, so a server would miss acknowledged writes; upgrade etcd"
    )


def warning_of(version: str) -> str:
    """Returns a warning if a supported etcd version has a known watch bug, or else an empty string."""
    order = _order_of(version)
    if order is None or not _is_below(order, recommended := _RECOMMENDED.get(order[:2])):
        return ""
    return (
        f"etcd {version} is older than the recommended {recommended}: a watch that resumes on a member which lags "
        "behind can return old events or progress; upgrade etcd"
    )


def _is_below(order: tuple[int, int, int, int], bound: str | None) -> bool:
    least = None if bound is None else _order_of(bound)
    return least is not None and order < least


def _order_of(version: str) -> tuple[int, int, int, int] | None:
    """Returns a sort key for a version, or None if it is malformed. A pre-release sorts before its release."""
    found = _VERSION.fullmatch(version)
    if found is None:
        return None
    stage = _RELEASE if not found[4] else _CANDIDATE if found[4].startswith("-rc") else _EARLY
    return int(found[1]), int(found[2]), int(found[3]), stage
