"""The files of a member: its data directory, its write-ahead log (WAL) and the database of its key-value store.

docs/storage.md explains the design. The main modules are:
- `datadir`: the data directory and its lock (start reading here)
- `wal`, `wal_writer`: the WAL
- `snapshots`: the files with the metadata of Raft snapshots
- `lmdb_engine`: the database

The package does blocking I/O. It may import `mvcc`, `raft`, `statistics`, `errors` and `types`.

Invariants:
1. Data is reported as durable only after its sync has returned. A failed sync is never retried.
2. A torn tail of the WAL is truncated and reported. Earlier damage raises an error that names the file and offset.
3. A file's directory entry is synced before its content counts as durable.
4. Only one process uses a data directory at a time.
"""
