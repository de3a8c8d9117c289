"""Generates session ids that are unique across servers and restarts.

id: low byte of the server id | milliseconds at start, low 40 bits | counter u16, which carries into the milliseconds

Worked example: server 1 started at millisecond 0x1bc3d2 issues 0x1000000_1bc3d2_0000, ..0001, and so on. A process that
issues fewer than 65,536 ids per millisecond never reaches the ids of a later one. In an ensemble two members can have
the same low byte (1 and 257). There, 40 random bits replace the time, and the writer rejects a new session whose id is
already in use.

Source: ZooKeeper SessionTrackerImpl.initializeNextSessionId; docs/zookeeper-protocol.md#sessions.
"""

from typing import Final, final

SERVER_ID_MAX: Final = 254
"""The largest top byte of a session id. 0xff marks TTL znodes, so a server id that ends in 0xff uses 0xfe."""

_COUNTER_BITS: Final = 16
_SERVER_ID_SHIFT: Final = 56
_LOW_MASK: Final = (1 << _SERVER_ID_SHIFT) - 1
_CONTAINER_OWNER: Final = 1 << 63


@final
class SessionIds:
    """Issues one server's session ids in ascending order."""

    __slots__ = ("_low", "_server_id")

    def __init__(self, server_id: int, start: int) -> None:
        """Starts the sequence at `start`: the time in milliseconds, or a random number if server ids can collide."""
        assert server_id >= 0, f"server id {server_id}, expected 0 or more"
        self._server_id: Final = min(server_id & 0xFF, SERVER_ID_MAX)
        self._low = (start << _COUNTER_BITS) & _LOW_MASK

    def next_id(self) -> int:
        """Returns a new signed 64-bit session id. It is never 0 or the owner value that marks containers."""
        while True:
            unsigned = (self._server_id << _SERVER_ID_SHIFT) | self._low
            self._low = (self._low + 1) & _LOW_MASK
            if unsigned not in (0, _CONTAINER_OWNER):
                return unsigned - (1 << 64) if unsigned >> 63 else unsigned
