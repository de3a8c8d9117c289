"""Stores the pzxid of znodes whose ephemeral children were deleted by the revocation of an etcd lease.

A revocation deletes the children's keys, but does not update the key that holds the parent's pzxid. A running server
derives the new pzxid from the revocation's revision, but a server that loads the tree later cannot. So a separate
write, the repair, stores the pzxid. Repairs are best effort.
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

At up to three comparisons per parent, the transaction fits even if etcd runs with `--max-txn-ops=16`.
"""
GUARDED_WRITES_MAX: Final = 10
"""The most transactions that one periodic repair of pzxids submits to an external etcd."""
BULK_PARENTS_MAX: Final = 5_000
"""The most parent znodes whose pzxid one transaction updates on the embedded store."""
BULK_LENGTH_MAX: Final = 1024 * 1024
"""The limit on the total length, in characters, of the parents' paths in one transaction on the embedded store."""


class ParentRepair(PendingWrite):
    """Repairs the pzxid in the store after a lease revocation has deleted a znode's ephemeral children.

    A revocation deletes the children's keys, but leaves the parent's old pzxid in the store. This class remembers the
    affected parents and retries rejected writes. A subclass decides how many parents each write updates.
    """

    def __init__(self, committer: Committer, overlay: Overlay, keyspace: Keyspace) -> None:
        self._committer: Final = committer
        self._overlay: Final = overlay
        self._keyspace: Final = keyspace
        self._paths: Final[dict[str, None]] = {}

    def add(self, parents: Sequence[str]) -> None:
        """Remembers znodes whose pzxid in the store is out of date and needs a repair.

        Only the leader repairs them, but followers remember them too, since a follower may become the leader.
        """
        self._paths.update(dict.fromkeys(parents))

    def plan_seen(self, plan: Plan) -> None:
        """Forgets the znodes whose pzxid another server has already repaired. `plan` is that server's write."""
        if plan.opcode == opcodes.SETTLE_PARENTS:
            for change in plan.changes:
                if isinstance(change, CreatedCountSet):
                    self._paths.pop(change.path, None)

    @abstractmethod
    def repair(self) -> None:
        """Submits the next writes that bring pzxids in the store up to date.

        Called twice a tick. In an ensemble, it is called only on the leader.
        """

    def _has_work(self) -> bool:
        return bool(self._paths) and self._committer.can_submit

    def _submit(self, paths: list[str]) -> bool:
        """Submits one write that stores the current pzxid of each znode in `paths`.

        Returns False, and submits nothing, if a write in flight has to finish first.
        """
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
        """Called when the store has rejected a repair. Queues its znodes for another attempt.

        A znode is left out if a later change has given it a newer pzxid, or has deleted it.
        """
        znodes = self._overlay.replica.znodes
        for change in plan.changes:
            if isinstance(change, CreatedCountSet):
                znode = znodes.get(change.path)
                if znode is not None and znode.pzxid == change.pzxid:
                    self._paths[change.path] = None

    def plan_again(self) -> None:
        # The repair is retried at once, since a retry at the next tick would probably conflict with newer writes.
        self.repair()

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        pass


@final
class BulkParentRepair(ParentRepair):
    """Brings pzxids in the embedded store up to date, in large transactions, one after the other."""

    def repair(self) -> None:
        if self._has_work():
            self._submit(self._next_batch())

    def _next_batch(self) -> list[str]:
        """Returns the paths of the znodes whose pzxid the next transaction updates.

        Znodes with a write in flight are left for later, because they would delay the whole transaction.
        """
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
    """Brings pzxids in an external etcd up to date, in small transactions, since etcd limits a transaction's size."""

    def repair(self) -> None:
        for _ in range(GUARDED_WRITES_MAX):
            if not self._has_work() or not self._submit(list(islice(self._paths, GUARDED_PARENTS_MAX))):
                break

    def applied(self, plan: Plan) -> None:
        pass
