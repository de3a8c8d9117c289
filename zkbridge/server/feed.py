"""Every revision of the store, into the tree and out to the clients.

For each revision, in this order and in one go: the tree changes; the watches that fire are queued on their connections;
the write that waited for this revision is answered (docs/design.md#the-replica).

Invariants:
1. Revisions are applied in order, each once; the replica's zxid is the last one, foreign keys' revisions included.
2. An event is queued before any answer that shows its change.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final, final

import structlog

from zkbridge import opcodes
from zkbridge.backend.interface import REFUSED_NO_SPACE, REFUSED_SESSION, RevisionSink, StoreEvent, WriteToken
from zkbridge.commit.committer import Committer
from zkbridge.commit.decisions import decode_decision, head_of_asker
from zkbridge.keyspace.changes import changes_from_events, unsettled_parents
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.replacement import Replacement
from zkbridge.plan.plan import Plan
from zkbridge.server.availability import Availability
from zkbridge.server.connection.connection import Connection
from zkbridge.server.connection.registry import OpenConnections
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.frontend.dispatcher import Dispatcher
from zkbridge.server.sessions.expirer import SessionExpirer
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.statistics import ServerStatistics
from zkbridge.server.writer.role import WriterRole, writer_of
from zkbridge.tree.changes import Change
from zkbridge.tree.replica import Replica
from zkbridge.types import hex_of
from zkbridge.watches.table import WatchTable

_log = structlog.get_logger()

CURE_FOREIGN_WRITE: Final = (
    "an etcd client wrote below the bridge's prefix: set or delete that znode by a ZooKeeper client, or mend the key"
)
CURE_NO_SPACE: Final = "free some space there: writes and new sessions are taken again by themselves; reads go on"


@final
class RevisionFeed(RevisionSink):
    """What the store tells, handed on."""

    def __init__(
        self,
        replica: Replica,
        watches: WatchTable,
        committer: Committer,
        role: WriterRole,
        dispatcher: Dispatcher,
        keeper: SessionTracker,
        closer: SessionExpirer,
        keyspace: Keyspace,
        connections: OpenConnections,
        statistics: ServerStatistics,
        availability: Availability,
        link: WriterLink | None,
        member_id: int,
    ) -> None:
        """`member_id` is the member's beside which this bridge is, if there are others."""
        self._availability: Final = availability
        self._replica: Final = replica
        self._watches: Final = watches
        self._committer: Final = committer
        self.key_revisions: Final = committer.key_revisions()
        self._role: Final = role
        self._dispatcher: Final = dispatcher
        self._keeper: Final = keeper
        self._closer: Final = closer
        self._keyspace: Final = keyspace
        self._connections: Final = connections
        self._statistics: Final = statistics
        self._link: Final = link
        self._own_head: Final = head_of_asker(member_id)
        self._held: list[Callable[[], None]] | None = []
        self._replacement: Replacement | None = None
        self._has_told_foreign = False
        self._is_ending = False
        self._decided: asyncio.Event | None = None
        self._awaited_sequence = 0

    def load_again(self) -> None:
        """The replica is loaded anew, as of now: what was held back is in it."""
        self._held = []

    def loaded(self, fence_value: bytes) -> None:
        """The replica is whole: what was held back meanwhile follows. The value is that of the fence key as loaded."""
        self._fence_seen(fence_value)
        held, self._held = self._held, None
        for tell in held or []:
            tell()

    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        plans: list[Plan] = []
        for token in tokens:
            if isinstance(token, Plan):
                self._apply(revision, token.changes)
                self._committer.plan_applied(token)
                if token.opcode <= opcodes.CREATE_SESSION:
                    self._keeper.changes_applied(token.changes)
                plans.append(token)
            else:
                self._replica.apply(revision, [])
                self._role.fence_applied(token, revision)
        for plan in plans:  # I2
            self._committer.tell_applied(plan)

    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None:
        if self._held is not None:
            self._held.append(partial(self.revision_applied, revision, events))
        elif events:
            if events[0].key == self._keyspace.fence_key:
                self._fence_seen(events[0].value)
            self._apply_events(revision, events, False)
        else:
            self._replica.apply(revision, [])

    def _apply_events(self, revision: int, events: list[StoreEvent], is_read_anew: bool) -> None:
        strange: list[str] = []
        foreign_keys: list[bytes] = []
        changes = changes_from_events(events, self._replica, self._keyspace, strange, foreign_keys)
        if self.key_revisions is not None and not is_read_anew:
            # An event that the tree cannot take may rest on a missed one: an ephemeral on its session's opening, say.
            key = self.key_revisions.key_with_gap(events)
            if key or strange:
                reason = f"an earlier event of key {key!r} is missing" if key else strange[0]
                self._committer.reload(f"revision {revision} does not fit the replica: {reason}")
                return
            self.key_revisions.record_events(events)
        if foreign_keys and not self._has_told_foreign:
            # The first key alone: whoever writes there may have a whole tree.
            self._has_told_foreign = True
            _log.warning("foreign_key_left_alone", key=repr(foreign_keys[0]), revision=revision)
        for reason in strange:
            _log.error("foreign_write_ignored", reason=reason, revision=revision, cure=CURE_FOREIGN_WRITE)
        unsettled = unsettled_parents(changes, self._replica, is_read_anew)
        self._apply(revision, changes)
        self._keeper.changes_applied(changes)
        self._closer.settle_later(unsettled)

    def foreign_write_ordered(self, intervals: list[tuple[bytes, bytes]]) -> None:
        if any(self._keyspace.overlaps(key, range_end) for key, range_end in intervals):
            self._committer.foreign_write_ordered()

    def reach_changed(self, reason: str) -> None:
        """As ZooKeeper's servers do without a quorum: clients are cut and sent away until it is back."""
        was_read_only = self._availability.is_read_only
        self._availability.change(reason)
        if reason:
            _log.error(
                "store_out_of_reach",
                reason=reason,
                is_read_only=self._availability.is_read_only,
                cure="clients can go on with other servers; look at those that keep the store",
            )
            self._connections.cut()
        else:
            _log.warning("store_back_in_reach")
            if was_read_only:
                self._connections.cut()  # They may have more than reading now, and their sessions may be over.
        self._role.reach_changed(not reason)

    def _fence_seen(self, value: bytes) -> None:
        if self._link is not None:
            self._link.fence_seen(value, writer_of(value))
            self._role.fence_seen(value)

    def decision_applied(self, revision: int, events: list[StoreEvent], note: bytes) -> None:
        """The same steps as at the writer, and the answer if a client of this bridge has asked."""
        if self._held is not None:
            self._held.append(partial(self.decision_applied, revision, events, note))
            return
        decision = decode_decision(note, events, self._keyspace, self._own_head)
        outcome = decision.outcome
        if isinstance(outcome, Plan):
            self._apply(revision, outcome.changes)
            if outcome.opcode <= opcodes.CREATE_SESSION:
                self._keeper.changes_applied(outcome.changes)
                self._closer.plan_seen(outcome)
        else:
            self._replica.apply(revision, [])
        if self._link is not None:
            self._link.decided(decision)

    def bridges_changed(self, live: frozenset[str]) -> None:
        _log.info("bridges_changed", live=sorted(live))
        self._closer.bridges_changed(live)

    def state_read(self, pairs: list[StoreEvent]) -> None:
        if self._held is not None:
            self._held.append(partial(self.state_read, pairs))
            return
        if self._replacement is None:
            self._replacement = Replacement(self._replica, self._keyspace, self.key_revisions)
        self._replacement.add(pairs)

    def state_replaced(self, revision: int) -> None:
        """Watches fire for the difference; what became nothing meanwhile is not told.

        So a member of an ensemble then closes the connections that still have watches, as ZooKeeper does when it has to
        catch up. Their clients come back, set them again, and know that they may have missed events.
        """
        if self._held is not None:
            self._held.append(partial(self.state_replaced, revision))
            return
        replacement, self._replacement = self._replacement, None
        assert replacement is not None, "a tree without any key has no format"
        events = replacement.finish(revision)
        _log.warning("tree_read_anew", keys_changed=len(events), revision=revision, zxid=hex(self._replica.zxid))
        self._apply_events(revision, events, True)
        if self._link is not None:
            for watcher in self._watches.waiting_watchers():
                if isinstance(watcher, Connection):
                    watcher.close_refused()
            self._link.lose_all()
            # The writer may be another one by now, and puts its fence only once.
            self._fence_seen(replacement.fence_value)

    def _apply(self, revision: int, changes: list[Change]) -> None:
        """The tree first, then the events of its watchers."""
        self._replica.apply(revision, changes)
        self._watches.fire(changes, self._replica, revision)
        self._statistics.note_changes(changes)

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        if not isinstance(token, Plan):
            self._role.fence_dropped()
            return
        if reason == REFUSED_SESSION:
            _log.warning("write_refused", reason=reason, session_id=hex_of(token.session_id), op=token.opcode)
        self._committer.plan_refused(token, reason, revision)
        self._role.look_at_fence()
        self._connections.flush_dirty()

    def write_dropped(self, token: WriteToken, reason: str, is_decided: bool) -> None:
        if isinstance(token, Plan):
            self._committer.plan_dropped(token, reason, is_decided)
            self._connections.flush_dirty()
        else:
            self._role.fence_dropped()

    def ending(self) -> None:
        """That the store takes no more writes is what was asked for from now on."""
        self._is_ending = True

    async def wait_decided(self) -> None:
        """Returns once the writes that are in flight now are decided. Other servers may go on forwarding more."""
        self._awaited_sequence = self._committer.last_sequence
        self._decided = asyncio.Event()
        self._note_decided()
        await self._decided.wait()

    def _note_decided(self) -> None:
        if self._decided is not None and self._committer.is_decided(self._awaited_sequence):
            self._decided.set()

    def batch_applied(self) -> None:
        self._connections.flush_dirty()
        self._role.store_progressed()
        self._note_decided()

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        if self._held is not None:
            return lease_ids  # Nobody knows yet which of them are sessions, whose clients had nobody to speak to.
        return self._closer.leases_expired(lease_ids)

    def write_state_changed(self, reason: str | None) -> None:
        if reason is None:
            _log.warning("writes_resumed")
            self._role.store_writable()
        elif not self._is_ending:
            cure = CURE_NO_SPACE if reason == REFUSED_NO_SPACE else "the log says why; reads go on until the end"
            _log.error("writes_refused", reason=reason, cure=cure)
        self._dispatcher.write_state_changed(reason)

    def backend_failed(self, error: BaseException) -> None:
        _log.error("backend_failed", error=repr(error))
