"""The lessor, etcd's name for the lease manager. Every member tracks all leases, but only the leader tracks deadlines.

Deadlines are neither replicated nor stored, so a new leader restarts all TTLs. As in etcd, the leader's lessor is
called the primary. At startup, the keys of each lease are rebuilt from the key index. Source: etcd
server/lease/lessor.go.

    LEASE table: key: lease id i64 BE, value: protobuf leasepb.Lease

Invariants:
1. After `Lessor.write`, the LEASE table holds exactly the leases in memory. New leases are stored only by that method,
   so a lease that is granted and revoked between two calls is never stored.
2. A key is attached to at most one lease, the one in its current KeyValue.
"""

from struct import Struct
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.errors import CoreError, EngineCorrupt, LeaseExists, LeaseNotFound
from etcdcore.lease.expiry_queue import ExpiryQueue
from etcdcore.mvcc.engine import LEASE, Engine
from etcdcore.statistics import StoreCounts
from etcdcore.varint import decode_varint, encode_varint, to_int64

TTL_MAX_S: Final = 9_000_000_000
EXPIRED_RETRY_MS: Final = 3_000
"""The interval at which the leader retries revoking an expired lease, in case the earlier proposal was lost."""

PROMOTED_EXPIRIES_MAX: Final = 750
"""After a leader change, at most this many leases expire in one second, to avoid a burst of revocations."""

_LEASE_KEY: Final = Struct(">q")
_NOT_HELD_MS: Final = 1 << 61


@final
@mypyc_attr(acyclic=True)
class Lease:
    """One lease and its keys.

    `deadline_ms` is the time at which the lease expires. `queued_ms` is the time of its entry in the expiry queue,
    which a renewal does not update. Both times are valid only on the leader.
    """

    __slots__ = ("deadline_ms", "keys", "lease_id", "queued_ms", "ttl_s")

    def __init__(self, lease_id: int, ttl_s: int) -> None:
        self.lease_id: Final = lease_id
        self.ttl_s: Final = ttl_s
        self.keys: Final[set[bytes]] = set()
        self.deadline_ms = 0
        self.queued_ms = 0


