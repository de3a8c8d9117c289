"""Generates session ids that are unique across servers and restarts.

    id: low byte of the server id | start time in milliseconds, low 40 bits | counter u16

When the counter overflows, the time field is incremented.

For example, server 1 that started at millisecond 0x1bc3d2 issues 0x1000000_1bc3d2_0000, ..0001, and so on. A process
that issues fewer than 65,536 ids per millisecond never reaches the ids of a process that starts later. In an ensemble,
two server ids can have the same low byte (1 and 257). So an ensemble uses 40 random bits instead of the time, and the
leader rejects a new session whose id is already in use.

Source: ZooKeeper SessionTrackerImpl.initializeNextSessionId; docs/zookeeper-protocol.md#sessions.
"""

from typing import Final, final

SERVER_ID_MAX: Final = 254
"""The largest top byte of a session id. A server whose id ends in the byte 0xff uses this value instead.

ZooKeeper reserves the top byte 0xff of a znode's ephemeralOwner to mark TTL znodes.
"""

_COUNTER_BITS: Final = 16
_SERVER_ID_SHIFT: Final = 56
_LOW_MASK: Final = (1 << _SERVER_ID_SHIFT) - 1
_CONTAINER_OWNER: Final = 1 << 63


@final
class SessionIds:
    """Issues one server's session ids in ascending order."""

    __slots__ = ("_low", "_server_id")

    def __init__(self, server_id: int, start: int) -> None:
        """Builds the first session id from `server_id` and `start`.

        `start` is the current time in milliseconds. In an ensemble, it is a random number instead.
        """
        assert server_id >= 0, f"server id {server_id}, expected 0 or more"
        self._server_id: Final = min(server_id & 0xFF, SERVER_ID_MAX)
        self._low = (start << _COUNTER_BITS) & _LOW_MASK

    def next_id(self) -> int:
        """Returns a new signed 64-bit session id. It is never 0 or the ephemeralOwner value that marks containers."""
        while True:
            unsigned = (self._server_id << _SERVER_ID_SHIFT) | self._low
            self._low = (self._low + 1) & _LOW_MASK
            if unsigned not in (0, _CONTAINER_OWNER):
                return unsigned - (1 << 64) if unsigned >> 63 else unsigned
