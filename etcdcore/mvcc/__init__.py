"""The multi-version (MVCC) store, which holds every key at every revision that is not compacted, and its watchers.

Start with `store`. It writes records (`revision`) to an `engine` and indexes them in memory (`key_index`,
`sorted_keys`). `compaction` removes old records, `hashing` implements HashKV, and `watchers` delivers events.

The package may import `types`, `errors`, `statistics` and `varint`. It reads no clock and does I/O only through the
engine. Revisions never decrease, and a record never changes until a compaction removes it.
"""
