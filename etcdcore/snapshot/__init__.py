"""Snapshots on their way between members: the applied state as a stream, and the engine that is made of it (shell).

`blocks` (pure) is the stream's format; `state_copy` makes the stream of a view of the state, as fast as `pace` (pure)
says; `reception` makes the new engine of the stream, and `ports` is what carries them between members. May import mvcc,
lease, apply, storage, raft.messages, types, errors. Invariants: a stream is of one log index; what arrives is seen by
nobody before all of it was checked and is on the disk; one snapshot at a time is sent and one received, whatever the
number of members.
"""
