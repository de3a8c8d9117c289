"""The in-memory tree of znodes, with reads, ACLs, quotas and path validation.

Start with `replica`, the tree as the store has committed it. It applies `changes`, and `reads` answers from it.
`overlay` adds the writes that are not applied yet, so that the next write can be validated against them. The package is
pure (no clock, no I/O). It may import jute, errors, types and backend.interface.

Invariants:
1. After loading, only `Replica.apply` changes the replica: one complete revision at a time, change by change.
2. The parent of every znode except `/` is in the tree. A znode is in the child set of its parent only.
3. A znode's cached Stat is None or equals the encoding of the znode's fields.
"""
