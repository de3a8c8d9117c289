"""Records whether this server may answer clients.

It serves them only while its replica is loaded and its store is reachable, as ZooKeeper does only with a quorum.
"""

from typing import Final, final

STARTING: Final = "the tree is not loaded yet"


@final
class Availability:
    """The reasons for which the server currently refuses clients. An empty reason means that it serves them.

    - `reason` refuses all clients, except read-only ones if `is_read_only` is set.
    - `new_connections_reason` refuses connect requests only. Connected clients are still served.
    """

    __slots__ = ("_offers_read_only", "is_read_only", "new_connections_reason", "reason")

    def __init__(self, *, offers_read_only: bool = False) -> None:
        self._offers_read_only: Final = offers_read_only
        self.reason = STARTING
        self.is_read_only = False
        self.new_connections_reason = ""

    def change(self, reason: str) -> None:
        """Refuses clients for this reason, or serves them if it is empty."""
        self.reason = reason
        self.is_read_only = reason != "" and self._offers_read_only

    def change_for_new_connections(self, reason: str) -> None:
        """Refuses connect requests for this reason, or accepts them if it is empty."""
        self.new_connections_reason = reason
