"""Writes the pzxid of parents whose ephemeral children were deleted by the end of a lease.

A lease's revocation deletes the children's keys without a plan, so it does not update the parents' children keys. Each
replica derives the new pzxid from that revision, but a server that loads the tree later cannot. The repair stores it.

The repair is best effort. A repair that lost a race is planned again at once: by the next tick it would find other
writes ahead of it again.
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
"""Parents in one write to an external etcd. Each may cost three compares, and the lowest supported limit is 16."""
GUARDED_WRITES_MAX: Final = 10
"""The number of such writes that one call of `repair` submits."""
BULK_PARENTS_MAX: Final = 5_000
"""Parents in one write to the embedded store."""
BULK_LENGTH_MAX: Final = 1024 * 1024
"""The total length of their paths, in characters, beyond which no parent is added."""


class ParentRepair(PendingWrite):
    """Holds the parents that need a repair, and receives the outcomes of the repairs. A subclass forms the batches."""

    def __init__(self, committer: Committer, overlay: Overlay, keyspace: Keyspace) -> None:
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._keyspace: Final = keyspace
        self._paths: Final[dict[str, None]] = {}

    def add(self, parents: Sequence[str]) -> None:
        """Records parents that need a repair. Every server does, since it may become the writer."""
        self._paths.update(dict.fromkeys(parents))

    def plan_seen(self, plan: Plan) -> None:
        """Forgets the parents that another server's plan has repaired."""
        if plan.opcode == opcodes.SETTLE_PARENTS:
            for change in plan.changes:
                if isinstance(change, CreatedCountSet):
                    self._paths.pop(change.path, None)

    @abstractmethod
    def repair(self) -> None:
        """Submits the next repairs. The writer calls it twice a tick."""

    def _has_work(self) -> bool:
        return bool(self._paths) and self._committer.can_submit

    def _submit(self, paths: list[str]) -> bool:
        """Returns False if the batch has to wait for a plan in flight."""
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
        """Records the batch's parents again, except those that the conflicting write has updated."""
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
    """For the embedded store: submits one large batch at a time, and the next as soon as that one is applied."""

    def repair(self) -> None:
        if self._has_work():
            self._submit(self._next_batch())

    def _next_batch(self) -> list[str]:
        """Skips the parents that a plan in flight changes, so that they do not delay the others."""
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
    """For an external etcd, which limits the compares of a transaction: submits several small batches at a time."""

    def repair(self) -> None:
        for _ in range(GUARDED_WRITES_MAX):
            if not self._has_work() or not self._submit(list(islice(self._paths, GUARDED_PARENTS_MAX))):
                break

    def applied(self, plan: Plan) -> None:
        pass
