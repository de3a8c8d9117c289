"""Whether this server may answer clients. Invariant: it does only while its replica is whole and a store stands behind
it; ZooKeeper's servers do the same without a quorum."""

from typing import Final, final

STARTING: Final = "the tree is not loaded yet"


@final
class Availability:
    """`reason` why clients are sent away; empty while they are served. `is_read_only`: those who asked for no more than
    reading are served all the same. `newcomers_reason`: why no session is opened or taken up, though those that are
    connected are served."""

    __slots__ = ("_offers_read_only", "is_read_only", "newcomers_reason", "reason")

    def __init__(self, *, offers_read_only: bool = False) -> None:
        self._offers_read_only: Final = offers_read_only
        self.reason = STARTING
        self.is_read_only = False
        self.newcomers_reason = ""

    def change(self, reason: str) -> None:
        """The tree is loaded, and from now on clients are served (no reason), or not."""
        self.reason = reason
        self.is_read_only = reason != "" and self._offers_read_only

    def change_for_newcomers(self, reason: str) -> None:
        """Sessions are opened and taken up (no reason), or not; those that are connected are served."""
        self.newcomers_reason = reason
