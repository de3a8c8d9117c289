"""Transfers Raft snapshots: the leader encodes its store as a byte stream, and the receiver builds a store from it.

- `ports`: the interface that the peer transport uses (start reading here)
- `state_view`: a point-in-time view of the store
- `state_copy`: the snapshot file on the leader
- `pace`: the rate at which that file is written
- `blocks`: the format of the stream
- `reception`: the receiving side

The package may import `storage`, `apply`, `mvcc`, `raft` and the layers below them.

Invariants:
1. A stream holds the state at exactly one log index.
2. A received state is used only after all of it is verified and durable.
"""
