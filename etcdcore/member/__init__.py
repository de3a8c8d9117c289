"""One Raft member: it owns Raft, the write-ahead log and the store, and runs them on an asyncio loop.

Start with `member`. `driver` is the pure core that it runs, `state` holds the stored state, and `admin` serves
operators' requests. docs/replication.md has the design. May import snapshot, storage, apply, mvcc, lease, auth, raft
and the layers below them.

Invariants:
1. Each entry is applied exactly once, and only after it is durable on this member.
2. Listeners receive every revision in order, before the proposal that caused it is answered.
3. Each proposal is answered exactly once.
4. The applied index is committed to the engine in the same batch as the effects of the entries up to it.
"""
