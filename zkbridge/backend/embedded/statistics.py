"""Builds the embedded store's log events about recovery at startup, and its timings and metrics."""

import asyncio
from typing import Final, final

from etcdcore import Member
from etcdcore.prometheus import Family, counter, gauge, histogram
from zkbridge.backend.interface import StoreStatistics
from zkbridge.backend.store_statistics import TimesSinceReset
from zkbridge.summary import Summary

SLOW_SYNC_S: Final = 1.0
"""The duration above which a log sync counts as slow. It is the default of ZooKeeper's `fsync.warningthresholdms`.

Durations are kept only in a histogram, so in effect this is rounded up to the next bucket bound, 1.024 s.
"""


@final
class RecoveryEvent:
    """A log event about the store's recovery. `level` is debug, info, warning or error."""

    __slots__ = ("event", "fields", "level")

    def __init__(self, level: str, event: str, fields: dict[str, object]) -> None:
        self.level: Final = level
        self.event: Final = event
        self.fields: Final = fields


@final
class MemberStatistics:
    """Builds log events and statistics from the embedded store's counters.

    `open_ms` is the time that opening the store took at startup.
    """

    __slots__ = ("_checkpoint_times", "_member", "_open_ms", "_sync_times")

    def __init__(self, member: Member, open_ms: int) -> None:
        self._member: Final = member
        self._open_ms: Final = open_ms
        self._sync_times: Final = TimesSinceReset()
        self._checkpoint_times: Final = TimesSinceReset()

    def recovery_events(self) -> list[RecoveryEvent]:
        """Returns the log events that describe how the store recovered its state from disk at startup."""
        report = self._member.recovery_report
        events: list[RecoveryEvent] = []
        tail = report.torn_tail
        if tail is not None:
            # A crash interrupted this write, so it was never acknowledged.
            fields: dict[str, object] = {"path": str(tail.path), "offset": tail.offset}
            fields["size_bytes"] = tail.dropped_bytes
            events.append(RecoveryEvent("warning", "wal_tail_cut", fields))
        if report.lost_entries:
            fields = {"entries": report.lost_entries, "applied_index": report.applied_index}
            fields["reason"] = "the log lacked entries that the store has applied; a new log starts after them"
            events.append(RecoveryEvent("error", "wal_entries_lost", fields))
        for marker in report.unreadable_markers:
            fields = {"path": str(marker.path), "reason": marker.reason}
            events.append(RecoveryEvent("warning", "snapshot_marker_unreadable", fields))
        fields = {"is_new": report.is_new, "is_restored": report.engine_restored}
        fields["applied_index"] = report.applied_index
        fields["replayed_entries"] = report.replayed_entries
        events.append(RecoveryEvent("info", "store_opened", fields))
        return events

    def now(self) -> StoreStatistics:
        counts = self._member.counts
        report = self._member.recovery_report
        sync_s, checkpoint_s = self._member.log_writer.write_s, counts.checkpoint_s
        return StoreStatistics(
            sync_ms=self._sync_times.summary_ms(
                sync_s.bounds, sync_s.counts, sync_s.sum, sync_s.lowest, sync_s.highest
            ),
            checkpoint_ms=self._checkpoint_times.summary_ms(
                checkpoint_s.bounds,
                checkpoint_s.counts,
                checkpoint_s.sum,
                checkpoint_s.lowest,
                checkpoint_s.highest,
            ),
            checkpoint_revision=counts.checkpoint_revision,
            checkpoint_age_s=asyncio.get_running_loop().time() - counts.checkpointed_at_s,
            open_ms=self._open_ms,
            replayed_count=report.replayed_entries,
            slow_sync_count=sum(
                [count for bound, count in zip(sync_s.bounds, sync_s.counts[1:], strict=True) if bound > SLOW_SYNC_S]
            ),
            families=_families(self._member),
        )

    def reset(self) -> None:
        sync_s, checkpoint_s = self._member.log_writer.write_s, self._member.counts.checkpoint_s
        self._sync_times.reset(sync_s.counts)
        self._checkpoint_times.reset(checkpoint_s.counts)
        sync_s.reset_range()
        checkpoint_s.reset_range()


def bootstrap_statistics() -> StoreStatistics:
    """Returns placeholder statistics for a new server that has not joined a cluster yet: no leader and no writes."""
    return StoreStatistics(
        sync_ms=Summary(),
        checkpoint_ms=Summary(),
        checkpoint_revision=-1,
        checkpoint_age_s=0.0,
        open_ms=-1,
        replayed_count=0,
        slow_sync_count=0,
        families=[_has_leader_family(0)],
    )


def _has_leader_family(value: int) -> Family:
    return gauge("etcd_server_has_leader", "Whether the store has a leader.", value)


def _families(member: Member) -> list[Family]:
    """Returns the store's main metrics under etcd's names, so that etcd's dashboards work.

    The full set of metrics is served on the port for etcd clients.
    """
    counts, store, log = member.counts, member.store, member.log_writer
    allocated, used = store.engine.size()
    sync, commit, done = log.write_s, counts.commit_s, member.store_counts
    return [
        _has_leader_family(int(member.has_leader)),
        gauge("etcd_server_proposals_pending", "Commands proposed and not applied.", member.pending_count),
        counter("etcd_server_proposals_failed_total", "Commands that failed.", counts.proposals_failed),
        gauge("etcd_server_proposals_applied_total", "Log entries applied.", member.applied_index),
        counter("etcd_server_slow_apply_total", "Log entries slow to apply.", counts.slow_apply_count),
        histogram("etcd_disk_wal_fsync_duration_seconds", "Time to write and sync a WAL batch.", [({}, sync)]),
        counter("etcd_disk_wal_write_bytes_total", "Bytes written to the log.", log.byte_count),
        histogram(
            "etcd_disk_backend_commit_duration_seconds",
            "Time to commit the engine's batch, without a sync.",
            [({}, commit)],
        ),
        gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the engine's file.", allocated),
        gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes in use in the engine's file.", used),
        counter("etcd_mvcc_put_total", "Puts.", done.put_count),
        counter("etcd_mvcc_delete_total", "Deletes.", done.delete_count),
        counter("etcd_mvcc_txn_total", "Transactions of several operations.", done.txn_count),
        gauge("etcd_debugging_mvcc_current_revision", "The store's revision.", store.current_revision),
        counter("etcd_debugging_lease_granted_total", "Leases granted.", done.lease_granted_count),
        counter("etcd_debugging_lease_revoked_total", "Leases revoked.", done.lease_revoked_count),
    ]
