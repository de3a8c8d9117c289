"""The server-wide counters behind `srvr`, `stat`, `mntr` and Prometheus. Hot paths update them directly."""

from typing import Final, final

from mypy_extensions import i64

from zkbridge.summary import KEPT_FOR_PERCENTILES, Summary
from zkbridge.tree.changes import Change, DataSet, ZnodeCreated, ZnodeDeleted

NOT_MEASURED: Final = -1

NAMESPACES_MAX: Final = 1000
"""The most top-level znodes that get their own statistics.

Clients can create any number of top-level znodes, so the rest are counted together as `OTHER_NAMESPACES`. ZooKeeper has
no such limit.
"""
NO_PREFIX: Final = "no path begins so"
OTHER_NAMESPACES: Final = "zkbridge_others"
STAT_BYTES: Final = 68
LENGTH_BYTES: Final = 4


@final
class ResponseSizes:
    """Statistics on the sizes of replies and watch events, without length prefixes, as in ZooKeeper's BufferStats.

    `last`, `lowest` and `highest` are -1 until the first reply or event is sent.
    """

    __slots__ = ("highest", "last", "lowest", "total")

    def __init__(self) -> None:
        self.last = NOT_MEASURED
        self.lowest = NOT_MEASURED
        self.highest = NOT_MEASURED
        self.total = 0
        """The sum of all sizes since the server started. `reset` does not clear the sum."""

    def record_frames(self, frames: list[bytes]) -> None:
        """Records the sizes of outgoing replies and watch events. Each frame includes its length prefix."""
        # Most frames are as long as the previous one, and change neither bound.
        last: i64 = self.last + LENGTH_BYTES
        total: i64 = 0
        for frame in frames:
            size: i64 = len(frame)
            total += size
            if size != last:
                last = size
                self._record_size(size - LENGTH_BYTES)
        self.total += total - LENGTH_BYTES * len(frames)

    def _record_size(self, size: int) -> None:
        self.last = size
        if size > self.highest:
            self.highest = size
        if size < self.lowest or self.lowest < 0:
            self.lowest = size

    def reset(self) -> None:
        self.last = NOT_MEASURED
        self.lowest = NOT_MEASURED
        self.highest = NOT_MEASURED


@final
class Namespaces:
    """Counts the bytes of reads or writes by top-level znode. Source: ZooKeeper DataTree.updateReadStat."""

    __slots__ = ("_last", "_last_path", "_last_prefix", "summaries")

    def __init__(self) -> None:
        self.summaries: Final[dict[str, Summary]] = {}
        # Consecutive operations mostly have the same namespace, so the last one is cached.
        self._last_path = NO_PREFIX
        self._last_prefix = NO_PREFIX
        self._last = Summary()

    def record(self, path: str, size: int) -> None:
        """Counts a read or write of `size` bytes for the top-level znode of `path`. The root is not counted."""
        if path == self._last_path:
            self._last.observe(size + len(path))
            return
        if path.startswith(self._last_prefix):
            self._last_path = path
            self._last.observe(size + len(path))
            return
        end = path.find("/", 1)
        name = path[1:] if end < 0 else path[1:end]
        summary = self.summaries.get(name)
        if summary is None:
            if not name:
                return
            summary = self._add(name)
        summary.observe(size + len(path))
        self._last_path = path
        self._last_prefix = path + "/" if end < 0 else path[: end + 1]
        self._last = summary

    def _add(self, name: str) -> Summary:
        summaries = self.summaries
        if len(summaries) >= NAMESPACES_MAX:
            name = OTHER_NAMESPACES
            if name in summaries:
                return summaries[name]
        summary = summaries[name] = Summary()
        return summary

    def reset(self) -> None:
        """Sets the counts to zero but keeps the entry of each top-level znode, as ZooKeeper does."""
        for summary in self.summaries.values():
            summary.reset()


@final
class ServerStatistics:
    """The counters and summaries of one server.

    A latency is the time in milliseconds from reading a request to queueing its reply. Counters that are exported to
    Prometheus never decrease, not even on `srst`. For these, `mntr` shows the increase since the last `srst`.
    """

    __slots__ = (
        "connection_request_count",
        "connections_refused_count",
        "handshakes_exceeded_count",
        "handshakes_failed_count",
        "load_ms",
        "pauses_ms",
        "plain_local_count",
        "plain_remote_count",
        "read_latency_ms",
        "reads",
        "received_bytes",
        "received_count",
        "response_sizes",
        "sent_count",
        "sessionless_expired_count",
        "started_ms",
        "update_latency_ms",
        "writes",
    )

    def __init__(self, started_ms: int) -> None:
        self.started_ms = started_ms
        self.connections_refused_count = 0
        self.connection_request_count = 0
        self.sessionless_expired_count = 0
        # TLS handshakes, and plaintext connections to a server that also serves TLS.
        self.handshakes_failed_count = 0
        self.handshakes_exceeded_count = 0
        self.plain_local_count = 0
        self.plain_remote_count = 0
        # Covers closed connections only. Each open connection has its own count.
        self.received_bytes = 0
        # Packets since the last `srst`. `sent_count` omits the open connections' counts, so it may be negative.
        self.received_count = 0
        self.sent_count = 0
        self.update_latency_ms: Final = Summary(KEPT_FOR_PERCENTILES)
        self.read_latency_ms: Final = Summary(KEPT_FOR_PERCENTILES)
        self.pauses_ms: Final = Summary(KEPT_FOR_PERCENTILES)
        """The event loop's delay in running a timer, sampled twice a second."""
        self.load_ms: Final = Summary()
        """The time that loading the tree took at startup."""
        self.response_sizes: Final = ResponseSizes()
        self.reads: Final = Namespaces()
        self.writes: Final = Namespaces()

    def record_changes(self, changes: list[Change]) -> None:
        """Adds one revision's changes to the write statistics of their top-level znodes."""
        writes = self.writes
        for change in changes:
            if isinstance(change, DataSet):
                data = change.data
                writes.record(change.path, 0 if data is None else len(data))
            elif isinstance(change, ZnodeCreated):
                content = change.data
                writes.record(change.path, 0 if content is None else len(content))
            elif isinstance(change, ZnodeDeleted):
                writes.record(change.path, 0)

    def reset(self, sent_by_open: int) -> None:
        """Resets the statistics for `srst`.

        `sent_by_open` is the number of packets sent so far on the connections that are still open. Those connections
        keep their own counts, so this number is subtracted to make the server's total 0.
        """
        self.received_count = 0
        self.sent_count = -sent_by_open
        for summary in (self.update_latency_ms, self.read_latency_ms, self.pauses_ms, self.load_ms):
            summary.reset()
        self.response_sizes.reset()
        self.reads.reset()
        self.writes.reset()

    # Latencies of reads and writes together

    @property
    def latency_average_ms(self) -> float:
        reads, updates = self.read_latency_ms, self.update_latency_ms
        count = reads.count_since_reset + updates.count_since_reset
        return (reads.total_since_reset + updates.total_since_reset) / count if count else 0.0

    @property
    def latency_min_ms(self) -> int:
        reads, updates = self.read_latency_ms, self.update_latency_ms
        if not reads.count_since_reset:
            return updates.lowest
        return min(reads.lowest, updates.lowest) if updates.count_since_reset else reads.lowest

    @property
    def latency_max_ms(self) -> int:
        return max(self.read_latency_ms.highest, self.update_latency_ms.highest)
