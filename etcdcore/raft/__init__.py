"""The Raft consensus algorithm as a state machine without I/O: messages and ticks in, a Ready out.

Start with `raw_node`, the public interface. `machine` has elections and roles, `replicator` has the leader's work, and
`messages` has the records that go to disk and to peers. May import only `types` and `errors`; the caller passes in a
seeded random generator.

Invariants:
1. A term has at most one leader, and a leader never rewrites its log.
2. The commit index and the applied index never decrease.
3. A vote or an append response is sent only after the caller has made the vote or the entries durable.
4. Only entries that are both committed and durable on this member are applied.
"""
