"""ZooKeeper's quotas: parses limits and usage statistics, and checks creates and setData requests against them.

A client sets a quota by creating `/zookeeper/quota<path>/zookeeper_limits` and its sibling `zookeeper_stats`. The
server then keeps the znode count and the bytes of the subtree at `<path>` in the stats znode. Both znodes hold text:

    limits   count=-1,bytes=-1=;byteHardLimit=100;countHardLimit=-1      -1 or absent: no limit
    stats    count=4,bytes=59

A change counts toward the nearest quota at or above the changed path. The server updates the stats in memory and
recomputes them at each start. An update writes no etcd key, changes neither version nor mzxid, and fires no watch.

Limits are checked only with `enforceQuota`. The check uses the committed tree, which excludes writes in flight and
earlier operations of the same multi. A hard limit rejects the write. A soft limit logs a warning.

Unparsable stats are recomputed at the next change, and limits on the root are ignored. ZooKeeper crashes in both cases.

Source: ZooKeeper StatsTrack, Quotas, DataTree (updateQuotaStat, getCounts, setupQuota), ZooKeeperServer.checkQuota.
"""

import re
from typing import Final, final

from zkbridge.errors import MARSHALLING_ERROR, OK, QUOTA_EXCEEDED
from zkbridge.tree.paths import ancestors_of_lengths
from zkbridge.tree.znode import Znode

QUOTA_PATH: Final = "/zookeeper/quota"
QUOTA_PREFIX: Final = "/zookeeper/quota/"
LIMITS_NAME: Final = "zookeeper_limits"
STATS_NAME: Final = "zookeeper_stats"

COUNT: Final = "count"
BYTES: Final = "bytes"
COUNT_HARD: Final = "countHardLimit"
BYTES_HARD: Final = "byteHardLimit"

NO_LIMIT: Final = -1

WARNINGS_MAX: Final = 100
"""The most quota warnings that wait to be logged. Warnings about further paths are dropped."""

NAMESPACES_MAX: Final = 10_000
"""The most top-level znodes that get a counter of quota violations.

Without a limit, clients could create any number of counters.
"""

FIGURES_BYTES_MAX: Final = 1024
"""The most data that a quota's limits or stats znode may hold. Longer data counts as unparsable.

The bound exists because every write under a quota parses both znodes. zkCli writes at most 130 bytes.
"""

_SEPARATORS: Final = re.compile("[,;]+")
_LONG: Final = re.compile(r"[+-]?\d{1,40}")
_INT64_MAX: Final = 2**63 - 1


def parse_figures(data: bytes | None) -> dict[str, int] | None:
    """Parses the `name=number` pairs in the data of a quota's limits or stats znode.

    Returns None for malformed data, on which ZooKeeper's StatsTrack throws an exception.
    """
    if data is None or len(data) > FIGURES_BYTES_MAX:
        return None
    figures: dict[str, int] = {}
    text = data.decode("utf-8", "replace")
    if text == "":
        return figures
    pairs = _SEPARATORS.split(text)
    while pairs and pairs[-1] == "":
        pairs.pop()
    for pair in pairs:
        # Java's split drops empty parts at the end, so "count=" has only one part.
        parts = pair.rstrip("=").split("=")
        if len(parts) < 2:
            return None
        number = parts[1]
        if number == "":
            figures[parts[0]] = NO_LIMIT
        elif _LONG.fullmatch(number) is None or not -_INT64_MAX - 1 <= int(number) <= _INT64_MAX:
            return None
        else:
            figures[parts[0]] = int(number)
    return figures


def encode_figures(figures: dict[str, int]) -> bytes:
    """Encodes the data of a quota's limits or stats znode, as ZooKeeper's StatsTrack.toString does.

    Examples are `count=4,bytes=59` and `count=-1,bytes=-1=;byteHardLimit=100`.
    """
    text = f"count={figures.get(COUNT, NO_LIMIT)},bytes={figures.get(BYTES, NO_LIMIT)}"
    others = sorted([name for name in figures if name not in (COUNT, BYTES)])
    if others:
        # The extra "=" makes old parsers skip the remaining pairs.
        text += "=" + "".join([f";{name}={figures[name]}" for name in others])
    return text.encode()


def namespace_of(path: str) -> str:
    """Returns the first component of a path."""
    return path.split("/", 2)[1]


@final
class QuotaWarning:
    """A quota violation that is waiting to be logged.

    `figure` is the limited quantity, "count" or "bytes". `value` is that quantity after the offending write. `times`
    counts the violations since the last log entry.
    """

    __slots__ = ("figure", "is_hard", "limit", "path", "times", "value")

    def __init__(self, path: str, figure: str, value: int, limit: int, is_hard: bool) -> None:
        self.path: Final = path
        self.figure: Final = figure
        self.value: Final = value
        self.limit: Final = limit
        self.is_hard: Final = is_hard
        self.times = 1


