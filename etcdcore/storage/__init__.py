"""The files of a member: data directory, write-ahead log (WAL), snapshot markers, and the engines under the store.

docs/storage.md explains the design. Start with `datadir`, then `wal` and `wal_writer` for the log, and `lmdb_engine`
for the store. The package does blocking I/O. It may import `mvcc`, `raft`, `statistics`, `errors` and `types`.

Invariants:
1. Data is reported as durable only after its sync has returned. A failed sync is never retried.
2. A torn tail of the WAL is truncated and reported. Earlier damage raises an error that names the file and offset.
3. A file's directory entry is synced before its content counts as durable.
4. Only one process uses a data directory at a time.
"""
