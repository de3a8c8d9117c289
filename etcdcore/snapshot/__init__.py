"""Snapshots between members: turns the applied state into a stream, and a stream into a new engine.

Start with `ports`, the interface for the transport. `state_copy` writes the stream at the rate that `pace` sets,
`blocks` is its format, and `reception` builds the new engine. May import storage, apply, mvcc, raft and the layers
below them.

Invariants:
1. A stream holds the state at exactly one log index.
2. A received state is used only after all of it is verified and durable.
"""
