"""One Raft member: it owns Raft, the write-ahead log and the store, and runs them on an asyncio loop.

Start with `member`. `driver` holds the logic that does no I/O, `state` holds the stored state, and `admin` serves
operators' requests. docs/replication.md has the design. May import snapshot, storage, apply, mvcc, lease, auth, raft
and the layers below them.

Invariants:
1. Each entry is applied exactly once, and only after it is durable on this member.
2. Listeners receive every revision in order, before the submitter of the command receives its result.
3. Each submitted command gets exactly one result or error.
4. The storage engine commits the applied index in the same transaction as the effects of the entries up to that index.
"""
