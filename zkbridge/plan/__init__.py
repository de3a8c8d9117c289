"""Validates ZooKeeper write requests and translates them into etcd operations.

The result is an error code or a `Plan`, which holds the etcd operations and the changes to the tree. Requests are
validated against the overlay, which is the in-memory tree plus the changes of the writes in flight.

The modules, in reading order:
- `plan`: the types
- `steps`: ZooKeeper's checks
- `create`, `delete`, `multi` and most others: the translation of one kind of request

The package does no I/O and reads no clock: the time arrives as `PlanContext.now_ms`. It may import tree, keyspace,
protocol, jute, backend.interface, opcodes, types and errors.

Invariants:
1. A request changes znodes or sessions in the overlay only if its result is a Plan.
2. A Plan puts or deletes each key at most once.
3. Applying a Plan's changes gives the same tree as decoding its puts and deletes from the store.
"""
