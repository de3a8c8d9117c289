"""One Raft member: it owns Raft, the write-ahead log and the store, and runs them on an asyncio loop.

The main parts (docs/replication.md has the design):
- `member`: the running member (start here)
- `driver`: the logic that does no I/O
- `state`: the stored state
- `admin`: the handlers of operators' requests

The package may import `snapshot`, `storage`, `apply`, `mvcc`, `lease`, `auth`, `raft` and the layers below them.

Invariants:
1. Each entry is applied exactly once, and only after it is durable on this member.
2. Listeners receive the store's revisions in order, each before its command's result is returned to the submitter.
3. Each submitted command gets exactly one result or error.
4. The storage engine commits the applied index in the same transaction as the effects of the entries up to that index.
"""
