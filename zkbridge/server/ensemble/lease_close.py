"""In an ensemble, a session with very many ephemerals ends by its lease.

The plan of a close names each ephemeral. If making and sending it takes an election timeout, the leader is replaced,
and the next one fares no better. A lease's revocation is a small log entry that deletes the same keys in one revision.
Its work comes after its commit, so no change of leader undoes it. The parents' pzxid is written down right behind it.

Invariants:
1. Nothing is planned until the replica shows the revocation: the overlay does not know of it.
2. A writer revokes a lease once. If the session is still there afterwards, its close is planned.
"""

from __future__ import annotations

from typing import Final, final

import structlog

from zkbridge.backend.interface import FencedBackend
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.plan.plan import PendingWrite
from zkbridge.server.sessions.close_policy import ClosePolicy
from zkbridge.tree.overlay import Overlay
from zkbridge.types import hex_of

_log = structlog.get_logger()

PLANNED_EPHEMERALS_MAX: Final = 20_000
"""A fifth of what the plain build could not plan and send within the default election timeout."""
PLANNED_PATHS_LENGTH_MAX: Final = 1024 * 1024
"""The characters of their paths together."""


@final
class LeaseClosePolicy(ClosePolicy):
    """Ends large sessions by their leases. `parent_repair` is notified when the replica shows a revocation."""

    def __init__(
        self, backend: FencedBackend, committer: OrderedCommitter, overlay: Overlay, parent_repair: PendingWrite
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._parent_repair: Final = parent_repair
        self._revoked: Final[set[int]] = set()

    def share_of(self, session_id: int) -> float:
        """How much of what one turn may plan its close takes; above 1 it is large. 0 where there is no election."""
        paths = self._overlay.replica.ephemerals.get(session_id)
        if paths is None or not self._backend.has_other_members():
            return 0.0
        return max(len(paths) / PLANNED_EPHEMERALS_MAX, paths.total_length() / PLANNED_PATHS_LENGTH_MAX)

    def revoke_if_large(self, session_id: int) -> bool:
        """True: its lease is being revoked, and the caller asks again when the committer takes plans."""
        if self.share_of(session_id) <= 1 or not self._overlay.is_session_open(session_id):
            return False
        if session_id in self._revoked:  # I2
            return False
        _log.info("session_ends_by_lease", session_id=hex_of(session_id))
        self._revoked.add(session_id)
        self._committer.revoke_session(session_id, self._parent_repair)  # I1
        return True

    def session_closed(self, session_id: int) -> None:
        """The replica shows that it is over."""
        self._revoked.discard(session_id)

    def writer_ended(self) -> None:
        """A revocation on its way may be lost with the role."""
        self._revoked.clear()
