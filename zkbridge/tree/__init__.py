"""The in-memory tree of znodes: the replica, the overlay of writes in flight, reads, ACLs, quotas and paths.

Start with `replica`, which applies `changes`. `reads` answers from the replica, and the planners work on `overlay`.
The package is pure (no clock, no I/O). It may import jute, errors, types and backend.interface.

Invariants:
1. After loading, only `Replica.apply` changes the replica: one complete revision at a time, change by change.
2. The parent of every znode except `/` is in the tree. The znode is in its parent's set of children and in no other.
3. A znode's cached Stat is None or equals the encoding of its fields.
"""
