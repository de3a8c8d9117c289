"""Counters and histograms that the store and the member update, and that the metrics endpoints read.

They are updated on hot paths, so they use no locks and no metrics library. Another thread may read them at any time and
sees slightly stale values.
"""

from bisect import bisect_left
from typing import Final, final


def exponential_bounds(first: float, factor: float, count: int) -> tuple[float, ...]:
    """Returns `count` bucket bounds, starting at `first`, each `factor` times the previous one."""
    return tuple(first * factor**power for power in range(count))


DISK_BOUNDS_S: Final = exponential_bounds(0.001, 2.0, 14)
"""The bucket bounds of etcd's disk histograms: 1 ms to 8.192 s."""


HANDLING_BOUNDS_S: Final[tuple[float, ...]] = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
"""The default bucket bounds of Prometheus, which etcd uses for the duration of gRPC calls."""


@final
class Histogram:
    """Counts observed values in buckets. `bounds` are the inclusive upper bounds; an extra bucket takes larger values.

    Example: with bounds (1.0, 2.0), observing 0.5, 2.0 and 9.0 gives the counts [1, 1, 1] and the sum 11.5.
    """

    __slots__ = ("bounds", "counts", "highest", "lowest", "sum")

    def __init__(self, bounds: tuple[float, ...]) -> None:
        self.bounds: Final = bounds
        self.counts: Final[list[int]] = [0] * (len(bounds) + 1)
        self.sum = 0.0
        self.lowest = 0.0
        self.highest = 0.0
        """The highest observation since `reset_range`, or 0 if there is none."""

    @property
    def count(self) -> int:
        return sum(self.counts)

    def observe(self, value: float) -> None:
        if value < self.lowest or not self.highest:
            self.lowest = value
        if value > self.highest:
            self.highest = value
        self.counts[bisect_left(self.bounds, value)] += 1
        self.sum += value

    def reset_range(self) -> None:
        """Resets the lowest and highest observed value to 0.

        The bucket counts and the sum are not reset, because Prometheus expects them only to grow.
        """
        self.lowest = 0.0
        self.highest = 0.0


@final
class StoreCounts:
    """Counts the store and lease operations since the process started. The counts survive a reload of the store."""

    __slots__ = (
        "delete_count",
        "lease_granted_count",
        "lease_renewed_count",
        "lease_revoked_count",
        "lease_ttl_s",
        "put_bytes",
        "put_count",
        "range_count",
        "txn_count",
    )

    def __init__(self) -> None:
        self.put_count = 0
        self.put_bytes = 0
        self.delete_count = 0
        """The number of delete operations, regardless of how many keys each one deleted."""
        self.range_count = 0
        self.txn_count = 0
        """The number of transactions with more than one operation, as etcd counts them."""
        self.lease_granted_count = 0
        self.lease_ttl_s: Final = Histogram(exponential_bounds(1.0, 2.0, 24))
        """The TTLs of granted leases."""
        self.lease_renewed_count = 0
        self.lease_revoked_count = 0


@final
class MemberCounts:
    """The counters and histograms of one member since it was opened."""

    __slots__ = (
        "apply_s",
        "checkpoint_revision",
        "checkpoint_s",
        "checkpointed_at_s",
        "commit_s",
        "compacted_at_s",
        "compacted_keys",
        "compaction_ms",
        "compaction_step_ms",
        "defragment_count",
        "defragment_s",
        "hash_revision_s",
        "hash_s",
        "leader_changes",
        "lease_expired_count",
        "marker_s",
        "promotion_count",
        "promotion_failures",
        "proposals_failed",
        "range_s",
        "read_indexes_failed",
        "read_indexes_slow",
        "slow_apply_count",
        "slow_apply_s",
        "snapshot_s",
    )

    def __init__(self) -> None:
        self.leader_changes = 0
        self.proposals_failed = 0
        self.read_indexes_failed = 0
        self.read_indexes_slow = 0
        """The number of read index requests that timed out."""
        self.lease_expired_count = 0
        self.promotion_count = 0
        """The number of learners that were promoted while this member was the leader."""
        self.promotion_failures: Final[dict[str, int]] = {}
        """The number of failed promotions, by error text."""
        self.slow_apply_count = 0
        self.slow_apply_s = SLOW_APPLY_S
        """Applying a log entry counts as slow if it takes longer than this."""
        self.commit_s: Final = Histogram(DISK_BOUNDS_S)
        """The durations of the storage engine's commits, excluding commits without writes."""
        self.checkpoint_s: Final = Histogram(DISK_BOUNDS_S)
        """The durations of checkpoints. A checkpoint syncs the store to disk and saves the Raft snapshot's metadata."""
        self.marker_s: Final = Histogram(DISK_BOUNDS_S)
        """The durations of writing and syncing the small file with a Raft snapshot's metadata."""
        self.checkpoint_revision = -1
        """The store's revision when the store was last synced to disk, or -1 if that has not happened since startup."""
        self.checkpointed_at_s = 0.0
        """The event-loop time at which the store was last synced to disk."""
        self.apply_s: Final = Histogram(APPLY_BOUNDS_S)
        """The time taken to apply each log entry, which holds a batch of commands."""

        self.range_s: Final = Histogram(APPLY_BOUNDS_S)
        """The durations of range reads.

        Only one read in every `RANGES_PER_SAMPLE` is timed, because the timing costs as much as a small read.
        """
        self.compaction_step_ms: Final = Histogram(exponential_bounds(1.0, 2.0, 13))
        """How long each compaction step took."""
        self.compaction_ms: Final = Histogram(exponential_bounds(100.0, 2.0, 14))
        self.compacted_keys = 0
        self.compacted_at_s = 0.0
        """The event-loop time at which the last compaction ended, or 0 if there was none."""
        self.snapshot_s: Final = Histogram(exponential_bounds(0.01, 2.0, 17))
        self.defragment_count = 0
        """The number of defragmentations in progress."""
        self.defragment_s: Final = Histogram(exponential_bounds(0.1, 2.0, 13))
        self.hash_s: Final = Histogram(_HASH_BOUNDS_S)
        self.hash_revision_s: Final = Histogram(_HASH_BOUNDS_S)

    def observe_apply(self, seconds: float) -> bool:
        """Records how long an entry took to apply, and returns True if that counts as slow."""
        self.apply_s.observe(seconds)
        if seconds > self.slow_apply_s:
            self.slow_apply_count += 1
            return True
        return False


_HASH_BOUNDS_S: Final = exponential_bounds(0.01, 2.0, 15)
APPLY_BOUNDS_S: Final = exponential_bounds(0.0001, 2.0, 20)
RANGES_PER_SAMPLE: Final = 16
SLOW_APPLY_S: Final = 0.1
