"""Snapshots between members: turns the store into a byte stream, and such a stream into a new storage engine.

Start with `ports`, the interface for the transport. `state_copy` writes the stream, `pace` limits its rate, `blocks` is
its format, and `reception` builds the new engine. May import storage, apply, mvcc, raft and the layers below them.

Invariants:
1. A stream holds the state at exactly one log index.
2. A received state is used only after all of it is verified and durable.
"""
