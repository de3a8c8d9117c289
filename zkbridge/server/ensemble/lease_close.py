"""Ends a session that has very many ephemerals by revoking the session's etcd lease.

An ordinary close is a transaction that lists every ephemeral. If that transaction takes an election timeout to build
and replicate, the leader loses its leadership. Each new leader then retries the close and fails in the same way.

A lease revocation is a small log entry that deletes the same keys in one revision. The deletion runs after the entry is
committed, so a change of leader cannot undo it. A later write updates the pzxid of the parent znodes.

Invariants:
1. No write is validated until the revocation is applied, because validation would still see the ephemerals.
2. A leader revokes a lease once. If the session still exists afterwards, an ordinary close follows.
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
"""The maximum number of ephemerals that one closeSession transaction deletes.

A session with more ephemerals is ended by revoking its etcd lease. The limit keeps the transaction to about a fifth of
the default election timeout, even without mypyc.
"""
PLANNED_PATHS_LENGTH_MAX: Final = 1024 * 1024
"""The greatest total length, in characters, of the ephemerals' paths in one closeSession transaction."""


@final
class LeaseClosePolicy(ClosePolicy):
    """Ends a session that has very many ephemerals by revoking its etcd lease, instead of by one huge transaction.

    A revocation does not update the pzxid of the ephemerals' parents in the store. `parent_repair` does that
    afterwards.
    """

    def __init__(
        self, backend: FencedBackend, committer: OrderedCommitter, overlay: Overlay, parent_repair: PendingWrite
    ) -> None:
        self._backend: Final = backend
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._parent_repair: Final = parent_repair
        self._revoked: Final[set[int]] = set()

    def close_cost(self, session_id: int) -> float:
        """Returns the size of the session's ephemerals as a fraction of what one closeSession transaction may delete.

        Returns 0 in a cluster of one member, where a slow transaction cannot depose the leader.
        """
        paths = self._overlay.replica.ephemerals.get(session_id)
        if paths is None or not self._backend.has_other_members():
            return 0.0
        return max(len(paths) / PLANNED_EPHEMERALS_MAX, paths.total_length() / PLANNED_PATHS_LENGTH_MAX)

    def revoke_if_large(self, session_id: int) -> bool:
        """Revokes the session's lease if the session has too many ephemerals to delete in one transaction.

        Returns True if the session is being ended this way. The caller then has to wait until the revocation is
        applied, and retry the close.
        """
        if self.close_cost(session_id) <= 1 or not self._overlay.is_session_open(session_id):
            return False
        if session_id in self._revoked:  # invariant 2
            return False
        _log.info("session_ends_by_lease", session_id=hex_of(session_id))
        self._revoked.add(session_id)
        self._committer.revoke_session(session_id, self._parent_repair)  # invariant 1
        return True

    def session_closed(self, session_id: int) -> None:
        """Forgets that the session's lease was revoked, now that the session has ended."""
        self._revoked.discard(session_id)

    def writer_ended(self) -> None:
        """Forgets all lease revocations, since a revocation in flight may be lost when the leader changes."""
        self._revoked.clear()
