"""Submits plans to the store as transactions, and has a request planned again if its plan is rejected.

Start with `committer`, the interface. `ordered` implements it for the embedded store, which has one writer, and
`external` for an external etcd, which has many. `decisions` and `bridge_messages` encode what the servers of an
ensemble exchange. The package does no I/O. It may import `plan`, `tree`, `keyspace` and the backend's interfaces.

For speed, a server applies its own writes to the replica from their plans, and does not decode their events. A property
test checks that plans, events and a fresh load all produce the same tree.

Invariants:
1. The plans of one session take effect in submission order. With the ordered committer, all plans do.
2. A plan that depends on a failed plan never takes effect. Its request is planned again.
"""