@final
class Lessor:
    """Manages all leases of the cluster.

    The constructor loads the leases from the storage engine, without their keys. `Applier` then attaches the keys.
    """

    __slots__ = ("_engine", "_held_ms", "_queue", "_unwritten", "counts", "is_primary", "leases", "now_ms")

    def __init__(self, engine: Engine) -> None:
        self._engine: Final = engine
        self._queue: Final = ExpiryQueue()
        self._unwritten: Final[dict[int, None]] = {}
        """The ids of the leases that exist in memory but are not written to the storage engine yet."""
        self.counts = StoreCounts()
        self.is_primary = False
        self.now_ms = 0
        self._held_ms = _NOT_HELD_MS
        self.leases: Final[dict[int, Lease]] = {}
        for _, data in engine.scan(LEASE, b"", b""):
            lease_id, ttl_s = _decode_lease(data)
            self.leases[lease_id] = Lease(lease_id, ttl_s)

    def advance(self, now_ms: int) -> None:
        """Sets the current time, from which the deadlines of newly granted leases are counted."""
        self.now_ms = max(self.now_ms, now_ms)

    def grant(self, lease_id: int, ttl_s: int) -> CoreError | None:
        """Creates a lease without keys, or returns LeaseExists."""
        if lease_id in self.leases:
            return LeaseExists()
        self.counts.lease_granted_count += 1
        self.counts.lease_ttl_s.observe(ttl_s)
        lease = self.leases[lease_id] = Lease(lease_id, ttl_s)
        self._unwritten[lease_id] = None
        if self.is_primary:
            lease.deadline_ms = self.now_ms + ttl_s * 1000
            self._push(lease, lease.deadline_ms)
        return None

    def remove(self, lease_id: int) -> None:
        """Removes a lease whose keys have already been deleted."""
        del self.leases[lease_id]
        self.counts.lease_revoked_count += 1
        if lease_id in self._unwritten:
            del self._unwritten[lease_id]
        else:
            self._engine.delete(LEASE, _LEASE_KEY.pack(lease_id))

    def write(self) -> None:
        """Writes the newly granted leases to the storage engine. Call this before each commit. Raises EngineFull."""
        for lease_id in self._unwritten:
            self._engine.put(LEASE, _LEASE_KEY.pack(lease_id), _encode_lease(lease_id, self.leases[lease_id].ttl_s))
        self._unwritten.clear()

    def attach(self, lease_id: int, key: bytes) -> None:
        """Attaches a key to a lease. Raises KeyError if the lease does not exist."""
        self.leases[lease_id].keys.add(key)

    def move(self, key: bytes, former_lease_id: int, lease_id: int) -> None:
        """Moves a key from one lease to another. An id of 0 means no lease."""
        if former_lease_id:
            former = self.leases.get(former_lease_id)
            if former is not None:
                former.keys.discard(key)
        if lease_id:
            self.leases[lease_id].keys.add(key)

    # Deadlines, which only the primary keeps.

    def promote(self, now_ms: int, extend_ms: int) -> None:
        """Starts expiring leases, when this member becomes the leader.

        Every lease gets its full TTL plus `extend_ms`. That extension is one election timeout, and covers the time in
        which clients could not renew. If many leases would expire in the same second, some are extended further.
        """
        self.advance(now_ms)
        self.is_primary = True
        self._queue.clear()
        start_ms = self.now_ms + extend_ms
        # The second that is being filled, and the number of leases that expire in it.
        second = 0
        count = 0
        for lease in sorted(self.leases.values(), key=_ttl_and_id):
            deadline_ms = start_ms + lease.ttl_s * 1000
            if deadline_ms // 1000 > second:
                second = deadline_ms // 1000
                count = 0
            elif count == PROMOTED_EXPIRIES_MAX:
                second += 1
                count = 0
            count += 1
            lease.deadline_ms = max(deadline_ms, second * 1000)
            self._push(lease, lease.deadline_ms)

    def _push(self, lease: Lease, due_ms: int) -> None:
        lease.queued_ms = due_ms
        self._queue.push(due_ms, lease.lease_id)

    def demote(self) -> None:
        """Stops expiring leases, when this member is no longer the leader."""
        self.is_primary = False
        self._queue.clear()

    def hold_expiry(self, held_ms: int) -> None:
        """Keeps leases whose deadline is after the time `held_ms` from expiring, until `release_expiry` is called.

        This protects leases whose renewals were delayed while the member applied a large log entry.

        `held_ms` must not precede the deadline of a lease that `expired` has already returned. Otherwise a client could
        renew that lease while it is being revoked.
        """
        self._held_ms = held_ms

    def release_expiry(self) -> None:
        self._held_ms = _NOT_HELD_MS

    def renew(self, lease_id: int, now_ms: int) -> int:
        """Restarts the TTL of a lease and returns the TTL in seconds.

        Returns 0 if the lease is missing or has expired, or if this member is not the leader.
        """
        lease = self.leases.get(lease_id)
        # An expired lease is not renewed, because its revocation may already be in flight.
        if lease is None or not self.is_primary or lease.deadline_ms <= min(now_ms, self._held_ms):
            return 0
        lease.deadline_ms = now_ms + lease.ttl_s * 1000
        self.counts.lease_renewed_count += 1
        return lease.ttl_s

    def is_due(self, lease_id: int, now_ms: int) -> bool:
        """Returns True if the lease has expired but has not been revoked yet."""
        lease = self.leases.get(lease_id)
        return lease is not None and self.is_primary and lease.deadline_ms <= min(now_ms, self._held_ms)

    def by_expiry(self) -> list[int]:
        """Returns all lease ids, earliest deadline first.

        A member that was never the leader has no deadlines, and sorts the leases by TTL instead.
        """
        return [lease.lease_id for lease in sorted(self.leases.values(), key=_deadline_ttl_and_id)]

    def expired(self, now_ms: int, limit: int) -> list[int]:
        """Returns the ids of up to `limit` expired leases, earliest first, for the caller to revoke.

        A lease that still exists after EXPIRED_RETRY_MS is returned again.
        """
        self.advance(now_ms)
        found: list[int] = []
        expiry_ms = min(now_ms, self._held_ms)
        while len(found) < limit:
            entry = self._queue.pop_due(expiry_ms)
            if entry is None:
                break
            due_ms, lease_id = entry
            lease = self.leases.get(lease_id)
            if lease is None or lease.queued_ms != due_ms:
                continue
            if lease.deadline_ms > expiry_ms:
                self._push(lease, lease.deadline_ms)
                continue
            found.append(lease_id)
            self._push(lease, now_ms + EXPIRED_RETRY_MS)
        return found

    def next_deadline(self) -> int | None:
        """Returns the earliest time at which a lease might expire, or None if no deadline is queued.

        The caller should call `expired` at that time. That call may find nothing, for example after a renewal.
        """
        return self._queue.next_deadline()

    def time_to_live(self, lease_id: int, now_ms: int) -> tuple[int, int]:
        """Returns the remaining and the granted TTL in whole seconds, or (-1, 0) for a missing lease.

        Only the leader knows the remaining time. Other members return the granted TTL for both.
        """
        lease = self.leases.get(lease_id)
        if lease is None:
            return -1, 0
        if not self.is_primary:
            return lease.ttl_s, lease.ttl_s
        return max(lease.deadline_ms - now_ms, 0) // 1000, lease.ttl_s

    def keys_of(self, lease_id: int) -> list[bytes] | LeaseNotFound:
        """Returns the sorted keys of a lease, or LeaseNotFound."""
        lease = self.leases.get(lease_id)
        return LeaseNotFound() if lease is None else sorted(lease.keys)

    def check_invariants(self) -> None:
        stored = [_decode_lease(data) for _, data in self._engine.scan(LEASE, b"", b"")]
        assert sorted(stored) == sorted(
            (lease.lease_id, lease.ttl_s) for lease in self.leases.values() if lease.lease_id not in self._unwritten
        )  # Invariant 1.
        keys: set[bytes] = set()
        for lease in self.leases.values():
            assert not keys & lease.keys  # Invariant 2.
            keys |= lease.keys


def _deadline_ttl_and_id(lease: Lease) -> tuple[int, int, int]:
    return lease.deadline_ms, lease.ttl_s, lease.lease_id


def _ttl_and_id(lease: Lease) -> tuple[int, int]:
    return lease.ttl_s, lease.lease_id


def _encode_lease(lease_id: int, ttl_s: int) -> bytes:
    return b"\x08" + encode_varint(lease_id) + b"\x10" + encode_varint(ttl_s)


def _decode_lease(data: bytes) -> tuple[int, int]:
    try:
        lease_id, offset = decode_varint(data, 1)
        ttl_s, _ = decode_varint(data, offset + 1)
    except IndexError as error:
        raise EngineCorrupt("a lease record ends inside a field") from error
    return to_int64(lease_id), ttl_s
