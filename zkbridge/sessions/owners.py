"""Decides which server is responsible for expiring a session.

A stored session names the server that its client is connected to, and only that server tracks the session's timeout. If
that server dies, the live server with the lowest name takes over. The new server waits one full timeout before it
expires such a session.

For example, if servers 3 and 7 are alive and server 5 is dead, server 3 expires the sessions of 3 and 5, and server 7
expires its own sessions.

Invariant: while the servers agree on which of them are alive, at most one server is responsible for a session. If they
disagree, the transaction that closes the session still takes effect only once.
"""

from typing import final


def bridge_name(member_id: int) -> str:
    """Returns a server's name in an ensemble, which is its Raft member id in hexadecimal."""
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
        """Sets the name by which stored sessions refer to this server."""
        self.own = own

    def update_live(self, live: frozenset[str]) -> frozenset[str]:
        """Replaces the set of live servers, and returns those that have disappeared since the last call."""
        gone = self._live - live
        self._live = live
        return gone

    def is_responsible_for(self, bridge: str) -> bool:
        """Returns True if this server must expire the sessions that last connected to the server named `bridge`."""
        return bridge == self.own or (bridge not in self._live and self.own == min(self._live, default=self.own))
