"""The ZooKeeper server's I/O code: sockets, tasks, clocks and signals.

In reading order:
- `app` runs one server, with `startup`, `loading`, `ports`, `drain`, `stopping`, `start_report` and `flag_names`.
- `mode` is the base class of the three ways to run: `standalone`, `ensemble` and `external` (on an external etcd). The
  first two run the store in this process, and share the package `embedded`.
- `state` holds the server's in-memory state, including `availability`, `plan_rules` and `statistics`.
- `connection` and `frontend` receive requests and answer reads. `writes` turns write requests into etcd operations, and
  `sessions` handles sessions.
- `feed` applies the store's revisions to the in-memory tree, and `outage` disconnects clients while the store is
  unreachable.
- `writer` decides when this server may write to the store, and `monitoring` reports on the server.
- `clock` and `request_cost` measure time and work.

This package may import every other package of zkbridge except `cli`, `commands` and `testing`.

One event loop owns the tree, the writes in flight, the sessions, the watches and every connection. These objects call
each other directly, with no future or task for a request.

Invariants:
1. For each revision the tree changes first, then watch events are queued, then replies.
2. Bad input from a client can close only that client's connection.
"""
