"""Builds `/metrics` from the server's counters at each scrape, under etcd's metric names.

The page has all of etcd 3.6's families except those of Go's runtime. These values differ from etcd's:
- `apply_duration_seconds` has one observation for each log entry (`op="Batch"`). An entry holds all commands of one
  event-loop iteration.
- One range request in 16 is timed.
- Requests are not counted by client version.
- The log's write and sync are one system call, so the write and fsync histograms are equal.

Source: docs/etcd-api.md#health.
"""

import asyncio
import time
from collections.abc import Iterator
from typing import Final, final

from etcdcore.config.settings import ETCD_VERSION, FEATURE_GATES, ServerConfig
from etcdcore.member.member import Member
from etcdcore.process_metrics import etcd_process_families
from etcdcore.prometheus import CONTENT_TYPE, Family, counter, gauge, histogram, labelled, render
from etcdcore.rpc.calls import MethodTable
from etcdcore.rpc.http import HttpResponse
from etcdcore.transport.transport import PeerTransport
from etcdcore.web.health import HealthCounts
from etcdcore.web.metrics.calls import grpc_families, is_stream
from etcdcore.web.metrics.constants import constant_families
from etcdcore.web.metrics.peers import peer_families
from etcdcore.web.status import ServerStatus

_BETA_GATES: Final = frozenset({"TxnModeWriteWithSharedBuffer"})
_ALARM_NAMES: Final = {1: "NOSPACE", 2: "CORRUPT"}


