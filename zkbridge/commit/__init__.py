"""Submits ZooKeeper writes to the store as etcd transactions, and has a request retried if its transaction fails.

The input is a plan, which holds the etcd operations for one ZooKeeper write. Start with `committer`, the interface.
`ordered` implements it for the embedded store, where one server commits all writes. `external` implements it for an
external etcd, where every server writes. `decisions` and `bridge_messages` encode the data that the servers of an
ensemble exchange. The package does no I/O. It may import `plan`, `tree`, `keyspace` and the backend's interfaces.

For speed, a server updates its in-memory tree directly from its own plans, without decoding the store's events. A
property test checks that plans, events and a fresh load all produce the same tree.

Invariants:
1. The plans of one session take effect in submission order. With the embedded store, all plans do.
2. A plan that depends on a failed plan never takes effect. Its request is planned again.
"""
