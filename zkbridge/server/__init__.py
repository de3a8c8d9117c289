"""The I/O around the pure packages: sockets, tasks, clocks and signals. Read `app` first, then `mode`.

`standalone`, `ensemble` and `external` are the three modes; `embedded` holds what the first two have in common. This
package may import every other package of zkbridge except `cli`, `commands` and `testing`.

One event loop owns the replica, the overlay, the sessions, the watches and every connection. They call each other
directly, with no future or task for a request.

Invariants:
1. For each revision the tree changes first, then watch events are queued, then replies.
2. A client's input can end only its own connection.
"""
