"""Encodes watch notifications.

frame: length i32 | xid i32 = -1 | zxid i64 | err i32 = 0 | type i32 | state i32 = 3 | path length i32 | path

Source: ZooKeeper WatcherEvent. The zxid is that of the change (since 3.9.0), or -1 for events that setWatches causes.
"""

import struct
from typing import Final

from zkbridge.jute.wire import encode_text

NODE_CREATED: Final = 1
NODE_DELETED: Final = 2
NODE_DATA_CHANGED: Final = 3
NODE_CHILDREN_CHANGED: Final = 4

NO_ZXID: Final = -1

_HEADER: Final = struct.Struct(">iiqiiii")
_NOTIFICATION_XID: Final = -1
_SYNC_CONNECTED: Final = 3
_BYTES_BEFORE_PATH: Final = 28  # Excludes the length prefix.


def encode_event(event_type: int, path: str, zxid: int) -> bytes:
    """Encodes a watch event as a complete frame, including the length prefix."""
    path_bytes = path.encode() if path.isascii() else encode_text(path)
    size = len(path_bytes)
    return (
        _HEADER.pack(_BYTES_BEFORE_PATH + size, _NOTIFICATION_XID, zxid, 0, event_type, _SYNC_CONNECTED, size)
        + path_bytes
    )
