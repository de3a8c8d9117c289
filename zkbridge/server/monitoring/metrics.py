"""Collects ZooKeeper's metrics and zkbridge's own metrics on demand.

The counters are never reset, because a Prometheus counter must not decrease. For `mntr`, this module subtracts the
value that each counter had at the last `srst`.
"""

from __future__ import annotations

import gc
from typing import Final, final

from etcdcore import prometheus
from etcdcore.process_metrics import process_families
from zkbridge import __version__
from zkbridge.backend.interface import Backend
from zkbridge.build import is_compiled
from zkbridge.commit.committer import Committer
from zkbridge.protocol.four_letter import ZOOKEEPER_VERSION
from zkbridge.protocol.monitor import (
    COUNTER,
    GAUGE,
    Metric,
    Number,
    NumberSet,
    SummaryMetric,
    SummarySet,
    gauge,
)
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.frontend.dispatcher import Dispatcher
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.statistics import ServerStatistics
from zkbridge.summary import Summary
from zkbridge.tree.quota import namespace_figures
from zkbridge.tree.replica import Replica
from zkbridge.watches.table import WatchTable

NEVER_HAPPENS: Final = (
    "cnxn_closed_without_zk_server_running",
    "connection_drop_count",
    "connection_revalidate_count",
    "digest_mismatches_count",
    "ensemble_auth_fail",
    "ensemble_auth_skip",
    "ensemble_auth_success",
    "insecure_admin_count",
    "large_requests_rejected",
    "looking_count",
    "request_throttle_wait_count",
    "restore_error_count",
    "restore_rate_limited_count",
    "revalidate_count",
    "snapshot_error_count",
    "snapshot_rate_limited_count",
    "stale_replies",
    "stale_requests",
    "stale_requests_dropped",
    "throttled_ops",
    "unrecoverable_error_count",
)
"""ZooKeeper's counters of events that cannot occur in zkbridge. They are exported as 0, so existing alerts work."""
_NEVER: Final = "Always 0: this event cannot occur in zkbridge."


