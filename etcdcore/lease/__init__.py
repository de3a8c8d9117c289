"""Leases: their ids, attached keys and deadlines.

Start with `lessor`. The package may import `mvcc`, `errors`, `statistics` and `varint`. It reads no clock: callers pass
the time in milliseconds of a monotonic clock.

Only the primary lessor, the one on the Raft leader, expires leases, and never before a full TTL since the last renewal.
The applier deletes the keys of a revoked lease.
"""
