"""Turns each write request into a `Plan` (store operations plus tree changes) or into an error code.

Planners check a request against the overlay, which is the tree including the writes in flight. Start with `plan` for
the types and `steps` for ZooKeeper's checks. Most other modules plan one kind of request.

The package is pure: the time arrives as `PlanContext.now_ms`. It may import tree, keyspace, protocol, jute,
backend.interface, opcodes, types and errors.

Invariants:
1. A planner that does not return a Plan has changed no znode or session in the overlay.
2. A plan's puts and deletes together name each key at most once.
3. Applying a plan's changes gives the same replica as decoding its puts and deletes from the store.
"""
