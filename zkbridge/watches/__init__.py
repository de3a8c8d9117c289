"""ZooKeeper watches: registers them, fires their events, and restores them after a client reconnects.

- `table`: the watches of all connections (start here)
- `events`: the encoding of a notification
- `resume`: the setWatches request

The package does no I/O. It may import tree, jute, summary, types and errors.

Invariants:
1. A watch belongs to one connection and is removed when that connection closes.
2. Each event is sent to a connection at most once.
3. A one-shot watch is removed when it fires, even if the znode's ACL keeps the client from receiving the event.
"""

from zkbridge.watches.events import (
    NODE_CHILDREN_CHANGED,
    NODE_CREATED,
    NODE_DATA_CHANGED,
    NODE_DELETED,
    encode_event,
)
from zkbridge.watches.resume import resume_watches
from zkbridge.watches.table import Watcher, WatchTable

__all__ = [
    "NODE_CHILDREN_CHANGED",
    "NODE_CREATED",
    "NODE_DATA_CHANGED",
    "NODE_DELETED",
    "WatchTable",
    "Watcher",
    "encode_event",
    "resume_watches",
]
