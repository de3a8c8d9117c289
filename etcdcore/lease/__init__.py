"""Leases: their ids, attached keys and deadlines.

- `lessor`: the lease manager (start here)
- `expiry_queue`: the priority queue of deadlines

Only the Raft leader expires a lease, at the earliest one full TTL after the last renewal. The keys of a revoked lease
are deleted by the `apply` package.

The package reads no clock: callers pass monotonic time in milliseconds. It may import `mvcc`, `errors`, `statistics`
and `varint`.
"""
