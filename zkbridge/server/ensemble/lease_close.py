"""Ends a session with very many ephemerals by revoking its lease.

A planned close lists every ephemeral. If building and replicating it takes an election timeout, the leader is deposed,
and the same happens to the next one. A lease revocation is a small log entry that deletes the same keys in one
revision. Its work comes after its commit, so a change of leader cannot undo it. The parents' pzxid is repaired next.

Invariants:
1. Nothing is planned until the replica shows the revocation, because the overlay does not include it.
2. A writer revokes a lease once. If the session still exists afterwards, its close is planned.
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
"""The most ephemerals in a planned close: a fifth of what costs the plain build a default election timeout."""
PLANNED_PATHS_LENGTH_MAX: Final = 1024 * 1024
"""The greatest total length of the ephemerals' paths in a planned close, in characters."""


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
        """Returns the size of the session's close relative to the limits above. More than 1 means that it is large.

        It returns 0 on the only member of a cluster, which cannot lose an election.
        """
        paths = self._overlay.replica.ephemerals.get(session_id)
        if paths is None or not self._backend.has_other_members():
            return 0.0
        return max(len(paths) / PLANNED_EPHEMERALS_MAX, paths.total_length() / PLANNED_PATHS_LENGTH_MAX)

    def revoke_if_large(self, session_id: int) -> bool:
        """Revokes the lease of a large session and returns True. The caller retries when it can plan again."""
        if self.share_of(session_id) <= 1 or not self._overlay.is_session_open(session_id):
            return False
        if session_id in self._revoked:  # I2
            return False
        _log.info("session_ends_by_lease", session_id=hex_of(session_id))
        self._revoked.add(session_id)
        self._committer.revoke_session(session_id, self._parent_repair)  # I1
        return True

    def session_closed(self, session_id: int) -> None:
        """Forgets the revocation, since the replica shows that the session has ended."""
        self._revoked.discard(session_id)

    def writer_ended(self) -> None:
        """Forgets all revocations, since those in flight may be lost with the writer role."""
        self._revoked.clear()