@final
class ServerMetrics:
    """Builds the lists of metrics from the live state, and remembers the counters' values at the last `srst`."""

    def __init__(
        self,
        *,
        replica: Replica,
        watches: WatchTable,
        connections: OpenConnections,
        committer: Committer,
        statistics: ServerStatistics,
        expirer: SessionExpirer,
        backend: Backend,
        dispatcher: Dispatcher,
    ) -> None:
        self._replica: Final = replica
        self._watches: Final = watches
        self._connections: Final = connections
        self._committer: Final = committer
        self._statistics: Final = statistics
        self._expirer: Final = expirer
        self._backend: Final = backend
        self._dispatcher: Final = dispatcher
        self._counted_before: dict[str, int] = {}
        self._exceeded_before: dict[str, int] = {}
        self._reply_bytes = 0
        self._opened: Final = Summary()
        self._replayed: Final = Summary()
        self._initialized: Final = Summary()

    def reset(self) -> None:
        """Resets the metrics for the four-letter word `srst`. The caller resets `ServerStatistics` separately."""
        self._counted_before = {name: count for name, count, _ in self._counters()}
        self._exceeded_before = dict(self._replica.quotas.exceeded)
        watches = self._watches
        for summary in (watches.created, watches.deleted, watches.changed, watches.children_changed):
            summary.reset()
        self._record_start()
        for summary in (self._opened, self._replayed, self._initialized):
            summary.reset()
        self._backend.reset_statistics()

    def _record_start(self) -> None:
        """Records the startup metrics once, as soon as the store reports how long it took to open."""
        store = self._backend.statistics()
        if store is not None and store.open_ms >= 0 and not self._opened.count:
            self._opened.observe(store.open_ms)
            self._replayed.observe(store.replayed_count)
            self._initialized.observe(store.open_ms + self._statistics.load_ms.highest)

    def _counters(self) -> list[tuple[str, int, str]]:
        """Returns the name, the count since the start and the help text of each counter."""
        statistics = self._statistics
        event_bytes = self._watches.event_bytes
        # Events for a connection that closed are counted but never sent, which must not make this counter decrease.
        self._reply_bytes = max(self._reply_bytes, statistics.response_sizes.total - event_bytes)
        return [
            ("connection_rejected", statistics.connections_refused_count, "Connections refused by a limit."),
            ("connection_request_count", statistics.connection_request_count, "Handshakes that clients began."),
            (
                "sessionless_connections_expired",
                statistics.sessionless_expired_count,
                "Connections closed because they established no session in time.",
            ),
            (
                "tls_handshake_exceeded",
                statistics.handshakes_exceeded_count,
                "Connections closed since too many had not finished their handshake.",
            ),
            ("unsuccessful_handshake", statistics.handshakes_failed_count, "TLS handshakes that failed."),
            ("stale_sessions_expired", self._expirer.expired_count, "Sessions that expired."),
            ("bytes_received_count", self._connections.received_bytes, "Bytes received from clients."),
            ("response_bytes", self._reply_bytes, "Bytes of replies."),
            ("watch_bytes", event_bytes, "Bytes of watch events."),
            ("commit_count", self._committer.decided_sequence, "Writes that the store has decided."),
        ]

    def zookeeper_metrics(self) -> list[Metric]:
        """Returns the counters and summaries that this server exports under ZooKeeper's metric names."""
        statistics, watches = self._statistics, self._watches
        before = self._counted_before
        metrics: list[Metric] = [
            Number(name, COUNTER, count - before.get(name, 0), count, about) for name, count, about in self._counters()
        ]
        metrics += [Number(name, COUNTER, 0, 0, _NEVER) for name in NEVER_HAPPENS]
        for event, summary in (
            ("created", watches.created),
            ("deleted", watches.deleted),
            ("changed", watches.changed),
            ("children", watches.children_changed),
        ):
            about = "Watches fired by each event that fired any."
            metrics.append(SummaryMetric(f"node_{event}_watch_count", summary, is_detailed=False, help_text=about))
        metrics += self._store_metrics()
        metrics += self._quota_metrics()
        metrics += [
            SummaryMetric(
                "updatelatency",
                statistics.update_latency_ms,
                is_detailed=True,
                help_text="Milliseconds from reading a write to its answer.",
            ),
            SummaryMetric(
                "readlatency",
                statistics.read_latency_ms,
                is_detailed=True,
                help_text="Milliseconds from reading a read to its answer.",
            ),
            SummaryMetric(
                "jvm_pause_time_ms",
                statistics.pauses_ms,
                is_detailed=True,
                help_text="Milliseconds by which the event loop ran a timer late, sampled twice a second.",
            ),
            SummarySet("read_per_namespace", statistics.reads.summaries, "Bytes of reads by top-level znode."),
            SummarySet("write_per_namespace", statistics.writes.summaries, "Bytes of writes by top-level znode."),
            # This is a number, since monitoring tools ignore text values or treat them as errors.
            gauge("zkbridge_compiled", int(is_compiled()), "1 for the compiled build, 0 for the plain one."),
        ]
        return metrics

    def _quota_metrics(self) -> list[Metric]:
        """Returns the quotas' limits, usage and refused writes for each top-level znode."""
        figures = namespace_figures(self._replica.znodes)
        exceeded = self._replica.quotas.exceeded
        before = self._exceeded_before
        metrics: list[Metric] = []
        for index, name, about in (
            (0, "quota_count_limit_per_namespace", "Znodes that the quotas below a top-level znode allow."),
            (1, "quota_bytes_limit_per_namespace", "Bytes that the quotas below a top-level znode allow."),
            (2, "quota_count_usage_per_namespace", "Znodes under the quotas below a top-level znode."),
            (3, "quota_bytes_usage_per_namespace", "Bytes under the quotas below a top-level znode."),
        ):
            values = {namespace: found[index] for namespace, found in figures.items()}
            metrics.append(NumberSet(name, GAUGE, values, values, about))
        since_reset = {namespace: count - before.get(namespace, 0) for namespace, count in exceeded.items()}
        about = "Writes refused by a hard quota, by top-level znode."
        metrics.append(NumberSet("quota_exceeded_error_per_namespace", COUNTER, since_reset, exceeded, about))
        return metrics

    def _store_metrics(self) -> list[Metric]:
        store = self._backend.statistics()
        metrics: list[Metric] = [
            SummaryMetric(
                "startup_snap_load_time",
                self._statistics.load_ms,
                is_detailed=False,
                help_text="Milliseconds for reading the tree from the store at the start.",
            ),
        ]
        if store is None:
            return metrics
        self._record_start()
        metrics += [
            SummaryMetric(
                "fsynctime", store.sync_ms, is_detailed=False, help_text="Milliseconds for writing and syncing the log."
            ),
            SummaryMetric(
                "snapshottime",
                store.checkpoint_ms,
                is_detailed=False,
                help_text="Milliseconds for syncing the store's engine.",
            ),
            SummaryMetric(
                "startup_txns_load_time",
                self._opened,
                is_detailed=False,
                help_text="Milliseconds for opening the store, with its log.",
            ),
            SummaryMetric(
                "startup_txns_loaded", self._replayed, is_detailed=False, help_text="Log entries replayed at the start."
            ),
            SummaryMetric(
                "dbinittime",
                self._initialized,
                is_detailed=False,
                help_text="Milliseconds for opening the store and loading the tree at startup.",
            ),
        ]
        return metrics

    def own_metrics(self) -> list[prometheus.Family]:
        """Returns zkbridge's own metrics, and the embedded store's metrics under etcd's metric names."""
        committer, connections = self._committer, self._connections
        clients = connections.clients
        build = "compiled" if is_compiled() else "plain"
        versions = {"version": __version__, "zookeeper_version": ZOOKEEPER_VERSION, "build": build}
        metrics: list[prometheus.Family] = [
            prometheus.labelled(
                "zkbridge_build_info", GAUGE, "Always 1; the labels describe the build.", [(versions, 1)]
            ),
            prometheus.gauge(
                "zkbridge_takes_writes",
                "1 while writes are accepted, 0 while they are refused, as when the disk is full.",
                int(self._dispatcher.refusal_reason is None),
            ),
            prometheus.gauge(
                "zkbridge_writes_in_flight", "Writes that the store has not decided.", committer.in_flight_count
            ),
            prometheus.gauge("zkbridge_zxid", "The last change: the store's revision.", self._replica.zxid),
            prometheus.gauge(
                "zkbridge_sessions_ephemeral_owners", "Sessions with ephemerals.", len(self._replica.ephemerals)
            ),
            prometheus.gauge("zkbridge_containers", "Container znodes.", len(self._replica.containers)),
            prometheus.gauge("zkbridge_ttl_znodes", "Znodes with a time to live.", len(self._replica.ttl_znodes)),
            prometheus.gauge(
                "zkbridge_connections_not_read",
                "Connections that are not read, since their answers or the store are behind.",
                sum(1 for client in clients if not client.is_reading),
            ),
            prometheus.gauge(
                "zkbridge_held_request_bytes",
                "Bytes of requests that wait to be answered.",
                sum(client.pipeline.held_bytes for client in clients),
            ),
        ]
        store = self._backend.statistics()
        if store is not None:
            metrics += store.families
        return metrics


def process_metrics() -> list[prometheus.Family]:
    """Returns the process's resource use and garbage collections, under the standard Prometheus metric names."""
    collections = prometheus.Family("python_gc_collections_total", COUNTER, "Times that a generation was collected.")
    for generation, statistics in enumerate(gc.get_stats()):
        collections.add({"generation": str(generation)}, statistics["collections"])
    return [*process_families(), collections]
