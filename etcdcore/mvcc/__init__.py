"""The multi-version (MVCC) store, which holds every key at every revision that is not compacted, and its watchers.

- `store`: the store itself (start reading here)
- `engine`: the interface of the storage engine
- `revision`: the format of the stored records
- `key_index`, `sorted_keys`, `loading`: the in-memory index of the keys
- `compaction`, `superseded`: the removal of old records
- `hashing`: etcd's HashKV
- `watchers`, `watch_*`: the delivery of watch events

The package may import `types`, `errors`, `statistics` and `varint`. It reads no clock and does I/O only through the
engine. Revisions never decrease, and a record never changes until a compaction removes it.
"""
