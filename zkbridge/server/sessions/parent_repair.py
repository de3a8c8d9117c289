"""Stores the pzxid of znodes whose ephemeral children were deleted by the revocation of an etcd lease.

A revocation deletes the children's keys, but does not update the key that holds the parent's pzxid. A running server
derives the new pzxid from the revocation's revision, but a server that loads the tree later cannot. So a separate
write, the repair, stores the pzxid.

The repair is best effort. A repair that conflicted with another write is retried at once, since at the next tick it
would probably meet new conflicts.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Sequence
from itertools import islice
from typing import Final, final

from zkbridge import opcodes
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import MUST_WAIT, PendingWrite, Plan, server_context
from zkbridge.plan.session import plan_settle_parents
from zkbridge.server.clock import wall_ms
from zkbridge.tree.changes import CreatedCountSet
from zkbridge.tree.overlay import Overlay

GUARDED_PARENTS_MAX: Final = 5
"""The most parent znodes whose pzxid one transaction updates on an external etcd.

Each parent may need three compares, and etcd's `--max-txn-ops` may be as low as 16.
"""
GUARDED_WRITES_MAX: Final = 10
"""The most transactions that one call of `repair` submits to an external etcd."""
BULK_PARENTS_MAX: Final = 5_000
"""The most parent znodes whose pzxid one transaction updates on the embedded store."""
BULK_LENGTH_MAX: Final = 1024 * 1024
"""The limit on the total length, in characters, of the parents' paths in one transaction on the embedded store."""


class ParentRepair(PendingWrite):
    """Stores the new pzxid of znodes whose ephemeral children were deleted by a lease revocation.

    This class keeps the paths of those znodes and handles failed writes. A subclass forms the batches.
    """

    def __init__(self, committer: Committer, overlay: Overlay, keyspace: Keyspace) -> None:
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._keyspace: Final = keyspace
        self._paths: Final[dict[str, None]] = {}

    def add(self, parents: Sequence[str]) -> None:
        """Records znodes whose stored pzxid is out of date. Followers do so too, since they may become the leader."""
        self._paths.update(dict.fromkeys(parents))

    def plan_seen(self, plan: Plan) -> None:
        """Forgets the znodes whose pzxid was stored by `plan`, a write of another server."""
        if plan.opcode == opcodes.SETTLE_PARENTS:
            for change in plan.changes:
                if isinstance(change, CreatedCountSet):
                    self._paths.pop(change.path, None)

    @abstractmethod
    def repair(self) -> None:
        """Submits the next writes that store outdated pzxids. Called twice a tick while this server may write."""

    def _has_work(self) -> bool:
        return bool(self._paths) and self._committer.can_submit

    def _submit(self, paths: list[str]) -> bool:
        """Submits one write that stores the pzxid of `paths`. Returns False if it has to wait for another write."""
        plan = plan_settle_parents(paths, self._overlay, server_context(self._keyspace, wall_ms()))
        if plan == MUST_WAIT:
            return False
        for path in paths:
            del self._paths[path]
        if isinstance(plan, Plan):
            self._committer.submit(plan, self)
        else:
            self._committer.discard_planning()
        return True

    def refused(self, plan: Plan) -> None:
        """Queues the znodes of a rejected write for a retry, except those whose pzxid has changed meanwhile."""
        znodes = self._overlay.replica.znodes
        for change in plan.changes:
            if isinstance(change, CreatedCountSet):
                znode = znodes.get(change.path)
                if znode is not None and znode.pzxid == change.pzxid:
                    self._paths[change.path] = None

    def plan_again(self) -> None:
        self.repair()

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        pass


@final
class BulkParentRepair(ParentRepair):
    """Stores outdated pzxids in the embedded store, one large transaction after the other."""

    def repair(self) -> None:
        if self._has_work():
            self._submit(self._next_batch())

    def _next_batch(self) -> list[str]:
        """Returns the next znodes to update. Skips any that a write in flight changes, to avoid waiting for it."""
        paths: list[str] = []
        length = 0
        for path in self._paths:
            if len(paths) == BULK_PARENTS_MAX or length > BULK_LENGTH_MAX:
                break
            if not self._overlay.is_pending(path):
                paths.append(path)
                length += len(path)
        return paths

    def applied(self, plan: Plan) -> None:
        self.repair()


@final
class GuardedParentRepair(ParentRepair):
    """Stores outdated pzxids in an external etcd, in several small transactions, since etcd limits their size."""

    def repair(self) -> None:
        for _ in range(GUARDED_WRITES_MAX):
            if not self._has_work() or not self._submit(list(islice(self._paths, GUARDED_PARENTS_MAX))):
                break

    def applied(self, plan: Plan) -> None:
        pass
