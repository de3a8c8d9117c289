"""Decides which server is responsible for expiring a session.

A session's record names the server that has its connection, and only that server tracks its timeout. If that server
dies, the live server with the lowest name takes over. It gives each such session a full timeout and then expires it.

    live servers: 3 and 7      7 expires the sessions of 7      3 expires those of 5, which is dead

Invariant: while the servers agree on which of them are alive, at most one is responsible for a session. If they
disagree, the transaction that closes the session still takes effect only once.
"""

from typing import final


def bridge_name(member_id: int) -> str:
    """Returns the name of the server that embeds this Raft member: the member id in hexadecimal."""
    return f"{member_id:x}"


@final
class SessionOwners:
    """Tracks the live servers, to decide which sessions this server must expire.

    `own` is this server's name, or "" until it is set.
    """

    __slots__ = ("_live", "own")

    def __init__(self) -> None:
        self.own = ""
        self._live: frozenset[str] = frozenset()

    def set_own_name(self, own: str) -> None:
        """Sets the name by which session records refer to this server."""
        self.own = own

    def update_live(self, live: frozenset[str]) -> frozenset[str]:
        """Replaces the set of live servers, and returns those that have disappeared since the last call."""
        gone = self._live - live
        self._live = live
        return gone

    def is_responsible_for(self, bridge: str) -> bool:
        """Returns True if this server must expire the sessions whose record names the server `bridge`."""
        return bridge == self.own or (bridge not in self._live and self.own == min(self._live, default=self.own))
