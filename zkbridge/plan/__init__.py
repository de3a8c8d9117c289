"""Turns each ZooKeeper write request into an error code or a `Plan`: its etcd operations and its changes to the tree.

The planning functions check a request against the overlay, which is the in-memory tree plus the changes of the writes
in flight. Start with `plan` for the types and `steps` for ZooKeeper's checks. Most other modules plan one kind of
request.

The package does no I/O and reads no clock: the time arrives as `PlanContext.now_ms`. It may import tree, keyspace,
protocol, jute, backend.interface, opcodes, types and errors.

Invariants:
1. A planning function that does not return a Plan has changed no znode or session in the overlay.
2. A plan's puts and deletes together name each key at most once.
3. Applying a plan's changes gives the same tree as decoding its puts and deletes from the store.
"""
