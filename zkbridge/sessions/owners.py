"""Which bridge speaks for a session, and which one ends it when nobody does.

A session's record names the bridge that holds its connection, and that bridge alone counts its silence. If the bridge
is gone, the living one with the least name is its heir: it gives each session a whole timeout and then ends it.

    living 3, 7     a session of 7: only 7 ends it     one of 5, which is gone: 3 does

Invariant: at most one bridge believes that it ends a session, as long as they agree on who lives. If they do not, the
transaction that ends it takes effect once.
"""

from typing import final


def bridge_name(member_id: int) -> str:
    """Names the bridge beside a member of an ensemble, where the writer ends all sessions."""
    return f"{member_id:x}"


@final
class SessionOwners:
    """`own` is this bridge's name; empty where there is only one and records name none."""

    __slots__ = ("_live", "own")

    def __init__(self) -> None:
        self.own = ""
        self._live: frozenset[str] = frozenset()

    def be(self, own: str) -> None:
        """This bridge has its name."""
        self.own = own

    def see(self, live: frozenset[str]) -> frozenset[str]:
        """These live now. Returns those that are gone since the last time."""
        gone = self._live - live
        self._live = live
        return gone

    def ends(self, bridge: str) -> bool:
        """Whether this bridge ends a session whose record names that one."""
        return bridge == self.own or (bridge not in self._live and self.own == min(self._live, default=self.own))
