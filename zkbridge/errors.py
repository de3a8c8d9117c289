"""ZooKeeper's error codes, and the exceptions that close a client connection.

An error code is sent in a reply and rejects one request. A `ProtocolError` closes the connection.
Source: ZooKeeper KeeperException.Code.
"""

from typing import Final

OK: Final = 0
SYSTEM_ERROR: Final = -1
RUNTIME_INCONSISTENCY: Final = -2
MARSHALLING_ERROR: Final = -5
UNIMPLEMENTED: Final = -6
BAD_ARGUMENTS: Final = -8
NEW_CONFIG_NO_QUORUM: Final = -13
RECONFIG_IN_PROGRESS: Final = -14
NO_NODE: Final = -101
NO_AUTH: Final = -102
BAD_VERSION: Final = -103
NO_CHILDREN_FOR_EPHEMERALS: Final = -108
NODE_EXISTS: Final = -110
NOT_EMPTY: Final = -111
SESSION_EXPIRED: Final = -112
SESSION_MOVED: Final = -118
INVALID_ACL: Final = -114
AUTH_FAILED: Final = -115
NOT_READ_ONLY: Final = -119
NO_WATCHER: Final = -121
RECONFIG_DISABLED: Final = -123
SESSION_CLOSED_REQUIRE_AUTH: Final = -124
QUOTA_EXCEEDED: Final = -125


class ProtocolError(Exception):
    """A client violated the protocol. The server closes that client's connection, and no other is affected."""


class ClientSentAway(ProtocolError):
    """This server cannot serve a client, although the client did nothing wrong.

    The server closes the connection, so that the client tries another server.
    """