@final
class MetricsPage:
    def __init__(
        self,
        config: ServerConfig,
        member: Member,
        table: MethodTable,
        status: ServerStatus,
        health: HealthCounts,
        peers: PeerTransport | None,
    ) -> None:
        self._config: Final = config
        self._member: Final = member
        self._table: Final = table
        self._status: Final = status
        self._health: Final = health
        self._peers: Final = peers
        self._scrape_count = 0

    def answer(self) -> HttpResponse:
        page = render(self._families()).encode()
        self._scrape_count += 1
        return HttpResponse(200, {"Content-Type": CONTENT_TYPE}, page)

    def _families(self) -> Iterator[Family]:
        yield from self._server_families()
        yield from self._proposal_families()
        yield from self._request_families()
        yield from self._health_families()
        yield from self._disk_families()
        yield from self._store_families()
        yield from self._lease_families()
        yield from grpc_families(self._table)
        yield from constant_families()
        yield from self._scrape_families()
        yield from peer_families(self._member, self._peers)
        yield from etcd_process_families()

    def _server_families(self) -> Iterator[Family]:
        member, status = self._member, self._status
        cluster, _ = status.versions()
        yield labelled(
            "etcd_cluster_version",
            "gauge",
            "Always 1; the label holds the etcd API version that the cluster has agreed on.",
            [({"cluster_version": cluster.rpartition(".")[0]}, 1)] if cluster else [],
        )
        yield labelled(
            "etcd_server_version",
            "gauge",
            "Always 1; the label holds the etcd version that this server is compatible with.",
            [({"server_version": ETCD_VERSION}, 1)],
        )
        yield labelled(
            "etcd_server_id",
            "gauge",
            "Always 1; the label holds this member's ID in hex.",
            [({"server_id": f"{member.member_id:x}"}, 1)],
        )
        yield gauge(
            "etcd_server_has_leader",
            "1 while this member knows a leader, else 0.",
            int(status.has_leader()),
        )
        yield gauge(
            "etcd_server_is_leader",
            "1 while this member leads the cluster, else 0.",
            int(member.is_leader),
        )
        yield gauge(
            "etcd_server_is_learner",
            "1 while this member replicates the log without a vote, else 0.",
            int(status.is_learner()),
        )
        yield counter(
            "etcd_server_leader_changes_seen_total",
            "Times that this member learned of a leader other than the previous one.",
            member.counts.leader_changes,
        )
        yield gauge(
            "etcd_server_quota_backend_bytes",
            "Store size at which the NOSPACE alarm is raised, in bytes.",
            self._config.quota_bytes,
        )
        gates = self._config.feature_gates
        yield labelled(
            "etcd_server_feature_enabled",
            "gauge",
            "1 for each feature gate that is on, 0 for each that is off.",
            [
                ({"name": gate, "stage": "BETA" if gate in _BETA_GATES else "ALPHA"}, int(gate in gates))
                for gate in FEATURE_GATES
            ],
        )
        member_id = f"{member.member_id:x}"
        yield labelled(
            "etcd_debugging_server_alarms",
            "gauge",
            "1 for each type of alarm that is active anywhere in the cluster; server_id is the reporting member.",
            [
                ({"server_id": member_id, "alarm_type": _ALARM_NAMES.get(alarm, "UNKNOWN")}, 1)
                for alarm in status.alarms()
            ],
        )
        yield labelled(
            "etcd_server_learner_promote_failures",
            "counter",
            "Promotions of a learner that this member refused as leader, by reason.",
            [({"Reason": reason}, count) for reason, count in member.counts.promotion_failures.items()],
        )
        yield counter(
            "etcd_server_learner_promote_successes",
            "Learners that became voters while this member led.",
            member.counts.promotion_count,
        )

    def _proposal_families(self) -> Iterator[Family]:
        member, status, counts = self._member, self._member.raft_status(), self._member.counts
        yield gauge(
            "etcd_server_proposals_committed_total", "Raft commit index as this member knows it.", status.commit
        )
        yield gauge(
            "etcd_server_proposals_applied_total",
            "Index of the last log entry that this member applied.",
            member.applied_index,
        )
        yield gauge(
            "etcd_server_proposals_pending",
            "Commands proposed at this member and not yet applied.",
            member.pending_count,
        )
        yield counter(
            "etcd_server_proposals_failed_total",
            "Proposals submitted at this member that were dropped or timed out.",
            counts.proposals_failed,
        )
        yield counter(
            "etcd_server_read_indexes_failed_total",
            "Linearizable reads that were dropped while they waited for a read index.",
            counts.read_indexes_failed,
        )
        yield counter(
            "etcd_server_slow_read_indexes_total",
            "Read index requests whose caller timed out.",
            counts.read_indexes_slow,
        )
        yield counter(
            "etcd_server_slow_apply_total",
            "Log entries that took longer to apply than --warning-apply-duration.",
            counts.slow_apply_count,
        )
        # Unlike the metrics in `constants`, these two count events that can happen here. Nothing measures them.
        yield counter(
            "etcd_server_heartbeat_send_failures_total",
            "Always 0: this server does not measure late heartbeats.",
            0,
        )
        yield gauge(
            "etcd_server_snapshot_apply_in_progress_total",
            "Always 0: this server does not report the installation of a snapshot.",
            0,
        )
        yield histogram(
            "etcd_server_apply_duration_seconds",
            "Seconds to apply one log entry, which holds a batch of commands.",
            [({"op": "Batch", "success": "true", "version": "v3"}, counts.apply_s)],
        )

    def _request_families(self) -> Iterator[Family]:
        started = {"unary": 0, "stream": 0}
        for path, count in self._table.started.items():
            started["stream" if is_stream(path) else "unary"] += count
        yield labelled(
            "etcd_server_client_requests_total",
            "counter",
            "gRPC calls started, unary or streaming. Client versions are not recorded.",
            [({"client_api_version": "unknown", "type": kind}, count) for kind, count in started.items()],
        )
        yield histogram(
            "etcd_server_range_duration_seconds",
            "Seconds to serve a range request; only a sample of requests is timed.",
            [({"success": "true"}, self._member.counts.range_s)],
        )
        yield gauge(
            "etcd_debugging_auth_revision",
            "Revision of the users, roles and permissions.",
            self._status.auth_revision(),
        )

    def _health_families(self) -> Iterator[Family]:
        health = self._health
        yield counter(
            "etcd_server_health_success", "Requests to /health that found this member healthy.", health.successes
        )
        yield counter(
            "etcd_server_health_failures", "Requests to /health that were answered with 503.", health.failures
        )
        yield labelled(
            "etcd_server_healthcheck",
            "gauge",
            "Latest outcome of each /livez and /readyz check: 1 passed, 0 failed.",
            [({"name": check, "type": kind}, result) for (kind, check), result in health.results.items()],
        )
        yield labelled(
            "etcd_server_healthchecks_total",
            "counter",
            "Runs of each /livez and /readyz check, by outcome.",
            [
                ({"name": check, "status": result, "type": kind}, count)
                for (kind, check, result), count in health.checks.items()
            ],
        )

    def _disk_families(self) -> Iterator[Family]:
        counts, log = self._member.counts, self._member.log_writer
        yield histogram(
            "etcd_disk_wal_fsync_duration_seconds",
            "Seconds to write and sync one group of log records.",
            [({}, log.write_s)],
        )
        yield histogram(
            "etcd_disk_wal_write_duration_seconds",
            "Same observations as etcd_disk_wal_fsync_duration_seconds: the write and its sync are one step.",
            [({}, log.write_s)],
        )
        yield gauge(
            "etcd_disk_wal_write_bytes_total",
            "Bytes appended to the write-ahead log since the process started.",
            log.byte_count,
        )
        yield histogram(
            "etcd_disk_backend_commit_duration_seconds",
            "Seconds to commit one non-empty batch to the storage engine.",
            [({}, counts.commit_s)],
        )
        # LMDB writes its pages in the commit, and does nothing else there.
        yield histogram(
            "etcd_debugging_disk_backend_commit_write_duration_seconds",
            "Same observations as etcd_disk_backend_commit_duration_seconds: an LMDB commit only writes pages.",
            [({}, counts.commit_s)],
        )
        yield histogram(
            "etcd_snap_fsync_duration_seconds",
            "Seconds to write and sync the marker files of a checkpoint.",
            [({}, counts.marker_s)],
        )
        yield histogram(
            "etcd_debugging_snap_save_total_duration_seconds",
            "Same observations as etcd_snap_fsync_duration_seconds.",
            [({}, counts.marker_s)],
        )
        yield histogram(
            "etcd_disk_backend_snapshot_duration_seconds",
            "Seconds to export a snapshot and stream it to a client.",
            [({}, counts.snapshot_s)],
        )
        yield histogram(
            "etcd_disk_backend_defrag_duration_seconds",
            "Seconds that one Defragment call took.",
            [({}, counts.defragment_s)],
        )
        yield gauge(
            "etcd_disk_defrag_inflight",
            "1 while a Defragment call runs on this member, else 0.",
            min(counts.defragment_count, 1),
        )

    def _store_families(self) -> Iterator[Family]:
        store, counts = self._member.store, self._member.store_counts
        allocated, used = store.engine.size()
        yield gauge(
            "etcd_mvcc_db_total_size_in_bytes", "Size of the store's data file, free pages included.", allocated
        )
        yield gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes of the store's pages that hold data.", used)
        yield gauge(
            "etcd_mvcc_db_open_read_transactions",
            "Reader slots in use in the storage engine.",
            store.engine.open_read_count(),
        )
        for name, help_text, count in (
            ("put", "Puts applied to the store.", counts.put_count),
            ("delete", "Delete operations applied, however many keys each removed.", counts.delete_count),
            ("range", "Range reads of the store.", counts.range_count),
            ("txn", "Transactions of more than one operation.", counts.txn_count),
        ):
            yield counter(f"etcd_mvcc_{name}_total", help_text, count)
        yield histogram(
            "etcd_mvcc_hash_duration_seconds",
            "Seconds that one Hash call took.",
            [({}, self._member.counts.hash_s)],
        )
        yield histogram(
            "etcd_mvcc_hash_rev_duration_seconds",
            "Seconds that one HashKV call took.",
            [({}, self._member.counts.hash_revision_s)],
        )
        member_counts = self._member.counts
        yield histogram(
            "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
            "Milliseconds for which one step of a compaction held the event loop.",
            [({}, member_counts.compaction_step_ms)],
        )
        yield histogram(
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            "Milliseconds from the first step of a compaction to its last.",
            [({}, member_counts.compaction_ms)],
        )
        yield counter(
            "etcd_debugging_mvcc_db_compaction_keys_total",
            "Key versions that compactions removed from the store.",
            member_counts.compacted_keys,
        )
        yield gauge(
            "etcd_debugging_mvcc_db_compaction_last",
            "Unix time at which this process last finished a compaction; 0 if it has not.",
            int(_unix_time_s(member_counts.compacted_at_s)),
        )
        yield gauge(
            "etcd_debugging_mvcc_keys_total",
            "Keys that exist at the latest revision.",
            len(store.index) - len(store.deleted),
        )
        yield gauge(
            "etcd_debugging_mvcc_current_revision",
            "Latest revision that this member has applied.",
            store.current_revision,
        )
        yield gauge(
            "etcd_debugging_mvcc_compact_revision",
            "Revision up to which history was compacted; 0 if it never was.",
            max(store.compacted_revision, 0),
        )
        hub = self._member.watch_hub
        yield gauge("etcd_debugging_mvcc_watch_stream_total", "Watch streams that are open.", hub.stream_count)
        yield gauge("etcd_debugging_mvcc_watcher_total", "Watchers on all open streams.", hub.watcher_count)
        yield gauge(
            "etcd_debugging_mvcc_slow_watcher_total",
            "Watchers that are still catching up from history.",
            hub.unsynced_count,
        )
        yield counter("etcd_debugging_mvcc_events_total", "Events handed to watchers.", hub.event_count)
        yield gauge(
            "etcd_debugging_mvcc_pending_events_total",
            "Events queued on watch streams.",
            hub.count_pending(),
        )
        yield gauge(
            "etcd_debugging_mvcc_total_put_size_in_bytes",
            "Bytes of keys and values in all puts that this process applied.",
            counts.put_bytes,
        )

    def _lease_families(self) -> Iterator[Family]:
        counts = self._member.store_counts
        for name, help_text, count in (
            ("granted", "Lease grants that this process applied.", counts.lease_granted_count),
            ("renewed", "Lease renewals that this member performed.", counts.lease_renewed_count),
            ("revoked", "Lease revocations that this process applied, expiries included.", counts.lease_revoked_count),
        ):
            yield counter(f"etcd_debugging_lease_{name}_total", help_text, count)
        yield counter(
            "etcd_debugging_server_lease_expired_total",
            "Leases that this member, as leader, found expired.",
            self._member.counts.lease_expired_count,
        )
        yield histogram(
            "etcd_debugging_lease_ttl_total", "TTL of each granted lease, in seconds.", [({}, counts.lease_ttl_s)]
        )

    def _scrape_families(self) -> Iterator[Family]:
        """Yields the `promhttp_*` metrics, which describe the scrapes of `/metrics` as Go's Prometheus library does.

        The current scrape counts as in flight, not as completed.
        """
        yield gauge(
            "promhttp_metric_handler_requests_in_flight",
            "Always 1: this page is rendered for one request at a time.",
            1,
        )
        yield labelled(
            "promhttp_metric_handler_requests_total",
            "counter",
            "Earlier requests for this page, by response status.",
            [({"code": "200"}, self._scrape_count), ({"code": "500"}, 0), ({"code": "503"}, 0)],
        )


def _unix_time_s(loop_time_s: float) -> float:
    """Converts a reading of the event loop's clock to Unix time. 0 means "never" and stays 0."""
    return time.time() - asyncio.get_running_loop().time() + loop_time_s if loop_time_s else 0.0
