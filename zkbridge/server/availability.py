"""Records whether this server may answer clients.

The server answers only while the tree is loaded and the store is reachable, as ZooKeeper answers only with a quorum.
"""

from typing import Final, final

STARTING: Final = "the tree is not loaded yet"


@final
class Availability:
    """Whether the server currently refuses clients, and why.

    - `reason`: why all clients are refused, or "" if they are served
    - `is_read_only`: True if read-only clients are served despite `reason`
    - `new_connections_reason`: why new connections are refused while existing ones are still served, or ""
    """

    __slots__ = ("_offers_read_only", "is_read_only", "new_connections_reason", "reason")

    def __init__(self, *, offers_read_only: bool = False) -> None:
        self._offers_read_only: Final = offers_read_only
        self.reason = STARTING
        self.is_read_only = False
        self.new_connections_reason = ""

    def change(self, reason: str) -> None:
        """Makes the server refuse clients for `reason`. An empty reason makes the server accept clients again."""
        self.reason = reason
        self.is_read_only = reason != "" and self._offers_read_only

    def change_for_new_connections(self, reason: str) -> None:
        """Makes the server refuse connect requests for `reason`. An empty reason ends the refusal."""
        self.new_connections_reason = reason
