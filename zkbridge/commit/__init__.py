"""Submits ZooKeeper writes to the store as etcd transactions. If a transaction fails, its request is retried.

The input is a plan, which holds the etcd operations for one ZooKeeper write.

- `committer`: the interface (start here)
- `ordered`: the implementation for the embedded store, where one server commits all writes
- `external`: the implementation for an external etcd, where every server writes
- `decisions`: the format of the metadata that the leader attaches to its transactions
- `bridge_messages`: the format of the messages between the servers of an ensemble

The package does no I/O. It may import `plan`, `tree`, `keyspace` and the backend's interfaces.

For speed, a server updates its in-memory tree directly from its own plans, without decoding the store's events. A
property test checks that plans, events and a fresh load all produce the same tree.

Invariants:
1. The plans of one session take effect in submission order. With the embedded store, all plans do.
2. A plan that depends on a failed plan never takes effect. Its request is planned again.
"""
