"""Implements setWatches and setWatches2: restores a reconnected client's watches and sends the events that it missed.

No history is needed. Each znode's current mzxid or pzxid is compared with the last zxid that the client saw.

Source: ZooKeeper DataTree.setWatches; docs/zookeeper-protocol.md#resuming-watches.
"""

from collections.abc import Sequence
from typing import Final

from zkbridge.errors import MARSHALLING_ERROR, OK
from zkbridge.tree.replica import Replica
from zkbridge.watches.events import (
    NO_ZXID,
    NODE_CHILDREN_CHANGED,
    NODE_CREATED,
    NODE_DATA_CHANGED,
    NODE_DELETED,
    encode_event,
)
from zkbridge.watches.table import Watcher, WatchTable

PathVector = Sequence[str | None] | None
"""A decoded list of paths. The list, or any path in it, can be null on the wire."""

ROOT: Final = "/"
"""The root's path. In a request, the empty path means the root too."""


def resume_watches(
    table: WatchTable,
    replica: Replica,
    watcher: Watcher,
    relative_zxid: int,
    data_paths: PathVector,
    exist_paths: PathVector,
    child_paths: PathVector,
    persistent_paths: PathVector = (),
    recursive_paths: PathVector = (),
) -> int:
    """Implements setWatches, with which a reconnected client restores its watches.

    `relative_zxid` is the last zxid that the client saw. If a znode has changed since then, its one-shot watch fires at
    once. All other watches are registered again. Paths are handled in list order, and ACLs are not checked.

    Returns OK, or MARSHALLING_ERROR if a list is null or a one-shot watch has a null path. As in ZooKeeper, the watches
    that were registered before the error remain. Raises ProtocolError if the connection has too many watches.
    """
    if data_paths is None:
        return MARSHALLING_ERROR
    for path in data_paths:
        if path is None:
            return MARSHALLING_ERROR
        znode = replica.znodes.get(path or ROOT)
        if znode is None:
            watcher.send(encode_event(NODE_DELETED, path, NO_ZXID))
        elif znode.mzxid > relative_zxid:
            watcher.send(encode_event(NODE_DATA_CHANGED, path, NO_ZXID))
        else:
            table.add_data(path, watcher)
    if exist_paths is None:
        return MARSHALLING_ERROR
    for path in exist_paths:
        if path is None:
            return MARSHALLING_ERROR
        if (path or ROOT) in replica.znodes:
            watcher.send(encode_event(NODE_CREATED, path, NO_ZXID))
        else:
            table.add_data(path, watcher)
    if child_paths is None:
        return MARSHALLING_ERROR
    for path in child_paths:
        if path is None:
            return MARSHALLING_ERROR
        znode = replica.znodes.get(path or ROOT)
        if znode is None:
            watcher.send(encode_event(NODE_DELETED, path, NO_ZXID))
        elif znode.pzxid > relative_zxid:
            watcher.send(encode_event(NODE_CHILDREN_CHANGED, path, NO_ZXID))
        else:
            table.add_child(path, watcher)
    code = _register_persistent(table, watcher, persistent_paths, False)
    if code != OK:
        return code
    return _register_persistent(table, watcher, recursive_paths, True)


def _register_persistent(table: WatchTable, watcher: Watcher, paths: PathVector, recursive: bool) -> int:
    if paths is None:
        return MARSHALLING_ERROR
    for path in paths:
        # ZooKeeper accepts a null path here because it does no lookup. Such a watch never fires.
        if path is not None:
            table.add_persistent(path, watcher, recursive)
    return OK
