"""The Raft consensus algorithm as a state machine without I/O: messages and ticks in, a Ready out.

The main modules:
- `raw_node`: the public interface (read it first)
- `machine`: elections and roles
- `replicator`: the leader's side of replication
- `messages`: log records and peer messages

The package may import only `etcdcore.types` and `etcdcore.errors`. The caller supplies a seeded random generator.

Invariants:
1. A term has at most one leader, and a leader never rewrites its log.
2. The commit index and the applied index never decrease.
3. A vote or an append response is sent only after the caller has made the vote or the entries durable.
4. Only entries that are both committed and durable on this member are applied.
"""
