"""The ZooKeeper server's I/O code: sockets, tasks, clocks and signals.

In reading order:
- `app`: the life of one server, from start to shutdown
- `startup`, `loading`, `ports`, `drain`, `stopping`, `start_report`, `flag_names`: the details of start and shutdown
- `mode`: the base class of the three ways to run a server
- `standalone`, `ensemble`: the two ways to run with the store in this process; their shared code is in `embedded`
- `external`: the way to run on an external etcd
- `state`, `availability`, `plan_rules`, `statistics`: the server's in-memory state
- `connection`, `frontend`: client connections, request routing and reads
- `writes`: the translation of write requests into etcd operations
- `sessions`: the handling of sessions
- `feed`: the updating of the in-memory tree from the store's revisions
- `outage`: the disconnection of clients while the store is unreachable
- `writer`: the rules for when this server may write to the store
- `monitoring`: the data for four-letter words, the AdminServer and metrics
- `clock`, `request_cost`: measures of time and work

This package may import every other package of zkbridge except `cli`, `commands` and `testing`.

One event loop owns the tree, the writes in flight, the sessions, the watches and every connection. These objects call
each other directly, with no future or task for a request.

Invariants:
1. For each revision the tree changes first, then watch events are queued, then replies.
2. Bad input from a client can close only that client's connection.
"""
