"""The I/O around the pure packages: sockets, tasks, clocks and signals.

In reading order:
- `app` runs one server, with `startup`, `loading`, `ports`, `drain`, `stopping`, `start_report` and `flag_names`.
- `mode` is the base class of the modes `standalone`, `ensemble` and `external`. The first two share `embedded`.
- `state` holds what every mode keeps in memory, including `availability`, `plan_rules` and `statistics`.
- `connection` and `frontend` receive requests and answer reads. `writes` plans writes, and `sessions` handles sessions.
- `feed` applies the store's revisions, and `outage` disconnects clients while the store is unreachable.
- `writer` holds the writer role and its tasks, and `monitoring` reports on the server.
- `clock` and `request_cost` measure time and work.

This package may import every other package of zkbridge except `cli`, `commands` and `testing`.

One event loop owns the replica, the overlay, the sessions, the watches and every connection. They call each other
directly, with no future or task for a request.

Invariants:
1. For each revision the tree changes first, then watch events are queued, then replies.
2. A client's input can end only its own connection.
"""