@final
class Quotas:
    """Tracks which paths have quota limits, and the violations of those limits."""

    __slots__ = ("_lengths", "_warnings", "exceeded", "limited")

    def __init__(self) -> None:
        self.limited: Final[set[str]] = set()
        self._lengths: Final[set[int]] = set()
        """The string lengths of all paths that have or had a quota.

        To find a znode's quota, only the ancestor paths of these lengths need to be looked up.
        """
        self.exceeded: Final[dict[str, int]] = {}
        """The number of rejected writes per top-level znode (mntr's quota_exceeded_error_per_namespace)."""
        self._warnings: dict[tuple[str, str], QuotaWarning] = {}

    def znode_created(self, path: str) -> None:
        """Registers a quota if `path`, a new znode below /zookeeper/quota, is a `zookeeper_limits` znode.

        A quota on the root is ignored.
        """
        if path.endswith("/" + LIMITS_NAME):
            limited = path[len(QUOTA_PATH) : -len(LIMITS_NAME) - 1]
            if limited != "":
                self.limited.add(limited)
                self._lengths.add(len(limited))

    def znode_deleted(self, path: str) -> None:
        """Removes a quota if `path`, a deleted znode below /zookeeper/quota, was a `zookeeper_limits` znode."""
        if path.endswith("/" + LIMITS_NAME):
            self.limited.discard(path[len(QUOTA_PATH) : -len(LIMITS_NAME) - 1])

    def covering_path(self, path: str) -> str:
        """Returns the nearest path at or above `path` that has a quota, or "" if there is none.

        Source: ZooKeeper DataTree.getMaxPrefixWithQuota.
        """
        for ancestor in ancestors_of_lengths(path, self._lengths):
            if ancestor in self.limited:
                return ancestor
        return ""

    def check(
        self,
        over: str,
        namespace: str,
        limits: bytes | None,
        stats: bytes | None,
        has_stats: bool,
        added: int,
        added_bytes: int,
    ) -> int:
        """Checks whether a write that adds `added` znodes and `added_bytes` bytes exceeds a quota.

        - `over` is the path that has the quota.
        - `namespace` is the top-level znode under which a rejected write is counted.
        - `limits` and `stats` are the data of the quota's `zookeeper_limits` and `zookeeper_stats` znodes.
        - `has_stats` is False if `zookeeper_stats` does not exist. No limit is then enforced.

        Returns OK or QUOTA_EXCEEDED. As in ZooKeeper, unparsable data gives MARSHALLING_ERROR.
        """
        wanted = parse_figures(limits)
        if wanted is None:
            return MARSHALLING_ERROR
        count_limit, is_count_hard = _limit_of(wanted, COUNT, COUNT_HARD)
        bytes_limit, is_bytes_hard = _limit_of(wanted, BYTES, BYTES_HARD)
        checks_count = added != 0 and count_limit > NO_LIMIT
        checks_bytes = added_bytes != 0 and bytes_limit > NO_LIMIT
        if not has_stats or not (checks_count or checks_bytes):
            return OK
        current = parse_figures(stats)
        if current is None:
            return MARSHALLING_ERROR
        if checks_count:
            count = current.get(COUNT, NO_LIMIT) + added
            if count > count_limit and self._exceeded(over, namespace, COUNT, count, count_limit, is_count_hard):
                return QUOTA_EXCEEDED
        if checks_bytes:
            size = current.get(BYTES, NO_LIMIT) + added_bytes
            if size > bytes_limit and self._exceeded(over, namespace, BYTES, size, bytes_limit, is_bytes_hard):
                return QUOTA_EXCEEDED
        return OK

    def _exceeded(self, over: str, namespace: str, figure: str, value: int, limit: int, is_hard: bool) -> bool:
        warnings = self._warnings
        previous = warnings.get((over, figure))
        times = 1 if previous is None else previous.times + 1
        if previous is not None or len(warnings) < WARNINGS_MAX:
            warning = QuotaWarning(over, figure, value, limit, is_hard)
            warning.times = times
            warnings[(over, figure)] = warning
        if is_hard and (namespace in self.exceeded or len(self.exceeded) < NAMESPACES_MAX):
            self.exceeded[namespace] = self.exceeded.get(namespace, 0) + 1
        return is_hard

    def take_warnings(self) -> list[QuotaWarning]:
        """Returns and clears the warnings that are not logged yet: the latest one for each path and limit."""
        warnings = self._warnings
        if not warnings:
            return []
        self._warnings = {}
        return list(warnings.values())


def _limit_of(figures: dict[str, int], soft: str, hard: str) -> tuple[int, bool]:
    """Returns the limit in force and whether it is hard. A hard limit takes precedence over a soft one."""
    limit = figures.get(hard, NO_LIMIT)
    if limit > NO_LIMIT:
        return limit, True
    return figures.get(soft, NO_LIMIT), False


def namespace_figures(znodes: dict[str, Znode]) -> dict[str, tuple[int, int, int, int]]:
    """Returns (count limit, bytes limit, count, bytes) per top-level znode, for mntr's quota_*_per_namespace.

    Each number is the sum over all quotas below that znode. The limit of one quota is its hard limit if set, else its
    soft limit, else -1.

    Source: ZooKeeper QuotaMetricsUtils. Unlike ZooKeeper, this function skips a `zookeeper_limits` or `zookeeper_stats`
    znode that has children or unparsable data.
    """
    found: dict[str, tuple[int, int, int, int]] = {}
    paths = [QUOTA_PATH]
    while paths:
        path = paths.pop()
        znode = znodes[path]
        if znode.children is not None:
            paths.extend([f"{path}/{name}" for name in znode.children])
            continue
        is_limits = path.endswith("/" + LIMITS_NAME)
        namespace = namespace_of(path[len(QUOTA_PATH) :]) if is_limits or path.endswith("/" + STATS_NAME) else ""
        figures = parse_figures(znode.data)
        if namespace in ("", LIMITS_NAME, STATS_NAME) or figures is None:
            continue
        count_limit, bytes_limit, count, size = found.get(namespace, (0, 0, 0, 0))
        if is_limits:
            count_limit += _limit_of(figures, COUNT, COUNT_HARD)[0]
            bytes_limit += _limit_of(figures, BYTES, BYTES_HARD)[0]
        else:
            count += figures.get(COUNT, NO_LIMIT)
            size += figures.get(BYTES, NO_LIMIT)
        found[namespace] = (count_limit, bytes_limit, count, size)
    return found
